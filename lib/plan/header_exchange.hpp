#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "lib/collectives/call_header.hpp"
#include "lib/collectives/piggyback.hpp"
#include "lib/collectives/record_merge.hpp"
#include "lib/host/host_board.hpp"
#include "lib/plan/header_summary.hpp"
#include "lib/plan/norm_watch.hpp"
#include "lib/team/team.hpp"

namespace gossamer {

static_assert(sizeof(CallHeader) + sizeof(AverageNote) <= HostBoard::kShortRecord);

/// Compares the headers of the calls that the ranks are about to make on a tensor.
///
/// Few ranks gather the records of all ranks. Many ranks merge their records into a
/// HeaderSummary, and gather the headers only if the summary is not plain.
class HeaderExchange {
 public:
  /// A rank's *record* is its header and these extras. Ranks that make different calls must have the same extras but
  /// for the dtype, so that they can read each other's records.
  struct Extras {
    bool measures = false;         ///< The record has the densities that the rank has measured.
    std::size_t shown_bytes = 0;   ///< The record has room for so many bytes of the rank's data.
    bool has_note = false;         ///< The record has room for an AverageNote.
    DType dtype = DType::float32;  ///< The data have this type.

    [[nodiscard]] std::size_t record_bytes(bool is_merged) const noexcept {
      if (is_merged) return sizeof(HeaderSummary) + shown_bytes;
      return sizeof(CallHeader) + (measures ? sizeof(Measured) : 0) + (has_note ? sizeof(AverageNote) : 0) +
             shown_bytes;
    }
  };
  /// Between the ranks of `dimensions`, by messages. The dimensions must outlive this object.
  HeaderExchange(MessageMemory& memory, const std::vector<RankDimension>& dimensions, Extras extras)
      : HeaderExchange(memory, dimensions, dimensions, extras, nullptr) {}
  /// Between all ranks of the team. `board` is null where ranks share no memory. Unless `piggyback` is null, that
  /// object carries the records, and must outlive this object.
  HeaderExchange(const Team& team, const std::shared_ptr<HostBoard>& board, Extras extras,
                 Piggyback* piggyback = nullptr);
  /// The bytes that a rank needs on a board for records.
  static std::size_t board_bytes(const HostGroup& group, std::size_t shown_bytes) noexcept;

  /// Returns if all ranks make the same call, with states of the same step, finite inputs and data that can be used.
  /// Otherwise all ranks throw, and no data have changed. `data` has at most `shown_bytes` bytes.
  Task run(Call& call, CallHeader mine, Measured measured = {}, Bytes data = {});
  /// Like run() without a job, for records that a piggyback gathers. Returns false if a rank is late or makes another
  /// call: run() must then follow with the same header and data.
  bool try_at_once(Call& call, const CallHeader& mine, Bytes data);
  /// The following records have this note.
  void set_note(const AverageNote& note) noexcept { note_ = note; }
  /// The next record has this rank's magnitude. Unless `watch` is null, that run() lets it judge the call, and throws
  /// its refusal.
  void set_magnitude(Magnitude own, NormWatch* watch) noexcept { magnitude_ = own, watch_ = watch; }
  /// This rank's header as it travels.
  [[nodiscard]] CallHeader with_magnitude(CallHeader mine) const noexcept;
  /// Like run(), for the headers of all ranks that have come by other means. The records must have no extras.
  void take(Call& call, const CallHeader& mine, std::span<const CallHeader> all);
  [[nodiscard]] Extras extras() const noexcept { return extras_; }

  // The next functions tell what run() has found, also if run() has refused the call.

  [[nodiscard]] const HeaderSummary& summary() const noexcept { return summary_; }
  [[nodiscard]] bool any_resets_codec() const;
  [[nodiscard]] bool any(FunctionRef<bool(const CallHeader&)> predicate) const;
  /// The header of one of the ranks, which are in no particular order here.
  [[nodiscard]] CallHeader header(int number) const;
  /// Only if the summary is not plain.
  [[nodiscard]] AverageNote note(int number) const;
  /// Arrays whose reduction is that of the ranks' data, in the same order on all ranks.
  [[nodiscard]] const std::vector<const std::byte*>& shown() const noexcept { return shown_; }

 private:
  HeaderExchange(MessageMemory& memory, const std::vector<RankDimension>& dimensions,
                 const std::vector<RankDimension>& of_all, Extras extras, std::shared_ptr<HostBoard> board);
  [[nodiscard]] MutableBytes record(std::size_t number) noexcept {
    return MutableBytes(records_).subspan(number * record_bytes_, record_bytes_);
  }
  void write_record(MutableBytes out, const CallHeader& mine, const Measured& measured) const;
  std::size_t write_own_record(MutableBytes own, const CallHeader& mine, const Measured& measured, Bytes data) const;
  Task gather(Call& call, const CallHeader& mine, const Measured& measured, Bytes data);
  Task gather_between_hosts(Call& call);
  void summarise_records();
  Task merge(Call& call, CallHeader mine, Measured measured, Bytes data);
  void merge_into_own(const std::vector<const std::byte*>& all, const CallHeader& mine, std::size_t data_bytes);
  void conclude(Call& call, const CallHeader& mine);
  void compare(std::string_view tensor, const CallHeader& mine) const;
  void expect_each_residual_once(std::string_view tensor) const;

  // Messages go along these dimensions; with a board, between the hosts.
  const std::vector<RankDimension>& dimensions_;
  const std::vector<RankDimension>& of_all_;  // These dimensions join all ranks without the board.
  int ranks_;
  Extras extras_;
  std::shared_ptr<HostBoard> board_;  // It is null if all records go by messages.
  Piggyback* piggyback_ = nullptr;
  std::optional<RecordMerge> merge_;  // It is empty if the ranks gather their records in every call.
  std::size_t record_bytes_;          // Ranks that merge gather their records without data.
  AverageNote note_;
  Magnitude magnitude_ = 0;
  NormWatch* watch_ = nullptr;
  MessageVector<> records_;
  MessageVector<> own_summary_;             // The data follow the summary.
  std::vector<const std::byte*> of_board_;  // These are the summaries of this rank and its children.
  std::vector<const std::byte*> shown_;
  HeaderSummary summary_;
};

}  // namespace gossamer
