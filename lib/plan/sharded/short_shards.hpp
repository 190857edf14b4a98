#pragma once

#include <vector>

#include "lib/collectives/call_header.hpp"
#include "lib/collectives/direct_exchange.hpp"
#include "lib/state/shards.hpp"

namespace gossamer {

/// Exchanges short uncompressed shards between ranks that share no memory. Each rank sends each other rank one message
/// anyway, so the header of its call travels in that message. Both kinds of call have the same tags and buffers, so
/// that ranks which make different calls can read each other's headers.
class ShortShards {
 public:
  /// Whether the copies into and out of the messages take less time than separate messages for the headers.
  static bool suits(const Shards& shards) noexcept;

  /// `call` must outlive this object.
  ShortShards(Call& call, const Shards& shards);

  /// Sends `mine` and values_for(rank) to every other rank.
  Task exchange(CallHeader mine, FunctionRef<Bytes(int rank)> values_for);
  /// The headers of the last exchange, by rank.
  [[nodiscard]] std::span<const CallHeader> headers() const noexcept { return headers_; }
  /// What the rank has sent after its header. Throws `corrupt` unless these are `bytes` bytes.
  [[nodiscard]] Bytes values_from(int rank, std::size_t bytes) const;

  [[nodiscard]] std::size_t memory_bytes() const noexcept { return exchange_.memory_bytes(); }
  [[nodiscard]] CoroutineHome& home() noexcept { return exchange_.home(); }

 private:
  int rank_;
  DirectExchange exchange_;
  std::vector<CallHeader> headers_;
  std::vector<Bytes> values_;  // They are by rank, and lie in the exchange's slots.
};

}  // namespace gossamer
