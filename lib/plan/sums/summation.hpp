#pragma once

#include <memory>
#include <string>

#include "compress/codec.hpp"
#include "lib/collectives/call_header.hpp"
#include "lib/engine/call.hpp"
#include "lib/host/host_board.hpp"
#include "lib/plan/algorithm.hpp"
#include "lib/plan/sum_ranks.hpp"
#include "lib/state/tensor_state.hpp"

namespace gossamer {

class MemorySum;
class Piggyback;
struct SumTranscript;

/// What a lossy sum needs to know of its call.
struct SumContext {
  StepContext step;
  SumTranscript* transcript = nullptr;
};

/// Sums a tensor's values over one set of ranks. There is a subclass for each kind of codec. One call at a time.
class Summation {
 public:
  virtual ~Summation() = default;
  /// Before the ranks agree on run(): whether the codec can take this rank's values. A lossy one takes no NaN and no
  /// Inf. Changes neither `data` nor the residual, but may keep what run() needs to know of them.
  [[nodiscard]] virtual bool can_take(const std::byte* /*data*/) { return true; }
  /// In place of can_take(), for values that are known to be finite.
  virtual void take_finite(const std::byte* /*data*/) {}
  /// Bytes of a rank's data that all ranks get when they agree on a call, by take_shown().
  [[nodiscard]] virtual std::size_t shown_bytes() const noexcept { return 0; }
  /// After that, before run(): the data of all ranks, valid until the next call.
  virtual void take_shown(std::span<const std::byte* const> /*values*/) {}
  /// Before the ranks agree on each call: may show them what they need of `data`, so that they find it at once.
  virtual Task prepare(Call& /*call*/, const std::byte* /*data*/) { return {}; }
  /// Replaces `data`, in the tensor's own type, by the sum over the ranks times `mean`. All ranks have agreed on the
  /// call before.
  virtual Task run(Call& call, std::byte* data, double mean, SumContext context) = 0;

  /// Whether values are sent uncompressed. Then a NaN or Inf shows in the sum; otherwise ranks look for it before the
  /// call.
  [[nodiscard]] virtual bool exact() const noexcept { return true; }
  /// Null unless all ranks are on one host, and sum exactly in shared memory.
  [[nodiscard]] virtual MemorySum* in_memory() noexcept { return nullptr; }
  /// Whether there are several plans, of which each call takes the one that choose() has found.
  [[nodiscard]] virtual bool chooses() const noexcept { return false; }
  /// Chooses the plan of the next call. `all`: HeaderSummary::all_measured().
  virtual void choose(const Measured& /*all*/) {}

  /// Bytes of slots and staging.
  [[nodiscard]] virtual std::size_t memory_bytes() const noexcept = 0;
  /// The plan taken, since which call, and the predicted bytes of each plan. Empty if there is only one.
  [[nodiscard]] virtual std::string describe() const { return {}; }
};

/// What a summation is made from. What the pointers refer to outlives the summation.
struct SumParts {
  SumRanks ranks;
  std::shared_ptr<HostBoard> board;  ///< It is null where ranks share no memory.
  Shape shape;
  TensorState* state = nullptr;  ///< Only `linear` and `stepwise` need a state.
  Piggyback* piggyback = nullptr;
  Reduction reduction = Reduction::sum;
  std::string_view codec{};  ///< Only `host_codec` needs the spec.

  /// The facts of a sum that takes no other level, and that does not travel with the headers.
  [[nodiscard]] SumFacts facts(TensorCodec* of_sum = nullptr) const noexcept;
};

std::unique_ptr<Summation> make_summation(Algorithm algorithm, const SumParts& parts);
/// The sum for parts.facts(), with the state's codec if there is a state.
std::unique_ptr<Summation> make_summation(const SumParts& parts);

}  // namespace gossamer
