#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "base/bytes.hpp"

namespace gossamer::test::fuzz {

using Input = std::vector<std::byte>;

/// Something that reads what other processes send. No parser dials an address that its input names.
struct Parser {
  std::string_view name;
  /// Returns for any input. Throws std::logic_error if the parser has broken one of its promises.
  void (*read)(Bytes input);
  /// An input that honest processes could send.
  Input (*example)();
};

std::span<const Parser> parsers();

}  // namespace gossamer::test::fuzz
