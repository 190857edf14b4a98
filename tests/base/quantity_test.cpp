#include "base/quantity.hpp"

#include <doctest/doctest.h>

#include <array>

#include "base/error.hpp"
#include "base/spec.hpp"

namespace gossamer::test::quantity_test {

TEST_CASE("all spellings of a quantity give the same number") {
  for (const char* text : {"1gbit", "1Gbps", "1Gbit/s", "1000mbps", "1 Gb/s", "125MB/s", "125MBps", "0.125"}) {
    INFO(text);
    CHECK(parse_quantity(text, Quantity::rate, "GB/s") == 0.125);
  }
  for (const char* text : {"64K", "64k", "64KB", "64kb", "64KiB", "64Ki", "64 K", "65536B", "0.0625M", " +065536"}) {
    INFO(text);
    CHECK(parse_whole(text, Quantity::size) == 65536U);
  }
  for (const char* text : {"1.3B", "1.3b", "1.3G", "1300M", "1.3e9", "1.3e6k"}) {
    INFO(text);
    CHECK(parse_whole(text, Quantity::count) == 1300000000U);
  }
  for (const char* text : {"90", "90s", "1.5min", "90000ms", "9e7us", "9e7µs", "0.025h", "0x5a"}) {
    INFO(text);
    CHECK(parse_quantity(text, Quantity::duration, "s") == 90);
  }
}

TEST_CASE("a plain number keeps its unit and all its digits") {
  CHECK(parse_quantity("0.1", Quantity::duration, "us") == 0.1);
  CHECK(parse_whole("256", Quantity::size, "KiB") == 256U);
  CHECK(parse_whole("18446744073709551615", Quantity::count) == UINT64_MAX);
  for (int ms = 1; ms <= 1000; ++ms) {
    CHECK(parse_quantity(sentence(ms, "ms"), Quantity::duration, "s") == parse_real(sentence(ms, "e-3")));
  }
}

TEST_CASE("what is no quantity of the kind is refused") {
  for (const char* text : {"", "K", ".", "1,5", "-1", "1.5", "1 ", "1KK", "1ms", "1gbit", "nan", "1e308T", "16E"}) {
    INFO(text);
    CHECK(!parse_whole(text, Quantity::count));
    CHECK(!parse_whole(text, Quantity::size));
  }
  for (const char* text : {"10G", "10GB", "10MBPS", "10ms"}) CHECK(!parse_quantity(text, Quantity::rate, "GB/s"));
  for (const char* text : {"10M", "1min30s", "ms"}) CHECK(!parse_quantity(text, Quantity::duration, "s"));
  CHECK(!parse_whole("1.5KiB", Quantity::size, "KiB"));
}

TEST_CASE("the options of a spec take the units of their kind") {
  constexpr std::array keys = {Key{"block", "1", ""}, Key{"bytes", "1", ""}, Key{"buffer_kib", "1", ""}};
  const Options options("x", Spec::parse("x:block=4k,bytes=4k,buffer_kib=4MiB"), keys);
  CHECK(options.integer("block", 0, INT64_MAX) == 4000);
  CHECK(options.integer("bytes", 0, INT64_MAX) == 4096);
  CHECK(options.integer("buffer_kib", 0, INT64_MAX) == 4096);
  for (const char* spec : {"x:block=512B", "x:block=5m", "x:block=9223372036854775808"}) {
    CHECK_THROWS_AS(static_cast<void>(Options("x", Spec::parse(spec), keys).integer("block", 0, INT64_MAX)), Error);
  }
}

TEST_CASE("numbers for people have no exponent") {
  CHECK(without_exponent(1261.7, 3) == "1262");
  CHECK(without_exponent(999.7, 3) == "1000");
  CHECK(without_exponent(12.617, 3) == "12.6");
  CHECK(without_exponent(1.2617e-5, 3) == "0.0000126");
  CHECK(without_exponent(0, 3) == "0");
}

}  // namespace gossamer::test::quantity_test
