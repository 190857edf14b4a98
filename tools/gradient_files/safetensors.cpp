// The files of safetensors: the length of a header in JSON, the header, and the values.
#include <nlohmann/json.hpp>

#include "base/error.hpp"
#include "tools/gradient_files/formats.hpp"

namespace gossamer::tools {
namespace {

/// get_ref() throws for a negative number or a fraction, which get() would convert.
std::vector<std::size_t> sizes_in(const nlohmann::json& list) {
  std::vector<std::size_t> sizes;
  for (const nlohmann::json& item : list.get_ref<const nlohmann::json::array_t&>()) {
    sizes.push_back(item.get_ref<const nlohmann::json::number_unsigned_t&>());
  }
  return sizes;
}

void add_arrays(const nlohmann::json& header, Bytes data, GradientFile& file) {
  std::size_t left = data.size();  // Arrays that overlap could need far more memory than the file has bytes.
  for (const auto& [name, entry] : header.get_ref<const nlohmann::json::object_t&>()) {
    if (name == "__metadata__") continue;
    const std::vector<std::size_t> ends = sizes_in(entry.at("data_offsets"));
    if (ends.size() != 2 || ends[0] > ends[1] || ends[1] > data.size() || ends[1] - ends[0] > left) {
      fail(Status::corrupt, "it ends before '", name, "' does");
    }
    left -= ends[1] - ends[0];
    const auto type = entry.at("dtype").get<std::string>();
    const Bytes values = data.subspan(ends[0], ends[1] - ends[0]);
    add_array({name, "the type " + type, float_format(type), sizes_in(entry.at("shape")), false, values}, file);
  }
}

}  // namespace

void read_safetensors(Bytes contents, GradientFile& file) {
  ByteReader reader(contents);
  const std::string_view json = as_text(reader.take(reader.get<std::uint64_t>()));
  try {
    // Unlike ordered_json, this type copies no value while it parses, and so does not recurse in a deep text.
    add_arrays(nlohmann::json::parse(json), reader.take(reader.remaining()), file);
  } catch (const nlohmann::json::exception& error) {
    fail(Status::corrupt, "its header is damaged: ", error.what());
  }
}

}  // namespace gossamer::tools
