#include "base/quotes.hpp"

#include <doctest/doctest.h>

#include <string>

#include "base/error.hpp"
#include "base/spec.hpp"

namespace gossamer::quotes_test {

TEST_CASE("quotes keep text together as in a shell") {
  CHECK(unquoted("'/a b/tr'") == "/a b/tr");
  CHECK(unquoted("/a/\"b c\"/'d e'") == "/a/b c/d e");
  CHECK(unquoted(R"("a \"b\" \\ \c")") == R"(a "b" \ \c)");
  CHECK(unquoted(R"('a \"b\"')") == R"(a \"b\")");
  CHECK(unquoted("\"it's\"") == "it's");
  CHECK(unquoted("it's, and Bob's") == "it's, and Bob's");
  CHECK(unquoted("") == "");
  CHECK_THROWS_WITH_AS(static_cast<void>(unquoted("'/a b")), "a quote is not closed in '/a b", Error);
}

TEST_CASE("marks in quotes are no marks") {
  CHECK(find_unquoted("a,b", ",") == 1);
  CHECK(find_unquoted("'a,b',c", ",") == 5);
  CHECK(find_unquoted("it's,", ",") == 4);
  CHECK(find_unquoted("'a,b", ",") == 2);
  CHECK(find_unquoted("a,b", ",", 2) == 3);
}

TEST_CASE("what is put into quotes comes out again") {
  for (const std::string text : {"", "a", "a b", "a, b", "it's", "'a'", "\"", "\\", "a\\\"b", "'", "x=\"a b\""}) {
    INFO(text);
    CHECK(unquoted(gossamer::quoted(text)) == text);
    const std::string word = as_word(text);
    CHECK(find_unquoted(word, " ") == word.size());
    CHECK((is_quoted(word) ? unquoted(word) : word) == text);
  }
}

TEST_CASE("specs have items and values in quotes, and write them so that they are read again") {
  const Spec spec = Spec::parse("file:\"my graph, a=b.dot\",directed=on,x='1,2'");
  REQUIRE(spec.items.size() == 1);
  CHECK(spec.items[0] == "my graph, a=b.dot");
  CHECK(spec.values.at("directed") == "on");
  CHECK(spec.values.at("x") == "1,2");
  CHECK(Spec::parse(spec.text()).items == spec.items);
  CHECK(Spec::parse(spec.text()).values == spec.values);
  CHECK(Spec::parse("file:it's.txt").items[0] == "it's.txt");
  CHECK_THROWS_WITH_AS(static_cast<void>(Spec::parse("file:'a")), "a quote is not closed in 'a", Error);
}

}  // namespace gossamer::quotes_test
