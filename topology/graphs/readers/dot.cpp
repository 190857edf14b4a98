#include <memory>
#include <optional>
#include <set>
#include <utility>

#include "topology/graphs/readers/dot_tokens.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kDeepest = 100;  // subgraphs in each other

/// Which ends of an edge have an arrow; none means both ways, too.
enum class Arrows { forward, back, both };

/// What an edge statement, or "edge [ … ]" for those that follow, says of an edge.
struct EdgeAttributes {
  std::optional<std::string> weight;
  std::optional<Arrows> arrows;

  void operator+=(const EdgeAttributes& later) {
    if (later.weight) weight = later.weight;
    if (later.arrows) arrows = later.arrows;
  }
};

/// A graph or subgraph. One that is opened again under its name goes on where it ended.
struct Subgraph {
  const Subgraph* around = nullptr;  ///< null: for the graph
  EdgeAttributes own_defaults{};     ///< go before those around it
  std::set<std::string> nodes{};
  std::map<std::string, std::shared_ptr<Subgraph>> named{};

  [[nodiscard]] EdgeAttributes defaults() const {
    EdgeAttributes all = around == nullptr ? EdgeAttributes() : around->defaults();
    all += own_defaults;
    return all;
  }
};

// A recursive descent through the grammar of https://graphviz.org/doc/info/lang.html. Each function begins at the token
// that is next, and ends after the last that it understands.
class DotReader {
 public:
  explicit DotReader(const GraphText& file) : file_(file), tokens_(file), next_(tokens_.next()) {}

  FileGraph read() {
    strict_ = accept("strict");
    directed_ = next_.is("digraph");
    if (!accept("digraph") && !accept("graph")) refuse("'graph' or 'digraph'");
    if (next_.kind == DotToken::Kind::id) take();
    Subgraph root;
    body(root);
    if (next_.kind != DotToken::Kind::end) refuse("the end of the file after the graph's '}'");
    for (std::size_t i = 0; i < arrows_.size(); ++i) {
      FileEdge& edge = graph_.edges[i];
      edge.one_way = arrows_[i] != Arrows::both;
      if (arrows_[i] == Arrows::back) std::swap(edge.from, edge.to);
    }
    return std::move(graph_);
  }

 private:
  using Nodes = std::vector<std::string>;

  struct Attribute {
    std::string key;
    std::string value;
    std::size_t line;
  };

  /// What edges lead to: some nodes, or those that a subgraph has when the statement ends.
  struct End {
    Nodes nodes;
    std::shared_ptr<const Subgraph> subgraph = nullptr;
  };

  [[noreturn]] void refuse(std::string_view expected) const {
    file_.refuse(next_.line, "this is not Graphviz's language: expected ", expected, ", found '", next_.text, "'");
  }

  DotToken take() { return std::exchange(next_, tokens_.next()); }

  bool accept(std::string_view mark_or_keyword) {
    if (!next_.is(mark_or_keyword)) return false;
    take();
    return true;
  }

  void expect(std::string_view mark) {
    if (!accept(mark)) refuse(sentence("'", mark, "'"));
  }

  std::string id() {
    if (next_.kind != DotToken::Kind::id) refuse("a name or a number");
    return take().text;
  }

  void body(Subgraph& around) {
    if (open_.size() > kDeepest) file_.refuse(next_.line, "more than ", kDeepest, " subgraphs are in each other");
    expect("{");
    while (!accept("}")) {
      statement(around);
      while (accept(";")) continue;
    }
  }

  void statement(Subgraph& around) {
    if (next_.is("edge")) {
      take();
      around.own_defaults += of_edges(attributes());
    } else if (accept("node")) {
      describe({}, attributes());
    } else if (accept("graph")) {
      attributes();
    } else {
      nodes_or_edges(around);
    }
  }

  void nodes_or_edges(Subgraph& around) {
    const std::size_t line = next_.line;
    std::vector<End> chain;
    do {
      if (next_.is("{") || next_.is("subgraph")) {
        chain.push_back({{}, subgraph(around)});
      } else if (std::string first = id(); chain.empty() && accept("=")) {
        id();  // an attribute of the graph
        return;
      } else {
        chain.push_back({node_list(std::move(first))});
      }
    } while (edge_mark());
    if (chain.size() == 1) return describe(chain.front().nodes, attributes());
    const EdgeAttributes own = of_edges(attributes());
    for (End& end : chain) {
      if (end.subgraph) end.nodes.assign(end.subgraph->nodes.begin(), end.subgraph->nodes.end());
    }
    const EdgeAttributes defaults = around.defaults();
    for (std::size_t i = 1; i < chain.size(); ++i) {
      file_.check_edges(graph_.edges.size() + chain[i - 1].nodes.size() * chain[i].nodes.size(), line);
      for (const std::string& from : chain[i - 1].nodes) {
        for (const std::string& to : chain[i].nodes) add_edge({from, to, {}, false, line}, defaults, own);
      }
    }
  }

  bool edge_mark() {
    if (next_.is(directed_ ? "--" : "->")) refuse(directed_ ? "'->' in a digraph" : "'--' in a graph");
    return accept(directed_ ? "->" : "--");
  }

  std::shared_ptr<Subgraph> subgraph(Subgraph& around) {
    const bool named = accept("subgraph") && next_.kind == DotToken::Kind::id;
    std::shared_ptr<Subgraph> inner = named ? around.named[next_.text] : nullptr;
    if (!inner) inner = std::make_shared<Subgraph>(Subgraph{&around});
    if (named) around.named[take().text] = inner;
    open_.push_back(inner.get());
    body(*inner);
    open_.pop_back();
    return inner;
  }

  // "a", "a:port:n" or "a, b".
  Nodes node_list(std::string name) {
    Nodes nodes;
    while (true) {
      while (accept(":")) id();
      for (Subgraph* subgraph : open_) subgraph->nodes.insert(name);
      nodes.push_back(std::move(name));
      if (!accept(",")) return nodes;
      name = id();
    }
  }

  // Lists "[ key = value, … ]".
  std::vector<Attribute> attributes() {
    std::vector<Attribute> all;
    while (accept("[")) {
      while (!accept("]")) {
        const std::size_t line = next_.line;
        std::string key = id();
        expect("=");
        all.push_back({std::move(key), id(), line});
        while (accept(",") || accept(";")) continue;
      }
    }
    return all;
  }

  EdgeAttributes of_edges(const std::vector<Attribute>& all) {
    EdgeAttributes result;
    for (const Attribute& each : all) {
      if (names_weight(each.key)) {
        result.weight = each.value;
      } else if (each.key == "dir" && !each.value.empty()) {
        result.arrows = arrows(each);
      } else {
        graph_.unused.add("edges", each.key, each.value, each.line);
      }
    }
    return result;
  }

  // igraph writes the names of nodes as the attribute `name`. The label \N shows a node's id.
  void describe(const Nodes& nodes, const std::vector<Attribute>& all) {
    for (const Attribute& each : all) {
      if (each.key == "name" && !each.value.empty()) {
        for (const std::string& node : nodes) graph_.names[node] = each.value;
      } else if (each.key != "label" || (each.value != "\\N" && nodes != Nodes{each.value})) {
        graph_.unused.add("vertices", each.key, each.value, each.line);
      }
    }
  }

  [[nodiscard]] Arrows arrows(const Attribute& dir) const {
    const std::string& direction = dir.value;
    if (direction == "forward") return Arrows::forward;
    if (direction == "back") return Arrows::back;
    if (direction == "both" || direction == "none") return Arrows::both;
    file_.refuse(dir.line, "dir is '", direction, "'; it is forward, back, both or none");
  }

  // A strict graph has one edge between two nodes, to which later statements add.
  void add_edge(FileEdge edge, EdgeAttributes attributes, const EdgeAttributes& own) {
    std::size_t index = graph_.edges.size();
    if (strict_) {
      const bool turned = !directed_ && edge.from > edge.to;
      index =
          strict_edges_.try_emplace({turned ? edge.to : edge.from, turned ? edge.from : edge.to}, index).first->second;
    }
    if (index == graph_.edges.size()) {
      graph_.edges.push_back(std::move(edge));
      arrows_.push_back(directed_ ? Arrows::forward : Arrows::both);
      attributes += own;
    } else {
      attributes = own;
    }
    if (attributes.weight) graph_.edges[index].weight = *attributes.weight;
    if (attributes.arrows) arrows_[index] = *attributes.arrows;
  }

  const GraphText& file_;
  DotTokens tokens_;
  DotToken next_;
  bool strict_ = false;
  bool directed_ = false;
  std::vector<Subgraph*> open_;  // without the graph itself
  std::vector<Arrows> arrows_;   // by edge
  std::map<std::pair<std::string, std::string>, std::size_t> strict_edges_;
  FileGraph graph_;
};

}  // namespace

FileGraph read_dot(const GraphText& file) {
  return DotReader(file).read();
}

}  // namespace gossamer
