#include <algorithm>
#include <string_view>
#include <utility>

#include "topology/graphs/readers/graph_file.hpp"

namespace gossamer {
namespace {

constexpr std::string_view kGmlBlanks = " \t\n";

/// Reads a text of pairs "key value", where a value is a number, a string or a list "[ key value … ]".
class GmlReader {
 public:
  explicit GmlReader(const GraphText& file) : file_(file), rest_(file.text) {}

  FileGraph read() {
    for (std::string_view key = next(); !key.empty(); key = next()) {
      if (key == "]") {
        if (lists_.empty()) file_.refuse(line_, "this ']' closes nothing");
        end_list();
        continue;
      }
      const std::string_view value = next();
      if (value.empty() || value == "]") file_.refuse(line_, "'", key, "' has no value");
      if (value == "[") {
        begin_list(key);
      } else {
        add(key, value);
      }
    }
    if (!lists_.empty()) file_.refuse(line_, "'", lists_.back(), " [' is not closed");
    if (graphs_ == 0) file_.refuse(1, "this is not GML: it has no 'graph ['");
    for (std::size_t i = 0; i < graph_.edges.size(); ++i) {
      graph_.edges[i].one_way = directed_[i].empty() ? directed_by_default_ : directed_[i] == "1";
    }
    return std::move(graph_);
  }

 private:
  // The next word, bracket or string, which keeps its first quote; empty at the end.
  std::string_view next() {
    while (true) {
      const std::size_t start = std::min(rest_.find_first_not_of(kGmlBlanks), rest_.size());
      skip(start);
      if (!rest_.starts_with('#')) break;
      skip(std::min(rest_.find('\n'), rest_.size()));
    }
    if (rest_.starts_with('"')) {
      const std::size_t end = rest_.find('"', 1);
      if (end == std::string_view::npos) file_.refuse(line_, "a string does not end");
      const std::string_view text = rest_.substr(0, end);
      skip(end + 1);
      return text;
    }
    const bool bracket = rest_.starts_with('[') || rest_.starts_with(']');
    const std::size_t size = bracket ? 1 : std::min(rest_.find_first_of(" \t\n[]\""), rest_.size());
    const std::string_view word = rest_.substr(0, size);
    skip(size);
    return word;
  }

  void skip(std::size_t size) {
    line_ +=
        static_cast<std::size_t>(std::count(rest_.begin(), rest_.begin() + static_cast<std::ptrdiff_t>(size), '\n'));
    rest_.remove_prefix(size);
  }

  void begin_list(std::string_view key) {
    if (in("edge") || in("node")) graph_.unused.add(in("edge") ? "edges" : "vertices", key, "[", line_);
    lists_.push_back(key);
    if (lists_.size() == 1 && key == "graph" && ++graphs_ > 1) file_.refuse(line_, "a second graph begins here");
    if (in("edge")) {
      file_.check_edges(graph_.edges.size() + 1, line_);
      graph_.edges.push_back({.from = {}, .to = {}, .weight = {}, .one_way = false, .line = line_});
      directed_.emplace_back();
    } else if (in("node")) {
      id_.clear();
      name_.clear();
    }
  }

  void end_list() {
    if (in("node") && !name_.empty()) graph_.names[id_] = name_;
    lists_.pop_back();
  }

  // True directly in graph [ list [ … ] ].
  [[nodiscard]] bool in(std::string_view list) const {
    return lists_.size() == 2 && lists_[0] == "graph" && lists_[1] == list;
  }

  void add(std::string_view key, std::string_view value) {
    if (value.starts_with('"')) value.remove_prefix(1);
    if (lists_.size() == 1 && lists_[0] == "graph" && key == "directed") directed_by_default_ = value == "1";
    if (in("node")) add_to_node(key, value);
    if (in("edge")) add_to_edge(key, value);
  }

  void add_to_node(std::string_view key, std::string_view value) {
    if (key == "id") {
      id_ = value;
    } else if (key == "name" || key == "label") {
      if (key == "name" || name_.empty()) name_ = value;
    } else {
      graph_.unused.add("vertices", key, value, line_);
    }
  }

  void add_to_edge(std::string_view key, std::string_view value) {
    FileEdge& edge = graph_.edges.back();
    if (key == "source" || key == "target") {
      (key == "source" ? edge.from : edge.to) = value;
    } else if (key == "directed") {
      directed_.back() = value;
    } else if (names_weight(key)) {
      if (edge.weight != value) graph_.unused.add("edges", "value", edge.weight, line_);
      edge.weight = value;
    } else if (key == "value" && (edge.weight.empty() || edge.weight == value)) {
      edge.weight = value;
    } else {
      graph_.unused.add("edges", key, value, line_);
    }
  }

  const GraphText& file_;
  std::string_view rest_;
  std::size_t line_ = 1;
  std::vector<std::string_view> lists_;  // the keys of those that are open
  std::string id_;
  std::string name_;
  std::vector<std::string_view> directed_;  // by edge; empty: as the graph
  bool directed_by_default_ = false;
  std::size_t graphs_ = 0;
  FileGraph graph_;
};

}  // namespace

FileGraph read_gml(const GraphText& file) {
  return GmlReader(file).read();
}

}  // namespace gossamer
