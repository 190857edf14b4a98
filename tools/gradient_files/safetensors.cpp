// The files of safetensors: the length of a header in JSON, the header, and the values.
#define BOOST_BIND_GLOBAL_PLACEHOLDERS  // Boost 1.74 would warn of its own use of them.
#include <boost/property_tree/json_parser.hpp>
#include <sstream>

#include "base/error.hpp"
#include "base/number.hpp"
#include "tools/gradient_files/formats.hpp"

namespace gossamer::tools {
namespace {

using Json = boost::property_tree::ptree;

/// The parser is recursive, so a deep text would overflow the stack.
void expect_shallow(std::string_view json) {
  int depth = 0;
  bool is_in_text = false;
  for (std::size_t i = 0; i < json.size(); ++i) {
    const char each = json[i];
    if (each == '"') is_in_text = !is_in_text;
    if (is_in_text && each == '\\') ++i;
    if (!is_in_text) depth += each == '{' || each == '[' ? 1 : each == '}' || each == ']' ? -1 : 0;
    if (depth > 16) fail(Status::corrupt, "its header is nested too deeply");
  }
}

std::vector<std::size_t> sizes_in(const Json& list) {
  std::vector<std::size_t> sizes;
  for (const auto& [key, item] : list) {
    const std::optional<std::size_t> size = parse_number<std::size_t>(item.data());
    if (!size) fail(Status::corrupt, "its header has something else than a size");
    sizes.push_back(*size);
  }
  return sizes;
}

void add_arrays(const Json& header, Bytes data, GradientFile& file) {
  std::size_t left = data.size();  // Arrays that overlap could need far more memory than the file has bytes.
  for (const auto& [name, entry] : header) {
    if (name == "__metadata__") continue;
    const std::vector<std::size_t> ends = sizes_in(entry.get_child("data_offsets"));
    if (ends.size() != 2 || ends[0] > ends[1] || ends[1] > data.size() || ends[1] - ends[0] > left) {
      fail(Status::corrupt, "it ends before '", name, "' does");
    }
    left -= ends[1] - ends[0];
    const std::string& type = entry.get_child("dtype").data();
    const Bytes values = data.subspan(ends[0], ends[1] - ends[0]);
    add_array({name, "the type " + type, float_format(type), sizes_in(entry.get_child("shape")), false, values}, file);
  }
}

}  // namespace

void read_safetensors(Bytes contents, GradientFile& file) {
  ByteReader reader(contents);
  const std::string_view json = as_text(reader.take(reader.get<std::uint64_t>()));
  expect_shallow(json);
  try {
    std::istringstream text{std::string(json)};
    Json header;
    boost::property_tree::read_json(text, header);
    add_arrays(header, reader.take(reader.remaining()), file);
  } catch (const boost::property_tree::ptree_error& error) {
    fail(Status::corrupt, "its header is damaged: ", error.what());
  }
}

}  // namespace gossamer::tools
