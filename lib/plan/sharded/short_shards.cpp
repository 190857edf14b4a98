#include "lib/plan/sharded/short_shards.hpp"

namespace gossamer {
namespace {

std::size_t longest_bytes(const Shards& shards) noexcept {
  std::size_t longest = 0;
  for (int rank = 0; rank < shards.ranks(); ++rank) longest = std::max(longest, shards.bytes_of(rank));
  return longest;
}

}  // namespace

bool ShortShards::suits(const Shards& shards) noexcept {
  constexpr std::size_t kMostBytes = std::size_t{256} << 10;
  return longest_bytes(shards) <= kMostBytes / static_cast<std::size_t>(shards.ranks());
}

ShortShards::ShortShards(Call& call, const Shards& shards)
    : rank_(call.engine.rank()),
      exchange_(call),
      headers_(static_cast<std::size_t>(shards.ranks())),
      values_(headers_.size()) {
  const int ranks = shards.ranks();
  const std::size_t bytes = sizeof(CallHeader) + longest_bytes(shards);
  for (int distance = 1; distance < ranks; ++distance) {
    exchange_.outgoing.push_back({(call.engine.rank() + distance) % ranks, 1, bytes});
    exchange_.incoming.push_back({(call.engine.rank() + ranks - distance) % ranks, 1, bytes});
  }
}

Task ShortShards::exchange(CallHeader mine, FunctionRef<Bytes(int)> values_for) {
  headers_[static_cast<std::size_t>(rank_)] = mine;
  values_[static_cast<std::size_t>(rank_)] = values_for(rank_);
  const auto make = [&](std::size_t row, std::size_t, MutableBytes slot) {
    ByteWriter message(slot);
    message.put(mine);
    message.put_bytes(values_for(exchange_.outgoing[row].peer));
    return message.written();
  };
  const auto take = [&](std::size_t, std::span<const Bytes> arrived) {
    for (std::size_t row = 0; row < arrived.size(); ++row) {
      const auto rank = static_cast<std::size_t>(exchange_.incoming[row].peer);
      ByteReader message(arrived[row]);
      headers_[rank] = message.get<CallHeader>();
      values_[rank] = message.take(message.remaining());
    }
  };
  co_await exchange_.run(Phase::reduce_scatter, {make, {}, take});
}

Bytes ShortShards::values_from(int rank, std::size_t bytes) const {
  const Bytes values = values_[static_cast<std::size_t>(rank)];
  if (values.size() != bytes) fail(Status::corrupt, "a shard of ", bytes, " bytes arrived as ", values.size());
  return values;
}

}  // namespace gossamer
