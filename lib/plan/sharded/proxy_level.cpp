#include "lib/plan/sharded/proxy_level.hpp"

#include <array>

namespace gossamer {

ProxyLevel::ProxyLevel(Call& call, const std::shared_ptr<HostBoard>& board, const Shards& shards,
                       const Proxies& proxies)
    : call_(call),
      shards_(shards),
      proxies_(proxies),
      direct_reads_(*board),
      sum_(board, shards.dtype()),
      ranges_(proxies.owners_by_place.size()) {}

void ProxyLevel::begin_round(std::size_t round, std::size_t stride) {
  for (std::size_t place = 0; place < ranges_.size(); ++place) {
    const std::vector<int>& owners = proxies_.owners_by_place[place];
    ranges_[place] = round < owners.size() ? shards_.of(owners[round], stride) : ElementRange();
  }
  sum_.set_shares(ranges_);
}

Task ProxyLevel::prepare(const ShardArrays& arrays) {
  std::size_t bytes = 0;
  for (const int owner : std::span(proxies_.owners()).subspan(1)) bytes += shards_.bytes_of(owner);
  if (memory_bytes() < bytes) sums_.resize(bytes);
  begin_round(0, arrays.stride);
  return sum_.prepare(call_, arrays.data);
}

Task ProxyLevel::reduce_scatter(ShardArrays arrays, double scale, std::span<std::byte*> sums, bool& finite) {
  std::byte* free = sums_.bytes().data();
  for (std::size_t round = 0; round < rounds(); ++round) {
    if (round > 0) {
      begin_round(round, arrays.stride);
      co_await sum_.prepare(call_, arrays.data);
    }
    std::byte* const sum = round == 0 ? arrays.shard : free;
    co_await sum_.reduce_scatter(call_, arrays.data, sum, scale);
    call_.traffic += {others_bytes(), (ranges_.size() - 1) * own_bytes()};
    if (round < sums.size()) sums[round] = sum;
    if (round == 0) finite = finite && sum_.is_finite();
    if (round > 0) free += own_bytes();
  }
}

Task ProxyLevel::all_gather(ShardArrays arrays, std::span<std::byte* const> shards) {
  for (std::size_t round = 0; round < rounds(); ++round) {
    begin_round(round, arrays.stride);
    const std::byte* const mine = round < shards.size() ? shards[round] : arrays.data;
    if (reads_directly()) {
      const auto bytes_of = [&](const ElementRange& range) {
        return MutableBytes(arrays.data + range.offset * size_of(shards_.dtype()),
                            range.count * size_of(shards_.dtype()));
      };
      const std::array wanted = {bytes_of(ranges_[0]), bytes_of(ranges_[1])};
      co_await direct_reads_.exchange(call_, mine, wanted);
    }
    if (!reads_directly()) co_await sum_.all_gather(call_, mine, arrays.data, true);
    call_.traffic += {own_bytes(), others_bytes()};
  }
}

/// The kernel copies more slowly than the library. That pays only if it saves one copy of three, and for long shards.
bool ProxyLevel::reads_directly() const noexcept {
  constexpr std::size_t kLeastBytes = std::size_t{128} << 10;
  return ranges_.size() == 2 && direct_reads_.works() && own_bytes() + others_bytes() >= kLeastBytes;
}

std::size_t ProxyLevel::others_bytes() const noexcept {
  std::size_t count = 0;
  for (const ElementRange& range : ranges_) count += range.count;
  return count * size_of(shards_.dtype()) - own_bytes();
}

}  // namespace gossamer
