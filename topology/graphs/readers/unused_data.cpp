#include "topology/graphs/readers/graph_file.hpp"

namespace gossamer {
namespace {

/// What Graphviz, Gephi, igraph, yEd and Cytoscape write by themselves, and what only says how a graph looks.
constexpr std::string_view kIncidentalData =
    "|arrowhead|arrowsize|arrowtail|b|color|constraint|edge id|fillcolor|fixedsize|fontcolor|fontname|fontsize|g|"
    "graphics|head_lp|headport|height|id|interaction|labelgraphics|len|lp|minlen|penwidth|pos|r|selected|shape|"
    "shared interaction|shared name|size|style|suid|tail_lp|tailport|tooltip|width|x|xlp|y|z|";

}  // namespace

void UnusedData::add(std::string_view owners, std::string_view name, std::string_view value, std::size_t line) {
  constexpr std::size_t kMostNamed = 8;
  constexpr std::size_t kLongestName = 60;
  const std::string shown(name.substr(0, kLongestName));
  if (value.empty() || kIncidentalData.find("|" + in_lower_case(shown) + "|") != std::string_view::npos) return;
  std::string datum = sentence("'", shown, "' of ", owners);
  if (lines_.size() < kMostNamed) {
    lines_.emplace(std::move(datum), line);
  } else {
    has_more_ |= !lines_.contains(datum);
  }
}

std::string UnusedData::text() const {
  const std::string all = join(lines_, ", ", [](const auto& each) {
    return each.second == 0 ? each.first : sentence(each.first, " (line ", each.second, ")");
  });
  return has_more_ ? all + " and more" : all;
}

}  // namespace gossamer
