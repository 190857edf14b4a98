#include <map>
#include <utility>

#include "topology/graphs/readers/xml.hpp"

namespace gossamer {
namespace {

class GexfReader {
 public:
  explicit GexfReader(const GraphText& file) : file_(file), elements_(parse_xml(file)) {}

  FileGraph read() {
    for (const XmlElement& element : elements_) {
      if (element.name == "graph") read_graph(element);
      if (element.name == "attribute") read_declaration(element);
      if (element.name == "node") read_node(element);
      if (element.name == "edge") read_edge(element);
      if (element.name == "attvalue") read_datum(element);
      if (element.name == "default" && parent(element).name == "attribute") read_default(element);
    }
    // The format says that an edge without a weight has the weight 1.
    for (FileEdge& edge : graph_.edges) {
      if (edge.weight.empty()) edge.weight = default_weight_;
    }
    return std::move(graph_);
  }

 private:
  [[nodiscard]] const XmlElement& parent(const XmlElement& element) const { return elements_[element.parent]; }

  void read_graph(const XmlElement& graph) {
    if (graph.attribute("mode") == "dynamic") file_.refuse(graph.line, "a graph that changes with time is not read");
    const std::string type = graph.attribute("defaultedgetype");
    if (!type.empty()) type_of_edges_ = type;
  }

  void read_declaration(const XmlElement& attribute) {
    titles_[{parent(attribute).attribute("class"), attribute.attribute("id")}] = attribute.attribute("title");
  }

  void read_default(const XmlElement& fallback) {
    const std::string title = parent(fallback).attribute("title");
    const bool of_edges = parent(parent(fallback)).attribute("class") == "edge";
    if (of_edges && names_weight(title) && !fallback.text.empty()) {
      default_weight_ = fallback.text;
    } else {
      graph_.unused.add(of_edges ? "edges" : "vertices", title, fallback.text, fallback.line);
    }
  }

  void read_node(const XmlElement& node) {
    const std::string label = node.attribute("label");
    if (!label.empty()) graph_.names.emplace(node.attribute("id"), label);
    node.add_attributes(graph_.unused, "vertices", {"label"});
  }

  void read_edge(const XmlElement& edge) {
    std::string type = edge.attribute("type");
    if (type.empty()) type = type_of_edges_;
    if (type != "directed" && type != "undirected" && type != "mutual") {
      file_.refuse(edge.line, "the type of an edge is '", type, "'; it is directed, undirected or mutual");
    }
    file_.check_edges(graph_.edges.size() + 1, edge.line);
    graph_.edges.push_back({.from = edge.attribute("source"),
                            .to = edge.attribute("target"),
                            .weight = edge.attribute("weight"),
                            .one_way = type == "directed",
                            .line = edge.line});
    edge.add_attributes(graph_.unused, "edges", {"source", "target", "type", "weight"});
    last_edge_ = &edge;
  }

  void read_datum(const XmlElement& datum) {
    const XmlElement& owner = parent(parent(datum));
    const auto declared = titles_.find({std::string(owner.name), datum.attribute("for")});
    const std::string title = declared == titles_.end() ? datum.attribute("for") : declared->second;
    const std::string value = datum.attribute("value");
    if (&owner == last_edge_ && names_weight(title)) {
      std::string& weight = graph_.edges.back().weight;
      if (weight.empty()) weight = value;
      if (weight == value) return;
    }
    graph_.unused.add(owner.name == "edge" ? "edges" : "vertices", title, value, datum.line);
  }

  const GraphText& file_;
  std::vector<XmlElement> elements_;
  std::map<std::pair<std::string, std::string>, std::string> titles_;  // of data, by "node" or "edge" and id
  std::string type_of_edges_ = "undirected";
  std::string default_weight_ = "1";
  const XmlElement* last_edge_ = nullptr;
  FileGraph graph_;
};

}  // namespace

FileGraph read_gexf(const GraphText& file) {
  return GexfReader(file).read();
}

}  // namespace gossamer
