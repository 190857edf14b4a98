#include <algorithm>
#include <array>
#include <cmath>
#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <utility>

#include "base/error.hpp"
#include "base/number.hpp"
#include "topology/gossip_graph.hpp"
#include "topology/graphs/readers/graph_file.hpp"
#include "topology/topology.hpp"

namespace gossamer {
namespace {

constexpr std::array kFileKeys = {
    Key{"directed", "off",
        "whether edges have a direction. on: the edge 'i j' only lets rank i send to rank j. off: edges go both ways, "
        "unless the file declares a directed graph"},
};

// Reads a rank, written 3, n3 as programs that write GraphML do, or 3.0 as those do that take it for a real number.
std::optional<std::size_t> parse_rank(std::string_view text) {
  if (const auto rank = parse_number<std::size_t>(text.substr(text.starts_with('n') ? 1 : 0))) return rank;
  const auto real = parse_number<double>(text);
  if (!real || *real < 0 || *real > 1e9 || *real != std::floor(*real)) return std::nullopt;
  return static_cast<std::size_t>(*real);
}

std::size_t rank_of(const std::string& text, std::size_t size, const std::string& where) {
  const auto rank = parse_rank(text);
  if (!rank || *rank >= size) {
    fail(Status::argument, where, ": '", text, "' is not a rank; ranks are 0 to ", size - 1);
  }
  return *rank;
}

double weight_of(const std::string& text, const std::string& where) {
  const auto weight = parse_number<double>(text);
  if (!weight || *weight <= 0 || *weight > 1) {
    fail(Status::argument, where, ": '", text, "' is not a weight; weights are numbers in (0, 1]");
  }
  return *weight;
}

// A rank whose own weight is not in the file gets 1 less the weights of its neighbours.
void complete_own_weights(MixingRound& round, const std::string& path) {
  std::vector<double> rest(round.self_weights.size(), 1);
  for (const Arc& arc : round.arcs) rest[arc.to] -= arc.weight;
  for (std::size_t rank = 0; rank < rest.size(); ++rank) {
    if (!std::isnan(round.self_weights[rank])) continue;
    if (rest[rank] < -1e-9) {
      fail(Status::argument, path, ": what rank ", rank, " takes from others sums to ", 1 - rest[rank],
           "; with its own weight it sums to 1");
    }
    round.self_weights[rank] = std::max(rest[rank], 0.0);
  }
}

// The ranks by the ids of vertices, if the vertices' names are the numbers from 0 on; else empty.
std::map<std::string, std::size_t> ranks_by_names(const FileGraph& file) {
  std::map<std::string, std::size_t> ranks;
  for (const FileEdge& edge : file.edges) ranks.insert({{edge.from, 0}, {edge.to, 0}});
  std::set<std::size_t> taken;
  for (auto& [id, rank] : ranks) {
    const auto name = file.names.find(id);
    const auto named = name == file.names.end() ? std::nullopt : parse_rank(name->second);
    if (!named || *named >= ranks.size() || !taken.insert(*named).second) return {};
    rank = *named;
  }
  return ranks;
}

// Most programs number vertices as they like, and keep beside it what the user calls them.
void use_names(FileGraph& file) {
  if (file.names.empty()) return;
  if (const auto ranks = ranks_by_names(file); !ranks.empty() && !file.ids_are_ranks) {
    for (FileEdge& edge : file.edges) {
      edge.from = std::to_string(ranks.at(edge.from));
      edge.to = std::to_string(ranks.at(edge.to));
    }
    return;
  }
  for (const auto& [id, name] : file.names) {
    if (parse_rank(name) != parse_rank(id)) file.unused.add("vertices", "name or label", name, 0);
  }
}

// Weights that are all 1 are no mixing matrix: no rank would keep anything of its own.
void drop_weights_of_1(FileGraph& file) {
  const bool all_1 = std::ranges::all_of(
      file.edges, [](const FileEdge& edge) { return parse_number<double>(edge.weight).value_or(0) == 1; });
  if (!all_1 || file.typed) return;
  for (FileEdge& edge : file.edges) edge.weight.clear();
}

// Adds the edges of a file to a graph one by one. Throws `argument` for an edge that is wrong or does not fit the
// others.
class Reader {
 public:
  Reader(GossipGraph& graph, const FileGraph& file, const std::string& path) : graph_(graph), file_(file), path_(path) {
    graph.rounds[0].self_weights.assign(graph.size, NAN);
  }

  void add(const FileEdge& edge, bool one_way) {
    const std::string where = sentence(path_, ", line ", edge.line);
    const std::size_t from = rank_of(edge.from, graph_.size, where);
    const std::size_t to = rank_of(edge.to, graph_.size, where);
    if (edge.weight.empty() == graph_.weighted) {
      fail(Status::argument, where, graph_.weighted ? " has no weight, but line " : " has a weight, but line ",
           file_.edges.front().line, graph_.weighted ? " has one" : " has none");
    }
    const double weight = graph_.weighted ? weight_of(edge.weight, where) : 0;
    add(from, to, weight, where);
    if (!one_way && from != to) add(to, from, weight, where);
  }

 private:
  void add(std::size_t from, std::size_t to, double weight, const std::string& where) {
    if (!seen_.insert({from, to}).second) fail(Status::argument, where, ": this edge is given twice");
    MixingRound& round = graph_.rounds[0];
    if (from != to) {
      round.arcs.push_back({from, to, weight});
    } else if (graph_.weighted) {
      round.self_weights[from] = weight;
    } else {
      fail(Status::argument, where, ": rank ", from, " is no neighbour of its own");
    }
  }

  GossipGraph& graph_;
  const FileGraph& file_;
  const std::string& path_;
  std::set<std::pair<std::size_t, std::size_t>> seen_;
};

// The commas of a path separate items.
std::string path_of(const Options& options, std::string_view spec) {
  std::string path = join(options.items(), ",");
  if (path.empty()) fail(Status::argument, "'", spec, "' names no file; write file:PATH");
  return path;
}

GossipGraph from_file(const Options& options, const Layout& layout) {
  const std::string path = path_of(options, layout.spec);
  FileGraph file = read_graph_file(path);
  // One rank has no neighbours, and programs that write its graph write an empty file.
  if (file.is_empty && layout.size > 1) fail(Status::argument, path, ": the file is empty");
  use_names(file);
  drop_weights_of_1(file);
  const bool all_one_way = options.flag("directed");
  GossipGraph graph{
      .size = layout.size,
      .rounds = {{}},
      .directed = all_one_way || std::ranges::any_of(file.edges, [](const FileEdge& edge) { return edge.one_way; }),
      .weighted = !file.edges.empty() && !file.edges.front().weight.empty(),
      .on_ranks = true,
      .is_repeatable = false};
  if (const std::string unused = file.unused.text(); !unused.empty()) {
    graph.warning = sentence(path, " has data that are left out: ", unused,
                             graph.weighted ? "" : ". The graph has no weights: they are read from 'weight' of edges");
  }
  Reader reader(graph, file, path);
  for (const FileEdge& edge : file.edges) reader.add(edge, all_one_way || edge.one_way);
  if (graph.weighted) {
    complete_own_weights(graph.rounds[0], path);
  } else {
    graph.rounds[0].self_weights.clear();
  }
  return graph;
}

}  // namespace

TopologyEntry file_entry() noexcept {
  return {.name = "file",
          .summary =
              "gossip: your own graph of ranks, as Graphviz, NetworkX, igraph, Gephi, yEd and Cytoscape write it, or "
              "lines 'rank rank [weight]'",
          .form = "file:PATH",
          .keys = kFileKeys,
          .takes_items = true,
          .make = from_file};
}

}  // namespace gossamer
