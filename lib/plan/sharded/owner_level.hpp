#pragma once

#include <span>
#include <vector>

#include "lib/collectives/direct_exchange.hpp"
#include "lib/state/shard_memory.hpp"
#include "lib/state/shards.hpp"
#include "lib/team/proxies.hpp"

namespace gossamer {

struct SumTranscript;

/// The lower level of a sharded tensor's plan: messages between the owners and their proxies. A value is encoded only
/// once, and goes straight to the rank that needs it.
///
/// In all functions `values` has a pointer for each of Proxies::owners(), so the first pointer stands for this rank's
/// own shard. A reduce-scatter clears `finite` if it meets NaN or Inf, of which the other ranks know nothing yet.
class OwnerLevel {
 public:
  using Values = std::span<std::byte* const>;

  /// All arguments must outlive this object.
  OwnerLevel(const Team& team, Call& call, const Shards& shards, const Proxies& proxies);

  /// `shard` becomes `scale` times the sum of what this rank and its proxies have of that shard.
  Task reduce_scatter(Values values, double scale, std::byte* shard, bool& finite);
  /// The same, compressed. `residuals` has a residual for each owner but this rank. It is empty without error feedback.
  struct Compression {
    ShardMemory::Gradients& streams;
    std::span<const std::span<float>> residuals;
    StepContext context;
  };
  Task reduce_scatter(Values values, float scale, std::byte* shard, Compression compression, bool& finite);

  /// Sends this rank's shard from the first of `values`, and fills the others.
  Task all_gather(Values values);
  /// Sends how `shard` differs from what all ranks know, compressed. Then fills all `values` with what all ranks know.
  /// `is_unchanged` is by rank: those ranks send nothing.
  Task all_gather(const std::byte* shard, Values values, ShardMemory::Weights& weights,
                  const std::vector<bool>& is_unchanged, StepContext context);
  /// Sends this rank's shard of float32 from the first of `values`, compressed. Then all `values` have what the
  /// payloads say, including the first.
  struct Once {
    ShardMemory::Streams& streams;  ///< There is a stream for each owner.
    std::span<float> dropped;       ///< It gets what the payloads lack of the shard, unless it is empty.
    StepContext context;
    SumTranscript* transcript;  ///< It gets all payloads, unless it is null.
  };
  Task all_gather(Values values, Once once);

  [[nodiscard]] std::size_t message_bytes() const noexcept { return message_bytes_; }
  [[nodiscard]] std::size_t memory_bytes() const noexcept { return exchange_.memory_bytes() + room_.bytes().size(); }
  [[nodiscard]] CoroutineHome& home() noexcept { return call_; }

 private:
  using Row = DirectExchange::Row;

  [[nodiscard]] int owner(std::size_t number) const noexcept { return proxies_.owners()[number]; }
  /// The bytes that an uncompressed message carries of the shard of owner `number`, which lies at `values`.
  [[nodiscard]] MutableBytes chunk_of(std::byte* values, std::size_t number, std::size_t message) const noexcept;
  /// The bytes of the elements that a compressed message stands for.
  [[nodiscard]] MutableBytes chunk_of(std::byte* values, const PayloadStream& stream,
                                      std::size_t message) const noexcept;
  [[nodiscard]] Row exact_row(int peer, std::size_t number, bool has_slots) const noexcept;
  /// Sets the rows to or from the other owners, and those from or to this rank's proxies.
  void set_rows(std::vector<Row>& of_owners, std::vector<Row>& of_proxies,
                FunctionRef<Row(int peer, std::size_t number)> row_of) const;
  [[nodiscard]] std::span<float> room_for(std::size_t floats);

  Call& call_;
  const Shards& shards_;
  const Proxies& proxies_;
  std::size_t message_bytes_;  // An uncompressed message has at most so many bytes.
  DirectExchange exchange_;
  std::vector<const std::byte*> summands_;
  std::vector<std::span<float>> outgoing_;  // The codec encodes these values, by row.
  Buffer room_;                             // Compressed calls keep floats here while they encode or add them.
};

}  // namespace gossamer
