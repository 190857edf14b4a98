#pragma once

#include <list>
#include <map>
#include <optional>

#include "lib/communicator/communicator.hpp"
#include "lib/membership/group/packing.hpp"
#include "lib/plan/sums/sum_transcript.hpp"

namespace gossamer {

/// The all-reduces, averages and mixes of one step, with all that it takes to make them again among other members:
/// a Snapshot of each tensor has its input, and its state before the step's first exchange.
///
/// The common model of outer steps is the largest part of a state. A mix in place leaves that model alone until the
/// members have committed the step. So the model is copied only if newcomers follow.
class StepLog {
 public:
  /// What becomes of a call when it is posted.
  enum class Fate { made, deferred, followed };

  /// Forgets the last step.
  void begin();
  /// Says that newcomers follow this step, who need results().
  void transcribe() noexcept { transcribes_ = true; }
  /// Throws only for mistakes that this rank has made alone; errors of the exchange wait for expect_results().
  void post(const Exchange& wanted, Communicator::Form form, Fate fate);
  void post(const AverageList& list, Communicator::Form form, Fate fate);
  /// Waits for the tensor's call, see Communicator::collect().
  void collect(TensorSlot& slot, ProgramStream* stream);
  /// Takes note of tensors that have been registered within the step.
  void note_registration(std::span<TensorSlot* const> slots);
  /// Forgets a tensor that is being destroyed.
  void forget(const TensorSlot& slot);
  /// Ends the calls that are under way, since they refer to this log. Their team fails.
  void cancel() noexcept;
  /// Counts the calls so far that need other ranks.
  [[nodiscard]] std::size_t exchanges() const noexcept { return exchanges_; }
  /// Throws `argument` if the program has not waited for a call.
  void expect_collected() const;
  /// Throws what has cut a call short; as `peer` if that is another rank's trouble.
  void expect_results(const Communicator& comm) const;
  /// Returns an error that a call has on all ranks: `numeric`, or the refusal of an average.
  [[nodiscard]] std::optional<Error> common_error() const;

  /// Returns a checksum of how many calls each tensor had seen before this step's exchanges.
  [[nodiscard]] std::uint64_t checksum_of_call_counts(const Communicator& comm);
  /// Moves the tensors to another team, as they were before this step's exchanges. See Communicator::change_team().
  void change_team(Communicator& comm, std::unique_ptr<Team> team);
  /// Makes all calls again, after change_team().
  void repeat();
  /// Puts the inputs back.
  void restore();
  /// Ends the mixes in place and hands out the samples of lists of arrays, when all members have the step's results.
  void commit();

  struct Results {
    Blob bytes;                  ///< the same on all ranks
    bool is_inflated = false;    ///< results of a lossy codec stand there uncompressed
    std::uint64_t checksum = 0;  ///< It covers this rank's part of all values that transcripts stand for.
  };
  [[nodiscard]] Results results();
  /// For calls that were `followed`: writes the results. Throws `corrupt` if they are those of other calls, or
  /// come out with other bits than the members have. `checksums` has Results::checksum by rank.
  void take_results(Bytes results, std::span<const std::uint64_t> checksums);

 private:
  struct PostedAverage {
    AverageList list;
    Samples total{0, 0};
    bool is_refused = false;

    void set_total(Samples all) noexcept {
      total = all;
      if (list.total != nullptr) *list.total = all.weight;
      if (list.loss != nullptr) *list.loss = all.loss;
    }
  };
  struct Posted {
    Exchange wanted;
    bool exchanges = false;  // not a local step of every=
    bool flushes = false;
    bool has_input = false;
    bool is_open = false;     // for the program
    bool is_running = false;  // on the communicator
    std::optional<Error> error{};
    SumTranscript transcript{};
    Blob journal{};  // See MoveJournal.
    /// Each tensor of an average is posted, and has the average here. The first tensor makes the call for all.
    std::shared_ptr<PostedAverage> average{};
  };
  /// Memory that is used again in each step.
  struct Copies {
    Snapshot snapshot;
    Snapshot of_gossip;
    std::optional<SavedState> state;  // It refers to the snapshots.
    bool lacks_gossip = false;        // The tensor still has gossip's memory of that state.
    bool replays = false;             // a transcript of this tensor has given its result
  };

  Posted* exchange_on(const TensorSlot& slot);
  void save_states(const Communicator& comm);
  void save_state(TensorSlot& slot);
  void save_gossip(const TensorSlot& slot);
  void restore_input(const Posted& call);
  void expect_no_exchange(const TensorSlot& slot);
  void save_input(const Exchange& wanted);
  Posted& add_exchange(const Exchange& wanted, bool has_input);
  void for_tensors_of(Posted& call, FunctionRef<void(Posted&)> visit);
  void prepare_mix(Exchange& mix);
  void start(Posted& call, Communicator::Form form);
  void finish(Posted& call, ProgramStream* stream);
  void end(Posted& call, const std::optional<Error>& error);
  [[nodiscard]] std::vector<Posted*> exchanges_by_name();
  [[nodiscard]] std::optional<Blob> transcript_of(Posted& call, Bytes result);
  [[nodiscard]] MutableBytes room_for(const Exchange& call);

  std::list<Posted> calls_;  // since the states were saved
  std::map<const TensorSlot*, Posted*> exchanging_;
  std::size_t exchanges_ = 0;
  std::map<const TensorSlot*, Copies> copies_;
  Blob values_;  // of one result at a time, in host memory
  bool has_states_ = false;
  bool transcribes_ = false;  // Newcomers follow.
};

}  // namespace gossamer
