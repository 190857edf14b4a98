#pragma once

// nlohmann-json takes seconds to compile, so only sources include this header.
#include <nlohmann/json.hpp>
#include <string>

namespace gossamer {

/// Its objects keep their keys in the order of insertion.
using Json = nlohmann::ordered_json;

/// Bytes that are not UTF-8 become U+FFFD, and numbers that are not finite become null.
inline std::string json_text(const Json& value) {
  return value.dump(2, ' ', false, Json::error_handler_t::replace);
}

}  // namespace gossamer
