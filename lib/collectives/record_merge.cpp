#include "lib/collectives/record_merge.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <optional>

#include "base/sum_limits.hpp"

namespace gossamer {
namespace {

constexpr std::uint32_t kMergePipeline = 1;  // A gather of the details may follow in the same call, as pipeline 0.

bool merges_at_once(const RankDimension& dimension) noexcept {
  return dimension.size <= (dimension.direct ? limits::kPeersAtOnce + 1 : 2);
}

std::size_t most_incoming(const std::vector<RankDimension>& dimensions) noexcept {
  std::size_t most = 0;
  for (const RankDimension& each : dimensions) most = std::max(most, merges_at_once(each) ? each.size - 1 : 2);
  return most;
}

}  // namespace

bool merges_records(std::size_t ranks) noexcept {
  return ranks > limits::kMostGatheringRanks;
}

std::vector<std::size_t> chords_of(const RankDimension& dimension) {
  const std::size_t cube = std::bit_floor(dimension.size);
  if (dimension.digit >= cube) return {dimension.digit - cube};
  std::vector<std::size_t> digits;
  for (std::size_t bit = 1; bit <= cube; bit *= 2) {
    if ((dimension.digit ^ bit) < dimension.size) digits.push_back(dimension.digit ^ bit);
  }
  return digits;
}

RecordMerge::RecordMerge(MessageMemory& memory, const std::vector<RankDimension>& dimensions, std::size_t record_bytes)
    : dimensions_(dimensions), incoming_(most_incoming(dimensions) * record_bytes, memory) {}

Task RecordMerge::run(Call& call, MergedRecord record) {
  call.engine.expect_all_ranks(call);  // A failed rank would never send its record.
  record_ = record;
  for (std::size_t i = 0; i < dimensions_.size(); ++i) {
    const RankDimension& dimension = dimensions_[i];
    call.at("agreement", i, dimensions_.size());
    if (merges_at_once(dimension)) {
      co_await with_all(call, dimension);
    } else if (dimension.direct || dimension.has_chords) {
      co_await by_doubling(call, dimension);
    } else {
      co_await along_ring(call, dimension);
    }
  }
}

Task RecordMerge::with_all(Call& call, const RankDimension& dimension) {
  std::array<std::size_t, limits::kPeersAtOnce> digits{};
  for (std::size_t i = 0; i + 1 < dimension.size; ++i) digits[i] = i < dimension.digit ? i : i + 1;
  const Step step{{digits.data(), dimension.size - 1}, {digits.data(), dimension.size - 1}};
  co_await take(call, dimension, step);
}

/// Recursive doubling works for a power of two. Each further rank leaves its record with a rank of that hypercube, and
/// gets the result from there.
Task RecordMerge::by_doubling(Call& call, const RankDimension& dimension) {
  const std::size_t cube = std::bit_floor(dimension.size);
  const std::size_t twin = dimension.digit ^ cube;
  const std::span<const std::size_t> twins(&twin, twin < dimension.size ? 1 : 0);
  const bool is_inside = dimension.digit < cube;
  const Step first = is_inside ? Step{.from = twins} : Step{twins, twins, true};
  co_await take(call, dimension, first);
  if (!is_inside) co_return;
  for (std::size_t bit = 1; bit < cube; bit *= 2) {
    const std::size_t partner = dimension.digit ^ bit;
    const Step step{{&partner, 1}, {&partner, 1}};
    co_await take(call, dimension, step);
  }
  const Step last{.to = twins};
  co_await take(call, dimension, last);
}

/// The records run along both halves of the ring to digit 0, and the result runs back.
Task RecordMerge::along_ring(Call& call, const RankDimension& dimension) {
  const std::size_t digit = dimension.digit;
  const std::size_t half = dimension.size / 2;
  const std::size_t up = (digit + 1) % dimension.size;
  const std::size_t down = (digit + dimension.size - 1) % dimension.size;
  const std::array<std::size_t, 2> sides = {digit <= half ? up : down, digit <= half ? down : up};
  const bool is_end = digit == half || digit == half + 1;
  const std::span<const std::size_t> outer(sides.data(), digit == 0 ? 2 : is_end ? 0 : 1);
  const std::span<const std::size_t> inner(&sides[1], digit == 0 ? 0 : 1);
  const std::array<Step, 3> steps = {Step{.from = outer}, Step{inner, inner, true}, Step{.to = outer}};
  for (const Step& step : steps) co_await take(call, dimension, step);
}

Task RecordMerge::take(Call& call, const RankDimension& dimension, Step step) {
  const std::size_t size = record_.own.size();
  const auto tag_of = [&](std::size_t sender) {
    return call.tag.at(Phase::agree, 0, kMergePipeline, dimension.index, static_cast<std::uint32_t>(sender));
  };
  std::array<std::optional<Flight>, limits::kPeersAtOnce> sends;
  std::array<std::optional<Flight>, limits::kPeersAtOnce> receives;
  for (std::size_t i = 0; i < step.from.size(); ++i) {
    const std::size_t digit = step.from[i];
    receives[i].emplace(call.engine).receive(dimension.peers[digit], tag_of(digit), {&incoming_[i * size], size});
  }
  for (std::size_t i = 0; i < step.to.size(); ++i) {
    sends[i].emplace(call.engine).send(dimension.peers[step.to[i]], tag_of(dimension.digit), record_.own, call.traffic);
  }
  records_.clear();
  for (std::size_t i = 0; i < step.from.size(); ++i) {
    const std::size_t bytes = co_await receives[i]->done(call);
    if (bytes != size) fail(Status::corrupt, "a record of ", size, " bytes arrived as ", bytes);
    call.traffic.received += bytes;
    records_.push_back(&incoming_[i * size]);
  }
  for (std::size_t i = 0; i < step.to.size(); ++i) co_await sends[i]->done(call);
  if (records_.empty()) co_return;
  if (step.brings_result) {
    std::copy_n(records_.front(), size, record_.own.data());
  } else {
    const auto before = std::lower_bound(step.from.begin(), step.from.end(), dimension.digit) - step.from.begin();
    records_.insert(records_.begin() + before, record_.own.data());
    record_.merge(records_);
  }
}

}  // namespace gossamer
