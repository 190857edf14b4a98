// Runs every topology with up to 64 ranks: all-reduces give the sum, gossip converges as fast as theory says, and ranks
// connect to their neighbours only.
#include <doctest/doctest.h>

#include <array>
#include <bit>
#include <cmath>
#include <numeric>
#include <sstream>

#include "tests/support/library_cases.hpp"
#include "tests/support/matrices.hpp"
#include "tests/support/whole_product.hpp"
#include "tests/topology/graphs_cases.hpp"

namespace gossamer::test::every_topology_test {
namespace {

constexpr std::uint64_t kSeed = 424;
constexpr std::size_t kCount = 3;
constexpr int kRounds = 12;  // or one period, if that is longer

using Model = std::vector<double>;
using RankModels = Matrix;  // one row per rank: its model

Model start_of(int rank) {
  const std::vector<float> values = normal_values(kSeed, rank, 0, kCount);
  return {values.begin(), values.end()};
}

/// A matrix given by rows, or the ranks' models, as a matrix of Eigen's.
Eigen::MatrixXd dense(const Matrix& rows) {
  return Eigen::MatrixXd::NullaryExpr(
      static_cast<Eigen::Index>(rows.size()), static_cast<Eigen::Index>(rows.front().size()),
      [&](Eigen::Index i, Eigen::Index j) { return rows[static_cast<std::size_t>(i)][static_cast<std::size_t>(j)]; });
}

/// The distance of the models from their mean, in the Frobenius norm.
double spread(const Eigen::MatrixXd& models) {
  return (models.rowwise() - models.colwise().mean()).norm();
}

/// The ranks to which this rank's transport is connected, by goss_comm_describe.
std::vector<int> connected_in(const std::string& description) {
  const std::string words = "connected to rank(s)";
  const std::size_t at = description.find(words);
  expect(at != std::string::npos, "no connections in: ", description);
  std::istringstream line(description.substr(at + words.size(), description.find('\n', at) - at - words.size()));
  std::vector<int> ranks;
  for (int rank = 0; line >> rank;) ranks.push_back(rank);
  return ranks;
}

/// The results of a run with ranks as threads.
struct WorldResults {
  std::vector<RankModels> models;  // at the start, and after every period
  RankModels sums;
  std::vector<double> weights;
  std::vector<std::vector<int>> connections;
};

WorldResults run_world(const Topology& topology, const std::string& config, std::uint64_t periods) {
  const auto size = static_cast<std::size_t>(topology.size());
  WorldResults results{std::vector<RankModels>(periods + 1, RankModels(size)), RankModels(size),
                       std::vector<double>(size), std::vector<std::vector<int>>(size)};
  ThreadGroup group(topology.size());
  run_ranks(topology.size(), [&](int rank) {
    const auto own = static_cast<std::size_t>(rank);
    const CommHandle comm = make_comm(group, rank, "transport=inproc " + config);
    results.connections[own] = connected_in(describe(comm.get()));
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity", GOSS_FLOAT64);
    Model model = start_of(rank);
    results.models[0][own] = model;
    results.sums[own] = model;
    ok(goss_allreduce(tensor.get(), results.sums[own].data(), GOSS_SUM), "all-reduce");
    for (std::uint64_t period = 1; period <= periods; ++period) {
      for (std::uint64_t round = 0; round < topology.period(); ++round) ok(goss_mix(tensor.get(), model.data()), "mix");
      results.models[period][own] = model;
    }
    ok(goss_tensor_weight(tensor.get(), &results.weights[own]), "weight");
    group.barrier();
  });
  return results;
}

void check_sums_and_connections(const Topology& topology, const WorldResults& results) {
  const Eigen::MatrixXd start = dense(results.models[0]);
  const Eigen::MatrixXd exact = start.colwise().sum().replicate(start.rows(), 1);
  CHECK((dense(results.sums) - exact).cwiseAbs().maxCoeff() <= 1e-12);
  for (int rank = 0; rank < topology.size(); ++rank) {
    CHECK(results.connections[static_cast<std::size_t>(rank)] == topology.neighbours(rank));
  }
}

bool is_exact_after_a_period(const Topology& topology) {
  const std::string name = topology.spec().substr(0, topology.spec().find(':'));
  return name == "base" || name == "moshpit" || name == "complete" ||
         (name == "one-peer-exponential" && std::has_single_bit(static_cast<unsigned>(topology.size())));
}

/// Checks ‖x_t − mean‖ <= σ^k ‖x_0 − mean‖ after k periods, where σ is the spectral norm of a period's matrix less J/n.
/// For a single symmetric matrix σ is 1 − gap.
void check_pace(const Topology& topology, const WorldResults& results) {
  REQUIRE((topology.row_stochastic() && topology.column_stochastic()));
  const Eigen::MatrixXd period = dense(matrix_of_a_period(topology));
  const double sigma = spectral_norm(period.array() - 1.0 / topology.size());
  if (is_exact_after_a_period(topology)) CHECK(sigma <= 1e-14);
  if (topology.symmetric() && topology.period() == 1) CHECK(std::abs(sigma - (1 - topology.spectral_gap())) <= 1e-9);
  const Eigen::MatrixXd start = dense(results.models[0]);
  double bound = spread(start);
  for (std::size_t k = 1; k < results.models.size(); ++k) {
    const Eigen::MatrixXd now = dense(results.models[k]);
    bound *= sigma;
    CHECK(spread(now) <= bound * (1 + 1e-9) + 1e-13);
    CHECK((now.colwise().mean() - start.colwise().mean()).cwiseAbs().maxCoeff() <= 1e-13);
  }
}

std::vector<std::size_t> sizes() {
#ifdef GOSSAMER_SANITIZED
  return {2, 3, 5, 8};
#endif
  if (!whole_product()) return {2, 3, 5, 8, 16, 33, 64};
  std::vector<std::size_t> all(63);
  std::iota(all.begin(), all.end(), std::size_t{2});
  return all;
}

/// True if the graph depends on measurements, so that another run may have another graph.
bool is_measured(const std::string& spec) {
  return spec.starts_with("auto") || spec.ends_with("measured");
}

void check_topology(const std::string& spec, std::size_t size) {
  if (is_measured(spec)) return;
  INFO(spec, " with ", size, " ranks, seed ", kSeed);
  const Topology topology = graph(spec, size, {"auto", 3});
  const WorldResults results = run_world(topology, "seed=3 weights=auto topology=" + spec,
                                         std::max<std::uint64_t>(1, kRounds / topology.period()));
  check_sums_and_connections(topology, results);
  check_pace(topology, results);
}

}  // namespace

TEST_CASE("products of rings, up to 64 ranks: sums, the pace of mixing, connections") {
  for (const std::size_t size : sizes()) {
    for (const std::string& spec : specs_for(size)) check_topology(spec, size);
  }
}

TEST_CASE("gossip graphs, up to 64 ranks: sums, the pace of mixing, connections") {
  for (const std::size_t size : sizes()) {
    for (const std::string& spec : graph_specs_for(size)) check_topology(spec, size);
  }
}

TEST_CASE("graphs of finite time have the mean after a period, up to 64 ranks") {
  for (const std::size_t size : sizes()) {
    for (const std::string& spec : graph_specs_for(size)) {
      const Topology topology = graph(spec, size);
      if (!is_exact_after_a_period(topology) || spec == "base:k=2" || spec == "base:k=4") continue;
      INFO(spec, " with ", size, " ranks, seed ", kSeed);
      check_pace(topology, run_world(topology, "weights=auto topology=" + spec, 1));
    }
  }
}

TEST_CASE("64 ranks of an exponential graph have at most 12 connections each") {
  const Topology topology = graph("exponential", 64);
  const WorldResults results = run_world(topology, "topology=exponential", 0);
  for (const std::vector<int>& ranks : results.connections) CHECK(ranks.size() == 11);  // 32 ahead is 32 behind
}

TEST_CASE("push-sum, up to 64 ranks: the mean, as fast as the powers of the matrix say, where columns alone sum to 1") {
  for (const std::size_t size : {3, 5, 8, 27, 64}) {
    for (const std::string spec : {"star", "barbell", "path", "grid", "exponential"}) {
      INFO(spec, " with ", size, " ranks, seed ", kSeed);
      const Topology topology = graph(spec, size, {"out-uniform", 0});
      const std::uint64_t rounds = 60;
      const WorldResults results = run_world(topology, "mixing=push-sum weights=out-uniform topology=" + spec, rounds);
      const Eigen::MatrixXd start = dense(results.models.front());
      Eigen::MatrixXd power = Eigen::MatrixXd::Identity(start.rows(), start.rows());
      for (std::uint64_t t = 0; t < rounds; ++t) power = dense(mixing_matrix(topology)) * power;
      const Eigen::VectorXd weights = power.rowwise().sum();
      const Eigen::Map<const Eigen::VectorXd> got(results.weights.data(), start.rows());
      CHECK((got - weights).cwiseAbs().maxCoeff() <= 1e-11);
      CHECK(std::abs(got.sum() - static_cast<double>(size)) <= 1e-11);
      // Of masses y: ‖y_t − w_t mean‖ <= ‖A^t (I − J/n)‖ ‖y_0 − mean‖, since A^t J/n y_0 is w_t mean.
      const Eigen::MatrixXd models = dense(results.models.back());
      const Eigen::MatrixXd off = got.asDiagonal() * (models.rowwise() - start.colwise().mean());
      const double sigma =
          spectral_norm(power - weights * Eigen::RowVectorXd::Constant(start.rows(), 1.0 / static_cast<double>(size)));
      CHECK(off.norm() <= sigma * spread(start) * (1 + 1e-9) + 1e-11);
    }
  }
}

}  // namespace gossamer::test::every_topology_test
