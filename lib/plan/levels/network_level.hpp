#pragma once

#include <memory>
#include <optional>

#include "lib/plan/header_exchange.hpp"
#include "lib/plan/sum_request.hpp"
#include "lib/plan/sums/summation.hpp"
#include "lib/plan/unregistered_calls.hpp"

namespace gossamer {

struct DeviceAllocation;
class DeviceSum;

/// The random streams of a tensor's calls. The same seed and name give the same streams in every version.
class RandomStreams {
 public:
  RandomStreams(const Team& team, std::string_view name, int ranks) noexcept;
  /// The streams of all-reduce or round number `number`.
  [[nodiscard]] StepContext at(std::uint64_t number) const noexcept {
    const auto call = static_cast<std::uint32_t>(number);
    return {{seed_, call, 0}, {seed_, call, own_}, ranks_};
  }

 private:
  std::uint64_t seed_;
  std::uint32_t own_;
  int ranks_;
};

/// The lowest level of a plan. The ranks compare their headers, and sum through the codec in one fused pipeline.
class NetworkLevel {
 public:
  struct Setup {
    SumRanks ranks;
    Shape shape;  ///< The shape of the tensor, or of this rank's share.
    std::shared_ptr<HostBoard> board;
    RandomStreams random;
    UnregisteredCalls* unregistered = nullptr;  ///< Null for a registered tensor.
    std::uint32_t dense_calls = 0;              ///< So many all-reduces go uncompressed before a lossy codec begins.
    bool sums_exactly = false;                  ///< See PlanSpec.
    std::string_view codec{};                   ///< See SumParts.
    Algorithm algorithm = Algorithm::pipeline;

    /// Adds what travels with the headers to SumParts::facts().
    [[nodiscard]] SumFacts facts(TensorCodec& of_sum) const;
  };
  /// `call` and `state` must outlive this object.
  NetworkLevel(Call& call, TensorState& state, Setup setup);
  ~NetworkLevel();

  /// These two functions are parts of a call that has begun. Each counts a call in the state.
  Task all_reduce(SumRequest request, CallHeader header);
  Task compare(CallHeader header, const std::byte* data = nullptr);

  /// Whether the exchange of headers brings all that a sum needs, so that try_at_once() can work.
  [[nodiscard]] bool sums_at_once() const noexcept;
  /// Makes an all-reduce without a job. Returns false if a rank is late or makes another call. The call then
  /// has_begun(), and all_reduce() must go on with it.
  bool try_at_once(const CallHeader& header, MutableBytes data, double mean, bool& is_finite);
  [[nodiscard]] bool has_begun() const noexcept { return piggyback_ && piggyback_->has_begun(); }

  /// Allocates what the level needs to sum data at `place` on the device. Returns whether compressed all-reduces can
  /// do that. Other all-reduces need a copy in host memory.
  bool prepare_device(const DeviceAllocation& place);
  /// Counts a call. Now and then prepares a device again that has failed, as for lack of memory.
  void try_device_again();
  /// See Plan::look_on_device().
  std::optional<DeviceData> look_on_device(const std::byte* data, const DeviceAllocation& place);
  /// Moves the residual to `place`, unless it is there. It stays there until it is needed.
  void lend_residual(const std::shared_ptr<void>& owner, float* place);
  /// Moves the residual to the state, if the device has it or it is lent.
  void return_residual();
  /// Copies the residual to the state instead.
  void mirror_residual();

  [[nodiscard]] bool exact() const noexcept { return sum_->exact(); }
  [[nodiscard]] bool may_bypass_codec() const noexcept { return setup_.dense_calls > 0 || setup_.sums_exactly; }
  [[nodiscard]] std::uint32_t dense_calls() const noexcept { return setup_.dense_calls; }
  [[nodiscard]] MemorySum* in_memory() noexcept { return sum_->in_memory(); }
  [[nodiscard]] HeaderExchange& headers() noexcept { return headers_; }
  [[nodiscard]] std::size_t memory_bytes() const noexcept;
  [[nodiscard]] std::string describe() const { return sum_->describe(); }
  [[nodiscard]] CoroutineHome& home() noexcept { return call_; }

 private:
  [[nodiscard]] bool sums_on_board() const noexcept;
  [[nodiscard]] bool needs_records() const noexcept;
  Task exchange_headers(const CallHeader& header, const std::byte* data);
  void follow_headers(const CallHeader& mine);
  [[nodiscard]] Summation& next_sum(Op op);
  [[nodiscard]] SumContext sum_context(Op op, SumTranscript* transcript) const noexcept;
  [[nodiscard]] bool can_speculate() const noexcept;
  [[nodiscard]] bool speculates(const CallHeader& mine) const noexcept;
  Task compare_while_summing(const SumRequest& request, CallHeader mine, double mean, bool& summed);
  Task join_with_zeros(double mean);
  Task undo(Task& sum, const Snapshot& before, std::byte* data);
  void return_lent_residual() noexcept;
  void give_up_device(const DeviceAllocation& place, const Error& cause);

  Call& call_;
  TensorState& state_;
  Setup setup_;
  std::unique_ptr<Piggyback> piggyback_;  // It is null if the headers travel alone.
  std::unique_ptr<Summation> sum_;
  HeaderExchange headers_;
  double mean_;                                   // A mean is the sum times this number.
  std::unique_ptr<Summation> uncompressed_;       // It exists only while all-reduces go uncompressed.
  std::unique_ptr<DeviceSum> device_sum_;         // It is null before the first data in device memory.
  std::optional<DeviceAllocation> failed_place_;  // While it is set, data are copied to the host instead.
  std::shared_ptr<float> lent_residual_;          // Unless it is null, the state's residual is out of date.
  int calls_until_trial_ = 0;
  std::optional<CallHeader> last_sum_;  // Between far hosts, all ranks have agreed on this call last.
};

}  // namespace gossamer
