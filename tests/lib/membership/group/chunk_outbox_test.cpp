// Which of a member's chunks go to a newcomer, and when.
#include <doctest/doctest.h>

#include "lib/membership/group/chunk_outbox.hpp"

namespace gossamer::group::chunk_outbox_test {
namespace {

using Steps = std::vector<std::size_t>;

/// The length of the envelope is the step.
PackedChunk share_of(TransferId transfer, std::uint64_t step) {
  return {transfer, step, std::make_shared<const Blob>(step)};
}

/// The newcomer has the state before `step`.
Steps sent_by(ChunkOutbox& outbox, std::optional<std::uint64_t> step) {
  Steps steps;
  while (const auto envelope = outbox.take_due({.step = step})) steps.push_back(envelope->size());
  return steps;
}

TEST_CASE("results wait until the newcomer has the whole state") {
  ChunkOutbox outbox;
  for (const std::uint64_t step : {5, 6, 7}) outbox.add(share_of({1, 5}, step));
  CHECK(sent_by(outbox, std::nullopt) == Steps{5});
  CHECK(sent_by(outbox, 4).empty());
  CHECK(sent_by(outbox, 5) == Steps{6, 7});
}

TEST_CASE("a new state makes the shares of the last transfer void") {
  ChunkOutbox outbox;
  for (const std::uint64_t step : {5, 6}) outbox.add(share_of({1, 5}, step));
  outbox.add(share_of({1, 8}, 8));
  outbox.add(share_of({1, 5}, 9));
  CHECK(sent_by(outbox, 8) == Steps{8});
}

TEST_CASE("a newcomer gets no results of a transfer whose state it has not got") {
  ChunkOutbox outbox;
  outbox.add(share_of({1, 5}, 6));
  CHECK(sent_by(outbox, 5).empty());
}

}  // namespace
}  // namespace gossamer::group::chunk_outbox_test
