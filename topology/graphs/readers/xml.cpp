#include "topology/graphs/readers/xml.hpp"

#include <algorithm>
#include <array>
#include <utility>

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

// Replaces the five entities of XML. Others, such as &#233;, stay as they are: no number and no rank has them.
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

/// Takes the next attribute off `text`. False if there is none, or what is there is no attribute.
bool next_attribute(std::string_view& text, std::string_view& key, std::string_view& value) {
  text.remove_prefix(std::min(text.find_first_not_of(kXmlBlanks), text.size()));
  const std::size_t equals = text.find('=');
  if (equals == std::string_view::npos) return false;
  key = text.substr(0, std::min(text.find_first_of(kXmlBlanks), equals));
  const std::size_t open = text.find_first_not_of(kXmlBlanks, equals + 1);
  if (open == std::string_view::npos || (text[open] != '"' && text[open] != '\'')) return false;
  const std::size_t close = text.find(text[open], open + 1);
  if (close == std::string_view::npos) return false;
  value = text.substr(open + 1, close - open - 1);
  text.remove_prefix(close + 1);
  return !key.empty();
}

class XmlParser {
 public:
  explicit XmlParser(const GraphText& file) : file_(file), rest_(file.text) {}

  /// Parses until the document, or with `root_only` the first tag, ends.
  std::vector<XmlElement> parse(bool root_only) {
    while (!rest_.empty() && !(root_only && !elements_.empty())) {
      if (!rest_.starts_with('<')) {
        add_text(take(std::min(rest_.find('<'), rest_.size())), true);
      } else if (rest_.starts_with("<!--")) {
        take_until("-->");
      } else if (rest_.starts_with("<![CDATA[")) {
        const std::string_view data = take_until("]]>");
        add_text(data.substr(9, data.size() - 12), false);
      } else if (rest_.starts_with("<?")) {
        take_until("?>");
      } else if (rest_.starts_with("<!")) {
        document_type();
      } else if (rest_.starts_with("</")) {
        close(take_until(">"));
      } else {
        open();
      }
    }
    if (elements_.empty()) refuse("it has no element");
    if (!root_only && !open_.empty()) refuse(sentence("<", elements_[open_.back()].name, "> is not closed"));
    return std::move(elements_);
  }

 private:
  [[noreturn]] void refuse(const std::string& reason) const { file_.refuse(line_, "this is not XML: ", reason); }

  std::string_view take(std::size_t size) {
    const std::string_view part = rest_.substr(0, size);
    line_ += static_cast<std::size_t>(std::count(part.begin(), part.end(), '\n'));
    rest_.remove_prefix(size);
    return part;
  }

  std::string_view take_until(std::string_view end) {
    const std::size_t place = rest_.find(end);
    if (place == std::string_view::npos) refuse(sentence("'", end, "' is missing"));
    return take(place + end.size());
  }

  void document_type() {
    const std::string_view declaration = rest_.substr(0, rest_.find('>'));
    if (declaration.find('[') != std::string_view::npos) file_.refuse(line_, "a document type of its own is not read");
    take_until(">");
  }

  void add_text(std::string_view text, bool has_entities) {
    if (!open_.empty()) {
      elements_[open_.back()].text += has_entities ? plain(text) : std::string(text);
    } else if (text.find_first_not_of(kXmlBlanks) != std::string_view::npos) {
      refuse("there is text outside of all elements");
    }
  }

  void open() {
    if (open_.empty() && !elements_.empty()) refuse("there is a second root element");
    const std::size_t line = line_;
    std::string_view tag = take(end_of_tag());
    const bool empty = tag.ends_with("/>");
    tag = tag.substr(1, tag.size() - (empty ? 3 : 2));
    const std::size_t end = std::min(tag.find_first_of(kXmlBlanks), tag.size());
    if (end == 0) refuse("'<' begins no element");
    const std::size_t index = elements_.size();
    elements_.push_back({.name = without_prefix(tag.substr(0, end)),
                         .attributes = tag.substr(end),
                         .text = {},
                         .parent = open_.empty() ? index : open_.back(),
                         .line = line});
    open_.push_back(index);
    if (empty) close_last();
  }

  // Checks the attributes of the tag that begins here: their values may have a '>'.
  [[nodiscard]] std::size_t end_of_tag() const {
    char quote = 0;
    for (std::size_t at = 0; at < rest_.size(); ++at) {
      const char letter = rest_[at];
      if (quote != 0) {
        if (letter == quote) quote = 0;
      } else if (letter == '"' || letter == '\'') {
        quote = letter;
      } else if (letter == '>') {
        return at + 1;
      }
    }
    refuse("a tag does not end");
  }

  void close(std::string_view tag) {
    tag = tag.substr(2, tag.size() - 3);
    tag = without_prefix(tag.substr(0, tag.find_first_of(kXmlBlanks)));
    if (open_.empty() || elements_[open_.back()].name != tag) refuse(sentence("</", tag, "> closes no element"));
    close_last();
  }

  void close_last() {
    trim(elements_[open_.back()].text);
    open_.pop_back();
  }

  const GraphText& file_;
  std::string_view rest_;
  std::size_t line_ = 1;
  std::vector<XmlElement> elements_;
  std::vector<std::size_t> open_;
};

}  // namespace

std::string XmlElement::attribute(std::string_view key) const {
  std::string_view rest = attributes;
  std::string_view found;
  std::string_view value;
  while (next_attribute(rest, found, value)) {
    if (without_prefix(found) == key) return plain(value);
  }
  return {};
}

void XmlElement::add_attributes(UnusedData& unused, std::string_view owners,
                                std::initializer_list<std::string_view> used) const {
  std::string_view rest = attributes;
  std::string_view key;
  std::string_view value;
  while (next_attribute(rest, key, value)) {
    const bool is_used = key.starts_with("xmlns") || std::ranges::find(used, without_prefix(key)) != used.end();
    if (!is_used) unused.add(owners, key, value, line);
  }
}

std::vector<XmlElement> parse_xml(const GraphText& file) {
  return XmlParser(file).parse(false);
}

std::string xml_root(const GraphText& file) {
  return std::string(XmlParser(file).parse(true).front().name);
}

}  // namespace gossamer
