#pragma once

#include <deque>
#include <exception>
#include <vector>

#include "base/dtype.hpp"
#include "lib/collectives/gather_broadcast.hpp"
#include "lib/collectives/record_merge.hpp"
#include "lib/engine/buffer.hpp"

namespace gossamer {

/// An all-gather or a merge of records whose messages also carry an uncompressed sum. So the ranks compare their calls
/// without messages of their own.
///
/// Along each dimension a rank exchanges one message with each peer: the records that the rank has so far, and values.
/// Records that vary travel without their unused ends, after 64 bits that say how many bytes of each record are used.
/// While the values are long, a peer gets only the part that this peer sums (recursive halving). Then every peer gets
/// all that is left (recursive doubling). Only finish() writes the result, so a refused call changes
/// nothing. Ranks that make other calls send other values or none, and only their records count.
class Piggyback {
 public:
  /// Whether every rank of a dimension can exchange messages with all others at once.
  static bool suits(const std::vector<RankDimension>& dimensions) noexcept;

  struct Sizes {
    std::size_t record = 0;  ///< No record has more bytes.
    std::size_t own = 0;     ///< This rank loads no more bytes.
    std::size_t most = 0;    ///< No rank loads more bytes. This number is the same on all ranks.
    bool records_vary = false;
  };
  /// `dimensions` must outlive this object.
  Piggyback(Engine& engine, const std::vector<RankDimension>& dimensions, const Sizes& sizes);

  /// The next gather() or merge() carries these values, and only reads them. They must stay until finish().
  void load(DType dtype, Bytes values) noexcept;
  /// Like gather_records(), for records that begin with a CallHeader. Of records that vary, this rank sends only the
  /// first `used` bytes.
  Task gather(Call& call, Records records, std::size_t used);
  /// Begins gather() without a job, and returns whether all messages have travelled at once. Either end_gather() or a
  /// gather() with the same arguments must follow. The latter goes on where this function has stopped, or throws its
  /// failure.
  bool try_to_gather(Call& call, Records records, std::size_t used) noexcept;
  void end_gather() noexcept { has_begun_ = false; }
  [[nodiscard]] bool has_begun() const noexcept { return has_begun_; }
  /// Whether finish() needs further messages for so many bytes.
  [[nodiscard]] bool halves(std::size_t bytes) const noexcept;
  /// Like RecordMerge::run(), for ranks that merges_records(). A record begins with its own rank's CallHeader.
  Task merge(Call& call, MergedRecord record);
  /// For ranks that have all loaded the same number of values. Sets `out` to their sum times `scale`.
  Task finish(Call& call, MutableBytes out, double scale);
  /// Says whether the result of finish() has neither NaN nor Inf. The scale must have been at most 1.
  [[nodiscard]] bool is_finite(Bytes result) const noexcept;

  [[nodiscard]] std::size_t memory_bytes() const noexcept { return memory_.size(); }

 private:
  /// Some consecutive bytes of the values.
  struct Range {
    std::size_t offset = 0;
    std::size_t bytes = 0;
  };
  /// The messages to and from one peer.
  struct Link {
    Link(Engine& engine, std::size_t peer_digit) noexcept
        : digit(peer_digit), send(engine, true), receive(engine, true) {}
    std::size_t digit;
    Flight send;
    Flight receive;
    MutableBytes outgoing;
    MutableBytes incoming;
  };
  /// The work along one dimension.
  struct Step {
    Step(const RankDimension& along, std::size_t whole) : dimension(along), longest_whole(whole) {}
    const RankDimension& dimension;
    std::size_t longest_whole;  ///< Longer values are halved.
    std::deque<Link> links;
    // The next fields belong to the call under way.
    Range range;  ///< The rank has sums of these values before the step.
    bool halves = false;
  };

  [[nodiscard]] Range part_of(const Step& step, std::size_t digit) const noexcept;
  void begin_gather(Call& call, Records records, std::size_t used);
  void begin_step(Call& call, Step& step, Records records);
  void end_step(Call& call, Records records);
  void take_along(Step& step, Records records);
  Bytes take_records(ByteReader& message, const RankDimension& dimension, std::size_t digit, Records records);
  Task gather_sums(Call& call, MutableBytes out);
  Task abandoning(Call& call, Task task);
  void abandon() noexcept;

  std::size_t own_record_;
  bool records_vary_;
  Slots memory_;
  std::deque<Step> steps_;
  MutableBytes room_for_sums_;
  std::vector<const std::byte*> summands_;
  MergedRecord merged_;                         // It is empty while records are gathered.
  std::vector<const std::byte*> to_be_merged_;  // These are the records of a step, by digit.
  std::size_t used_ = 0;                        // See gather().
  bool has_begun_ = false;                      // See try_to_gather().
  std::exception_ptr early_failure_;
  std::size_t step_ = 0;   // The gather awaits the messages of this step.
  std::size_t share_ = 0;  // So many bytes are left to sum. Unlike the parts' lengths, this is the same on all ranks.
  DType dtype_ = DType::float32;
  Bytes loaded_;
  bool are_sums_finite_ = true;
  Bytes sums_;  // The next step begins with these sums, of the values from `first_` on.
  std::size_t first_ = 0;
};

}  // namespace gossamer
