#include "lib/collectives/gather_broadcast.hpp"

#include <algorithm>
#include <array>
#include <optional>

#include "base/sum_limits.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kSegmentBytes = 128 * 1024;

std::uint64_t tag_of(const Call& call, const RankDimension& dimension, Phase phase, std::size_t index) {
  return call.tag.at(phase, 0, 0, dimension.index, static_cast<std::uint32_t>(index));
}

/// What a rank sends and receives in an all-gather along a dimension. The records of one digit are those that the rank
/// with this digit had before the all-gather.
struct GatherHop {
  int from;
  std::size_t received_digit;
  std::uint64_t received_tag;
  int to;
  std::size_t sent_digit;
  std::uint64_t sent_tag;
};

constexpr std::size_t kHopsAtOnce = limits::kPeersAtOnce;  // of a direct dimension; a ring has two, one each way

struct GatherHops {
  std::array<GatherHop, kHopsAtOnce> all;
  std::size_t count = 0;
  void add(const GatherHop& hop) noexcept { all[count++] = hop; }
};

/// Most gathers need only the flights of one or two hops.
struct HopFlights {
  HopFlights() noexcept : send(std::nullopt), receive(std::nullopt) {}  // Otherwise GCC fills all the room with zeros.
  std::optional<Flight> send;
  std::optional<Flight> receive;
};

std::size_t gather_steps(const RankDimension& dimension) noexcept {
  return dimension.direct ? (dimension.size + kHopsAtOnce - 2) / kHopsAtOnce : dimension.size / 2;
}

/// The hops that are under way together in a step. Along a ring, records travel half the way round in each direction.
GatherHops gather_hops(const Call& call, const RankDimension& dimension, Phase phase, std::size_t step) {
  const std::size_t n = dimension.size;
  const std::size_t me = dimension.digit;
  const auto tag = [&](std::size_t index) { return tag_of(call, dimension, phase, index); };
  GatherHops hops;
  if (dimension.direct) {
    for (std::size_t i = step * kHopsAtOnce; i < std::min((step + 1) * kHopsAtOnce, n - 1); ++i) {
      const std::size_t before = (me + n - 1 - i) % n;
      hops.add({dimension.peers[before], before, tag(before), dimension.peers[(me + 1 + i) % n], me, tag(me)});
    }
    return hops;
  }
  hops.add(
      {dimension.previous(), (me + n - 1 - step) % n, tag(step), dimension.next(), (me + n - step) % n, tag(step)});
  if (step < (n - 1) / 2) {
    const std::uint64_t back = tag(n / 2 + step);
    hops.add({dimension.next(), (me + 1 + step) % n, back, dimension.previous(), (me + step) % n, back});
  }
  return hops;
}

MutableBytes segment_of(MutableBytes data, std::size_t index) {
  const std::size_t start = index * kSegmentBytes;
  return data.subspan(start, std::min(kSegmentBytes, data.size() - start));
}

/// Broadcasts along one dimension: from the rank with digit `root` around the ring to the rank before it.
Task broadcast_line(Call& call, const RankDimension& dimension, std::size_t root, MutableBytes data) {
  const std::size_t distance = (dimension.digit + dimension.size - root) % dimension.size;
  const bool forwards = distance + 1 < dimension.size;
  Flight receive(call.engine, true);
  std::array<Flight, 2> sends{Flight(call.engine, true), Flight(call.engine, true)};
  for (std::size_t i = 0; i < divide_up(data.size(), kSegmentBytes); ++i) {
    const MutableBytes segment = segment_of(data, i);
    if (distance > 0) {
      receive.receive(dimension.previous(), tag_of(call, dimension, Phase::broadcast, distance), segment);
      const std::size_t bytes = co_await receive.done(call);
      if (bytes != segment.size())
        fail(Status::corrupt, "a broadcast segment of ", segment.size(), " bytes arrived as ", bytes);
      call.traffic.received += bytes;
    }
    if (forwards) {
      Flight& send = sends[i % 2];
      co_await send.done(call);
      send.send(dimension.next(), tag_of(call, dimension, Phase::broadcast, distance + 1), segment, call.traffic);
    }
  }
  for (Flight& send : sends) co_await send.done(call);
}

}  // namespace

std::size_t own_record(const std::vector<RankDimension>& dimensions) noexcept {
  std::size_t index = 0;
  for (const RankDimension& dimension : dimensions) index += dimension.digit * dimension.chunks_per_digit;
  return index;
}

Task gather_records(Call& call, const std::vector<RankDimension>& dimensions, Phase phase, Records records) {
  call.engine.expect_all_ranks(call);  // a failed rank would never receive its records
  std::size_t first = own_record(dimensions);
  for (auto dimension = dimensions.rbegin(); dimension != dimensions.rend(); ++dimension) {
    first -= dimension->digit * dimension->chunks_per_digit;
    const auto records_of = [&](std::size_t digit) {
      return records.all.subspan((first + digit * dimension->chunks_per_digit) * records.size,
                                 dimension->chunks_per_digit * records.size);
    };
    std::array<HopFlights, kHopsAtOnce> flights;
    const std::size_t steps = gather_steps(*dimension);
    for (std::size_t step = 0; step < steps; ++step) {
      const GatherHops hops = gather_hops(call, *dimension, phase, step);
      for (std::size_t i = 0; i < hops.count; ++i) {
        const GatherHop& hop = hops.all[i];
        if (!flights[i].receive) flights[i].receive.emplace(call.engine), flights[i].send.emplace(call.engine);
        flights[i].receive->receive(hop.from, hop.received_tag, records_of(hop.received_digit));
      }
      for (std::size_t i = 0; i < hops.count; ++i) {
        const GatherHop& hop = hops.all[i];
        co_await flights[i].send->done(call);
        flights[i].send->send(hop.to, hop.sent_tag, records_of(hop.sent_digit), call.traffic);
      }
      call.at("agreement", step, steps);
      for (std::size_t i = 0; i < hops.count; ++i) {
        const std::size_t bytes = co_await flights[i].receive->done(call);
        const std::size_t expected = records_of(hops.all[i].received_digit).size();
        if (bytes != expected) fail(Status::corrupt, "a record of ", expected, " bytes arrived as ", bytes);
        call.traffic.received += bytes;
      }
    }
    for (HopFlights& each : flights) {
      if (each.send) co_await each.send->done(call);
    }
  }
}

Task broadcast(Call& call, const std::vector<RankDimension>& dimensions, std::vector<std::size_t> root_digits,
               MutableBytes data) {
  // After dimension i, the data have reached all ranks that have the root's digits in the dimensions after i.
  for (std::size_t i = 0; i < dimensions.size(); ++i) {
    const bool on_line =
        std::all_of(dimensions.begin() + static_cast<std::ptrdiff_t>(i) + 1, dimensions.end(),
                    [&](const RankDimension& later) { return later.digit == root_digits[later.index]; });
    if (!on_line) continue;
    call.at("broadcast", i, dimensions.size());
    co_await broadcast_line(call, dimensions[i], root_digits[i], data);
  }
}

}  // namespace gossamer
