#include <algorithm>
#include <array>
#include <optional>
#include <string_view>
#include <utility>

#include "base/number.hpp"
#include "base/text.hpp"
#include "topology/graphs/readers/graph_file.hpp"

namespace gossamer {
namespace {

constexpr std::string_view kBlanks = " \t";

// The fields of a line, which may be in quotes. The separator ' ' stands for any number of blanks. Nothing if a quote
// is not closed.
std::optional<std::vector<std::string>> fields_of(std::string_view line, char separator) {
  const std::string_view blanks = separator == '\t' ? " " : kBlanks;
  std::vector<std::string> fields;
  line = trimmed(line, blanks);
  while (true) {
    std::string field;
    if (line.starts_with('"')) {
      for (line.remove_prefix(1); !line.starts_with('"') || line.starts_with("\"\""); line.remove_prefix(1)) {
        if (line.empty()) return std::nullopt;
        if (line.front() == '"') line.remove_prefix(1);
        field += line.front();
      }
      line.remove_prefix(1);
    }
    const std::size_t end = separator == ' ' ? line.find_first_of(kBlanks) : line.find(separator);
    field += trimmed(line.substr(0, end), blanks);
    fields.push_back(std::move(field));
    if (end == std::string_view::npos) return fields;
    line = trimmed(line.substr(end + 1), blanks);
  }
}

bool is_number(const std::string& text) {
  return parse_number<double>(std::string_view(text).substr(text.starts_with('n') ? 1 : 0)).has_value();
}

// Blanks separate if the line begins with two ranks and blanks between them: "0 1 0,25" has a decimal comma.
char separator_of(std::string_view line) {
  if (line.find(';') != std::string_view::npos) return ';';
  const auto words = fields_of(line, ' ');
  if (words && words->size() > 1 && is_number((*words)[0]) && is_number((*words)[1])) return ' ';
  if (line.find(',') != std::string_view::npos) return ',';
  return line.find('\t') != std::string_view::npos ? '\t' : ' ';
}

// The length of the first item of a Python dictionary, whose value may have commas in brackets and quotes.
std::size_t length_of_item(std::string_view items) {
  int depth = 0;
  char quote = 0;
  for (std::size_t i = 0; i < items.size(); ++i) {
    const char letter = items[i];
    if (quote != 0) {
      if (letter == quote) quote = 0;
    } else if (letter == '\'' || letter == '"') {
      quote = letter;
    } else if (letter == ',' && depth == 0) {
      return i;
    } else {
      depth += letter == '(' || letter == '[' || letter == '{' ? 1 : 0;
      depth -= letter == ')' || letter == ']' || letter == '}' ? 1 : 0;
    }
  }
  return items.size();
}

/// Where a table has what; npos: nowhere.
struct Columns {
  std::size_t from = 0;
  std::size_t to = 1;
  std::size_t weight = 2;
  std::size_t type = std::string::npos;  ///< whether an edge is directed
};

class ListReader {
 public:
  explicit ListReader(const GraphText& file) : file_(file) {}

  FileGraph read() {
    std::string_view rest = file_.text;
    for (line_ = 1; !rest.empty(); ++line_) {
      const std::string_view line = rest.substr(0, rest.find('\n'));
      rest.remove_prefix(std::min(line.size() + 1, rest.size()));
      read_line(line);
    }
    return std::move(graph_);
  }

 private:
  // Takes the attributes off the end of a line that NetworkX has written, "0 1 {'weight': 0.25}", and returns the
  // weight.
  std::string take_attributes(std::string_view& line) {
    const std::size_t open = line.find('{');
    if (open == std::string_view::npos || line.find('#') < open || !trimmed(line).ends_with('}')) return {};
    std::string_view items = line.substr(open + 1, line.rfind('}') - open - 1);
    line = line.substr(0, open);
    std::string_view weight;
    while (!items.empty()) {
      const std::string_view item = items.substr(0, length_of_item(items));
      items.remove_prefix(std::min(item.size() + 1, items.size()));
      const std::string_view key = trimmed(item.substr(0, item.find(':')), " \t'\"");
      const std::string_view value = trimmed(item.substr(item.find(':') + 1));
      if (names_weight(key)) {
        weight = value;
      } else {
        graph_.unused.add("edges", key, value, line_);
      }
    }
    if (weight.ends_with(')')) {  // np.float64(0.25)
      weight.remove_suffix(1);
      weight.remove_prefix(weight.find('(') + 1);
    }
    return std::string(trimmed(weight));
  }

  void read_line(std::string_view line) {
    const std::string_view whole = line;
    const std::string weight = has_header_ ? "" : take_attributes(line);
    if (!has_header_ || trimmed(line).starts_with('#')) line = line.substr(0, line.find('#'));
    if (line.find_first_not_of(" \t,;\"") == std::string_view::npos) return;
    if (separator_ == 0 && line.starts_with("sep=") && line.size() == 5) {  // for Excel
      separator_ = line.back();
      return;
    }
    const bool first = !std::exchange(begun_, true);
    if (first && separator_ == 0) separator_ = separator_of(line);
    auto fields = fields_of(line, separator_);
    if (!fields) file_.refuse(line_, "a quote is not closed");
    while (fields->size() > 2 && fields->back().empty()) fields->pop_back();
    if (first && fields->size() > 1 && std::ranges::none_of(*fields, is_number)) return read_header(*fields);
    if (first) graph_.typed = weight.empty();
    if (!weight.empty()) fields->push_back(weight);
    if (fields->size() < 2 || (!has_header_ && fields->size() > 3)) {
      file_.refuse(line_, "'", whole, "' is not of the form 'rank rank [weight]'");
    }
    add_edge(*fields);
  }

  void read_header(const std::vector<std::string>& names) {
    constexpr std::array<std::string_view, 4> sources = {"source", "from", "src", "node1"};
    constexpr std::array<std::string_view, 4> targets = {"target", "to", "dst", "node2"};
    constexpr std::array<std::string_view, 7> ignored = {"", "id", "label", "kind", "timeset", "interaction", "name"};
    constexpr std::size_t none = std::string::npos;
    columns_ = {none, none, none, none};
    std::string unknown;
    for (std::size_t i = 0; i < names.size(); ++i) {
      const std::string name = in_lower_case(names[i]);
      if (std::ranges::find(sources, name) != sources.end()) {
        columns_.from = i;
      } else if (std::ranges::find(targets, name) != targets.end()) {
        columns_.to = i;
      } else if (name == "weight") {
        columns_.weight = i;
      } else if (name == "type" || name == "directed") {
        columns_.type = i;
      } else if (std::ranges::find(ignored, name) == ignored.end()) {
        unknown = names[i];
      }
    }
    if (columns_.from == none || columns_.to == none) {
      file_.refuse(line_,
                   "this is neither an edge 'rank rank [weight]' nor a header with the columns Source and Target");
    }
    if (columns_.weight == none && !unknown.empty()) {
      file_.refuse(line_, "what is in the column '", unknown, "'? If it has the weights of edges, call it Weight");
    }
    has_header_ = true;
    header_ = names;
  }

  void add_edge(const std::vector<std::string>& fields) {
    constexpr std::array<std::string_view, 3> directed = {"directed", "true", "1"};
    const auto field = [&](std::size_t column) { return column < fields.size() ? fields[column] : std::string(); };
    std::string weight = field(columns_.weight);
    if (weight.find('.') == std::string::npos) std::ranges::replace(weight, ',', '.');
    for (std::size_t i = 0; i < fields.size(); ++i) {
      if (i == columns_.from || i == columns_.to || i == columns_.weight || i == columns_.type) continue;
      const std::string name = i < header_.size() ? header_[i] : sentence("column ", i + 1);
      if (!name.empty()) graph_.unused.add("edges", name, fields[i], line_);  // R numbers rows in a nameless column
    }
    file_.check_edges(graph_.edges.size() + 1, line_);
    graph_.edges.push_back(
        {.from = field(columns_.from),
         .to = field(columns_.to),
         .weight = std::move(weight),
         .one_way = std::ranges::find(directed, in_lower_case(field(columns_.type))) != directed.end(),
         .line = line_});
  }

  const GraphText& file_;
  std::size_t line_ = 0;
  char separator_ = 0;  // 0: not known yet
  bool begun_ = false;
  bool has_header_ = false;
  std::vector<std::string> header_;
  Columns columns_;
  FileGraph graph_;
};

}  // namespace

FileGraph read_list(const GraphText& file) {
  return ListReader(file).read();
}

}  // namespace gossamer
