#include "lib/checkpoint/parsed_spec.hpp"

#include "base/error.hpp"
#include "base/number.hpp"
#include "compress/codec.hpp"
#include "lib/gossip/outer_optimiser.hpp"
#include "lib/gossip/registry.hpp"

namespace gossamer {
namespace {

/// `keys_named` returns the table of keys for a name.
template <typename Keys>
std::string parsed(std::string_view text, const Keys& keys_named, std::initializer_list<const char*> left_out = {}) {
  try {
    Spec spec = Spec::parse(text);
    for (const Key& key : keys_named(spec.name)) spec.values.emplace(key.name, key.fallback);
    for (const char* const key : left_out) spec.values.erase(key);
    for (auto& [key, value] : spec.values) {
      if (const std::optional<double> number = parse_number<double>(value)) value = general(*number, 15);
    }
    return spec.text();
  } catch (const Error& error) {
    if (error.status() != Status::argument) throw;
    return std::string(text);
  }
}

std::vector<Key> keys_of_codec(std::string_view name) {
  return keys_of(find_codec(name));
}

}  // namespace

std::string parsed_codec(std::string_view spec) {
  return parsed(spec, keys_of_codec);
}

std::string parsed_mixing(std::string_view spec) {
  return parsed(spec, [](std::string_view name) { return find_gossip_method(name).keys; });
}

std::string parsed_outer(std::string_view spec) {
  return parsed(spec, [](std::string_view name) { return find_outer(name).keys; });
}

bool is_same_codec(std::string_view a, std::string_view b) {
  const auto compression = [](std::string_view spec) { return parsed(spec, keys_of_codec, {"ef", "dense_calls"}); };
  return a == b || compression(a) == compression(b);
}

}  // namespace gossamer
