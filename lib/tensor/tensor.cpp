#include "lib/tensor/tensor.hpp"

#include <cmath>

#include "compress/kernels/kernels.hpp"
#include "lib/gossip/asynchronous/asynchronous.hpp"
#include "lib/gossip/registry.hpp"
#include "lib/gossip/survivors_sum.hpp"
#include "lib/outer/fragments.hpp"
#include "lib/plan/tensor_memory.hpp"

namespace gossamer {
namespace {

bool sends_signs(TensorCodec& codec, const std::string& spec) {
  Codec* const stepwise = codec.stepwise();
  const bool finishes = stepwise != nullptr && stepwise->mergeable() != nullptr && stepwise->mergeable()->finishes();
  return finishes && find_codec(Spec::parse(spec).name).for_each_rank;
}

}  // namespace

Tensor::Tensor(const Team& team, PlanSpec spec, Role role)
    : role_(std::move(role)),
      plan_(team, std::move(spec)),
      verdicts_({team.config, team.sums_by_nccl(), facts()}),
      loaded_(team.rank, team.size) {}

Tensor::~Tensor() {
  if (role_.bucket) role_.bucket->remove(*role_.member);
}

TensorFacts Tensor::facts() {
  // Fragments whose shape the codec refuses go uncompressed in every call.
  const bool mixes_uncompressed = plan_.dense_calls() > 0 && team().gossip.in_fragments() &&
                                  codec_of_shares(codec_spec(), shape(), team().gossip.fragments) == "identity";
  return {.name = name(),
          .codec = codec_spec(),
          .dtype = shape().dtype,
          .is_compressed = !plan_.exact(),
          .is_in_bucket = role_.bucket != nullptr,
          .is_sharded = plan_.shards() != nullptr,
          .has_local_level = plan_.share().has_value(),
          .sends_signs = sends_signs(plan_.state().codec(), codec_spec()),
          .dense_calls = mixes_uncompressed ? 0 : plan_.dense_calls()};
}

Task Tensor::all_reduce(const SumRequest& request) {
  if (!role_.bucket) return plan_.all_reduce(request);
  plan_.call().begin("all-reduce", plan_.next_tag());
  return plan_.counted(role_.bucket->exchange(plan_, *role_.member, request, request.op), request.refusal);
}

std::optional<DeviceData> Tensor::look_on_device(const std::byte* data, const DeviceAllocation& place) {
  if (!role_.bucket) return plan_.look_on_device(data, place);
  if (team().rank == 0)
    team().warn_of_copy(name(), shape().count(), "granularity= joins tensors in host memory: take granularity=tensor");
  return std::nullopt;
}

// ---- Gossip in rounds -----------------------------------------------------------------------------------------------

void Tensor::expect_mix_between_ranks() {
  if (role_.bucket) return;  // The bucket's vector has the codec.
  const CodecChoice choice = make_codec(plan_.registered_codec(), shape());
  TensorFacts alone = facts();
  alone.codec = choice.spec;
  alone.is_compressed = !is_uncompressed(*choice.codec);
  alone.has_local_level = false;
  alone.sends_signs = sends_signs(*choice.codec, choice.spec);
  if (codec_spec() == "identity") alone.dense_calls = choice.dense_calls;
  Verdicts({team().config, false, std::move(alone)}).expect_allowed(Refused::mix);
}

void Tensor::prepare_gossip() {
  if (gossip_) return;
  expect_allowed(Refused::mix);
  if (team().config.shrinks && team().gossip.in_fragments()) expect_mix_between_ranks();
  if (role_.bucket) return role_.bucket->prepare_gossip();
  gossip_ = allocating_for(name(), shape(), [&] { return std::make_unique<Gossip>(plan_, rounds_, outer_); });
  if (const Fragments* const parts = gossip_->fragments()) {
    const std::lock_guard lock(describing_);
    algorithms_of_fragments_ = parts->describe_algorithm();
  }
}

// The call has no tag yet, since only a mix that exchanges something takes a number.
Task Tensor::mix(const CallData& model) {
  plan_.call().begin("gossip", Tag(), mixer() != nullptr ? Needs::neighbours : Needs::all_ranks);
  return plan_.counted(mix_if_due(model), model.refusal);
}

Task Tensor::mix_if_due(CallData model) {
  const std::optional<MixStep> step = count_mix();
  if (!step) co_return model.refusal.throw_if_any();  // Nothing is exchanged, so only this rank's call fails.
  const SumRequest request{.data = model.data, .refusal = model.refusal};
  Task exchange =
      gossip_ ? gossip_->mix(plan_.call(), model, *step) : role_.bucket->exchange(plan_, *role_.member, request, *step);
  co_await exchange;
}

bool Tensor::mix_is_due() noexcept {
  const std::uint64_t number = plan_.progress().mixes;
  return flushes_ || team().gossip.exchanges(number) || team().gossip.applies(number);
}

MixRanges Tensor::mix_ranges() {
  const ElementRange all{0, shape().count()};
  const Fragments* const parts = role_.bucket || flushes_ ? nullptr : fragments();
  const std::optional<MixRanges> some =
      parts != nullptr ? parts->ranges(team().gossip.next_due(plan_.progress().mixes)) : std::nullopt;
  return some.value_or(MixRanges{all, all, {}});
}

void Tensor::skip_to_due(double share_made) noexcept {
  plan_.progress().mixes = team().gossip.next_due(plan_.progress().mixes);
  share_made_ = share_made;
}

std::optional<MixStep> Tensor::count_mix() {
  const bool is_due = mix_is_due();
  const MixStep step{plan_.progress().mixes, std::exchange(flushes_, false), std::exchange(share_made_, 1)};
  if (!step.flushes) ++plan_.progress().mixes;
  return is_due ? std::optional(step) : std::nullopt;
}

Gossip* Tensor::mixed_by() const {
  if (!role_.bucket) return gossip();
  return role_.bucket->is_sealed() ? role_.bucket->vector().gossip() : nullptr;
}

Fragments* Tensor::fragments() const {
  const Gossip* const mixed = mixed_by();
  return mixed != nullptr ? mixed->fragments() : nullptr;
}

MoveJournal* Tensor::journal() const {
  const bool is_first = role_.bucket && role_.bucket->is_sealed() && role_.bucket->is_first(*role_.member);
  const Gossip* const mixed = is_first ? role_.bucket->vector().gossip() : gossip();
  return mixed != nullptr ? mixed->journal() : nullptr;
}

void Tensor::wait_for_exchange() const {
  if (team().gossip.late == 0) return;
  if (Gossip* const mixed = mixed_by()) mixed->wait();
}

void Tensor::wait_for_round() const {
  if (team().gossip.between_neighbours) wait_for_exchange();
}

void Tensor::forget_gossip() {
  gossip_.reset();
}

// ---- The mean of the models -----------------------------------------------------------------------------------------

void Tensor::find_mean(MutableBytes model, SumOverRanks sum) {
  wait_for_round();
  if (gossip_) gossip_->add_late_round(model);
  const bool is_finite = take_weighted_mean(shape().dtype, model, weight(), sum);
  if (!is_finite && team().config.nonfinite_is_error)
    fail(Status::numeric, "the mean of '", name(), "' is not finite: a rank's model has NaN or Inf");
}

Task Tensor::sum_among_survivors(std::span<double> values) {
  plan_.call().begin("mean", rounds_.next_tag(plan_), Needs::neighbours);
  const std::vector<int> neighbours = team().topology->neighbours(team().rank);
  const std::size_t round_bytes = mixer() != nullptr ? mixer()->capacity() : 0;
  return plan_.counted(gossamer::sum_among_survivors(plan_.call(), neighbours, team().size - 1, values, round_bytes),
                       {});
}

void Tensor::go_on_from(MutableBytes mean) {
  if (outer_rule(outer_, team().size)) prepare_gossip();  // The first outer step begins at this mean.
  if (gossip_) gossip_->go_on_from(mean);
}

// ---- Gossip without rounds ------------------------------------------------------------------------------------------

void Tensor::prepare_mailbox() {
  if (mailbox_) return;
  expect_allowed(Refused::push);
  // The mailbox takes two of the tensor's 64 call numbers. Other calls may have the same numbers, but another phase.
  const std::uint64_t number = 2 * (role_.generation % 31);
  mailbox_ = allocating_for(name(), shape(), [&] {
    return make_asynchronous({.engine = *team().engine,
                              .topology = *team().topology,
                              .gossip = team().gossip,
                              .shape = shape(),
                              .models = Tag::of_call(Tag::id_of(name()), number),
                              .answers = Tag::of_call(Tag::id_of(name()), number + 1),
                              .random = plan_.random().at(0).own,
                              .means = team().observations->means,
                              .log = team().log});
  });
}

void Tensor::correct_drift(double learning_rate) {
  if (!std::holds_alternative<PairwiseAverages>(find_gossip_method(team().config.mixing).kind)) {
    fail(Status::unsupported, "'", name(), "' cannot correct drift under mixing=", team().config.mixing,
         ": set mixing=pairwise");
  }
  if (!std::isfinite(learning_rate) || learning_rate < 0)
    fail(Status::argument, "the learning rate of '", name(), "' is ", learning_rate,
         ": pass a finite number from 0 on");
  prepare_mailbox();
  allocating_for(name(), shape(), [&] { mailbox_->set_learning_rate(learning_rate); });
}

// These calls have no numbers, since ranks push and pull as often as they like.
Task Tensor::push(const CallData& model) {
  plan_.call().begin("push", Tag(), Needs::neighbours);
  return plan_.counted(push_model(model), model.refusal);
}

Task Tensor::pull(const CallData& model, int& messages) {
  plan_.call().begin("pull", Tag(), Needs::neighbours);
  return plan_.counted(pull_models(model, messages), model.refusal);
}

Task Tensor::prepare_mean(MutableBytes model, ForMean what, double dropped) {
  plan_.call().begin("mean", Tag(), Needs::neighbours);
  return plan_.counted(ask_mailbox(model, what, dropped), {});
}

/// Every push and pull begins here. From the first such call on, messages are also received between calls.
void Tensor::open_mailbox() {
  if (is_mailbox_open_) return;
  mailbox_->open();
  is_mailbox_open_ = true;
  // No call is in flight when the program calls MPI_Finalize, and no other thread may be inside MPI then.
  if (!team().carrier) team().engine->hold();
}

void Tensor::expect_usable(const CallData& model) const {
  model.refusal.throw_if_any();
  // In a pull, NaN in this model would spoil the neighbours' models that are mixed into it.
  if (team().config.nonfinite_is_error && !kernels::all_finite(shape().dtype, {model.data, shape().bytes()})) {
    fail(Status::numeric, "the input of rank ", team().rank, " to '", name(), "' has NaN or Inf");
  }
}

Task Tensor::push_model(CallData model) {
  open_mailbox();
  expect_usable(model);
  co_await mailbox_->push(plan_.call(), Bytes(model.data, shape().bytes()));
}

Task Tensor::pull_models(CallData model, int& messages) {
  open_mailbox();
  expect_usable(model);
  co_await mailbox_->pull(plan_.call(), MutableBytes(model.data, shape().bytes()), messages);
}

Task Tensor::ask_mailbox(MutableBytes model, ForMean what, double dropped) {
  open_mailbox();
  if (what == ForMean::pause) {
    mailbox_->pause();
    mailbox_->offer(model);
    co_return;
  }
  mailbox_->drop_trailing_steps(dropped);
  if (what == ForMean::look) {
    mailbox_->add_unpulled(model);
  } else {
    int messages = 0;
    co_await mailbox_->pull(plan_.call(), model, messages);
    mailbox_->restore(mailbox_->state());
  }
}

Task Tensor::close_mailbox() {
  mailbox_->close();
  is_mailbox_open_ = false;
  if (!team().carrier) team().engine->release();
  co_return;
}

void Tensor::end_gossip() noexcept {
  wait_for_exchange();
  if (!is_mailbox_open_) return;
  plan_.call().begin("end of gossip", Tag(), Needs::neighbours);
  Job job;  // Nobody is left to hear of this job's failure.
  team().engine->submit(job, home(), close_mailbox(), true);
  team().engine->wait(job);
}

// ---- Between calls --------------------------------------------------------------------------------------------------

double Tensor::weight() const {
  wait_for_round();
  if (mailbox_) return mailbox_->weight();
  return mixer() != nullptr ? mixer()->weight() : 1;
}

std::size_t Tensor::memory_bytes() const noexcept {
  return plan_.memory_bytes() + (gossip_ ? gossip_->memory_bytes() : 0) + (mailbox_ ? mailbox_->memory_bytes() : 0);
}

std::string Tensor::describe() const {
  wait_for_round();
  std::string text = plan_.describe();
  const auto add = [&](const std::string& more) {
    if (!more.empty()) text += (text.empty() ? "" : ", ") + more;
  };
  const std::string method = mixer() != nullptr ? mixer()->describe() : "";
  if (!method.empty()) add(sentence("mixing=", team().gossip.mixing, ", ", method));
  if (outer_ != team().gossip.outer) add(sentence("keeps outer=", outer_, " of its loaded state"));
  for (const Failure& failure : team().engine->failures()) add(describe_failed(failure.rank));
  return text;
}

std::string Tensor::describe_algorithm() const {
  if (role_.bucket) {
    const bool is_chosen = role_.bucket->is_sealed();
    return "with other tensors, " +
           (is_chosen ? role_.bucket->vector().describe_algorithm() : "chosen in the first call");
  }
  if (plan_.shards() != nullptr) return plan_.describe_algorithm();
  const std::lock_guard lock(describing_);
  if (!algorithms_of_fragments_.empty())
    return sentence(algorithms_of_fragments_, "; all-reduces take ", plan_.describe_algorithm());
  return OuterStep::describe_algorithm(plan_, OuterStep::flattens(plan_, outer_rule(outer_, team().size)));
}

/// Says since which round gossip goes on without the rank, and how much of this rank's push-sum weight is lost with it.
std::string Tensor::describe_failed(int rank) const {
  std::string text;
  if (const std::optional<std::uint64_t> round = gossip_ ? gossip_->missing_since(rank) : std::nullopt) {
    text = sentence("without rank ", rank, " since round ", *round);
  }
  std::optional<double> given;
  if (mixer() != nullptr) given = mixer()->given_to(rank);
  if (mailbox_) given = mailbox_->given_to(rank);
  if (!given) return text;
  return sentence(text, text.empty() ? "" : ", ", "weight that went to rank ", rank,
                  " and did not come back: ", general(*given, 17));
}

}  // namespace gossamer
