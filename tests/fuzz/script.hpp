#pragma once

#include <algorithm>
#include <stdexcept>

#include "base/error.hpp"
#include "tests/fuzz/parsers.hpp"

/// Most inputs are scripts: a list of moves, so that a fuzzer need not guess the framing.
namespace gossamer::test::fuzz {

struct Move {
  std::uint8_t who;
  std::uint8_t kind;
  Bytes payload;
};

inline std::vector<Move> moves_in(Bytes input) {
  constexpr std::size_t kHeadBytes = 4;
  std::vector<Move> moves;
  for (ByteReader reader(input); reader.remaining() >= kHeadBytes;) {
    const auto who = reader.get<std::uint8_t>();
    const auto kind = reader.get<std::uint8_t>();
    const std::size_t length = reader.get<std::uint16_t>();
    moves.push_back({who, kind, reader.take(std::min(length, reader.remaining()))});
  }
  return moves;
}

inline void add_move(Input& script, unsigned who, unsigned kind, Bytes payload = {}) {
  for (const std::size_t each : {std::size_t{who}, std::size_t{kind}, payload.size(), payload.size() >> 8}) {
    script.push_back(static_cast<std::byte>(each));
  }
  script.insert(script.end(), payload.begin(), payload.end());
}

inline void promise(bool is_kept, const char* what) {
  if (!is_kept) throw std::logic_error(what);
}

/// Errors are the right answer to bad bytes.
template <typename Work>
void tolerate_errors(const Work& work) {
  try {
    work();
  } catch (const Error& error) {
    promise(error.status() != Status::ok, "an error has a status");
  }
}

}  // namespace gossamer::test::fuzz
