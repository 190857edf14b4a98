// The value of one key of a configuration, before and after a communicator is made.
#include <algorithm>
#include <cstring>

#include "base/did_you_mean.hpp"
#include "base/quantity.hpp"
#include "lib/api/guard.hpp"
#include "lib/bootstrap/secret_file.hpp"
#include "lib/config/slips.hpp"

using namespace gossamer;

namespace {

const Key& key_named(const char* name) {
  required(name, "key");
  const std::span<const Key> keys = config_keys();
  const auto found = std::ranges::find(keys, std::string_view(name), &Key::name);
  if (found != keys.end()) return *found;
  fail(Status::argument, "a configuration has no key '", name, "'", did_you_mean(name, names_of_keys()),
       "; its keys are ", join(keys, " ", &Key::name));
}

/// Programs read these values as numbers, so they get no units.
std::string as_plain_number(std::string_view key, const std::string& text) {
  const bool is_duration = key == "timeout" || key == "period" || key == "patience";
  const bool is_count = key == "staleness" || key == "threads" || key == "node" || key == "caches";
  if (!(is_duration || is_count) || parse_real(text)) return text;
  const auto number =
      is_duration ? parse_quantity(text, Quantity::duration, "s") : parse_quantity(text, Quantity::count);
  return number ? general(*number, 15) : text;
}

std::string value_in_force(const Config& config, const Key& key) {
  // An integer has several spellings.
  const std::initializer_list<std::pair<std::string_view, std::uint64_t>> integers = {
      {"every", config.every}, {"every_from", config.every_from},     {"fragments", config.fragments},
      {"late", config.late},   {"min_compress", config.min_compress}, {"message_kib", config.message_bytes / 1024},
      {"seed", config.seed}};
  for (const auto& [name, number] : integers) {
    if (name == key.name) return std::to_string(number);
  }
  if (key.name == "timeout" && config.call_timeout_seconds != config.timeout_seconds) {
    return general(config.call_timeout_seconds, 15);
  }
  if (key.name == "secret_file" && config.secret.origin() == Secret::Origin::home) return path_of_home_secret();
  if (key.name == "codec" && !config.mix_codec.empty()) return config.mix_codec;
  if (key.name == "topology" && config.mixes && !config.mix_graph.empty()) return config.mix_graph;
  if (key.name == "progress") return config.progress_thread ? "thread" : "polling";  // MPI may forbid the thread.
  const auto setting = config.changed.find(key.name);
  return setting == config.changed.end() ? std::string(key.fallback) : as_plain_number(key.name, setting->second.value);
}

/// A key may be set to the empty text. Such a setting replaces an earlier word for the key, as any other setting does.
bool is_key_set(const Key& key, std::string_view text) {
  return !Config::value_of(key.name, text).empty() ||
         Config::value_of(key.name, sentence(key.name, "=earlier ", text)).empty();
}

std::string value_before_creation(const Key& key, std::string_view text) {
  try {
    return value_in_force(Config::parse(text), key);
  } catch (const Error&) {
    // A rank with a mistake must still meet the others, so that all ranks report the mistake.
    return is_key_set(key, text) ? Config::value_of(key.name, text) : std::string(key.fallback);
  }
}

void write_value(const Key& key, const std::string& found, char* value, std::size_t capacity) {
  if (capacity <= found.size()) {
    fail(Status::argument, "capacity is ", capacity, ", but the value of ", key.name, " needs ", found.size() + 1,
         " bytes");
  }
  std::memcpy(&required(value, "value"), found.c_str(), found.size() + 1);
}

}  // namespace

goss_status goss_comm_config_value(const goss_comm* comm, const char* key, char* value, size_t capacity) {
  return guard([&] {
    const Key& known = key_named(key);
    write_value(known, value_in_force(comm_of(comm).team().config, known), value, capacity);
  });
}

goss_status goss_config_value(const char* config, const char* key, char* value, size_t capacity, int* is_set) {
  return guard([&] {
    const Key& known = key_named(key);
    const bool is_named = is_key_set(known, text_of(config));
    write_value(known, value_before_creation(known, text_of(config)), value, capacity);
    if (is_set != nullptr) *is_set = is_named ? 1 : 0;
  });
}
