#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.hpp"
#include "base/text.hpp"

namespace gossamer {

/// One edge of a file, with its ends and its weight as text.
struct FileEdge {
  std::string from;
  std::string to;
  std::string weight;  ///< empty: none
  bool one_way = false;
  std::size_t line = 0;  ///< in which the edge stands
};

/// The data of a file's vertices and edges that do not become part of the graph.
class UnusedData {
 public:
  /// Notes the datum `name`, unless it is empty or of those that programs add for drawing and bookkeeping. `owners`:
  /// "edges" or "vertices". `line`: 0 if it is not known.
  void add(std::string_view owners, std::string_view name, std::string_view value, std::size_t line);
  /// "'cost' of edges (line 7), 'weight' of vertices (line 3)", with the first line of each; empty if there are none.
  [[nodiscard]] std::string text() const;

 private:
  std::map<std::string, std::size_t> lines_;  // by "'cost' of edges"
  bool has_more_ = false;
};

/// A graph as it stands in a file.
struct FileGraph {
  std::vector<FileEdge> edges;
  /// What vertices are called, where the file has names beside the ids by which edges refer to them.
  std::map<std::string, std::string> names;
  /// Every weight was typed. Programs for which each edge has a weight write 1 where the user has given none.
  bool typed = false;
  bool is_empty = false;       ///< there is no text in the file
  bool ids_are_ranks = false;  ///< the user has chosen the ids, so that they count instead of `names`
  UnusedData unused{};
};

/// A file may have as many bytes, and its graph as many edges.
constexpr std::size_t kMostGraphBytes = std::size_t{64} << 20;
constexpr std::size_t kMostGraphEdges = 4'000'000;

/// A file's contents: UTF-8 whose lines end with '\n'.
struct GraphText {
  std::string path;
  std::string text;

  /// Throws `argument`: "PATH, line 3: …".
  template <typename... Parts>
  [[noreturn]] void refuse(std::size_t line, const Parts&... parts) const {
    fail(Status::argument, path, ", line ", line, ": ", parts...);
  }
  /// Throws `argument` if a graph has too many edges with those that `line` adds.
  void check_edges(std::size_t edges, std::size_t line) const {
    if (edges > kMostGraphEdges)
      refuse(line, "the graph has more than ", kMostGraphEdges, " edges, the most that are read");
  }
};

/// Reads the file in the format that its name's ending or, for XML, its first element tells. Throws `argument`, naming
/// the path, the line and the mistake.
FileGraph read_graph_file(const std::string& path);

/// Whether a datum of this name is the weight of its edge.
inline bool names_weight(std::string_view name) {
  return in_lower_case(std::string(name)) == "weight";
}

/// One function for each format.
FileGraph read_dot(const GraphText& file);      ///< Graphviz's language
FileGraph read_graphml(const GraphText& file);  ///< with the data elements of yEd
FileGraph read_gexf(const GraphText& file);     ///< Gephi
FileGraph read_xgmml(const GraphText& file);    ///< Cytoscape
FileGraph read_gml(const GraphText& file);
FileGraph read_sif(const GraphText& file);   ///< lines "i type j …"
FileGraph read_list(const GraphText& file);  ///< lines "i j [weight]", or a table with a header

}  // namespace gossamer
