#include "lib/tensor/model_group.hpp"

#include <algorithm>

#include "lib/gossip/registry.hpp"
#include "lib/plan/staging.hpp"

namespace gossamer {
namespace {

bool is_of_doubles(const ModelGroup::Member& member) noexcept {
  return member.shape.dtype == DType::float64;
}

std::span<float> floats_of(MutableBytes bytes) noexcept {
  return {reinterpret_cast<float*>(bytes.data()), bytes.size() / sizeof(float)};
}

}  // namespace

std::unique_ptr<Tensor> ModelGroup::add(TensorIdentity identity, const Shape& shape, std::shared_ptr<HostBoard> board) {
  const std::lock_guard lock(mutex_);
  if (whole_) return nullptr;
  Member& member = members_.emplace_back(world_.engine, identity.name, shape, std::move(board));
  CodecChoice codec = make_codec("identity", shape);
  codec.spec = codec_;
  return std::make_unique<ModelMember>(world_, std::move(identity), std::move(codec), *this, member);
}

bool ModelGroup::takes_outer_steps() const {
  return std::holds_alternative<MeanOfAll>(find_gossip_method(world_.gossip.mixing).kind);
}

std::string ModelGroup::cause_of_rounding() {
  const std::lock_guard lock(mutex_);
  const auto narrow = std::ranges::find_if_not(members_, is_of_doubles);
  const bool rounds = takes_outer_steps() && narrow != members_.end() && std::ranges::any_of(members_, is_of_doubles);
  return rounds ? narrow->name : "";
}

void ModelGroup::remove(const Member& member) {
  const std::lock_guard lock(mutex_);
  if (!whole_) members_.remove_if([&](const Member& each) { return &each == &member; });
}

Tensor& ModelGroup::whole() {
  const std::lock_guard lock(mutex_);
  if (!whole_) seal();
  return *whole_;
}

bool ModelGroup::sealed() {
  const std::lock_guard lock(mutex_);
  return whole_ != nullptr;
}

void ModelGroup::seal() {
  for (Member& member : members_) order_.push_back(&member);
  // By name, because ranks may have registered the tensors in different orders.
  std::sort(order_.begin(), order_.end(), [](const Member* a, const Member* b) { return a->name < b->name; });
  std::size_t count = 0;
  std::uint64_t identity = fnv1a(codec_.data(), codec_.size());
  for (Member* member : order_) {
    member->offset = count;
    count += member->shape.count();
    identity = fnv1a(member->name.data(), member->name.size() + 1, identity);
  }
  const bool keeps_doubles = takes_outer_steps() && std::ranges::all_of(members_, is_of_doubles);
  const Shape shape{keeps_doubles ? DType::float64 : DType::float32, {count}};
  values_.resize(shape.bytes());
  const auto members_hash = static_cast<std::uint32_t>(identity ^ identity >> 32);
  whole_ = world_.make_tensor({name(), 0, members_hash}, shape, make_codec(codec_, shape), order_.front()->board);
}

Task ModelGroup::all_reduce(Call& call, Member& member, std::byte* data, Op op) {
  return exchange(call, member, data, op);
}

Task ModelGroup::mix(Call& call, Member& member, std::byte* data, MixStep step) {
  return exchange(call, member, data, step);
}

void ModelGroup::prepare_gossip() {
  Tensor& all = whole();
  const std::lock_guard lock(mutex_);
  all.prepare_gossip();
}

/// The vector hears only of the mixes that are due.
Task ModelGroup::run(Request request) {
  std::byte* const values = values_.data();
  const MixStep* const step = std::get_if<MixStep>(&request);
  if (step == nullptr) return whole_->all_reduce(values, std::get<Op>(request));
  whole_->progress().mixes = step->number;
  if (step->flushes) whole_->flush_next_mix();
  return whole_->mix(values);
}

Task ModelGroup::exchange(Call& call, Member& member, std::byte* data, Request request) {
  Tensor& all = whole();
  if (arrived_ == 0) request_ = request;
  if (request != request_) {
    fail(Status::argument, "'", member.name, "' is to be ",
         std::holds_alternative<Op>(request) ? "all-reduced by another op" : "mixed, in another call",
         " than the rest of its model");
  }
  const std::size_t width = size_of(all.shape().dtype);
  const MutableBytes mine = std::span(values_).subspan(member.offset * width, member.shape.count() * width);
  const MutableBytes bytes(data, member.shape.bytes());
  const bool is_converted = member.shape.dtype != all.shape().dtype;
  if (is_converted) {
    stage_in(member.shape.dtype, bytes, floats_of(mine));
  } else {
    std::ranges::copy(bytes, mine.begin());
  }
  if (member.refusal) all.refuse(*member.refusal);
  if (++arrived_ < members_.size()) {
    call.at("waiting for the rest of the model, tensor", arrived_ - 1, members_.size());
    member.done.expect();
    co_await member.done.raised(call);
  } else {
    arrived_ = 0;
    error_ = nullptr;
    try {
      co_await run(request);
    } catch (...) {
      error_ = std::current_exception();
    }
    for (Member* each : order_) {
      if (each != &member) each->done.raise();
    }
  }
  // A mix that fails may have applied some fragments, and leaves the other values as they were.
  const bool in_fragments = std::holds_alternative<MixStep>(request) && world_.gossip.in_fragments();
  if (error_ && !in_fragments) std::rethrow_exception(error_);
  if (is_converted) {
    stage_out(member.shape.dtype, floats_of(mine), bytes);
  } else {
    std::ranges::copy(mine, bytes.begin());
  }
  if (error_) std::rethrow_exception(error_);
  share(call, member);
}

void ModelGroup::share(Call& call, const Member& member) const {
  if (values_.empty()) return;
  const Call& all = whole_->last_call();
  const double part = static_cast<double>(member.shape.count()) / static_cast<double>(whole_->shape().count());
  call.traffic.sent = static_cast<std::uint64_t>(static_cast<double>(all.traffic.sent) * part);
  call.traffic.received = static_cast<std::uint64_t>(static_cast<double>(all.traffic.received) * part);
  call.time.encode = all.time.encode * part;
  call.time.reduce = all.time.reduce * part;
  call.time.decode = all.time.decode * part;
}

// ---- Members -------------------------------------------------------------------------------------------------------

Task ModelMember::all_reduce(std::byte* data, Op op) {
  call().begin("all-reduce", next_tag());
  member_.refusal = refusal();
  return counted(group_.all_reduce(call(), member_, data, op));
}

void ModelMember::prepare_gossip() {
  const GossipMethod& method = find_gossip_method(world().gossip.mixing);
  expect_rounds(method, world().topology);
  // The vector, of float32, would take the rounding of a 16-bit member for a change, and lose small ones.
  if (std::holds_alternative<MeanOfAll>(method.kind) && size_of(shape().dtype) > 2) return group_.prepare_gossip();
  fail(Status::unsupported, "'", name(), "' is ", group_.role_of_members(),
       ", which goss_mix takes only under mixing=mean, as float32 or float64: leave granularity= out");
}

Task ModelMember::mix(std::byte* data) {
  call().begin("gossip", Tag());
  member_.refusal = refusal();
  return counted(mix_with_others(data));
}

Task ModelMember::mix_with_others(std::byte* data) {
  const std::optional<MixStep> step = count_mix();
  if (step) co_await group_.mix(call(), member_, data, *step);
}

Fragments* ModelMember::fragments() {
  return group_.sealed() ? group_.whole().fragments() : nullptr;
}

void ModelMember::expect_independent() const {
  fail(
      Status::unsupported, "'", name(), "' is ", group_.role_of_members(),
      ", whose all-reduces end together; a CUDA stream would run them one after the other. goss_iallreduce takes them");
}

void ModelMember::take_second_moments(std::span<const float> /*moments*/) {
  fail(Status::unsupported, "'", name(), "' has codec ", codec_spec(), " as ", group_.role_of_members(),
       ", which takes no second moments");
}

/// The residual of this tensor's elements. Where the ranks of a host sum first, each has only those in its share of the
/// vector.
Tensor::Saved ModelMember::saved() {
  Tensor& vector = group_.whole();
  Saved mine = vector.saved();
  mine.first = member_.offset;
  const ElementRange share = mine.share.value_or(ElementRange{0, vector.shape().count()});
  const std::uint64_t end = member_.offset + member_.shape.count();
  const std::uint64_t first = std::clamp(share.offset, mine.first, end);
  const std::uint64_t last = std::clamp(share.end(), first, end);
  if (!mine.residual.empty())
    mine.residual = last > first ? mine.residual.subspan(first - share.offset, last - first) : std::span<float>();
  if (mine.share) mine.share = {first - mine.first, last - first};
  if (!owns_codec()) mine.codec = {};
  return mine;
}

void ModelMember::copy_residual(std::span<float> out) {
  std::ranges::fill(out, 0.0F);
  if (!group_.sealed()) return;  // saved() would seal it; there is no residual before the first call
  const Saved mine = saved();
  std::ranges::copy(mine.residual,
                    out.begin() + static_cast<std::ptrdiff_t>(mine.share.value_or(ElementRange()).offset));
  mine.summed.add_carried(out, mine.first);
}

/// Does not seal the group, unlike saved(): before the group's first call there is no residual.
std::span<const float> ModelMember::residual() {
  return group_.sealed() ? saved().residual : std::span<const float>();
}

bool ModelMember::owns_codec() {
  return group_.leads(member_);
}

}  // namespace gossamer
