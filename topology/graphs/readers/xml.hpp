#pragma once

#include <cstddef>
#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "topology/graphs/readers/graph_file.hpp"

namespace gossamer {

/// An element of an XML document. Names are without the prefixes of namespaces.
struct XmlElement {
  std::string_view name;
  std::vector<std::pair<std::string_view, std::string_view>> attributes;  ///< keys and values, as in the document
  std::string text;        ///< its own, without that of the elements in it, and without blanks around it
  std::size_t parent = 0;  ///< the index of the element around it; its own for the root
  std::size_t line = 0;

  /// The value of an attribute, or "" if there is none.
  [[nodiscard]] std::string attribute(std::string_view key) const;
  /// Adds the attributes to `unused`, but for those that the reader has `used`. `owners`: see UnusedData::add().
  void add_attributes(UnusedData& unused, std::string_view owners, std::initializer_list<std::string_view> used) const;
};

/// All elements in the order in which they begin, the root first. They refer to the text of `file`. Throws `argument`
/// for a text that is no XML, and for entities that the document defines.
std::vector<XmlElement> parse_xml(const GraphText& file);

/// The name of the root element.
std::string xml_root(const GraphText& file);

}  // namespace gossamer
