// The parsers on seeded mutations of honest inputs, and on what scripts/labs/fuzz.sh has found.
#include "tests/fuzz/parsers.hpp"

#include <doctest/doctest.h>

#include <numeric>
#include <random>

#include "lib/membership/group/local_node.hpp"
#include "tests/fuzz/processes.hpp"

namespace gossamer::test::parsers_test {

using namespace group;  // NOLINT(google-build-using-namespace): most names below are of it

constexpr std::uint64_t kGroup = 1;

/// A process with the name 1, which holds the state of step 0.
struct Newcomer {
  Newcomer() {
    node.links().affiliate({kGroup, {}});
    node.newcomer().ask_to_join({.step = 0, .holds = true});
  }
  void hear(Envelope::Content content) { node.receive(2, pack(Envelope{kGroup, std::move(content)})); }

  ControlLinks links{fuzz::identity_of(1), fuzz::listen_on_loopback(), "", 60};
  LocalNode node{links};
};

TEST_CASE("every parser keeps its promises on an honest input, and on mutations of that input") {
  constexpr unsigned kSeeds = 200;
  for (const fuzz::Parser& parser : fuzz::parsers()) {
    const std::vector<fuzz::Input> examples = parser.examples();
    CAPTURE(std::string(parser.name));
    for (const fuzz::Input& example : examples) parser.read(example);
    for (unsigned seed = 0; seed < kSeeds; ++seed) {
      CAPTURE(seed);
      std::mt19937 random(seed);
      fuzz::Input input = examples[seed % examples.size()];
      for (unsigned i = 0; i <= seed % 3; ++i) {
        input[random() % input.size()] = static_cast<std::byte>(random() % (seed % 2 == 0 ? 4 : 256));
      }
      CHECK_NOTHROW(parser.read(input));
    }
  }
}

TEST_CASE("nobody enters a view with a member twice, or with too many members") {
  const auto enters = [](std::vector<NodeId> members) {
    Newcomer newcomer;
    newcomer.hear(Message(Decided{{.number = 2, .members = std::move(members)}}));
    return newcomer.node.is_member();
  };
  std::vector<NodeId> members(kMostMembers);
  std::iota(members.begin(), members.end(), 1);
  CHECK(enters(members));
  members.push_back(kMostMembers + 1);
  CHECK(!enters(members));
  CHECK(!enters({1, 2, 2}));
}

TEST_CASE("a newcomer keeps nothing of a roster with a broken contact") {
  Newcomer newcomer;
  newcomer.hear(Roster{{{2, fuzz::some_contact().blob()}}});
  newcomer.hear(Roster{{{3, fuzz::some_contact().blob()}, {4, Blob(3)}}});
  CHECK(newcomer.node.newcomer().known_members() == NodeIds({2}));
}

TEST_CASE("a roster that arrives after the view does not make a member its own peer") {
  Newcomer newcomer;
  newcomer.hear(Message(Decided{{.number = 2, .members = {1, 2}}}));
  REQUIRE(newcomer.node.is_member());
  newcomer.hear(Roster{{{1, fuzz::some_contact().blob()}, {2, fuzz::some_contact().blob()}}});
  CHECK(!newcomer.node.newcomer().known_members().contains(1));
}

TEST_CASE("shares are complete only if all count the same number of members") {
  const auto are_complete = [](std::uint32_t rank, std::uint32_t ranks) {
    Newcomer newcomer;
    newcomer.hear(SnapshotChunk{{1, 0}, 0, 0, 2, {}, {}});
    newcomer.hear(SnapshotChunk{{1, 0}, 0, rank, ranks, {}, {}});
    return newcomer.node.newcomer().inbox().take(0).has_value();
  };
  CHECK(are_complete(1, 2));
  CHECK(!are_complete(5, 6));
}

}  // namespace gossamer::test::parsers_test
