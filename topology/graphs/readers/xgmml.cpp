
#include "topology/graphs/readers/xml.hpp"

namespace gossamer {

FileGraph read_xgmml(const GraphText& file) {
  FileGraph graph;
  const XmlFile xml(file);
  const bool directed = xml.elements().front().attribute("directed") == "1";
  pugi::xml_node last_edge;
  for (const XmlElement element : xml.elements()) {
    if (element.name() == "node") {
      const std::string label = element.attribute("label");
      if (!label.empty()) graph.names.emplace(element.attribute("id"), label);
      xml.add_attributes(element, graph.unused, "vertices", {"label", "name", "href"});
    } else if (element.name() == "edge" && element.attribute("href").empty()) {  // which refers to another <edge>
      const std::string own = element.attribute("directed");
      file.check_edges(graph.edges.size() + 1, xml.line(element));
      graph.edges.push_back({.from = element.attribute("source"),
                             .to = element.attribute("target"),
                             .weight = element.attribute("weight"),
                             .one_way = own.empty() ? directed : own == "1",
                             .line = xml.line(element)});
      // Cytoscape gives every edge a label and a name of its own making.
      xml.add_attributes(element, graph.unused, "edges", {"source", "target", "weight", "directed", "label", "name"});
      last_edge = element.node;
    } else if (element.name() == "att" && element.attribute("name") != "name") {
      const XmlElement owner = element.parent();
      const std::string name = element.attribute("name");
      if (owner.node == last_edge && names_weight(name)) {
        graph.edges.back().weight = element.attribute("value");
      } else if (owner.name() == "edge" || owner.name() == "node") {
        graph.unused.add(owner.name() == "edge" ? "edges" : "vertices", name, element.attribute("value"),
                         xml.line(element));
      }
    }
  }
  return graph;
}

}  // namespace gossamer
