#pragma once

#include <map>

#include "lib/plan/header_exchange.hpp"
#include "lib/plan/sharded/isotropic_mean.hpp"
#include "lib/plan/sums/summation.hpp"
#include "lib/tensor/common_model.hpp"
#include "lib/tensor/gossip.hpp"
#include "lib/tensor/move_journal.hpp"
#include "lib/tensor/own_moves_sum.hpp"

/// Gossip rounds that are all-reduces.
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

/// The mean of how far the ranks' models have moved since the last exchange, and the outer step by that mean. The first
/// exchange is the uncompressed mean of whole models. What a codec leaves out is in the tensor's residual, and all
/// ranks go on from the same model.
class MeanOfChanges final : public ModelExchange {
 public:
  MeanOfChanges(Plan& plan, const std::optional<OuterRule>& rule);
  Task run(Call& call, const CallData& model, MixStep step) override;
  [[nodiscard]] bool can_defer() const noexcept override { return outlasts_teams_ && common_.is_known(); }
  void commit() override;
  [[nodiscard]] MoveJournal* journal() noexcept override { return &journal_; }
  [[nodiscard]] std::vector<std::span<float>> state() override;
  [[nodiscard]] std::size_t memory_bytes() const noexcept override;

 private:
  /// A mean that has yet to move the common model.
  struct Mean {
    CommonModel::Part changes;
    MutableBytes model;  ///< This array gets the new common model.
    bool flushes;
  };

  Task begin(Call& call, MutableBytes model, SumRequest request);
  Task find_mean(Call& call, MutableBytes model, SumRequest request, MixStep step);

  Plan& plan_;
  bool outlasts_teams_;  // The common model is all of the state, and the tensor has that model on every team.
  CommonModel common_;
  MoveJournal journal_{common_};
  Buffer changes_;  // A mix in place never touches these pages.
  std::optional<Mean> mean_;
  std::optional<IsotropicMean> isotropic_;  // It exists if the rule flattens, and the tensor has matrices.
  std::optional<OwnMovesSum> own_moves_;    // It exists if the rule is adaptive, and the tensor has elements.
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
