#include "tests/support/saved_states.hpp"

#include <cstdint>
#include <cstring>
#include <nlohmann/json.hpp>

namespace gossamer::test {

OpenedState::OpenedState(const std::vector<std::byte>& bytes) {
  std::uint64_t length = 0;
  std::memcpy(&length, bytes.data(), sizeof length);
  const std::byte* const data = bytes.data() + sizeof length + length;
  const nlohmann::json header = nlohmann::json::parse(bytes.data() + sizeof length, data);
  for (const auto& [name, entry] : header.items()) {
    if (name == "__metadata__") {
      entry.get_to(metadata);
    } else if (name != "checksum") {
      dtypes[name] = entry.at("dtype");
      const auto offsets = entry.at("data_offsets").get<std::vector<std::size_t>>();
      arrays[name].assign(data + offsets.at(0), data + offsets.at(1));
    }
  }
}

std::vector<float> OpenedState::floats(const std::string& array) const {
  const std::vector<std::byte>& bytes = arrays.at(array);
  const bool has_doubles = dtypes.at(array) == "F64";
  std::vector<float> values(bytes.size() / (has_doubles ? sizeof(double) : sizeof(float)));
  for (std::size_t i = 0; i < values.size(); ++i) {
    double wide = 0;
    has_doubles ? std::memcpy(&wide, &bytes[i * sizeof wide], sizeof wide)
                : std::memcpy(&values[i], &bytes[i * sizeof(float)], sizeof(float));
    if (has_doubles) values[i] = static_cast<float>(wide);
  }
  return values;
}

std::vector<std::byte> OpenedState::edited() const {
  nlohmann::json header = {{"__metadata__", metadata}};
  header["__metadata__"]["checksum"] = "none";
  std::vector<std::byte> data;
  for (const auto& [name, bytes] : arrays) {
    const std::string& dtype = dtypes.at(name);
    const std::size_t count = bytes.size() / (dtype == "F64" ? 8 : dtype == "F32" ? 4 : 1);
    header[name] = {{"dtype", dtype}, {"shape", {count}}, {"data_offsets", {data.size(), data.size() + bytes.size()}}};
    data.insert(data.end(), bytes.begin(), bytes.end());
  }
  const std::string text = header.dump();
  const std::uint64_t length = text.size();
  std::vector<std::byte> state(sizeof length + text.size());
  std::memcpy(state.data(), &length, sizeof length);
  std::memcpy(state.data() + sizeof length, text.data(), text.size());
  state.insert(state.end(), data.begin(), data.end());
  return state;
}

}  // namespace gossamer::test
