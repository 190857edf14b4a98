#pragma once

#include <cstddef>
#include <initializer_list>
#include <pugixml.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "topology/graphs/readers/graph_file.hpp"

namespace gossamer {

/// An element of pugixml's tree, whose names are taken without the prefixes of namespaces.
struct XmlElement {
  pugi::xml_node node;

  [[nodiscard]] std::string_view name() const;
  [[nodiscard]] XmlElement parent() const { return {node.parent()}; }
  /// The value of an attribute, or "" if there is none.
  [[nodiscard]] std::string attribute(std::string_view key) const;
  /// Its own text, without that of the elements in it, and without blanks around it.
  [[nodiscard]] std::string text() const;
};

class XmlFile {
 public:
  /// Throws `argument` for a text that is no XML, and for entities that the document defines.
  explicit XmlFile(const GraphText& file);

  /// All elements in the order in which they begin, the root first.
  [[nodiscard]] const std::vector<XmlElement>& elements() const { return elements_; }
  [[nodiscard]] std::size_t line(XmlElement element) const { return line_at(element.node.offset_debug()); }
  /// Adds the attributes to `unused`, but for those that the reader has `used`. `owners`: see UnusedData::add().
  void add_attributes(XmlElement element, UnusedData& unused, std::string_view owners,
                      std::initializer_list<std::string_view> used) const;

 private:
  [[nodiscard]] std::size_t line_at(std::ptrdiff_t offset) const;

  pugi::xml_document document_;
  std::vector<XmlElement> elements_;
  std::vector<std::ptrdiff_t> line_ends_;
};

}  // namespace gossamer
