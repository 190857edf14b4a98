#include "lib/collectives/partition.hpp"

#include <algorithm>
#include <cmath>

#include "base/sum_limits.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kLongestChunk = 1 << 20;  // elements, with messages of kMessageBytes
constexpr std::size_t kPipelines = 2;           // one slab is transferred while the processor works on another
constexpr std::size_t kFewPipelines = 1;        // if messages would be short otherwise

/// Chunks start at multiples of this number of elements: the grain that the codec asks for, or else a number that suits
/// vector instructions and quantisation blocks, unless the chunks are too short for that to matter.
std::size_t unit_of(std::size_t elements, std::size_t grain) noexcept {
  return grain > 1 ? grain : elements >= 4096 ? 256 : elements >= 64 ? 16 : 1;
}
std::size_t aligned(std::size_t elements, std::size_t grain) noexcept {
  return divide_up(elements, unit_of(elements, grain)) * unit_of(elements, grain);
}

/// The largest share, in equal ones.
double longest_share(const std::vector<double>& borders) noexcept {
  double longest = 0;
  for (std::size_t i = 1; i < borders.size(); ++i) longest = std::max(longest, borders[i] - borders[i - 1]);
  return borders.empty() ? 1 : longest * static_cast<double>(borders.size() - 1);
}

/// The bytes that all slots may take: a quarter of the tensor, less the headers. A slot for merged payloads must hold a
/// dense chunk, but is nearly empty. A quarter of a small tensor would then give dozens of messages of a few hundred
/// bytes. Uncompressed values and fused kernels cost so little work that their time is that of the system calls, so
/// their messages are long, too.
double slot_budget(std::size_t tensor_bytes, const PipelineNeeds& needs) noexcept {
  std::size_t least = 0;
  if (needs.kind == ReducerKind::merge) least = std::min(tensor_bytes, limits::kMergeSlotBytes);
  const bool is_fused = needs.kind == ReducerKind::fused;
  if (needs.wants_long_messages)
    least = (is_fused ? limits::kFusedMessagesInSlots : limits::kLeastMessagesInSlots) * needs.message_bytes;
  return std::max(static_cast<double>(tensor_bytes) * limits::kSlotShare, static_cast<double>(least));
}

std::vector<double> borders_of(std::span<const double> shares) {
  if (shares.empty()) return {};
  std::vector<double> borders = {0};
  for (const double share : shares) borders.push_back(borders.back() + share);
  borders.back() = 1;
  return borders;
}

}  // namespace

std::size_t Partition::longest_chunk() const noexcept {
  if (balanced != nullptr) return chunk_count * Balanced::kLongest + 1;
  if (borders.empty()) return chunk_count;
  const std::size_t unit = unit_of(chunk_count, grain);
  const auto longest = static_cast<std::size_t>(longest_share(borders) * static_cast<double>(chunk_count));
  return divide_up(longest + 2, unit) * unit;  // both borders are rounded
}

Chunk Partition::chunks(std::size_t slab, std::size_t first, std::size_t chunks) const noexcept {
  const std::size_t start = slab * slab_count();
  const std::size_t length = std::min(slab_count(), count - start);
  if (gathered) return {nullptr, length, start, first};
  if (balanced != nullptr) {
    const std::size_t from = balanced->border(start, length, first, ranks);
    return {nullptr, balanced->border(start, length, first + chunks, ranks) - from, from, first};
  }
  if (!borders.empty()) {
    const std::size_t unit = unit_of(chunk_count, grain);
    const auto border = [&](std::size_t chunk) {
      const auto exact = static_cast<std::size_t>(borders[chunk] * static_cast<double>(length));
      return std::min(divide_up(exact, unit) * unit, length);
    };
    return {nullptr, border(first + chunks) - border(first), start + border(first), first};
  }
  const std::size_t each = length == slab_count() ? chunk_count : aligned(divide_up(length, ranks), grain);
  const std::size_t from = std::min(first * each, length);
  const std::size_t to = std::min((first + chunks) * each, length);
  return {nullptr, to - from, start + from, first};
}

Partition choose_partition(Codec& codec, const Shape& shape, const PipelineNeeds& needs) {
  Partition partition{shape.count(), needs.ranks, 0, 1, codec.grain(), needs.kind == ReducerKind::gather};
  partition.balanced = codec.balanced();
  if (!partition.gathered && partition.balanced == nullptr) partition.borders = borders_of(needs.shares);
  // Slots must hold the longest chunk.
  const std::size_t stretch = partition.balanced != nullptr
                                  ? Balanced::kLongest
                                  : static_cast<std::size_t>(std::ceil(longest_share(partition.borders)));
  const std::size_t slots = std::max<std::size_t>(needs.slots, 1) * stretch;
  const std::size_t shares = partition.gathered ? 1 : partition.ranks;
  const std::size_t whole = aligned(divide_up(std::max<std::size_t>(partition.count, 1), shares), partition.grain);
  const double payload_bytes = static_cast<double>(codec.typical_payload(kLongestChunk)) / kLongestChunk;
  const double slot_bytes = static_cast<double>(codec.budgeted_payload(kLongestChunk) * slots) / kLongestChunk;
  const double budget = slot_budget(shape.bytes(), needs);
  const auto affordable = [&](std::size_t pipelines) {
    return static_cast<std::size_t>(budget / (slot_bytes * static_cast<double>(pipelines)));
  };
  std::size_t pipelines = kPipelines;
  const bool in_place = needs.kind == ReducerKind::in_place;
  if (in_place && static_cast<double>(affordable(pipelines)) * payload_bytes < limits::kShortMessageBytes)
    pipelines = kFewPipelines;
  const auto message_bytes = static_cast<double>(needs.message_bytes);
  const auto wanted = static_cast<std::size_t>(message_bytes / std::max(payload_bytes, 1e-3));
  const auto longest = static_cast<std::size_t>(kLongestChunk * (message_bytes / limits::kMessageBytes));
  std::size_t chunk = std::min({longest, wanted, affordable(pipelines)});
  // Only a second slab hides a codec's work, and the latencies of the many steps among more than two ranks.
  const std::size_t half = aligned(divide_up(whole, 2), partition.grain);
  if (needs.wants_long_messages && (needs.ranks > 2 || !in_place) &&
      static_cast<double>(half) * payload_bytes >= limits::kShortMessageBytes) {
    chunk = std::min(chunk, half);
  }
  // Two ranks that only add have little work to hide, and fewer messages save more.
  const bool is_short_swap = in_place && needs.ranks == 2 && shape.bytes() <= limits::kMaxBytesOfSingleSlab;
  if (needs.wants_long_messages && is_short_swap && needs.message_bytes >= limits::kMessageBytes) chunk = whole;
  // A payload has some bytes besides its codes, so a tensor of 2^k elements would end with a tiny slab.
  if (needs.wants_long_messages && !in_place && chunk > 0) chunk = divide_up(whole, divide_up(whole, chunk));
  const std::size_t bounded = std::clamp(chunk, std::min(limits::kShortestChunk / stretch, whole), whole);
  const std::size_t unit = unit_of(bounded, partition.grain);
  // The chunks of long messages are rounded up. Otherwise a tensor of 2^k elements would end with a tiny slab.
  const std::size_t units =
      needs.wants_long_messages ? divide_up(bounded, unit) : std::max<std::size_t>(1, bounded / unit);
  partition.chunk_count = bounded == whole ? whole : units * unit;
  partition.pipelines = std::max<std::size_t>(1, std::min(pipelines, partition.slabs()));
  return partition;
}

}  // namespace gossamer
