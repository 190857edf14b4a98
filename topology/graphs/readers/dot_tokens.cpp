#include "topology/graphs/readers/dot_tokens.hpp"

#include <algorithm>
#include <array>

namespace gossamer {
namespace {

constexpr std::string_view kDigits = "0123456789";

bool is_digit(char letter) {
  return letter >= '0' && letter <= '9';
}

// Letters of other languages have bytes above 127.
bool begins_name(char letter) {
  return (letter >= 'a' && letter <= 'z') || (letter >= 'A' && letter <= 'Z') || letter == '_' ||
         static_cast<unsigned char>(letter) > 127;
}

std::size_t digits(std::string_view text, std::size_t start) {
  return std::min(text.find_first_not_of(kDigits, start), text.size());
}

// The length of the number with which `text` begins, such as -1, .5, 2. or 1e-05; 0 if there is none.
std::size_t length_of_number(std::string_view text) {
  const std::size_t start = text.starts_with('-') ? 1 : 0;
  std::size_t end = digits(text, start);
  std::size_t count = end - start;
  if (end < text.size() && text[end] == '.') {
    const std::size_t fraction = end + 1;
    end = digits(text, fraction);
    count += end - fraction;
  }
  if (count == 0) return 0;
  if (end < text.size() && (text[end] == 'e' || text[end] == 'E')) {
    const std::size_t power =
        end + 1 + (end + 1 < text.size() && (text[end + 1] == '-' || text[end + 1] == '+') ? 1 : 0);
    if (digits(text, power) > power) end = digits(text, power);
  }
  return end;
}

}  // namespace

DotToken DotTokens::next() {
  skip_blanks();
  if (rest_.empty()) return {DotToken::Kind::end, "the end of the file", line_};
  if (rest_.starts_with('"')) return quoted();
  if (rest_.starts_with('<')) return html();
  const std::size_t size = rest_.starts_with("--") || rest_.starts_with("->")                      ? 2
                           : std::string_view("{}[];,=:").find(rest_.front()) != std::string::npos ? 1
                                                                                                   : 0;
  if (size > 0) {
    DotToken mark{DotToken::Kind::mark, std::string(rest_.substr(0, size)), line_};
    skip(size);
    return mark;
  }
  if (length_of_number(rest_) > 0) return number();
  if (begins_name(rest_.front())) return name();
  file_.refuse(line_, "'", rest_.front(), "' is not of Graphviz's language");
}

void DotTokens::skip(std::size_t size) {
  const std::string_view part = rest_.substr(0, size);
  if (part.empty()) return;
  line_ += static_cast<std::size_t>(std::count(part.begin(), part.end(), '\n'));
  line_begins_ = part.back() == '\n';
  rest_.remove_prefix(part.size());
}

// Lines that begin with '#' are the preprocessor's.
void DotTokens::skip_blanks() {
  while (!rest_.empty()) {
    if (rest_.starts_with("//") || (line_begins_ && rest_.front() == '#')) {
      skip(std::min(rest_.find('\n'), rest_.size() - 1) + 1);
    } else if (rest_.starts_with("/*")) {
      const std::size_t end = rest_.find("*/", 2);
      if (end == std::string_view::npos) file_.refuse(line_, "this comment does not end");
      skip(end + 2);
    } else if (rest_.front() == ' ' || rest_.front() == '\t' || rest_.front() == '\n') {
      skip(1);
    } else {
      return;
    }
  }
}

// Strings joined by '+' are one.
DotToken DotTokens::quoted() {
  DotToken token{DotToken::Kind::id, string(), line_};
  for (skip_blanks(); rest_.starts_with('+'); skip_blanks()) {
    skip(1);
    skip_blanks();
    if (!rest_.starts_with('"')) file_.refuse(line_, "'+' joins strings in quotes only");
    token.text += string();
  }
  return token;
}

// Only \" is special, and a line's end after a backslash, which continues the line.
std::string DotTokens::string() {
  std::string text;
  std::size_t end = 1;
  while (end < rest_.size() && rest_[end] != '"') {
    const bool escapes = rest_[end] == '\\' && end + 1 < rest_.size();
    if (escapes && rest_[end + 1] == '\n') {
      end += 2;
    } else if (escapes && rest_[end + 1] == '"') {
      text += '"';
      end += 2;
    } else {
      text += rest_[end++];
    }
  }
  if (end >= rest_.size()) file_.refuse(line_, "this string does not end");
  skip(end + 1);
  return text;
}

DotToken DotTokens::html() {
  std::size_t depth = 0;
  for (std::size_t at = 0; at < rest_.size(); ++at) {
    if (rest_.substr(at).starts_with("<!--")) {
      at = rest_.find("-->", at);
      if (at == std::string_view::npos) break;
      at += 2;
    } else if (rest_[at] == '<') {
      ++depth;
    } else if (rest_[at] == '>' && --depth == 0) {
      DotToken token{DotToken::Kind::id, std::string(rest_.substr(0, at + 1)), line_};
      skip(at + 1);
      return token;
    }
  }
  file_.refuse(line_, "this '<' is not closed");
}

DotToken DotTokens::number() {
  const std::size_t size = length_of_number(rest_);
  if (size < rest_.size() && (begins_name(rest_[size]) || is_digit(rest_[size]) || rest_[size] == '.')) {
    file_.refuse(line_, "'", rest_.substr(0, size + 1),
                 "' is neither a number nor a name; names such as \"1a\" have quotes");
  }
  DotToken token{DotToken::Kind::id, std::string(rest_.substr(0, size)), line_};
  skip(size);
  return token;
}

DotToken DotTokens::name() {
  constexpr std::array<std::string_view, 6> keywords = {"strict", "graph", "digraph", "subgraph", "node", "edge"};
  std::size_t size = 1;
  while (size < rest_.size() && (begins_name(rest_[size]) || is_digit(rest_[size]))) ++size;
  DotToken token{DotToken::Kind::id, std::string(rest_.substr(0, size)), line_};
  skip(size);
  const std::string small = in_lower_case(token.text);
  if (std::ranges::find(keywords, small) != keywords.end()) return {DotToken::Kind::keyword, small, token.line};
  return token;
}

}  // namespace gossamer
