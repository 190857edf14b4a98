// pugixml parses the XML. Unlike a strict parser it takes what hand-made files have: a bare ampersand, bytes that are
// not of the declared encoding, blank lines before the declaration. It opens no file and expands no entity that a
// document defines, and it does not recurse, so that elements may nest to any depth.
#include "topology/graphs/readers/xml.hpp"

#include <algorithm>
#include <new>

namespace gossamer {
namespace {

std::string_view without_prefix(std::string_view name) {
  return name.substr(name.find(':') + 1);  // npos + 1 is 0
}

std::string xml_mistake(const pugi::xml_parse_result& result, std::string_view text, std::string_view root) {
  if (result.status == pugi::status_bad_attribute || result.status == pugi::status_bad_start_element) {
    return "a tag does not end, or is not of the form <name key=\"value\" …>";
  }
  if (result.status == pugi::status_unrecognized_tag) return "'<' begins no element";
  if (result.status != pugi::status_end_element_mismatch) return in_lower_case(result.description());
  const auto offset = static_cast<std::size_t>(result.offset);
  if (!text.substr(0, offset).ends_with("</")) return sentence("<", root, "> is not closed");
  return sentence("</", text.substr(offset, text.find_first_of("> \t\n", offset) - offset), "> closes no element");
}

}  // namespace

std::string_view XmlElement::name() const {
  return without_prefix(node.name());
}

std::string XmlElement::attribute(std::string_view key) const {
  return node.find_attribute([&](pugi::xml_attribute each) { return without_prefix(each.name()) == key; }).value();
}

std::string XmlElement::text() const {
  std::string all;
  for (const pugi::xml_node child : node.children()) all += child.value();
  all.erase(all.find_last_not_of(" \t\n") + 1);
  return all.erase(0, all.find_first_not_of(" \t\n"));
}

XmlFile::XmlFile(const GraphText& file) {
  // Without parse_fragment, pugixml would drop the text around the root in silence.
  constexpr unsigned kOptions =
      pugi::parse_default | pugi::parse_doctype | pugi::parse_fragment | pugi::parse_trim_pcdata;
  const std::string& text = file.text;
  const pugi::xml_parse_result result =
      document_.load_buffer(text.c_str(), text.size() + 1, kOptions, pugi::encoding_utf8);
  if (result.status == pugi::status_out_of_memory) throw std::bad_alloc();
  for (auto at = text.begin(); (at = std::find(at, text.end(), '\n')) != text.end(); ++at)
    line_ends_.push_back(at - text.begin());
  const auto refuse = [&](std::ptrdiff_t offset, const std::string& reason) {
    file.refuse(line_at(offset), "this is not XML: ", reason);
  };
  const XmlElement root{document_.document_element()};
  for (const pugi::xml_node node : document_.children()) {  // After a mistake the tree has what came before it.
    const std::string_view value = node.value();
    if (node.type() == pugi::node_element) {
      if (node != root.node) refuse(node.offset_debug(), "there is a second root element");
    } else if (node.type() != pugi::node_doctype) {
      refuse(node.offset_debug(), "there is text outside of all elements");
    } else if (value.find('[') < value.find('>')) {
      file.refuse(line_at(node.offset_debug()), "a document type of its own is not read");
    }
  }
  if (!result) refuse(result.offset, xml_mistake(result, text, root.name()));
  if (!root.node) refuse(std::ssize(text), "it has no element");
  for (const pugi::xpath_node& each : document_.select_nodes("/descendant::*")) elements_.push_back({each.node()});
}

void XmlFile::add_attributes(XmlElement element, UnusedData& unused, std::string_view owners,
                             std::initializer_list<std::string_view> used) const {
  for (const pugi::xml_attribute attribute : element.node.attributes()) {
    const std::string_view key = attribute.name();
    const bool is_used = key.starts_with("xmlns") || std::ranges::find(used, without_prefix(key)) != used.end();
    if (!is_used) unused.add(owners, key, attribute.value(), line(element));
  }
}

std::size_t XmlFile::line_at(std::ptrdiff_t offset) const {
  return static_cast<std::size_t>(std::ranges::lower_bound(line_ends_, offset) - line_ends_.begin()) + 1;
}

}  // namespace gossamer
