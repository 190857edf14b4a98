// Which ranks are named when ranks are in different calls.
#include "lib/membership/roll_call.hpp"

#include <doctest/doctest.h>

#include "base/sentence.hpp"

namespace gossamer::roll_call_test {
namespace {

std::string words(const Roll& roll, int ranks) {
  const std::optional<Minority> minority = minority_of(roll, ranks);
  return minority ? sentence(minority->lowest_rank, "|", minority->sentence) : "none";
}

}  // namespace

TEST_CASE("ranks that are in another call than most are named first, then the calls of all") {
  CHECK(words({}, 3) == "none");
  CHECK(words({{0, "barrier"}, {1, "barrier"}, {2, "barrier"}}, 3) == "none");
  CHECK(words({{0, "barrier"}, {1, "gossip of 'w'"}, {2, "gossip of 'w'"}}, 3) ==
        "0|rank 0 is in barrier, the others in gossip of 'w'");
  CHECK(words({{0, "a"}, {1, "b"}, {2, "a"}, {3, "b"}, {4, "a"}}, 5) == "1|ranks 1 3 are in b, the others in a");
  CHECK(words({{0, "a"}, {1, "b"}, {2, "c"}, {3, "c"}}, 4) == "0|rank 0 is in a, rank 1 in b, the others in c");
}

TEST_CASE("of two equally large parties the one without the lowest rank is the minority") {
  CHECK(words({{0, "a"}, {1, "b"}}, 2) == "1|rank 1 is in b, rank 0 in a");
  CHECK(words({{0, "a"}, {1, "b"}, {2, "b"}, {3, "a"}}, 4) == "1|ranks 1 2 are in b, the others in a");
}

TEST_CASE("while the calls of some ranks are unknown, the majority is not called 'the others'") {
  CHECK(words({{0, "a"}, {1, "b"}, {2, "a"}}, 4) == "1|rank 1 is in b, others in a");
}

TEST_CASE("long lists of ranks are cut") {
  Roll roll;
  for (int rank = 0; rank < 100; ++rank) roll[rank] = rank < 40 ? "a" : "b";
  CHECK(words(roll, 100) == "0|ranks 0 1 2 3 4 5 6 7 and 32 more are in a, the others in b");
}

}  // namespace gossamer::roll_call_test
