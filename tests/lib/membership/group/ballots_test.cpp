// The vote on a group's members. scripts/labs/ballots.sh explores more schedules, and shows that they find broken
// rules.
#include <doctest/doctest.h>

#include "lib/membership/group/messages.hpp"
#include "tests/lib/membership/group/schedule.hpp"

namespace gossamer::group::test::ballots_test {
namespace {

#ifdef GOSSAMER_SANITIZED
constexpr std::uint64_t kSchedules = 200;
#else
constexpr std::uint64_t kSchedules = 10000;
#endif

/// Rank 0 of so many members.
Ballots first_of(std::size_t size) {
  View view{.number = 1, .members = {}};
  for (NodeId id = 1; id <= size; ++id) view.members.push_back(id);
  Ballots ballots(1);
  ballots.hold(0);
  ballots.receive(1, Decided{view});
  return ballots;
}

/// Whether rank 0 alone makes a new view when it has noticed this of all others.
bool goes_on_alone(std::size_t size, Reach others) {
  Ballots ballots = first_of(size);
  for (NodeId id = 2; id <= size; ++id) ballots.notice(id, others);
  for (int time = 0; time < 100; ++time) ballots.tick(time, 1, {});
  return ballots.view().number > 1;
}

TEST_CASE("no random schedule of faults breaks a law of the group") {
  CHECK(explore(0, kSchedules) > kSchedules * 8 / 10);
}

TEST_CASE("one of two goes on only if the other is proven dead") {
  CHECK(goes_on_alone(2, Reach::dead));
  CHECK_FALSE(goes_on_alone(2, Reach::lost));
}

// The two others may have left this member out and let a newcomer in, which lives, before they died.
TEST_CASE("the dead count as members") {
  CHECK_FALSE(goes_on_alone(3, Reach::dead));
}

TEST_CASE("members that have left do not count, unless they have taken part in the vote") {
  for (const std::uint64_t excused_from : {1U, 2U}) {
    Ballots ballots = first_of(5);
    for (NodeId id = 2; id <= 5; ++id) {
      ballots.excuse(id, excused_from);
      ballots.notice(id, Reach::dead);
    }
    for (int time = 0; time < 100; ++time) ballots.tick(time, 1, {});
    CHECK(ballots.view().number == (excused_from == 1 ? 2 : 1));
  }
}

// Else a newcomer that the proposer does not reach would learn of its view only from the next ballot.
TEST_CASE("members pass a view on to its newcomers") {
  Ballots ballots = first_of(2);
  const View next{.number = 2, .members = {1, 2, 3}};
  ballots.receive(2, Decided{next});
  const std::vector<Ballots::Outgoing> outgoing = ballots.take_outgoing();
  REQUIRE(outgoing.size() == 1);
  CHECK(outgoing.front().to == 3);
  CHECK(std::get<Decided>(outgoing.front().message).view == next);
}

// The second may lack the chunk of another member, which in turn waits for the first.
TEST_CASE("a member that loses one of two admitted newcomers does not wait for the other") {
  Ballots ballots = first_of(1);
  const NodeIds newcomers({2, 3});
  for (const NodeId each : newcomers) ballots.add_pending(each, std::nullopt);
  ballots.vote_to_commit(newcomers);
  REQUIRE(ballots.admitted().size() == 2);
  CHECK_FALSE(ballots.wants_change());
  ballots.notice(2, Reach::lost);
  CHECK(ballots.wants_change());
  CHECK_NOTHROW(explore(383523, 1));
}

/// The view that rank 0 proposes when it has given up a view of four, in which member 4 is on probation.
View proposal_after_giving_up(const NodeIds& answering, std::uint64_t steps) {
  Ballots ballots = first_of(3);
  ballots.receive(2, Decided{{.number = 2, .members = {1, 2, 3, 4}, .on_probation = NodeIds({4})}});
  for (std::uint64_t step = 0; step < steps; ++step) {
    ballots.vote_to_commit({});
    ballots.learn_finished(2, step + 1);
  }
  ballots.give_up_view();
  for (const NodeId silent : NodeIds({2, 3, 4}) - answering) ballots.notice(silent, Reach::lost);
  ballots.tick(0, 1, {});
  ballots.tick(0, 1, {});
  for (const NodeId member : answering) ballots.receive(member, Promise{2, {1, 1}, {}, {}, steps, {}, {}});
  return std::get<Accept>(ballots.take_outgoing().back().message).next;
}

TEST_CASE("a view that makes no sums drops its newcomers, unless a member is missing or they have ended a step") {
  const View dropping = proposal_after_giving_up(NodeIds({2, 3, 4}), 0);
  CHECK(dropping.members == std::vector<NodeId>{1, 2, 3});
  CHECK(dropping.dropped == NodeIds({4}));
  const View after_loss = proposal_after_giving_up(NodeIds({2, 4}), 0);
  CHECK(after_loss.members == std::vector<NodeId>{1, 2, 4});
  CHECK(after_loss.on_probation == NodeIds({4}));
  const View later = proposal_after_giving_up(NodeIds({2, 3, 4}), 1);
  CHECK(later.members.size() == 4);
  CHECK(later.on_probation.empty());
}

TEST_CASE("a death that makes a quorum of the votes decides the view at once") {
  Ballots ballots = first_of(4);
  ballots.notice(4, Reach::dead);
  ballots.tick(0, 1, {});
  ballots.tick(0, 1, {});
  for (const NodeId member : {2, 3}) ballots.receive(member, Promise{1, {1, 1}, {}, {}, 0, {}, {}});
  ballots.receive(2, Accepted{1, {1, 1}});
  REQUIRE(ballots.view().number == 1);
  ballots.notice(3, Reach::dead);
  CHECK(ballots.view().number == 2);
}

TEST_CASE("the first member proposes at once when another member gives the view up") {
  Ballots first = first_of(3);
  Ballots last(3);
  last.hold(0);
  last.receive(1, Decided{first.view()});
  last.give_up_view();
  for (const auto& [to, message] : last.take_outgoing()) {
    if (to == 1) first.receive(3, message);
  }
  CHECK(first.tick(0, 1, {}) == 0.0);
}

TEST_CASE("a message comes back from its bytes, and damaged bytes are a message or corrupt") {
  const Promise promise{3, {2, 7}, {1, 9}, {4, {9, 7, 8}, 100, 800}, 101, NodeIds({8}), NodeIds({5, 6})};
  const Blob bytes = pack(Envelope{42, Message(promise)});
  CHECK(std::get<Promise>(std::get<Message>(unpack<Envelope>(bytes).content)).accepted == promise.accepted);
  CHECK(pack(unpack<Envelope>(bytes)) == bytes);
  for (std::size_t i = 0; i < bytes.size(); ++i) {
    CHECK_THROWS_AS(unpack<Envelope>(Bytes(bytes).first(i)), Error);
    Blob damaged = bytes;
    damaged[i] = std::byte{0xFF};
    try {
      const Blob again = pack(unpack<Envelope>(damaged));
      CHECK(again.size() <= bytes.size());
    } catch (const Error& error) {
      CHECK(error.status() == Status::corrupt);
    }
  }
}

}  // namespace
}  // namespace gossamer::group::test::ballots_test
