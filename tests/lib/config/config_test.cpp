#include "lib/config/config.hpp"

#include <doctest/doctest.h>

#include <cstdio>
#include <string>

#include "base/error.hpp"
#include "tests/support/library_cases.hpp"

namespace gossamer::test::config_test {
namespace {

std::string refusal(const std::string& text) {
  try {
    static_cast<void>(Config::parse(text));
  } catch (const Error& error) {
    return error.what();
  }
  return "nothing";
}

}  // namespace

TEST_CASE("values with blanks stand in quotes, as a shell user writes them") {
  CHECK(Config::parse("trace='/a b/tr' timeout=5").trace == "/a b/tr");
  CHECK(Config::parse("trace=/a/\"b c\"/tr").trace == "/a/b c/tr");
  CHECK(Config::parse("'trace=/a b/tr' seed='7'").trace == "/a b/tr");
  CHECK(Config::parse("topology=file:\"my graph, 2.dot\" seed=3").topology == "file:\"my graph, 2.dot\"");
  CHECK(Config::parse("topology='file:my graph.dot'").topology == "file:my graph.dot");
  CHECK(Config::parse("codec=\"topk:ratio=0.01,merge=reselect\"").codec == "topk:ratio=0.01,merge=reselect");
  CHECK(Config::value_of("job", "trace='a job=b' job='my job'") == "my job");
}

TEST_CASE("a quote inside a word is a letter") {
  CHECK(Config::parse("trace=it's job=bob's").trace == "it's");
}

TEST_CASE("a quote that is not closed is named, and hides neither job nor port") {
  CHECK(refusal("trace='/a b/tr timeout=5") == "a quote is not closed in trace='/a");
  CHECK(Config::value_of("job", "trace='/a job=melt") == "melt");
}

TEST_CASE("what a configuration shows of itself can be given back") {
  for (const char* text : {"topology='file:my graph.dot'", "topology=file:\"my graph, 2.dot\"", "codec=topk:ratio=0.01",
                           "topology=\"file:it's my 'graph'\""}) {
    INFO(text);
    const Config config = Config::parse(text);
    const Config again = Config::parse(config.common());
    CHECK(again.topology == config.topology);
    CHECK(again.codec == config.codec);
    CHECK(again.common() == config.common());
  }
}

TEST_CASE("a key with a unit equals the plain number, also for a program that asks for the value") {
  const std::string typed =
      "on_failure=shrink timeout=10min patience=50ms every=1k period=1.5s min_compress=4Ki message_kib=1MiB node=1k";
  const Config plain = Config::parse(
      "on_failure=shrink timeout=600 patience=0.05 every=1000 period=1.5 min_compress=4096 message_kib=1024 node=1000");
  CHECK(Config::parse(typed).common() == plain.common());
  char value[16];
  REQUIRE(goss_config_value(typed.c_str(), "timeout", value, sizeof value, nullptr) == GOSS_OK);
  CHECK(std::string(value) == "600");
  CHECK(refusal("patience=1ms").find("10min, from 0.01 and up to 3600 seconds") != std::string::npos);
}

TEST_CASE("numbers as printf writes them") {
  char text[200];
  std::snprintf(
      text, sizeof text,
      "timeout=%6.3f seed=%+d min_compress=%6d node=%+d codec=topk:ratio=%8.4f,merge=reselect topology=torus:%3dx%3d",
      2.5, 7, 64, 4, 0.01, 4, 8);
  const Config config = Config::parse(text);
  CHECK(config.timeout_seconds == 2.5);
  CHECK(config.seed == 7);
  CHECK(config.min_compress == 64);
  CHECK(config.ranks_of_node == 4);
  CHECK(config.codec == "topk:ratio=0.0100,merge=reselect");
  CHECK(config.topology == "torus:4x8");
  const EnvironmentVariable timeout("GOSSAMER_TIMEOUT", "  +1.5");
  CHECK(Config::parse("").timeout_seconds == 1.5);
  CHECK(refusal("seed=1 2") == "configuration: '2' is not of the form key=value");
}

}  // namespace gossamer::test::config_test
