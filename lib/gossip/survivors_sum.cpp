#include "lib/gossip/survivors_sum.hpp"

#include <algorithm>
#include <deque>
#include <tuple>

#include "lib/engine/buffer.hpp"
#include "lib/gossip/mixer.hpp"

namespace gossamer {
namespace {

/// A rank's place in the tree of shortest paths to the least rank that it has heard of.
struct PlaceInTree {
  int root = 0;
  int depth = 0;
  int parent = -1;
  int padding = 0;  ///< A rank that is in a round takes this message for a Note, and finds the mismatch.
};
static_assert(sizeof(PlaceInTree) == sizeof(Note));

/// A message from or to one rank. The buffer comes before its Flight.
struct Parcel {
  Parcel(Engine& engine, int other, std::size_t bytes) : rank(other), buffer(engine.memory(), bytes), flight(engine) {}
  int rank;
  MessageBuffer buffer;
  Flight flight;
};

struct TreeEdges {
  std::span<const int> to;
  std::span<const int> from;
  std::size_t spare_bytes = 0;  ///< A rank that is in another call may send so many bytes more.
};

/// Sends `message` to the ranks `to`, and receives as many bytes from each of the ranks `from`. Afterwards `take` gets
/// the messages that have come, in the order of `from`. Failed ranks are left out.
template <typename Take>
Task hand_over(Call& call, Bytes message, TreeEdges peers, Take take) {
  Engine& engine = call.engine;
  std::deque<Parcel> receives;
  std::deque<Parcel> sends;
  for (const int rank : peers.from) {
    if (engine.failed(rank)) continue;
    Parcel& parcel = receives.emplace_back(engine, rank, message.size() + peers.spare_bytes);
    parcel.flight.receive(rank, call.tag.from_rank(Phase::mix, rank), parcel.buffer.bytes());
  }
  for (const int rank : peers.to) {
    if (engine.failed(rank)) continue;
    Parcel& parcel = sends.emplace_back(engine, rank, message.size());
    std::ranges::copy(message, parcel.buffer.bytes().begin());
    parcel.flight.send(rank, call.tag.from_rank(Phase::mix, engine.rank()), parcel.buffer.bytes(), call.traffic);
  }
  for (Parcel& parcel : receives) {
    const std::optional<std::size_t> bytes = co_await parcel.flight.outcome(call);
    if (!bytes) continue;
    if (*bytes != message.size()) {
      fail(Status::mismatch, "rank ", parcel.rank, " makes another call on '", call.name(), "' than goss_mix_mean");
    }
    call.traffic.received += *bytes;
    take(parcel.rank, Bytes(parcel.buffer.bytes()).first(*bytes));
  }
  for (Parcel& parcel : sends) co_await parcel.flight.outcome(call);
}

}  // namespace

Task sum_among_survivors(Call& call, std::vector<int> neighbours, int longest_path, std::span<double> values,
                         std::size_t round_bytes) {
  const int own_rank = call.engine.rank();
  PlaceInTree own{.root = own_rank};
  std::vector<int> children;
  // The last round only tells each rank of its children.
  for (int round = 0; round <= longest_path; ++round) {
    call.at("search for a tree", static_cast<std::size_t>(round), static_cast<std::size_t>(longest_path) + 1);
    const auto take_place = [&](int rank, Bytes message) {
      const auto theirs = ByteReader(message).get<PlaceInTree>();
      if (round == longest_path) {
        if (theirs.parent == own_rank) children.push_back(rank);
      } else if (std::tuple(theirs.root, theirs.depth + 1) < std::tuple(own.root, own.depth)) {
        own = {theirs.root, theirs.depth + 1, rank};
      }
    };
    const TreeEdges around{neighbours, neighbours, round == 0 ? round_bytes : 0};
    co_await hand_over(call, std::as_bytes(std::span(&own, 1)), around, take_place);
  }
  const std::span<const int> parent(&own.parent, own.parent < 0 ? 0 : 1);
  const MutableBytes sums = std::as_writable_bytes(values);
  const auto add = [&](int, Bytes message) {
    ByteReader reader(message);
    for (double& value : values) value += reader.get<double>();
  };
  const auto replace = [&](int, Bytes message) { std::ranges::copy(message, sums.begin()); };
  call.at("sum", 0, 1);
  const TreeEdges up{{}, children};
  const TreeEdges above{parent, parent};
  const TreeEdges down{children, {}};
  co_await hand_over(call, sums, up, add);
  co_await hand_over(call, sums, above, replace);
  co_await hand_over(call, sums, down, replace);
}

}  // namespace gossamer
