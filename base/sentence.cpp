#include "base/sentence.hpp"

namespace gossamer::detail {

std::string joined(std::initializer_list<Part> parts) {
  std::string text;
  const auto append = [&]<typename Value>(Value value) {
    if constexpr (std::is_same_v<Value, double>) {
      text += general(value, 6);
    } else if constexpr (std::is_same_v<Value, std::string_view> || std::is_same_v<Value, char>) {
      text += value;
    } else {
      text += std::to_string(value);
    }
  };
  for (const Part& part : parts) std::visit(append, part);
  return text;
}

}  // namespace gossamer::detail
