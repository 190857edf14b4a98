#include "base/number.hpp"

#include <doctest/doctest.h>

#include <cstdio>
#include <limits>
#include <random>

#include "base/sentence.hpp"

namespace gossamer::number_test {
namespace {

std::string printed(const char* format, int precision, double value) {
  char text[512];
  std::snprintf(text, sizeof text, format, precision, value);
  return text;
}

}  // namespace

TEST_CASE("real numbers are written as printf writes them in the locale C") {
  std::mt19937_64 random(1);
  std::uniform_real_distribution<double> exponent(-300, 300);
  std::vector<double> values = {0,        -0.0,      0.5, 1e6, 123456789.0, std::numeric_limits<double>::max(),
                                INFINITY, -INFINITY, NAN};
  for (int i = 0; i < 1000; ++i) values.push_back((i % 2 == 0 ? 1 : -1) * std::pow(10, exponent(random)));
  for (const double value : values) {
    for (const int precision : {0, 1, 3, 17}) {
      CHECK(fixed(value, precision) == printed("%.*f", precision, value));
      CHECK(scientific(value, precision) == printed("%.*e", precision, value));
      CHECK(general(value, precision) == printed("%.*g", precision, value));
    }
  }
}

TEST_CASE("a number is all of a text, finite, and within its type's range") {
  CHECK(parse_number<double>("0.25") == 0.25);
  CHECK(parse_number<double>("-1e-3") == -0.001);
  CHECK(parse_number<double>("7") == 7.0);
  for (const char* text : {"", "1 ", "1,5", "1.5.", "0x10", "inf", "nan", "1e999", "one"}) {
    INFO(text);
    CHECK_FALSE(parse_number<double>(text));
    CHECK_FALSE(parse_number<int>(text));
  }
  CHECK(parse_number<int>("-12") == -12);
  CHECK_FALSE(parse_number<int>("2147483648"));
  CHECK(parse_number<std::int64_t>("2147483648") == 2147483648);
  CHECK_FALSE(parse_number<std::size_t>("-1"));
  CHECK_FALSE(parse_number<int>("1.5"));
}

TEST_CASE("numbers that users write may look as printf writes them") {
  for (const double value : {0.01, -0.5, 1234.5, 1e-9, 7.0}) {
    for (const char* format : {"%+.*g", "%12.*g", "%+12.*e", "% .*g", "%.*G"}) {
      INFO(format);
      CHECK(parse_number<double>(printed(format, 6, value)) == value);
    }
  }
  CHECK(parse_number<std::size_t>("  +8") == 8);
  for (const char* text : {"", " ", "+", "+-1", "++1", "+ 1", "1 2", "1 "}) {
    INFO(text);
    CHECK_FALSE(parse_number<double>(text));
  }
}

TEST_CASE("a sentence joins texts and numbers") {
  const std::string word = "word";
  CHECK(sentence("a ", word, ' ', std::string_view("b"), ' ', 7, ' ', std::size_t{8}, ' ', 0.1, ' ', 1e-9F, ' ',
                 true) == "a word b 7 8 0.1 1e-09 1");
  CHECK(sentence() == "");
}

}  // namespace gossamer::number_test
