#include "topology/graphs/readers/graph_file.hpp"

#include <array>
#include <boost/nowide/utf/convert.hpp>
#include <filesystem>
#include <fstream>

#include "topology/graphs/readers/xml.hpp"

namespace gossamer {
namespace {

using Read = FileGraph (*)(const GraphText&);

struct Format {
  std::string_view name;  ///< of the ending, or of the root element
  Read read;
};

constexpr std::array kByEnding = {Format{".dot", read_dot}, Format{".gv", read_dot}, Format{".gml", read_gml},
                                  Format{".sif", read_sif}};
constexpr std::array kByRoot = {Format{"graphml", read_graphml}, Format{"gexf", read_gexf},
                                Format{"graph", read_xgmml}};

constexpr std::string_view kFormats =
    "Graphs are read from files .dot and .gv (Graphviz), .graphml, .gexf, .xgmml, .gml and .sif, and from lists with "
    "lines 'rank rank [weight]'";

std::string contents(const std::string& path) {
  std::error_code ignored;
  std::ifstream file(path, std::ios::binary);
  if (!file || std::filesystem::is_directory(path, ignored)) {
    fail(Status::argument, "topology file: cannot read '", path, "'");
  }
  std::string bytes;
  std::array<char, 65536> piece{};
  while (file.read(piece.data(), piece.size()), file.gcount() > 0) {
    bytes.append(piece.data(), static_cast<std::size_t>(file.gcount()));
    if (bytes.size() > kMostGraphBytes) {
      fail(Status::argument, path, " is larger than ", kMostGraphBytes >> 20, " MiB, the most that is read");
    }
  }
  return bytes;
}

/// Turns UTF-16 with a byte order mark into UTF-8, and ends all lines with '\n'. All other bytes stay as they are.
std::string normal_text(std::string text) {
  if (text.starts_with("\xFF\xFE") || text.starts_with("\xFE\xFF")) {
    const std::size_t high = text[0] == '\xFF' ? 1 : 0;
    const auto byte = [&](std::size_t at) { return static_cast<unsigned char>(text[at]); };
    std::u16string units;
    for (std::size_t at = 0; at + 1 < text.size(); at += 2) {
      units += static_cast<char16_t>(byte(at + high) << 8 | byte(at + 1 - high));
    }
    text = boost::nowide::utf::convert_string<char>(units.data(), units.data() + units.size());
  }
  std::size_t end = 0;
  for (std::size_t at = text.starts_with("\xEF\xBB\xBF") ? 3 : 0; at < text.size(); ++at) {
    if (text[at] != '\r' || text[at + 1] != '\n') text[end++] = text[at] == '\r' ? '\n' : text[at];
  }
  text.resize(end);
  return text;
}

Read reader_for(const GraphText& file) {
  if (file.text.find('\0') != std::string::npos) {
    fail(Status::argument, file.path, " is in none of the formats that are known. ", kFormats,
         ". If the file is UTF-16 without a byte order mark, save it as UTF-8");
  }
  const std::string end = in_lower_case(std::filesystem::path(file.path).extension().string());
  for (const Format& format : kByEnding) {
    if (format.name == end) return format.read;
  }
  const char first = file.text[file.text.find_first_not_of(" \t\n")];
  if (first == '<' || end == ".graphml" || end == ".gexf" || end == ".xgmml") {
    const std::string root(XmlFile(file).elements().front().name());
    for (const Format& format : kByRoot) {
      if (format.name == root) return format.read;
    }
    fail(Status::argument, file.path, " has no graph in its element <", root, ">. ", kFormats);
  }
  if (first == '{' || first == '[' || first == '*') {
    fail(Status::argument, file.path, " is in none of the formats that are known. ", kFormats);
  }
  return read_list;
}

}  // namespace

FileGraph read_graph_file(const std::string& path) {
  const GraphText file{path, normal_text(contents(path))};
  if (file.text.find_first_not_of(" \t\n") == std::string::npos) return {.edges = {}, .names = {}, .is_empty = true};
  return reader_for(file)(file);
}

}  // namespace gossamer
