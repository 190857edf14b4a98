#include "lib/host/host_board.hpp"

#include <algorithm>
#include <utility>

#include "base/prefetch.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kLine = 64;
constexpr int kLooks = 100;  // at the counters before a call is suspended, which takes longer than they do
constexpr int kLooksWithoutEngine = 20000;     // A rank that has needed the engine in the last call is late by as much.
constexpr std::size_t kMostPrefetched = 4096;  // Beyond so many bytes the processor's own prefetching is faster.

}  // namespace

std::size_t HostBoard::Layout::head_distance() const noexcept {
  return (sizeof(Head) + records + kBesideHead + kLine - 1) / kLine * kLine;
}

std::size_t HostBoard::Layout::region_bytes(std::size_t ranks) const noexcept {
  return ranks * (sizeof(Progress) + 2 * head_distance() + slots * slot);
}

HostBoard::HostBoard(Engine& engine, HostRanks& ranks, const Layout& layout, Memory memory)
    : engine_(engine),
      ranks_(ranks),
      layout_(layout),
      region_(std::move(memory.region)),
      common_(std::move(memory.common)),
      memory_(region_->data() + memory.offset),
      all_(all_places(ranks.group().ranks.size)),
      reached_(engine) {}

HostBoard::Progress& HostBoard::progress(std::size_t place) const noexcept {
  return reinterpret_cast<Progress*>(memory_)[place];
}

std::byte* HostBoard::slot(std::size_t place, std::size_t step) const noexcept {
  const std::size_t before = size() * (sizeof(Progress) + 2 * layout_.head_distance());
  return memory_ + before + (layout_.slots * place + (first_step_ + step) % layout_.slots) * layout_.slot;
}

// ---- Waiting -------------------------------------------------------------------------------------------------------

std::size_t HostBoard::first_missing(const Awaited& awaited) const noexcept {
  const auto late = [&](std::size_t place) { return awaited.is_late(place); };
  const Places places = awaited.places;
  const auto next = std::ranges::upper_bound(places, group().ranks.digit);
  if (const auto found = std::find_if(next, places.end(), late); found != places.end()) return *found;
  if (const auto found = std::find_if(places.begin(), next, late); found != next) return *found;
  return size();
}

Task HostBoard::reach(Call& call, const Awaited& awaited) {
  const int looks = engine_.has_core() ? kLooks : 1;
  for (int look = 0; look < looks; ++look) {
    if (first_missing(awaited) == size()) return {};
  }
  return wait(call, awaited);
}

Task HostBoard::wait(Call& call, Awaited awaited) {
  awaited_ = awaited;
  reached_.expect();
  engine_.add_handler(*this);
  try {
    co_await reached_.raised(call);
  } catch (...) {
    engine_.remove_handler(*this);
    is_shown_ = true;  // Later calls fail, too. They must not overwrite a record that a slow rank still reads.
    throw;
  }
}

/// Wakes the ranks that wait for a store of every rank. Among many ranks only the last to store does so: else each of n
/// stores would wake up to n ranks, which find that others are still missing.
void HostBoard::wake_for(const Awaited& awaited) const noexcept {
  constexpr std::size_t kFewSleepers = 16;
  if (size() > kFewSleepers) {
    std::atomic_thread_fence(std::memory_order_seq_cst);  // Of two last ranks, at least one sees the other's store.
    if (first_missing(awaited) < size()) return;
  }
  ranks_.wake_sleepers();
}

bool HostBoard::on_progress() {
  if (const std::size_t late = first_missing(awaited_); late < size()) {
    const std::size_t next = (group().ranks.digit + 1) % size();  // See first_missing().
    reached_.blame(group().ranks.peers[awaited_.is_for_all && awaited_.is_late(next) ? next : late]);
    return false;
  }
  engine_.remove_handler(*this);
  reached_.raise();
  return true;
}

// ---- Records -------------------------------------------------------------------------------------------------------

HostBoard::Head& HostBoard::head(std::size_t place, std::uint64_t call) const noexcept {
  const std::size_t number = call % 2 * size() + place;
  return *reinterpret_cast<Head*>(memory_ + size() * sizeof(Progress) + number * layout_.head_distance());
}

void HostBoard::show_with_record(Bytes values) const noexcept {
  if (!is_shown_) std::ranges::copy(values, values_of(group().ranks.digit, gathered_ + 1, values.size()).data());
}

HostBoard::Awaited HostBoard::show_record(Bytes own) {
  const std::uint64_t call = gathered_ + 1;
  const Awaited awaited = records_shown(all_, call);
  if (!std::exchange(is_shown_, true)) {
    Head& mine = head(group().ranks.digit, call);
    mine.data = std::exchange(data_, {});
    std::ranges::copy(own, record(group().ranks.digit, call));
    mine.calls.store(call, std::memory_order_release);
  }
  return awaited;
}

Task HostBoard::gather(Call& call, MutableBytes records, std::size_t used) {
  const std::size_t each = records.size() / size();
  const auto records_of = [&](std::size_t place) { return records.subspan(place * each, std::min(each, used)); };
  const Awaited awaited = show_record(records_of(group().ranks.digit));
  wake_for(awaited);
  ++gathered_;
  is_shown_ = false;
  call.at("agreement in shared memory", 0, 1);
  co_await reach(call, awaited);
  read_by_all_ = first_step_;
  for (std::size_t place = 0; place < size(); ++place) {
    std::copy_n(record(place, gathered_), records_of(place).size(), records_of(place).data());
  }
}

Task HostBoard::await_children(Call& call) {
  call.at("agreement in shared memory", 0, 2);
  return reach(call, records_shown(ranks_.tree().children, gathered_ + 1));
}

void HostBoard::list_children(std::vector<const std::byte*>& records) const {
  for (const std::size_t child : ranks_.tree().children) records.push_back(record(child, gathered_ + 1));
}

/// A sleeping parent is woken by its last child, since the bell wakes all sleepers.
Task HostBoard::get_from_root(Call& call, MutableBytes own) {
  const HostTree& tree = ranks_.tree();
  show_record(own);
  ++gathered_;
  is_shown_ = false;
  std::atomic_thread_fence(std::memory_order_seq_cst);  // Of two last children, at least one sees the other's store.
  if (is_root() || (ranks_.is_asleep(*tree.parent) && first_missing(records_shown(tree.siblings, gathered_)) == size()))
    ranks_.wake_sleepers();
  call.at("agreement in shared memory", 1, 2);
  co_await reach(call, records_shown(all().first(1), gathered_));
  read_by_all_ = first_step_;
  std::copy_n(record(0, gathered_), own.size(), own.data());
}

bool HostBoard::try_to_gather(Bytes own, Bytes values, FunctionRef<bool(Bytes)> accepts, double& seconds) {
  show_with_record(values);
  const Awaited awaited = show_record(own);
  const Stopwatch watch(seconds);  // The clock is read while the record is on its way.
  const std::size_t prefetched = std::min(values.size(), kMostPrefetched);
  int looks = 0;
  for (std::size_t place = 0; place < size(); ++place) {
    if (place == group().ranks.digit) continue;
    while (awaited.is_late(place)) {
      if (++looks > kLooksWithoutEngine) return false;
    }
    prefetch_for_reading(values_of(place, awaited.count, prefetched));
    if (!accepts({record(place, awaited.count), own.size()})) return false;
  }
  wake_for(awaited);  // Its fence waits for this rank's stores, which have travelled meanwhile.
  // All ranks have read the values that the next call overwrites.
  prefetch_for_writing(values_of(group().ranks.digit, awaited.count + 1, prefetched));
  ++gathered_;
  is_shown_ = false;
  read_by_all_ = first_step_;
  return true;
}

bool HostBoard::show(const std::byte* data, std::size_t bytes) {
  data_ = group().even() ? ranks_.arrays().address_of(data, bytes) : SharedArrays::Address();
  return data_.region != 0;
}

std::span<std::byte* const> HostBoard::find_data(const std::byte* data) {
  data_by_place_.clear();
  const SharedArrays::Address mine = head(group().ranks.digit, gathered_).data;
  for (std::size_t place = 0; place < size(); ++place) {
    const SharedArrays::Address& theirs = head(place, gathered_).data;
    if (theirs.region != mine.region) return {};
    data_by_place_.push_back(ranks_.arrays().find(data - mine.offset, place, theirs.offset));
  }
  return data_by_place_;
}

// ---- Steps ---------------------------------------------------------------------------------------------------------

Task HostBoard::begin_step(Call& call, std::size_t step, Places readers) {
  if (may_begin_step(step)) return {};
  return reach(call, stage_ended(kLast, readers, first_step_ + step + 1 - layout_.slots));
}

Task HostBoard::await_earlier_calls(Call& call) {
  co_await reach(call, stage_ended(kLast, all_, first_step_));
  read_by_all_ = first_step_;
}

Task HostBoard::await_failure(Call& call) {
  constexpr std::uint64_t kNever = UINT64_MAX;
  return wait(call, stage_ended(kLast, all().subspan(*ranks_.withdrawn(), 1), kNever));
}

void HostBoard::end_stage(std::size_t stage, std::size_t step) noexcept {
  end_unawaited_stage(stage, step);
  if (group().caches.size() > 1) return ranks_.wake_sleepers();  // Ranks then wait for some of the others only.
  wake_for(stage_ended(stage, all_, first_step_ + step + 1));
}

void HostBoard::end_unawaited_stage(std::size_t stage, std::size_t step) const noexcept {
  progress(group().ranks.digit).steps[stage].store(first_step_ + step + 1, std::memory_order_release);
}

Task HostBoard::reach(Call& call, std::size_t stage, std::size_t step, Places places) {
  return reach(call, stage_ended(stage, places, first_step_ + step + 1));
}

HostBoard::Awaited HostBoard::stage_ended(std::size_t stage, Places places, std::uint64_t times) const noexcept {
  return {&progress(0).steps[stage], sizeof(Progress), places, times};
}

bool HostBoard::all_finite() const noexcept {
  for (std::size_t place = 0; place < size(); ++place) {
    if (progress(place).finite.load(std::memory_order_relaxed) == 0) return false;
  }
  return true;
}

}  // namespace gossamer
