#include "base/did_you_mean.hpp"

#include <doctest/doctest.h>

#include <array>

namespace gossamer {

TEST_CASE("a name with one slip of any kind finds the name that was meant, and a strange name finds none") {
  constexpr std::array<std::string_view, 4> known{"timeout", "topology", "int8", "secret_file"};
  for (const char* typed : {"timout", "timeoutt", "timeaut", "tiemout", "TIMEOUT"}) {
    CHECK(nearest_name(typed, known) == "timeout");
  }
  CHECK(nearest_name("secret-file", known) == "secret_file");
  CHECK(did_you_mean("itn8", known) == " (did you mean 'int8'?)");
  for (const char* typed : {"", "t", "ring", "fp16"}) CHECK(did_you_mean(typed, known).empty());
  CHECK(nearest_name(std::string(1 << 24, 't'), known).empty());
}

}  // namespace gossamer
