// The configuration for gossip after each step.
#include <cstring>

#include "lib/api/guard.hpp"

using namespace gossamer;

goss_status goss_config_for_gossip(const char* config, char* text, size_t capacity) {
  return guard([&] {
    const std::string_view given = text_of(config);
    const std::string whole =
        sentence(given, given.find("purpose=") == std::string_view::npos ? " purpose=gossip" : "");
    if (capacity <= whole.size()) {
      fail(Status::argument, "capacity is ", capacity, ", but the configuration needs ", whole.size() + 1, " bytes");
    }
    std::memcpy(&required(text, "text"), whole.c_str(), whole.size() + 1);
  });
}
