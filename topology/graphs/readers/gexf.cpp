#include <map>
#include <utility>

#include "topology/graphs/readers/xml.hpp"

namespace gossamer {
namespace {

class GexfReader {
 public:
  explicit GexfReader(const GraphText& file) : file_(file), xml_(file) {}

  FileGraph read() {
    for (const XmlElement element : xml_.elements()) {
      if (element.name() == "graph") read_graph(element);
      if (element.name() == "attribute") read_declaration(element);
      if (element.name() == "node") read_node(element);
      if (element.name() == "edge") read_edge(element);
      if (element.name() == "attvalue") read_datum(element);
      if (element.name() == "default" && element.parent().name() == "attribute") read_default(element);
    }
    // The format says that an edge without a weight has the weight 1.
    for (FileEdge& edge : graph_.edges) {
      if (edge.weight.empty()) edge.weight = default_weight_;
    }
    return std::move(graph_);
  }

 private:
  void read_graph(XmlElement graph) {
    if (graph.attribute("mode") == "dynamic")
      file_.refuse(xml_.line(graph), "a graph that changes with time is not read");
    const std::string type = graph.attribute("defaultedgetype");
    if (!type.empty()) type_of_edges_ = type;
  }

  void read_declaration(XmlElement attribute) {
    titles_[{attribute.parent().attribute("class"), attribute.attribute("id")}] = attribute.attribute("title");
  }

  void read_default(XmlElement fallback) {
    const std::string title = fallback.parent().attribute("title");
    const bool of_edges = fallback.parent().parent().attribute("class") == "edge";
    if (of_edges && names_weight(title) && !fallback.text().empty()) {
      default_weight_ = fallback.text();
    } else {
      graph_.unused.add(of_edges ? "edges" : "vertices", title, fallback.text(), xml_.line(fallback));
    }
  }

  void read_node(XmlElement node) {
    const std::string label = node.attribute("label");
    if (!label.empty()) graph_.names.emplace(node.attribute("id"), label);
    xml_.add_attributes(node, graph_.unused, "vertices", {"label"});
  }

  void read_edge(XmlElement edge) {
    std::string type = edge.attribute("type");
    if (type.empty()) type = type_of_edges_;
    if (type != "directed" && type != "undirected" && type != "mutual") {
      file_.refuse(xml_.line(edge), "the type of an edge is '", type, "'; it is directed, undirected or mutual");
    }
    file_.check_edges(graph_.edges.size() + 1, xml_.line(edge));
    graph_.edges.push_back({.from = edge.attribute("source"),
                            .to = edge.attribute("target"),
                            .weight = edge.attribute("weight"),
                            .one_way = type == "directed",
                            .line = xml_.line(edge)});
    xml_.add_attributes(edge, graph_.unused, "edges", {"source", "target", "type", "weight"});
    last_edge_ = edge.node;
  }

  void read_datum(XmlElement datum) {
    const XmlElement owner = datum.parent().parent();
    const auto declared = titles_.find({std::string(owner.name()), datum.attribute("for")});
    const std::string title = declared == titles_.end() ? datum.attribute("for") : declared->second;
    const std::string value = datum.attribute("value");
    if (owner.node == last_edge_ && names_weight(title)) {
      std::string& weight = graph_.edges.back().weight;
      if (weight.empty()) weight = value;
      if (weight == value) return;
    }
    graph_.unused.add(owner.name() == "edge" ? "edges" : "vertices", title, value, xml_.line(datum));
  }

  const GraphText& file_;
  XmlFile xml_;
  std::map<std::pair<std::string, std::string>, std::string> titles_;  // of data, by "node" or "edge" and id
  std::string type_of_edges_ = "undirected";
  std::string default_weight_ = "1";
  pugi::xml_node last_edge_;
  FileGraph graph_;
};

}  // namespace

FileGraph read_gexf(const GraphText& file) {
  return GexfReader(file).read();
}

}  // namespace gossamer
