#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <span>

#include "base/function_ref.hpp"
#include "lib/engine/call.hpp"
#include "lib/host/host_ranks.hpp"

namespace gossamer {

class CommonSlots;

/// Memory in which the ranks of a host show each other what a call needs: a record of each rank, then values, step by
/// step. For calls that come in the same order on all ranks, one at a time.
class HostBoard final : private ProgressHandler {
 public:
  /// Bytes for each rank.
  struct Layout {
    std::size_t records = 0;          ///< that a rank shows in gather()
    std::size_t slot = 0;             ///< multiple of 64
    std::size_t slots = 3;            ///< of a rank, filled in turn; as many as a step has stages
    bool takes_common_slots = false;  ///< The board then has no slots of its own.

    [[nodiscard]] std::size_t region_bytes(std::size_t ranks) const noexcept;
    /// From a rank's Head to that of the next rank.
    [[nodiscard]] std::size_t head_distance() const noexcept;
  };

  /// `region` is the same memory on all ranks, and was zero before them. The board takes region_bytes() from `offset`
  /// on, a multiple of 64.
  struct Memory {
    std::shared_ptr<SharedRegion> region;
    std::size_t offset = 0;
    std::shared_ptr<CommonSlots> common;  ///< It is null unless the layout takes common slots.
  };

  /// `ranks` must outlive this object.
  HostBoard(Engine& engine, HostRanks& ranks, const Layout& layout, Memory memory);

  [[nodiscard]] const HostGroup& group() const noexcept { return ranks_.group(); }
  [[nodiscard]] std::size_t slot_bytes() const noexcept { return layout_.slot; }
  /// Null unless the values of the calls go through these slots.
  [[nodiscard]] CommonSlots* common_slots() const noexcept { return common_.get(); }
  /// Of the slots that this rank fills.
  [[nodiscard]] std::size_t memory_bytes() const noexcept { return layout_.slots * layout_.slot; }

  /// Every call begins with it. `records`: a part for each rank of the host, in their order, of which this rank has
  /// filled its own; gets those of the others. Only the first `used` bytes of each part travel.
  Task gather(Call& call, MutableBytes records, std::size_t used = SIZE_MAX);
  /// Like show_with_record() and gather() for a short record, but without the engine: looks for some microseconds
  /// whether all ranks have come, and whether `accepts` their records. If not, the function returns false, and the
  /// rank must go on to gather() the same record with the same values. The wait is added to `seconds`.
  bool try_to_gather(Bytes record, Bytes values, FunctionRef<bool(Bytes)> accepts, double& seconds);

  // Instead of gather(), the ranks can merge their records along the HostTree. Each rank calls await_children(), merges
  // the children's records into its own record, and calls get_from_root().
  [[nodiscard]] bool is_root() const noexcept { return !ranks_.tree().parent; }
  Task await_children(Call& call);
  /// Appends the addresses of the children's records, which stay valid until get_from_root().
  void list_children(std::vector<const std::byte*>& records) const;
  /// Shows `own` to the parent, and replaces it by the record that the root shows.
  Task get_from_root(Call& call, MutableBytes own);

  // A few values can stand behind a short record, so that the other ranks wait only once for both.
  static constexpr std::size_t kShortRecord = 32;
  [[nodiscard]] std::size_t most_values_with_record() const noexcept { return layout_.records - kShortRecord; }
  /// To be called before gather().
  void show_with_record(Bytes values) const noexcept;
  /// The values of a rank in the last gather.
  [[nodiscard]] const std::byte* values_with_record(std::size_t place, std::size_t bytes) const noexcept {
    return values_of(place, gathered_, bytes).data();
  }

  /// Before gather(): tells the others where this rank's data of the call are, if they can read them there. Returns
  /// whether they can.
  bool show(const std::byte* data, std::size_t bytes);
  /// After gather(), if show() has returned true: the data of each rank, in their order, if this rank can read and
  /// write them all. Otherwise, on all ranks, an empty span.
  std::span<std::byte* const> find_data(const std::byte* data);

  // A call moves its data in steps, each as much as fits into a slot. A step has stages, such as write, sum and read.
  // The last one counts as kLast, however many there are: who has ended it needs the others' slots of that step no
  // more.
  static constexpr std::size_t kStages = 5;  // at most
  static constexpr std::size_t kLast = kStages - 1;
  /// How far a rank is. Only that rank writes here.
  struct alignas(64) Progress {
    // Order of memory: the end of a stage is a release store to `steps`, and is_late() loads it with acquire. So a
    // rank's reads and writes in a stage happen before all that follows a reach() for that stage. A slot is filled
    // again only after its readers have ended kLast, or have shown their records of a later call.
    std::array<std::atomic<std::uint64_t>, kStages>
        steps;  ///< by stage: how many have ended it since the board was made
    // Order of memory: `finite` is relaxed, since its store precedes the end of a stage that every reader awaits,
    // directly or through other ranks. A value that ranks read stays until all have gone on to a later call.
    std::atomic<std::uint32_t> finite;  ///< 0: the sums of this rank's share have NaN or Inf
  };
  using Places = std::span<const std::size_t>;  // in ascending order

  [[nodiscard]] Progress& progress(std::size_t place) const noexcept;
  /// Of all ranks of the host.
  [[nodiscard]] Places all() const noexcept { return all_; }

  // The steps of a call are numbered from 0 on. Either all ranks call end_call(), or none does: the call was refused.
  /// Before the first step.
  void begin_call() noexcept {
    if (has_begun_) {  // the last call was refused, when some ranks may already have ended stages of its first step
      end_unawaited_stage(kLast, 0);
      ++first_step_;
    }
    has_begun_ = true;
  }
  /// For calls without a gather on this board. Returns when no rank needs the slots of earlier calls any more.
  Task await_earlier_calls(Call& call);
  /// Between calls: whether the last call was refused.
  [[nodiscard]] bool has_begun() const noexcept { return has_begun_; }
  [[nodiscard]] std::byte* slot(std::size_t place, std::size_t step) const noexcept;
  /// Returns when this rank may fill its slot of the step: when `readers` have ended the step that used the slot
  /// before.
  Task begin_step(Call& call, std::size_t step, Places readers);
  /// Whether begin_step() returns without a look at the other ranks' progress.
  [[nodiscard]] bool may_begin_step(std::size_t step) const noexcept {
    return first_step_ + step + 1 <= read_by_all_ + layout_.slots;
  }
  /// Between a stage's reads and end_stage(): whether the reads were valid. If not, the rank must await_failure().
  [[nodiscard]] bool are_reads_valid() const noexcept { return !ranks_.withdrawn(); }
  /// Waits until this rank hears why another rank has withdrawn, and throws that failure.
  Task await_failure(Call& call);
  /// Says that this rank has ended the stage, and wakes those who wait for it.
  void end_stage(std::size_t stage, std::size_t step) noexcept;
  /// The same where nobody can wait for it.
  void end_unawaited_stage(std::size_t stage, std::size_t step) const noexcept;
  /// Returns when the ranks at these places have ended the stage.
  Task reach(Call& call, std::size_t stage, std::size_t step, Places places);
  /// After a number of steps that is the same on all ranks.
  void end_call(std::size_t steps) noexcept {
    first_step_ += steps;
    has_begun_ = false;
  }
  /// Whether no rank has said that its sums are not finite.
  [[nodiscard]] bool all_finite() const noexcept;

 private:
  /// A rank waits until the counters of the ranks at `places` are at least `count`.
  struct Awaited {
    const void* first = nullptr;  ///< This is the counter of place 0.
    std::size_t distance = 0;     ///< The counter of the next place lies so many bytes further.
    Places places;
    std::uint64_t count = 0;
    bool is_for_all = false;  ///< These ranks in turn wait for all other ranks.

    [[nodiscard]] bool is_late(std::size_t place) const noexcept {
      const std::byte* const counter = static_cast<const std::byte*>(first) + place * distance;
      return reinterpret_cast<const std::atomic<std::uint64_t>*>(counter)->load(std::memory_order_acquire) < count;
    }
  };

  [[nodiscard]] std::size_t size() const noexcept { return group().ranks.size; }
  [[nodiscard]] Awaited stage_ended(std::size_t stage, Places places, std::uint64_t times) const noexcept;
  /// The first place after this rank's whose counter is too low; size() if there is none. So a rank that has left is
  /// named by the one before it, a neighbour whom it has told so.
  [[nodiscard]] std::size_t first_missing(const Awaited& awaited) const noexcept;
  Task reach(Call& call, const Awaited& awaited);
  Task wait(Call& call, Awaited awaited);
  void wake_for(const Awaited& awaited) const noexcept;
  bool on_progress() override;

  /// What stands before a rank's records of a call.
  struct Head {
    // Order of memory: a rank writes `data`, its record and its values, and then stores `calls` with release. The
    // others read them after an acquire load in is_late(). The same pair of the next call puts these reads before the
    // writes of the call after it, which reuses the head.
    std::atomic<std::uint64_t> calls;  ///< that the rank has begun
    SharedArrays::Address data;
  };
  /// Behind a short record so many bytes are left in the head's cache line.
  static constexpr std::size_t kBesideHead = 64 - sizeof(Head) - kShortRecord;
  /// Of the call with this number. Each rank has two heads with records, for calls in turn: it overwrites records
  /// that are two calls old. All others have read those, since they have shown their records of the call in between.
  [[nodiscard]] Head& head(std::size_t place, std::uint64_t call) const noexcept;
  [[nodiscard]] std::byte* record(std::size_t place, std::uint64_t call) const noexcept {
    return reinterpret_cast<std::byte*>(&head(place, call) + 1);
  }
  /// Longer values begin in the next cache line, since a waiting rank takes the head's line back after each store.
  [[nodiscard]] MutableBytes values_of(std::size_t place, std::uint64_t call, std::size_t bytes) const noexcept {
    return {record(place, call) + kShortRecord + (bytes > kBesideHead ? kBesideHead : 0), bytes};
  }
  [[nodiscard]] Awaited records_shown(Places places, std::uint64_t call) const noexcept {
    return {&head(0, call).calls, layout_.head_distance(), places, call, true};
  }
  /// Shows this rank's record of the next call, and returns what the rank must wait for. Wakes no rank.
  Awaited show_record(Bytes own);

  Engine& engine_;
  HostRanks& ranks_;
  Layout layout_;
  std::shared_ptr<SharedRegion> region_;
  std::shared_ptr<CommonSlots> common_;
  std::byte* memory_;                      // of this board in region_
  SharedArrays::Address data_;             // of the next call; region 0: the others cannot read them
  std::vector<std::byte*> data_by_place_;  // see find_data()
  std::uint64_t gathered_ = 0;             // calls so far
  bool is_shown_ = false;                  // try_to_gather() has shown the next call's record, or a wait has failed
  bool has_begun_ = false;                 // a call, which has not ended
  std::uint64_t first_step_ = 0;           // steps of the calls before the present one
  std::uint64_t read_by_all_ = 0;          // all ranks have ended the steps before this one: the last gather() says so
  std::vector<std::size_t> all_;
  Awaited awaited_;
  Signal reached_;
};

}  // namespace gossamer
