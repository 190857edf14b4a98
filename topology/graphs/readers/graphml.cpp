#include <algorithm>
#include <utility>

#include "base/number.hpp"
#include "topology/graphs/readers/xml.hpp"

namespace gossamer {
namespace {

class GraphmlReader {
 public:
  explicit GraphmlReader(const GraphText& file) : file_(file), xml_(file) {}

  FileGraph read() {
    read_keys();
    for (const XmlElement element : xml_.elements()) read_element(element);
    if (graphs_ == 0) fail(Status::argument, file_.path, " has no element <graphml><graph>");
    for (FileEdge& edge : graph_.edges) {
      if (edge.weight.empty()) edge.weight = default_weight_;
    }
    take_labels_as_weights();
    graph_.ids_are_ranks = ids_are_ranks();
    return std::move(graph_);
  }

 private:
  // A datum belongs to the element around it, whatever its key is declared for: Cytoscape declares keys for nodes and
  // uses them on edges. Only defaults go by the declaration.
  void read_keys() {
    for (const XmlElement element : xml_.elements()) {
      if (element.name() == "key") {
        const std::string name = element.attribute("attr.name");
        key_names_[element.attribute("id")] = name.empty() ? element.attribute("id") : name;
      } else if (element.name() == "default" && element.parent().name() == "key") {
        read_default(element, element.parent());
      }
    }
  }

  void read_default(XmlElement element, XmlElement key) {
    const std::string subject = key.attribute("for");
    const bool of_edges = subject.empty() || subject == "edge" || subject == "all";
    const std::string& name = key_names_[key.attribute("id")];
    if (of_edges && names_weight(name)) {
      default_weight_ = element.text();
    } else if (of_edges || subject == "node") {
      graph_.unused.add(of_edges ? "edges" : "vertices", name, element.text(), xml_.line(element));
    }
  }

  void read_element(XmlElement element) {
    if (element.name() == "graph") {
      if (element.parent().name() == "graphml" && ++graphs_ > 1)
        file_.refuse(xml_.line(element), "a second graph begins here");
      static_cast<void>(directed_by_default(element));  // refuses what is neither
    } else if (element.name() == "hyperedge") {
      file_.refuse(xml_.line(element), "an edge of more than two ends, <hyperedge>, is not read");
    } else if (element.name() == "edge") {
      add_edge(element);
    } else if (element.name() == "node") {
      xml_.add_attributes(element, graph_.unused, "vertices", {"foldertype", "yfiles.foldertype"});
    } else if (element.name() == "data") {
      read_datum(element);
    } else {
      read_drawing(element);
    }
  }

  void read_datum(XmlElement data) {
    const XmlElement owner = data.parent();
    const std::string name = name_of(data);
    if (owner.name() == "edge" && names_weight(name)) {
      edge_of(owner).weight = data.text();
    } else if (owner.name() == "node" && name == "name") {
      graph_.names[owner.attribute("id")] = data.text();
    } else if (owner.name() == "node" && name == "label") {
      graph_.names.emplace(owner.attribute("id"), data.text());
    } else if (owner.name() == "node" || (owner.name() == "edge" && name != "name")) {  // Cytoscape names every edge
      graph_.unused.add(owner.name() == "edge" ? "edges" : "vertices", name, data.text(), xml_.line(data));
    }
  }

  // Ids that are the numbers from 0 on come from the user. Programs that number vertices by themselves write n0, n1, …
  [[nodiscard]] bool ids_are_ranks() const {
    const auto is_node = [](XmlElement element) { return element.name() == "node"; };
    const auto nodes = static_cast<std::size_t>(std::ranges::count_if(xml_.elements(), is_node));
    return std::ranges::all_of(xml_.elements(), [&](XmlElement element) {
      return !is_node(element) || parse_number<std::size_t>(element.attribute("id")).value_or(nodes) < nodes;
    });
  }

  [[nodiscard]] bool directed_by_default(XmlElement graph) const {
    const std::string direction = graph.attribute("edgedefault");
    if (direction != "directed" && direction != "undirected") {
      fail(Status::argument, file_.path, ": edgedefault is '", direction, "'; it is directed or undirected");
    }
    return direction == "directed";
  }

  void add_edge(XmlElement element) {
    if (element.parent().name() != "graph") file_.refuse(xml_.line(element), "this edge is in no graph");
    const std::string directed = element.attribute("directed");
    if (!directed.empty() && directed != "true" && directed != "false" && directed != "1" && directed != "0") {
      file_.refuse(xml_.line(element), "directed is '", directed, "'; it is true or false");
    }
    xml_.add_attributes(element, graph_.unused, "edges", {"source", "target", "directed", "sourceport", "targetport"});
    edges_[element.node] = graph_.edges.size();
    file_.check_edges(graph_.edges.size() + 1, xml_.line(element));
    graph_.edges.push_back(
        {.from = element.attribute("source"),
         .to = element.attribute("target"),
         .weight = {},
         .one_way = directed.empty() ? directed_by_default(element.parent()) : directed == "true" || directed == "1",
         .line = xml_.line(element)});
    labels_.emplace_back();
  }

  FileEdge& edge_of(XmlElement element) { return graph_.edges[edges_.at(element.node)]; }

  [[nodiscard]] std::string name_of(XmlElement data) const {
    const std::string id = data.attribute("key");
    const auto key = key_names_.find(id);
    return key == key_names_.end() ? id : key->second;
  }

  // What yEd draws: it calls every edge directed, and tells by arrows which are; it shows no names or weights but those
  // in labels.
  void read_drawing(XmlElement element) {
    if (element.name() != "NodeLabel" && element.name() != "EdgeLabel" && element.name() != "Arrows") return;
    XmlElement around = element.parent();
    for (int level = 0; level < 4 && around.name() != "node" && around.name() != "edge"; ++level) {
      around = around.parent();
    }
    if (around.name() == "node" && element.name() == "NodeLabel") {
      graph_.names.emplace(around.attribute("id"), element.text());
    } else if (around.name() == "edge" && element.name() == "EdgeLabel") {
      labels_[edges_.at(around.node)] = element.text();
    } else if (around.name() == "edge" && element.name() == "Arrows") {
      const bool to_source = element.attribute("source") != "none";
      const bool to_target = element.attribute("target") != "none";
      FileEdge& edge = edge_of(around);
      edge.one_way = to_source != to_target;
      if (to_source && !to_target) std::swap(edge.from, edge.to);
    }
  }

  void take_labels_as_weights() {
    const auto is_number = [](const std::string& label) {
      const auto weight = parse_number<double>(label);
      return weight && *weight > 0 && *weight <= 1;
    };
    const bool weighted = std::ranges::any_of(graph_.edges, [](const FileEdge& edge) { return !edge.weight.empty(); });
    const bool are_weights = !weighted && std::ranges::all_of(labels_, is_number);
    for (std::size_t i = 0; i < labels_.size(); ++i) {
      FileEdge& edge = graph_.edges[i];
      if (are_weights) edge.weight = labels_[i];
      if (labels_[i] != edge.weight) graph_.unused.add("edges", "label", labels_[i], edge.line);
    }
  }

  const GraphText& file_;
  XmlFile xml_;
  std::map<pugi::xml_node, std::size_t> edges_;   // by element: the index of its edge
  std::vector<std::string> labels_;               // by edge: what is drawn beside it
  std::map<std::string, std::string> key_names_;  // by id
  std::string default_weight_;
  std::size_t graphs_ = 0;
  FileGraph graph_;
};

}  // namespace

FileGraph read_graphml(const GraphText& file) {
  return GraphmlReader(file).read();
}

}  // namespace gossamer
