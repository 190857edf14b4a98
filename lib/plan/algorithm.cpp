#include "lib/plan/algorithm.hpp"

#include "base/error.hpp"
#include "base/sum_limits.hpp"
#include "lib/collectives/record_merge.hpp"

namespace gossamer {

AlgorithmChoice choose_algorithm(const SumFacts& facts) noexcept {
  using enum Algorithm;
  if (facts.is_sharded) return {shards, "each rank owns a shard"};
  if (facts.flattens) return {isotropic, "each rank flattens the matrices that it owns"};
  if (facts.is_combination) return {combination, "minima, maxima and integers are exact"};
  if (facts.by_nccl) return {nccl, "the devices of a host sum first"};
  if (facts.codec != SumFacts::Codec::none && facts.compresses_sums) {
    return {facts.has_tensor ? host_shares : host_codec, "the codec compresses the sums of hosts"};
  }
  if (facts.codec == SumFacts::Codec::linear) return {linear, "the codec's vectors can be added"};
  if (facts.codec == SumFacts::Codec::stepwise) return {stepwise, "the codec has payloads of chunks"};

  const bool may_overflow = facts.element_bytes <= 2;  // That holds for partial sums.
  const bool fits_record = facts.record_bytes && facts.bytes <= *facts.record_bytes;
  const bool records_add_up = merges_records(static_cast<std::size_t>(facts.ranks));
  if (fits_record && facts.sends_messages && !(records_add_up && may_overflow)) {
    return {gathered, "the values fit beside the header"};
  }
  if (facts.record_bytes && !fits_record && facts.bytes <= facts.piggyback_bytes && !may_overflow) {
    return {piggyback, "the messages of the headers can sum the values"};
  }
  if (facts.has_slots) return {shared_memory, "the ranks of a host share memory"};
  return {pipeline, "the values go uncompressed, and no shorter way suits them"};
}

std::size_t most_record_bytes(int ranks) noexcept {
  const auto count = static_cast<std::size_t>(ranks);
  return merges_records(count) ? limits::kMostMergedBytes : limits::kMostGatheredBytes / count;
}

std::string AlgorithmChoice::describe() const {
  constexpr std::string_view kNames[] = {"shards",      "isotropic",  "combination",   "nccl",
                                         "host-shares", "host-codec", "linear",        "stepwise",
                                         "gathered",    "piggyback",  "shared-memory", "pipeline"};
  static_assert(std::size(kNames) == static_cast<std::size_t>(Algorithm::pipeline) + 1);
  return sentence(kNames[static_cast<std::size_t>(algorithm)], " (", reason, ")");
}

}  // namespace gossamer
