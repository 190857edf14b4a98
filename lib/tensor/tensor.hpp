#pragma once

#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "lib/config/rules.hpp"
#include "lib/gossip/asynchronous/asynchronous.hpp"
#include "lib/plan/plan.hpp"
#include "lib/state/loaded_states.hpp"
#include "lib/tensor/bucket.hpp"
#include "lib/tensor/gossip.hpp"
#include "lib/tensor/weighted_mean.hpp"

namespace gossamer {

/// A tensor on one team. The tensor hands each call to what makes it: an all-reduce to its Plan or its Bucket, a mix to
/// its Gossip, and a push or pull to its mailbox. A tensor has one call at a time.
class Tensor {
 public:
  struct Role {
    std::uint64_t generation = 0;  ///< The name has been registered so often before. That keeps their messages apart.
    bool is_vector = false;        ///< The tensor is the vector of a Bucket, and the program does not see it.
    /// The tensor travels in this bucket, unless that is null. Its own plan is then uncompressed, and serves
    /// broadcasts.
    std::shared_ptr<Bucket> bucket{};
    Bucket::Member* member = nullptr;
  };
  Tensor(const Team& team, PlanSpec spec, Role role);
  ~Tensor();
  Tensor(Tensor&&) = delete;

  [[nodiscard]] Plan& plan() noexcept { return plan_; }
  [[nodiscard]] const Team& team() const noexcept { return plan_.team(); }
  [[nodiscard]] const Role& role() const noexcept { return role_; }
  [[nodiscard]] const std::string& name() const noexcept { return plan_.name(); }
  [[nodiscard]] const Shape& shape() const noexcept { return plan_.shape(); }
  [[nodiscard]] const std::string& codec_spec() const noexcept { return plan_.codec_spec(); }
  [[nodiscard]] bool exact() const noexcept { return plan_.exact() && !role_.bucket; }
  /// Returns the tensor itself, or the vector of its bucket. Seals that bucket.
  [[nodiscard]] Tensor& summed() { return role_.bucket ? role_.bucket->vector() : *this; }
  /// Throws `unsupported` if the table of rules refuses this call on this tensor.
  void expect_allowed(Refused call) const { verdicts_.expect_allowed(call); }
  [[nodiscard]] CoroutineHome& home() noexcept { return plan_.home(); }

  // ---- All-reduces. In all calls `data` has the tensor's shape, and stays valid until the coroutine ends ------------

  Task all_reduce(const SumRequest& request);
  /// See Plan::look_on_device(). A bucket's vector is in host memory.
  std::optional<DeviceData> look_on_device(const std::byte* data, const DeviceAllocation& place);

  // ---- Gossip in rounds ---------------------------------------------------------------------------------------------

  /// Must be called before mix(). Throws if a rule refuses goss_mix, or if the graph does not suit the gossip method.
  void prepare_gossip();
  /// Throws if a rule would refuse goss_mix on a team whose hosts do not sum first, as after a change of members.
  void expect_mix_between_ranks();
  Task mix(const CallData& model);
  /// See goss_mix_flush() and goss_mix_due().
  void set_flush(bool flushes) noexcept { flushes_ = flushes; }
  [[nodiscard]] bool next_mix_flushes() const noexcept { return flushes_; }
  [[nodiscard]] bool mix_is_due() noexcept;
  /// See goss_mix_ranges().
  [[nodiscard]] MixRanges mix_ranges();
  /// Under period=: leaves out the local steps before the next call that is due. See MixStep for `share_made`.
  void skip_to_due(double share_made) noexcept;
  /// Counts a call of goss_mix. Returns nothing for a local step.
  std::optional<MixStep> count_mix();
  /// Blocks while an exchange is under way that an earlier mix has left behind. This function must be called before any
  /// call other than a mix, and before the state is read or changed.
  void wait_for_exchange() const;
  /// Null before prepare_gossip(), and for a tensor in a bucket.
  [[nodiscard]] Gossip* gossip() const noexcept { return gossip_.get(); }
  /// Null unless the rounds are messages between neighbours.
  [[nodiscard]] Mixer* mixer() const noexcept { return gossip_ ? gossip_->mixer() : nullptr; }
  /// Null unless this tensor, or its bucket's vector, is mixed in fragments.
  [[nodiscard]] Fragments* fragments() const;
  /// Null unless the exchanges move a common model. Only the first tensor of a bucket has the journal of the vector.
  [[nodiscard]] MoveJournal* journal() const;
  void forget_gossip();
  /// The spec of the outer optimiser. If outer= is left to its default, a loaded run keeps the one that it had.
  [[nodiscard]] const std::string& outer() const noexcept { return outer_; }
  /// Forgets the gossip if the spec differs.
  void set_outer(std::string_view outer) {
    if (outer != outer_) forget_gossip();
    outer_ = outer;
  }
  /// Lets gossip follow this graph, or with null that of the configuration. Forgets the gossip if the graph changes.
  void keep_graph(std::shared_ptr<const Topology> graph) {
    if ((graph == nullptr) == (plan_.kept_graph() == nullptr)) return;
    forget_gossip();
    plan_.keep_graph(std::move(graph));
  }
  /// Says that a load or a reset is about to move the tensor to this round.
  void expect_round(std::uint64_t round) noexcept { rounds_.are_compared &= round == plan_.progress().rounds; }

  // ---- The mean of the models; see goss_mix_mean() ------------------------------------------------------------------

  /// Replaces `model`, which is in host memory, by the mean. Blocks.
  void find_mean(MutableBytes model, SumOverRanks sum);
  /// A SumOverRanks for on_failure=continue.
  Task sum_among_survivors(std::span<double> values);
  /// Says that the program takes `mean` for its model.
  void go_on_from(MutableBytes mean);

  // ---- Gossip without rounds ----------------------------------------------------------------------------------------

  /// Must be called before push() and pull(). Throws like prepare_gossip().
  void prepare_mailbox();
  /// See goss_tensor_correct_drift().
  void correct_drift(double learning_rate);
  Task push(const CallData& model);
  Task pull(const CallData& model, int& messages);
  /// What goss_mix_mean asks of the mailbox: to begin no exchange, to add the unpulled ones to the model, or to pull
  /// them and begin anew.
  enum class ForMean : std::uint8_t { pause, look, take };
  /// `model` is a copy, and may have NaN. A look or a take first takes back the share `dropped` of the trailing steps.
  Task prepare_mean(MutableBytes model, ForMean what, double dropped);
  /// Null before prepare_mailbox().
  [[nodiscard]] Asynchronous* mailbox() const noexcept { return mailbox_.get(); }
  /// Ends all that goes on between calls. Blocks. This function must be called while the team is connected.
  void end_gossip() noexcept;

  // ---- Between calls ------------------------------------------------------------------------------------------------

  [[nodiscard]] LoadedStates& loaded_states() noexcept { return loaded_; }
  /// The push-sum weight of this rank's model. The weights of all n ranks add up to n. Other methods give 1.
  [[nodiscard]] double weight() const;
  /// May be empty.
  [[nodiscard]] std::string describe() const;
  /// Any thread may call this function, also during a call.
  [[nodiscard]] std::string describe_algorithm() const;
  [[nodiscard]] std::size_t memory_bytes() const noexcept;

 private:
  [[nodiscard]] TensorFacts facts();
  Task mix_if_due(CallData model);
  /// The gossip of this tensor, or of its bucket's vector. May be null.
  [[nodiscard]] Gossip* mixed_by() const;
  /// Waits only between neighbours, where a late round uses the mixer and changes the model's mean.
  void wait_for_round() const;
  void open_mailbox();
  void expect_usable(const CallData& model) const;
  Task ask_mailbox(MutableBytes model, ForMean what, double dropped);
  Task push_model(CallData model);
  Task pull_models(CallData model, int& messages);
  Task close_mailbox();
  [[nodiscard]] std::string describe_failed(int rank) const;

  Role role_;
  Plan plan_;
  Verdicts verdicts_;
  LoadedStates loaded_;
  bool flushes_ = false;   // The next mix is a flush.
  double share_made_ = 1;  // of the next mix
  GossipRounds rounds_;
  std::string outer_{team().gossip.outer};
  std::unique_ptr<Gossip> gossip_;
  mutable std::mutex describing_;
  std::string algorithms_of_fragments_;  // describing_ guards this text, which is empty before the first mix.
  std::unique_ptr<Asynchronous> mailbox_;
  bool is_mailbox_open_ = false;
};

}  // namespace gossamer
