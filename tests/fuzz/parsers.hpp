#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "base/bytes.hpp"

namespace gossamer::test::fuzz {

using Input = std::vector<std::byte>;

/// Something that reads what other processes send, or what users write and save. No parser dials an address, or opens a
/// file, that its input names.
struct Parser {
  std::string_view name;
  /// Returns for any input. Throws std::logic_error if the parser has broken one of its promises.
  void (*read)(Bytes input);
  /// Inputs that honest processes could send, or users write.
  std::vector<Input> (*examples)();
};

std::span<const Parser> parsers();

}  // namespace gossamer::test::fuzz
