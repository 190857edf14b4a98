#include "lib/tensor/load_state.hpp"

#include "lib/tensor/checkpoint.hpp"

namespace gossamer {
namespace {

/// How a state's tensor was planned.
struct SavedPlan {
  std::string codec;
  bool is_between_ranks = false;     ///< See PlanSpec.
  bool leaves_rest_to_last = false;  ///< See PlanSpec.

  /// A tensor that has made calls changes nothing else of its plan.
  [[nodiscard]] bool has_only_other_shares(const Tensor& tensor) const {
    return codec == tensor.codec_spec() && !is_between_ranks;
  }
};

/// Whether the ranks are where they were, as far as the state says, and its shares were not spread.
bool left_rest_to_last(const Plan& plan, const SavedState::Origin& from) noexcept {
  return from.ranks == 0 || from.placement == plan.placement_of_ranks();
}

/// Returns true if each rank compressed or mixed its own values when the state was saved, while this tensor would do so
/// with the sums or means of hosts. The ranks must be where they were, as far as the state says. Under node=on hosts
/// always sum.
bool went_between_ranks(Plan& plan, const SavedState& state, const SavedState::Origin& from) {
  const Team& team = plan.team();
  if (!team.host || team.config.node == Node::on || from.grouped != 0) return false;
  if (!left_rest_to_last(plan, from)) return false;
  return plan.share().has_value() ||
         (team.host_mixing && state.header().gossip == Gossip::fingerprint_of(team, team.gossip.outer));
}

std::vector<std::string> possible_codecs(const Tensor& tensor, bool is_chosen) {
  std::vector<std::string> codecs = {tensor.codec_spec()};
  if (is_chosen && !tensor.team().codec_costs) codecs.push_back(tensor.team().config.codec);
  if (is_chosen && tensor.team().codec_costs) {
    for (const Candidate& each : kCandidates) codecs.emplace_back(each.codec);
  }
  return codecs;
}

/// Returns nothing if the tensor takes the state as it is, or not at all.
std::optional<SavedPlan> other_plan_of(const SavedState& state, Tensor& tensor, bool is_chosen) {
  for (const std::string& codec : possible_codecs(tensor, is_chosen)) {
    CodecChoice choice;
    try {
      choice = make_codec(codec, tensor.shape());
    } catch (const Error& error) {
      if (error.status() != Status::argument) throw;
      continue;  // The codec does not take the shape.
    }
    const std::optional<SavedState::Origin> from =
        state.origin_for({.name = tensor.name(), .shape = tensor.shape(), .codec = codec});
    if (!from) continue;
    SavedPlan saved{codec, went_between_ranks(tensor.plan(), state, *from), left_rest_to_last(tensor.plan(), *from)};
    const bool had_feedback = from->feedback == SavedState::Feedback::on;
    if (from->feedback != SavedState::Feedback::exact && had_feedback != choice.error_feedback &&
        codec.find("ef=") == std::string::npos) {
      saved.codec += sentence(codec.find(':') == std::string::npos ? ":" : ",", "ef=", had_feedback ? "on" : "off");
    }
    const bool has_other_shares = saved.leaves_rest_to_last && tensor.plan().shares().is_spread();
    if (saved.has_only_other_shares(tensor) && !has_other_shares) return std::nullopt;
    return saved;
  }
  return std::nullopt;
}

}  // namespace

std::unique_ptr<Tensor> load_state(Tensor& tensor, const SavedState& state, bool is_chosen) {
  const Team& team = tensor.team();
  const bool is_alone = !team.sums_by_nccl() && team.config.granularity == Granularity::tensor;
  std::optional<SavedPlan> saved = is_alone ? other_plan_of(state, tensor, is_chosen) : std::nullopt;
  if (saved && tensor.plan().totals().calls > 0 && !saved->has_only_other_shares(tensor)) saved.reset();
  if (!saved) {
    Checkpoint(tensor).load(state);
    return nullptr;
  }
  // Each all-reduce compares this hash, and so finds a rank that has not loaded its state.
  const std::uint64_t hash = fnv1a(saved->codec.data(), saved->codec.size(), saved->is_between_ranks ? 1 : 0);
  PlanSpec spec{.name = tensor.name(),
                .shape = tensor.shape(),
                .codec = make_codec(saved->codec, tensor.shape()),
                .board = tensor.plan().board(),
                .layout = static_cast<std::uint32_t>(hash),
                .is_between_ranks = saved->is_between_ranks,
                .matrices = tensor.plan().matrices(),
                .leaves_rest_to_last = saved->leaves_rest_to_last};
  if (const Shards* const shards = tensor.plan().shards()) spec.shards = *shards;
  auto anew = std::make_unique<Tensor>(team, std::move(spec), tensor.role());
  anew->plan().totals() = tensor.plan().totals();
  Checkpoint(*anew).load(state);
  anew->plan().call().urgency = tensor.plan().call().urgency;
  if (saved->is_between_ranks && team.rank == 0) {
    team.log.info("'", tensor.name(), "' goes on between ranks, as its state was saved; node=on lets hosts sum first");
  }
  return anew;
}

}  // namespace gossamer
