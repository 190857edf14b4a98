// A rank keeps only its own row of a gossip graph, and still knows what it needs of the whole graph.
#include <doctest/doctest.h>

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "tests/topology/graphs_cases.hpp"
#include "tests/topology/temporary_graph.hpp"

namespace gossamer::test::own_row_test {
namespace {

bool same_edges(const std::vector<Edge>& a, const std::vector<Edge>& b) {
  return std::ranges::equal(a, b, [](Edge x, Edge y) { return x.rank == y.rank && x.weight == y.weight; });
}

bool same_row(const Neighbourhood& a, const Neighbourhood& b) {
  return same_edges(a.in, b.in) && same_edges(a.out, b.out) && a.self_weight == b.self_weight;
}

// Ranks average in groups exactly if the matrix is a symmetric projection.
bool has_groups(const Topology& topology) {
  for (std::uint64_t round = 0; round < topology.period(); ++round) {
    const Matrix once = mixing_matrix(topology, round);
    const Matrix twice = product(once, once);
    for (std::size_t i = 0; i < once.size(); ++i) {
      for (std::size_t j = 0; j < once.size(); ++j) {
        if (std::abs(once[i][j] - twice[i][j]) > 1e-9 || std::abs(once[i][j] - once[j][i]) > 1e-9) return false;
      }
    }
  }
  return true;
}

}  // namespace

TEST_CASE("a rank's own row is its row of the whole graph, which the rank can make again") {
  for (const std::size_t size : {1, 2, 7, 12}) {
    const std::vector<Place> places = scattered_places(size, 3, 2, size);
    for (const std::string& spec : graph_specs_for(size)) {
      const Topology whole = Topology::from_spec(spec, places, {.seed = 5});
      for (int rank = 0; rank < whole.size(); ++rank) {
        INFO(spec, ", rank ", rank, " of ", size);
        const Topology own = Topology::from_spec(spec, places, {.seed = 5, .rank = rank});
        const Topology again = own.whole();
        CHECK(own.fingerprint() == whole.fingerprint());
        CHECK(own.neighbours(rank) == whole.neighbours(rank));
        CHECK(own.spectral_gap() == whole.spectral_gap());
        CHECK(own.least_eigenvalue() == whole.least_eigenvalue());
        REQUIRE(own.period() == whole.period());
        for (std::uint64_t round = 0; round < whole.period(); ++round) {
          CHECK(same_row(own.at(rank, round), whole.at(rank, round)));
          CHECK(same_row(again.at(0, round), whole.at(0, round)));
        }
      }
    }
  }
}

TEST_CASE("the row of another rank is refused") {
  CHECK_THROWS_WITH_AS(static_cast<void>(graph("path", 4, {.rank = 1}).at(2, 0)),
                       "topology path is asked for the row of rank 2, but has only that of rank 1", Error);
}

TEST_CASE("a graph from a file outlives the file") {
  std::optional<Topology> triangle;
  {
    const TemporaryGraph file(".txt", "0 1\n1 2\n2 0\n");
    triangle = graph(file.spec(), 3, {.rank = 1});
  }
  CHECK(triangle->spectral_gap() == doctest::Approx(1));
  CHECK(triangle->whole().neighbours(0) == std::vector<int>{1, 2});
}

TEST_CASE("every rank knows whether the ranks average in groups") {
  for (const std::size_t size : {1, 2, 3, 4, 7, 12}) {
    const std::vector<Place> places = scattered_places(size, 3, 2, size);
    std::vector<std::string> specs = graph_specs_for(size);
    specs.insert(specs.end(), {"ring", "hypercube", "complete"});
    for (const std::string& spec : specs) {
      INFO(spec, " with ", size, " ranks");
      const Topology own = Topology::from_spec(spec, places, {.rank = 0});
      CHECK(own.facts().ungrouped.has_value() != has_groups(own.whole()));
    }
  }
  CHECK(graph("complete", 4, {"lazy"}).facts().ungrouped.has_value());
}

TEST_CASE("every rank knows the first row or column that does not sum to 1") {
  // The middle of a star of five gets 1/2 from each other rank, and keeps 1/5.
  const MatrixFacts giving = graph("star", 5, {.weights = "out-uniform", .rank = 3}).facts();
  REQUIRE(giving.unbalanced_row.has_value());
  CHECK(giving.unbalanced_row->rank == 0);
  CHECK(giving.unbalanced_row->sum == doctest::Approx(2.2));
  CHECK_FALSE(giving.unbalanced_column.has_value());
  const MatrixFacts taking = graph("star", 5, {.weights = "uniform", .rank = 3}).facts();
  CHECK(taking.unbalanced_column.has_value());
  CHECK_FALSE(taking.unbalanced_row.has_value());
}

}  // namespace gossamer::test::own_row_test
