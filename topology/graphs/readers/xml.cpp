// pugixml parses the XML. Unlike a strict parser it takes what hand-made files have: a bare ampersand, bytes that are
// not of the declared encoding, blank lines before the declaration. It opens no file and expands no entity that a
// document defines, and it does not recurse, so that elements may nest to any depth.
#include "topology/graphs/readers/xml.hpp"

#include <algorithm>
#include <array>
#include <new>
#include <pugixml.hpp>

namespace gossamer {
namespace {

constexpr std::string_view kXmlBlanks = " \t\n";

std::string_view without_prefix(std::string_view name) {
  return name.substr(name.find(':') + 1);  // npos + 1 is 0
}

void trim(std::string& text) {
  text.erase(text.find_last_not_of(kXmlBlanks) + 1);
  text.erase(0, std::min(text.find_first_not_of(kXmlBlanks), text.size()));
}

// Replaces the five entities of XML. pugixml would also replace references such as &#49;, which could turn labels into
// ranks and so change the graph of an existing file.
std::string plain(std::string_view text) {
  constexpr std::array<std::pair<std::string_view, char>, 5> entities = {
      {{"&lt;", '<'}, {"&gt;", '>'}, {"&quot;", '"'}, {"&apos;", '\''}, {"&amp;", '&'}}};
  std::string result;
  while (!text.empty()) {
    const auto entity = std::find_if(entities.begin(), entities.end(),
                                     [&](const auto& candidate) { return text.starts_with(candidate.first); });
    const bool found = entity != entities.end();
    result += found ? entity->second : text.front();
    text.remove_prefix(found ? entity->first.size() : 1);
  }
  return result;
}

/// pugixml parses a copy of the text in place and converts nothing. So each of its strings has the same offset in the
/// copy as in the file, which gives its line and a view that outlives the tree.
class XmlTree : private pugi::xml_tree_walker {
 public:
  explicit XmlTree(const GraphText& file) : file_(file), copy_(file.text) {
    constexpr unsigned kKept = pugi::parse_cdata | pugi::parse_ws_pcdata | pugi::parse_doctype | pugi::parse_fragment;
    std::ranges::replace(copy_, '\0', '?');  // pugixml would take a zero for the end.
    result_ = document_.load_buffer_inplace(copy_.data(), copy_.size() + 1, kKept, pugi::encoding_utf8);
    if (result_.status == pugi::status_out_of_memory) throw std::bad_alloc();
  }

  /// Returns the root's name, even if there is a mistake after it, or "" if there is no root.
  [[nodiscard]] std::string_view root() const { return without_prefix(in_file(document_.document_element().name())); }

  std::vector<XmlElement> elements() {
    document_.traverse(*this);  // After a mistake the tree has what came before it.
    if (!result_) refuse(std::min(static_cast<std::size_t>(result_.offset), copy_.size()), mistake());
    if (elements_.empty()) refuse(copy_.size(), "it has no element");
    for (XmlElement& element : elements_) trim(element.text);
    return std::move(elements_);
  }

 private:
  bool for_each(pugi::xml_node& node) override {
    open_.resize(static_cast<std::size_t>(depth()));
    const auto offset = static_cast<std::size_t>(node.offset_debug());
    const std::string_view text = in_file(node.value());
    if (node.type() == pugi::node_element) {
      add_element(node, offset);
    } else if (node.type() == pugi::node_doctype) {
      if (text.substr(0, text.find('>')).find('[') != std::string_view::npos) {
        file_.refuse(line_at(offset), "a document type of its own is not read");
      }
    } else if (!open_.empty()) {
      elements_[open_.back()].text += node.type() == pugi::node_cdata ? std::string(text) : plain(text);
    } else if (const std::size_t first = text.find_first_not_of(kXmlBlanks); first != std::string_view::npos) {
      refuse(offset + first, "there is text outside of all elements");
    }
    return true;
  }

  void add_element(const pugi::xml_node& node, std::size_t offset) {
    if (open_.empty() && !elements_.empty()) refuse(offset, "there is a second root element");
    XmlElement& element = elements_.emplace_back();
    element.name = without_prefix(in_file(node.name()));
    element.parent = open_.empty() ? 0 : open_.back();
    element.line = line_at(offset);
    for (const pugi::xml_attribute& attribute : node.attributes()) {
      element.attributes.emplace_back(in_file(attribute.name()), in_file(attribute.value()));
    }
    open_.push_back(elements_.size() - 1);
  }

  [[nodiscard]] std::string mistake() const {
    if (result_.status == pugi::status_bad_attribute || result_.status == pugi::status_bad_start_element) {
      return "a tag does not end, or is not of the form <name key=\"value\" …>";
    }
    if (result_.status == pugi::status_unrecognized_tag) return "'<' begins no element";
    if (result_.status != pugi::status_end_element_mismatch) return in_small_letters(result_.description());
    const std::string_view text = file_.text;
    const auto offset = static_cast<std::size_t>(result_.offset);
    if (!text.substr(0, offset).ends_with("</")) return sentence("<", root(), "> is not closed");
    return sentence("</", text.substr(offset, text.find_first_of("> \t\n", offset) - offset), "> closes no element");
  }

  [[nodiscard]] std::string_view in_file(std::string_view in_copy) const {
    if (in_copy.empty()) return {};
    return std::string_view(file_.text).substr(static_cast<std::size_t>(in_copy.data() - copy_.data()), in_copy.size());
  }

  /// Counts on from the last call, since the offsets ascend.
  std::size_t line_at(std::size_t offset) {
    for (; counted_ < offset; ++counted_) line_ += file_.text[counted_] == '\n' ? 1U : 0U;
    return line_;
  }

  [[noreturn]] void refuse(std::size_t offset, const std::string& reason) {
    file_.refuse(line_at(offset), "this is not XML: ", reason);
  }

  const GraphText& file_;
  std::string copy_;
  pugi::xml_document document_;
  pugi::xml_parse_result result_;
  std::size_t counted_ = 0;
  std::size_t line_ = 1;
  std::vector<XmlElement> elements_;
  std::vector<std::size_t> open_;  // These elements are around the present node.
};

}  // namespace

std::string XmlElement::attribute(std::string_view key) const {
  for (const auto& [found, value] : attributes) {
    if (without_prefix(found) == key) return plain(value);
  }
  return {};
}

void XmlElement::add_attributes(UnusedData& unused, std::string_view owners,
                                std::initializer_list<std::string_view> used) const {
  for (const auto& [key, value] : attributes) {
    const bool is_used = key.starts_with("xmlns") || std::ranges::find(used, without_prefix(key)) != used.end();
    if (!is_used) unused.add(owners, key, value, line);
  }
}

std::vector<XmlElement> parse_xml(const GraphText& file) {
  return XmlTree(file).elements();
}

std::string xml_root(const GraphText& file) {
  XmlTree tree(file);
  return std::string(tree.root().empty() ? tree.elements().front().name
                                         : tree.root());  // elements() says what is wrong.
}

}  // namespace gossamer
