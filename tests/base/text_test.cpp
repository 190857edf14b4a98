#include "base/text.hpp"

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>
#include <random>

#include "base/json.hpp"
#include "base/log.hpp"
#include "tests/support/warnings.hpp"

namespace gossamer::test::text_test {

TEST_CASE("a name puts neither a line end nor an escape into a log line, and keeps its letters") {
  const WarningsFile warnings;
  Log(0, LogLevel::warn, warnings.file.get()).warn("'w\n\x1b[2J\r\x7f\xc2\x9b' on caf\xe9, 東京 and Köln");
  CHECK(warnings.text() == "gossamer[0] warn: 'w  [2J   ' on café, 東京 and Köln\n");
}

TEST_CASE("another parser reads the JSON of any bytes") {
  std::mt19937 random(1);
  for (int trial = 0; trial < 2000; ++trial) {
    std::string name(random() % 8, ' ');
    for (char& byte : name) byte = static_cast<char>(random());
    JsonWriter json;
    json.text({}, name);
    CHECK(nlohmann::json::parse(json.str()) == as_utf8(name));
  }
}

}  // namespace gossamer::test::text_test
