#include <string_view>

#include "base/number.hpp"
#include "base/text.hpp"
#include "topology/graphs/readers/graph_file.hpp"

namespace gossamer {

FileGraph read_sif(const GraphText& file) {
  FileGraph graph;
  // With a tab anywhere in the file columns are separated by tabs, and without by blanks.
  const char separator = file.text.find('\t') == std::string::npos ? ' ' : '\t';
  std::string_view rest = file.text;
  for (std::size_t number = 1; !rest.empty(); ++number) {
    const std::string_view line = rest.substr(0, rest.find('\n'));
    rest.remove_prefix(std::min(line.size() + 1, rest.size()));
    const std::vector<std::string_view> columns = split(line, separator);
    if (columns.size() == 2) file.refuse(number, "'", line, "' is not of the form 'rank type rank …'");
    const bool has_number_as_type = columns.size() > 2 && parse_number<double>(columns[1]);
    if (has_number_as_type) graph.unused.add("edges", "type", columns[1], number);
    for (std::size_t i = 2; i < columns.size(); ++i) {
      file.check_edges(graph.edges.size() + 1, number);
      graph.edges.push_back({std::string(columns[0]), std::string(columns[i]), {}, false, number});
    }
  }
  return graph;
}

}  // namespace gossamer
