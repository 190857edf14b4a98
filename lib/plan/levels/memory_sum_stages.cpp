// What a rank does in the stages of a MemorySum.
#include <atomic>

#include "base/threads.hpp"
#include "compress/kernels/kernels.hpp"
#include "lib/plan/levels/memory_sum.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kBlockBytes = 8 * 1024;    // of sums, which stay in the first-level cache while they are copied
constexpr std::size_t kPieceBytes = 256 * 1024;  // of sums in place, which threads share

}  // namespace

void MemorySum::tell_finite(bool finite) noexcept {
  finite_ = finite_ && finite;
  board_->progress(own()).finite.store(finite_ ? 1 : 0, std::memory_order_relaxed);
}

// ---- Through the slots ---------------------------------------------------------------------------------------------

MutableBytes MemorySum::part_in_slot(std::size_t place, std::size_t sharer, std::size_t step) const noexcept {
  const std::size_t before = bytes_of(step * part_elements_);
  const std::size_t all = bytes_of_share(sharer);
  const std::size_t size = std::min(all - std::min(all, before), bytes_of(part_elements_));
  return {board_->slot(place, step) + bytes_of(sharer * part_elements_), size};
}

template <typename Work>
void MemorySum::for_each_share(const Work& work) const {
  for (std::size_t i = 0; i < places_.cache.size(); ++i) {
    for (const std::vector<std::size_t>& cache : places_.caches) {
      if (cache[i] < shares()) work(places_.cache[i], cache[i]);
    }
  }
}

Task MemorySum::write_first_step(Call& call, Places readers) {
  co_await board_->begin_step(call, 0, readers);
  const Stopwatch watch(call.time.encode);
  write_values(0);
  board_->end_stage(0, 0);
}

void MemorySum::write_values(std::size_t step) {
  for_each_share([&](std::size_t place, std::size_t sharer) {
    if (place == own()) return;  // this rank sums it, and has its own values
    const MutableBytes theirs = part_in_slot(own(), sharer, step);
    kernels::copy({values_.in + offset_of(sharer, step), theirs.size()}, theirs.data());
  });
}

void MemorySum::collect_values(std::size_t sharer, std::size_t step) {
  summands_.clear();
  for (const std::size_t place : places_.cache) {
    summands_.push_back(place == own() ? values_.in + offset_of(sharer, step)
                                       : part_in_slot(place, sharer, step).data());
  }
}

void MemorySum::sum_to_share(double scale, std::size_t step) {
  const MutableBytes shown = sums_in_slot(own(), own(), step);
  const MutableBytes sums(values_.share + bytes_of(step * part_elements_), shown.size());
  tell_finite(kernels::sum(share().dtype, summands_, scale, sums, values_.sum != nullptr ? shown.data() : nullptr));
}

void MemorySum::sum_share(std::size_t step) {
  collect_values(own(), step);
  sum_to_share(values_.scale, step);
}

void MemorySum::sum_in_cache(std::size_t step) {
  for (const std::size_t sharer : places_.counterparts) {
    if (sharer >= shares()) continue;
    collect_values(sharer, step);
    kernels::sum(share().dtype, summands_, values_.scale, sums_in_slot(own(), sharer, step), nullptr);
  }
}

void MemorySum::sum_over_caches(std::size_t step) {
  summands_.clear();
  for (const std::size_t place : places_.counterparts) summands_.push_back(sums_in_slot(place, own(), step).data());
  sum_to_share(1, step);
}

void MemorySum::write_sum(std::size_t step) {
  const MutableBytes sums = sums_in_slot(own(), own(), step);
  kernels::copy({values_.in + bytes_of(step * part_elements_), sums.size()}, sums.data());
}

void MemorySum::fetch_sums(std::size_t step) {
  for (const std::size_t sharer : places_.counterparts) {
    if (sharer >= shares() || sharer == own()) continue;
    kernels::copy(sums_in_slot(sharer, sharer, step), sums_in_slot(own(), sharer, step).data());
  }
}

void MemorySum::read_sums(std::size_t step) {
  for_each_share([&](std::size_t place, std::size_t sharer) {
    if (sharer == own()) return;
    kernels::copy(sums_in_slot(place, sharer, step), values_.sum + offset_of(sharer, step));
  });
}

// ---- In place ------------------------------------------------------------------------------------------------------

// No two ranks write to the same place at a time. Where all ranks sum at once, each writes its own share in all arrays.
// By cache it writes its own share and those of its counterparts, but only in the arrays of its cache.

bool MemorySum::sum_arrays(Places from, std::size_t sharer, double scale, std::byte* out,
                           std::span<const std::size_t> also) {
  summands_.clear();
  for (const std::size_t place : from) summands_.push_back(arrays_[place]);
  std::atomic<bool> finite = true;
  in_pieces(bytes_of_share(sharer), kPieceBytes, [&](std::size_t first, std::size_t size) {
    for (std::size_t at = first; at < first + size; at += kBlockBytes) {
      const MutableBytes sum(out + at, std::min(kBlockBytes, first + size - at));
      const std::size_t in_array = offset_of(sharer) + at;
      std::byte* const second = also.empty() ? nullptr : arrays_[also.front()] + in_array;
      if (!kernels::sum(share().dtype, {summands_, in_array}, scale, sum, second)) finite = false;
      for (std::size_t i = 1; i < also.size(); ++i) kernels::copy(sum, arrays_[also[i]] + in_array);
    }
  });
  return finite;
}

void MemorySum::sum_share_in_place(std::size_t /*step*/) {
  const std::span<const std::size_t> also = values_.sum != nullptr ? places_.next : std::span<const std::size_t>();
  tell_finite(sum_arrays(places_.cache, own(), values_.scale, values_.share, also));
}

void MemorySum::sum_in_place_in_cache(std::size_t /*step*/) {
  for (const std::size_t sharer : places_.counterparts) {
    sum_arrays(places_.cache, sharer, values_.scale, arrays_[own()] + offset_of(sharer), {});
  }
}

void MemorySum::sum_in_place_over_caches(std::size_t /*step*/) {
  tell_finite(sum_arrays(places_.counterparts, own(), 1, values_.share, {}));
}

void MemorySum::put_sum(std::size_t /*step*/) {
  std::byte* const to = arrays_[own()] + offset_of(own());
  if (to != values_.in) kernels::copy({values_.in, bytes_of_share(own())}, to);
}

void MemorySum::spread_sums(std::size_t /*step*/) {
  for (const std::size_t sharer : places_.counterparts) {
    const std::byte* const from = arrays_[sharer] + offset_of(sharer);
    in_pieces(bytes_of_share(sharer), kPieceBytes, [&](std::size_t first, std::size_t size) {
      for (const std::size_t place : places_.cache) {
        std::byte* const to = arrays_[place] + offset_of(sharer);
        if (to != from) kernels::copy({from + first, size}, to + first);
      }
    });
  }
}

}  // namespace gossamer
