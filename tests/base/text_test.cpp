#include "base/text.hpp"

#include <doctest/doctest.h>

#include <random>

#include "base/json.hpp"
#include "base/log.hpp"
#include "tests/support/warnings.hpp"

namespace gossamer::test::text_test {

TEST_CASE("a name puts neither a line end nor an escape into a log line, and keeps its letters") {
  const WarningsFile warnings;
  Log(0, LogLevel::warn, warnings.file.get()).warn("'w\n\x1b[2J\r\x7f\xc2\x9b' on caf\xff, 東京 and Köln");
  CHECK(warnings.text() == "gossamer[0] warn: 'w  [2J   ' on caf\uFFFD, 東京 and Köln\n");
}

TEST_CASE("the JSON of any bytes is valid") {
  std::mt19937 random(1);
  for (int trial = 0; trial < 2000; ++trial) {
    std::string name(random() % 8, ' ');
    for (char& byte : name) byte = static_cast<char>(random());
    CHECK(Json::accept(json_text(name)));
  }
  CHECK(json_text("caf\xe9 \"Köln\"\n") == "\"caf\uFFFD \\\"Köln\\\"\\n\"");
}

}  // namespace gossamer::test::text_test
