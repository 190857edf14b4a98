#pragma once

#include <optional>

#include "lib/outer/common_model.hpp"
#include "lib/plan/plan.hpp"
#include "lib/plan/sums/sum_transcript.hpp"

namespace gossamer {

/// Records how exchanges move a CommonModel. A newcomer that takes no part in those exchanges replays the journal, and
/// gets the same bits. A move takes as many bytes as the codec has sent, unless its transcript is lacking.
class MoveJournal {
 public:
  /// `common` must outlive the journal.
  explicit MoveJournal(CommonModel& common) noexcept : common_(common) {}

  // ---- For the exchange, which may run while the program calls the other functions ----------------------------------
  /// Returns SumRequest::transcript for an all-reduce whose result goes to record().
  SumTranscript* next_transcript();
  /// Records a move by the result of that all-reduce on `plan`, if the journal is open.
  void record(const CommonModel::Move& move, const Plan& plan);

  // ---- Between calls ------------------------------------------------------------------------------------------------
  /// Records the moves from now on.
  void open() { entries_.emplace(); }
  /// Returns the same bytes on all ranks, or none if the journal was not open.
  std::vector<std::byte> close();
  /// Makes the moves that close() has returned elsewhere. Throws `corrupt` if the model comes out with other bits.
  void replay(Bytes journal);
  [[nodiscard]] std::uint64_t checksum() const noexcept;
  [[nodiscard]] const CommonModel& common() const noexcept { return common_; }

 private:
  void replay_move(ByteReader& reader);

  CommonModel& common_;
  SumTranscript transcript_;
  std::optional<std::vector<std::byte>> entries_;
};

}  // namespace gossamer
