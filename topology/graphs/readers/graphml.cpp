#include <algorithm>
#include <string_view>
#include <utility>

#include "base/number.hpp"
#include "topology/graphs/readers/xml.hpp"

namespace gossamer {
namespace {

class GraphmlReader {
 public:
  explicit GraphmlReader(const GraphText& file) : file_(file), elements_(parse_xml(file)), edges_(elements_.size()) {}

  FileGraph read() {
    read_keys();
    for (std::size_t index = 0; index < elements_.size(); ++index) read_element(index);
    if (graphs_ == 0) fail(Status::argument, file_.path, " has no element <graphml><graph>");
    for (FileEdge& edge : graph_.edges) {
      if (edge.weight.empty()) edge.weight = default_weight_;
    }
    take_labels_as_weights();
    graph_.ids_are_ranks = ids_are_ranks();
    return std::move(graph_);
  }

 private:
  [[nodiscard]] const XmlElement& parent(const XmlElement& element) const { return elements_[element.parent]; }

  // A datum belongs to the element around it, whatever its key is declared for: Cytoscape declares keys for nodes and
  // uses them on edges. Only defaults go by the declaration.
  void read_keys() {
    for (const XmlElement& element : elements_) {
      if (element.name == "key") {
        const std::string name = element.attribute("attr.name");
        key_names_[element.attribute("id")] = name.empty() ? element.attribute("id") : name;
      } else if (element.name == "default" && parent(element).name == "key") {
        read_default(element, parent(element));
      }
    }
  }

  void read_default(const XmlElement& element, const XmlElement& key) {
    const std::string subject = key.attribute("for");
    const bool of_edges = subject.empty() || subject == "edge" || subject == "all";
    const std::string& name = key_names_[key.attribute("id")];
    if (of_edges && names_weight(name)) {
      default_weight_ = element.text;
    } else if (of_edges || subject == "node") {
      graph_.unused.add(of_edges ? "edges" : "vertices", name, element.text, element.line);
    }
  }

  void read_element(std::size_t index) {
    const XmlElement& element = elements_[index];
    if (element.name == "graph") {
      if (parent(element).name == "graphml" && ++graphs_ > 1) file_.refuse(element.line, "a second graph begins here");
      static_cast<void>(directed_by_default(element));  // refuses what is neither
    } else if (element.name == "hyperedge") {
      file_.refuse(element.line, "an edge of more than two ends, <hyperedge>, is not read");
    } else if (element.name == "edge") {
      add_edge(index);
    } else if (element.name == "node") {
      element.add_attributes(graph_.unused, "vertices", {"foldertype", "yfiles.foldertype"});
    } else if (element.name == "data") {
      read_datum(element);
    } else {
      read_drawing(element);
    }
  }

  void read_datum(const XmlElement& data) {
    const XmlElement& owner = parent(data);
    const std::string name = name_of(data);
    if (owner.name == "edge" && names_weight(name)) {
      edge_of(data.parent).weight = data.text;
    } else if (owner.name == "node" && name == "name") {
      graph_.names[owner.attribute("id")] = data.text;
    } else if (owner.name == "node" && name == "label") {
      graph_.names.emplace(owner.attribute("id"), data.text);
    } else if (owner.name == "node" || (owner.name == "edge" && name != "name")) {  // Cytoscape names every edge
      graph_.unused.add(owner.name == "edge" ? "edges" : "vertices", name, data.text, data.line);
    }
  }

  // Ids that are the numbers from 0 on come from the user. Programs that number vertices by themselves write n0, n1, …
  [[nodiscard]] bool ids_are_ranks() const {
    const auto is_node = [](const XmlElement& element) { return element.name == "node"; };
    const auto nodes = static_cast<std::size_t>(std::ranges::count_if(elements_, is_node));
    return std::ranges::all_of(elements_, [&](const XmlElement& element) {
      return !is_node(element) || parse_number<std::size_t>(element.attribute("id")).value_or(nodes) < nodes;
    });
  }

  [[nodiscard]] bool directed_by_default(const XmlElement& graph) const {
    const std::string direction = graph.attribute("edgedefault");
    if (direction != "directed" && direction != "undirected") {
      fail(Status::argument, file_.path, ": edgedefault is '", direction, "'; it is directed or undirected");
    }
    return direction == "directed";
  }

  void add_edge(std::size_t index) {
    const XmlElement& element = elements_[index];
    if (parent(element).name != "graph") file_.refuse(element.line, "this edge is in no graph");
    const std::string directed = element.attribute("directed");
    if (!directed.empty() && directed != "true" && directed != "false" && directed != "1" && directed != "0") {
      file_.refuse(element.line, "directed is '", directed, "'; it is true or false");
    }
    element.add_attributes(graph_.unused, "edges", {"source", "target", "directed", "sourceport", "targetport"});
    edges_[index] = graph_.edges.size();
    file_.check_edges(graph_.edges.size() + 1, element.line);
    graph_.edges.push_back(
        {.from = element.attribute("source"),
         .to = element.attribute("target"),
         .weight = {},
         .one_way = directed.empty() ? directed_by_default(parent(element)) : directed == "true" || directed == "1",
         .line = element.line});
    labels_.emplace_back();
  }

  FileEdge& edge_of(std::size_t element) { return graph_.edges[edges_[element]]; }

  [[nodiscard]] std::string name_of(const XmlElement& data) const {
    const std::string id = data.attribute("key");
    const auto key = key_names_.find(id);
    return key == key_names_.end() ? id : key->second;
  }

  // What yEd draws: it calls every edge directed, and tells by arrows which are; it shows no names or weights but those
  // in labels.
  void read_drawing(const XmlElement& element) {
    if (element.name != "NodeLabel" && element.name != "EdgeLabel" && element.name != "Arrows") return;
    std::size_t around = element.parent;
    for (int level = 0; level < 4 && elements_[around].name != "node" && elements_[around].name != "edge"; ++level) {
      around = elements_[around].parent;
    }
    if (elements_[around].name == "node" && element.name == "NodeLabel") {
      graph_.names.emplace(elements_[around].attribute("id"), element.text);
    } else if (elements_[around].name == "edge" && element.name == "EdgeLabel") {
      labels_[edges_[around]] = element.text;
    } else if (elements_[around].name == "edge" && element.name == "Arrows") {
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
  std::vector<XmlElement> elements_;
  std::vector<std::size_t> edges_;                // by element: the index of its edge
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
