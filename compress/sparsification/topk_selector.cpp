#include "compress/sparsification/topk_selector.hpp"

#include <array>
#include <cmath>
#include <limits>

#include "base/threads.hpp"

namespace gossamer {
namespace {

using kernels::kMaxKey;

constexpr std::size_t kSmallTensor = 4096;            // sampling costs more than looking at every value
constexpr std::size_t kBlock = 4096;                  // values between two checks for room in count_bracket()
constexpr std::size_t kPiece = std::size_t{1} << 18;  // values that one thread looks at
constexpr std::size_t kValuesOfASample = 256;  // A sampled value costs as much as a cache line of values in a pass.
constexpr std::size_t kMinSample = 1024;
constexpr std::size_t kMaxSample = 32768;
constexpr double kSampleDeviations = 4;  // the bracket misses once in about 10,000 calls
constexpr std::size_t kSparse = 16;      // choose_sums() keeps the entries: at most one value in so many

}  // namespace

void TopKSelector::reset() noexcept {
  key_ = kMaxKey;
  tie_end_ = 0;
}

TopKSelector::Bracket TopKSelector::sample(std::span<const float> tensor, std::size_t k, std::span<const float> added) {
  if (tensor.size() <= kSmallTensor) return {0, kMaxKey, tensor.size()};
  const std::size_t taken = std::clamp(tensor.size() / kValuesOfASample, kMinSample, kMaxSample);
  sample_.take(tensor, taken, added);

  const double share = static_cast<double>(k) / static_cast<double>(tensor.size());
  const double rank = share * static_cast<double>(taken);
  const double margin = kSampleDeviations * std::sqrt(rank * (1 - share) + 1) + 1;
  Bracket bracket{0, kMaxKey, 0};
  if (rank > margin) bracket.high = sample_.nth_largest(static_cast<std::size_t>(rank - margin));
  const auto low_rank = static_cast<std::size_t>(rank + margin);
  if (low_rank < taken) bracket.low = sample_.nth_largest(low_rank);
  const std::size_t values_for_each = tensor.size() / taken + 1;
  bracket.expected = static_cast<std::size_t>(2 * margin * static_cast<double>(values_for_each));
  return bracket;
}

bool TopKSelector::find_in_bracket(std::span<const float> tensor, std::size_t k, Threshold& found) {
  const Bracket bracket = sample(tensor, k);
  const std::size_t room = std::min(2 * bracket.expected + kBlock, tensor.size()) + kernels::kStoreSlack;
  if (candidates_.size() < room) candidates_.resize(room);
  const kernels::BracketCount count = kernels::count_bracket(tensor, bracket.low, bracket.high, candidates_);
  const std::size_t above_low = count.at_least_high + count.between;
  if (!count.fits || k <= count.above_high || k > count.at_least_low) return false;
  if (k <= count.at_least_high) {
    found = {bracket.high, count.above_high, count.at_least_high - count.above_high};
  } else if (k > above_low) {
    found = {bracket.low, above_low, count.at_least_low - above_low};
  } else {
    const std::span<std::uint32_t> inside(candidates_.data(), count.between);
    found.key = nth_largest(inside, k - count.at_least_high - 1);
    found.larger = count.at_least_high;
    found.equal = 0;
    for (const std::uint32_t key : inside) {
      found.larger += key > found.key;
      found.equal += key == found.key;
    }
  }
  return true;
}

TopKSelector::Threshold TopKSelector::find_by_histogram(std::span<const float> tensor, std::size_t k) {
  Threshold found;
  // The key's 31 bits from the top, 11 + 10 + 10: each pass fixes the next ones.
  for (int shift = 20; shift >= 0; shift -= 10) {
    const int bits = shift == 20 ? 11 : 10;
    const std::uint32_t fixed_bits = shift == 20 ? 0 : kMaxKey & ~((1U << (shift + bits)) - 1);
    std::array<std::size_t, 2048> histogram{};
    for (const float value : tensor) {
      const std::uint32_t key = key_of(value);
      if ((key & fixed_bits) == found.key) ++histogram[(key >> shift) & ((1U << bits) - 1)];
    }
    std::uint32_t digit = (1U << bits) - 1;
    for (; found.larger + histogram[digit] < k; --digit) found.larger += histogram[digit];
    found.key |= digit << shift;
    found.equal = histogram[digit];
  }
  return found;
}

void TopKSelector::choose(std::span<const float> tensor, std::size_t k) {
  reset();
  k = std::min(k, tensor.size());
  if (k == 0) return;
  Threshold found;
  if (!find_in_bracket(tensor, k, found)) found = find_by_histogram(tensor, k);
  key_ = found.key;
  if (found.key == 0) return;
  const std::size_t ties = k - found.larger;
  tie_end_ = ties == found.equal ? tensor.size() : kernels::end_of_nth_equal(tensor, found.key, ties);
}

bool TopKSelector::choose_sums(std::span<const float> values, std::span<const float> added, std::size_t k,
                               SparseVector& chosen) {
  if (k > values.size() / kSparse || values.size() > std::numeric_limits<std::uint32_t>::max()) return false;
  const Bracket bracket = sample(values, k, added);
  const std::uint32_t above = std::max(bracket.low, 1U) - 1;
  const std::size_t most = std::min(k + bracket.expected * 3 / 2, values.size());
  chosen.reserve(most + std::min(kBlock, values.size()) + kernels::kStoreSlack);
  const Sums sums{values, added, 0};
  if (!pick_in_pieces(sums, above, most, chosen) && !pick(sums, above, most, chosen)) return false;
  if (chosen.size() <= k) return chosen.size() == k || above == 0;
  if (candidates_.size() < most) candidates_.resize(most);
  keep_largest(chosen, k);
  return true;
}

/// Fills `picked` with the sums whose key is above `above`. False if one is not finite, or if there are more than
/// `most`.
bool TopKSelector::pick(const Sums& sums, std::uint32_t above, std::size_t most, SparseVector& picked) {
  picked.clear();
  for (std::size_t at = 0; at < sums.values.size(); at += kBlock) {
    const std::size_t count = std::min(kBlock, sums.values.size() - at);
    const kernels::PickedSums found = kernels::pick_sums_above(
        sums.values.subspan(at, count), sums.added.subspan(at, count), above,
        static_cast<std::uint32_t>(sums.first + at), {picked.end_indices(), picked.end_values()});
    picked.added(found.picked);
    if (!found.finite || picked.size() > most) return false;
  }
  return true;
}

/// The same on several threads. Also false if the entries are so unevenly spread that a thread's memory does not
/// suffice.
bool TopKSelector::pick_in_pieces(const Sums& sums, std::uint32_t above, std::size_t most, SparseVector& picked) {
  const std::size_t pieces = (sums.values.size() + kPiece - 1) / kPiece;
  if (pieces == 1) return false;
  const std::size_t most_of_piece = std::min(4 * most / pieces, kPiece);
  if (parts_.size() < pieces) parts_.resize(pieces);
  for (SparseVector& part : parts_) part.reserve(most_of_piece + kBlock + kernels::kStoreSlack);
  const bool complete = all_pieces(sums.values.size(), kPiece, [&](std::size_t first, std::size_t size) {
    const Sums own{sums.values.subspan(first, size), sums.added.subspan(first, size), first};
    return pick(own, above, most_of_piece, parts_[first / kPiece]);
  });
  picked.clear();
  for (std::size_t i = 0; i < pieces && complete; ++i) {
    if (picked.size() + parts_[i].size() > most) return false;
    std::ranges::copy(parts_[i].indices(), picked.end_indices());
    std::ranges::copy(parts_[i].values(), picked.end_values());
    picked.added(parts_[i].size());
  }
  return complete;
}

/// Drops all but the k largest of more than k entries.
void TopKSelector::keep_largest(SparseVector& entries, std::size_t k) {
  const std::span<std::uint32_t> keys(candidates_.data(), entries.size());
  std::ranges::transform(entries.values(), keys.begin(), key_of);
  const std::uint32_t smallest = nth_largest(keys, k - 1);
  std::size_t ties =
      k - static_cast<std::size_t>(std::ranges::count_if(keys, [&](auto key) { return key > smallest; }));
  entries.keep_if([&](float value) {
    const std::uint32_t key = key_of(value);
    const bool tie = key == smallest && ties > 0;
    ties -= tie ? 1 : 0;
    return key > smallest || tie;
  });
}

void pick_above(std::span<const float> values, std::uint32_t above, std::size_t first_index, SparseVector& out) {
  append_picked(values, out, [&](std::span<const float> block, std::size_t at, const auto& entries) {
    return kernels::pick_above(block, above, static_cast<std::uint32_t>(first_index + at), entries.indices,
                               entries.values);
  });
}

void TopKSelector::pick(std::span<const float> values, std::size_t offset, SparseVector& out) const {
  const std::size_t ties = std::clamp(tie_end_, offset, offset + values.size()) - offset;
  pick_above(values.first(ties), key_ - 1, 0, out);
  pick_above(values.subspan(ties), key_, ties, out);
}

}  // namespace gossamer
