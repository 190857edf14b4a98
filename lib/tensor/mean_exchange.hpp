#pragma once

#include <map>

#include "lib/outer/model_exchange.hpp"
#include "lib/plan/header_exchange.hpp"
#include "lib/plan/sums/summation.hpp"

/// Gossip rounds that are all-reduces, and remember nothing.
namespace gossamer {

/// The mean over all ranks, by the tensor's own all-reduce, where nothing has to be remembered: for uncompressed
/// tensors of 32 or 64 bits without an outer optimiser.
class MeanOfAllRanks final : public ModelExchange {
 public:
  explicit MeanOfAllRanks(Plan& plan) noexcept : plan_(plan) {}
  Task run(Call& /*call*/, const CallData& model, MixStep step) override {
    return plan_.reduce({.data = model.data, .op = Op::mean, .flushes = step.flushes, .refusal = model.refusal});
  }
  [[nodiscard]] std::size_t memory_bytes() const noexcept override { return 0; }

 private:
  Plan& plan_;
};

/// The uncompressed mean over this rank's group in the round's graph. Only the members of a group must be in the same
/// round and have finite models.
class GroupMean final : public ModelExchange {
 public:
  explicit GroupMean(Plan& plan);
  Task run(Call& call, const CallData& model, MixStep step) override;
  [[nodiscard]] std::size_t memory_bytes() const noexcept override;

 private:
  /// The all-reduce of a group of `size` ranks. in_round() enters the members before each call.
  struct Group {
    Group(Plan& plan, std::size_t size);
    std::vector<RankDimension> ring;
    HeaderExchange headers;
    std::unique_ptr<Summation> sum;
  };
  [[nodiscard]] Group& in_round(std::uint64_t round);

  Plan& plan_;
  std::map<std::size_t, Group> by_size_;
};

}  // namespace gossamer
