#pragma once

#include <cstdint>
#include <string_view>

#include "base/error.hpp"
#include "base/philox.hpp"

namespace gossamer {

/// What a message is for, within one call.
enum class Phase : std::uint8_t {
  agree = 0,  ///< the ranks compare their calls
  push = 1,   ///< asynchronous gossip
  broadcast = 2,
  mix = 3,             ///< a round of gossip
  reduce_scatter = 4,  ///< of round r of an all-reduce: 4 + 2r
  all_gather = 5,      ///< of round r of an all-reduce: 5 + 2r
};

/// The 64-bit message tag, most significant field first:
///
///     tensor 32 | call 6 | phase 4 | pipeline 4 | dimension 4 | index 14
///
/// tensor: hash of the name; the last 65,536 numbers are for all-reduces without a tensor, 63 calls each. call: call
/// number modulo 63, or 63 for the registration (neighbours are never more than one call apart). pipeline: the slab's
/// number modulo kMaxPipelines; so ranks need not have equally many. index: the step of a ring (of records that go
/// backwards, n/2 more), or the sender's digit in a direct dimension. A gossip message has the sender's rank in the
/// last 22 bits. No field tells communicators apart: each has an endpoint of its own.
struct Tag {
  static constexpr int kMaxRounds = 6;
  static constexpr std::uint32_t kMaxPipelines = 16;
  static constexpr std::uint32_t kMaxDimensions = 16;
  static constexpr std::uint32_t kMaxIndex = 1U << 14;
  static constexpr std::uint32_t kMaxRank = 1U << 22;
  static constexpr std::uint32_t kUnregistered = 1U << 16;
  static constexpr std::uint32_t kFirstUnregistered = 0U - kUnregistered;

  std::uint64_t base = 0;  ///< tensor and call

  /// The field `tensor` for a tensor's name. The empty name stands for the collective calls that have no tensor.
  static std::uint32_t id_of(std::string_view name) noexcept {
    const std::uint64_t hash = fnv1a(name.data(), name.size());
    return static_cast<std::uint32_t>(hash ^ (hash >> 32)) % kFirstUnregistered;
  }
  static Tag of_call(std::uint32_t tensor, std::uint64_t call) noexcept {
    return {std::uint64_t{tensor} << 32 | (call % 64) << 26};
  }
  /// Throws `unsupported` if a field is too small for its value.
  [[nodiscard]] std::uint64_t at(Phase phase, int round, std::uint32_t pipeline, std::uint32_t dimension,
                                 std::uint32_t index) const {
    if (round >= kMaxRounds || pipeline >= kMaxPipelines || dimension >= kMaxDimensions || index >= kMaxIndex) {
      fail(Status::unsupported, "message tag out of range: round ", round, " of ", kMaxRounds, ", pipeline ", pipeline,
           " of ", kMaxPipelines, ", dimension ", dimension, " of ", kMaxDimensions, ", step ", index, " of ",
           kMaxIndex, "; choose a topology with more, shorter dimensions");
    }
    const auto step = static_cast<std::uint64_t>(phase) + 2 * static_cast<std::uint64_t>(round);
    return base | step << 22 | std::uint64_t{pipeline} << 18 | std::uint64_t{dimension} << 14 | index;
  }
  /// Of a gossip message. Throws `unsupported` if there are too many ranks.
  [[nodiscard]] std::uint64_t from_rank(Phase phase, int sender) const {
    if (static_cast<std::uint32_t>(sender) >= kMaxRank)
      fail(Status::unsupported, "rank ", sender, " does not fit a message tag");
    return base | static_cast<std::uint64_t>(phase) << 22 | static_cast<std::uint64_t>(sender);
  }
};

}  // namespace gossamer
