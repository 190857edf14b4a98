#include "lib/tensor/bucket.hpp"

#include <algorithm>

#include "lib/plan/convert.hpp"
#include "lib/plan/tensor_memory.hpp"
#include "lib/tensor/tensor.hpp"

namespace gossamer {

Bucket::Bucket(const Team& team, std::string name, std::string codec)
    : team_(team), name_(std::move(name)), codec_(std::move(codec)) {}

Bucket::~Bucket() = default;

Bucket::Member* Bucket::add(const PlanSpec& spec) {
  const std::lock_guard lock(mutex_);
  return vector_ ? nullptr : &members_.emplace_back(*team_.engine, spec);
}

void Bucket::remove(const Member& member) {
  const std::lock_guard lock(mutex_);
  if (!vector_) members_.remove_if([&](const Member& each) { return &each == &member; });
}

Tensor& Bucket::vector() {
  const std::lock_guard lock(mutex_);
  if (!vector_) seal();
  return *vector_;
}

bool Bucket::is_sealed() {
  const std::lock_guard lock(mutex_);
  return vector_ != nullptr;
}

void Bucket::seal() {
  // By name, because ranks may have registered the tensors in different orders.
  members_.sort([](const Member& a, const Member& b) { return a.name < b.name; });
  std::size_t count = 0;
  std::uint64_t identity = fnv1a(codec_.data(), codec_.size());
  Matrices matrices;
  for (Member& member : members_) {
    matrices.append(Matrices::of(member.shape, member.matrices));
    member.offset = count;
    count += member.shape.count();
    identity = fnv1a(member.name.data(), member.name.size() + 1, identity);
  }
  const auto is_of_doubles = [](const Member& member) { return member.shape.dtype == DType::float64; };
  const bool keeps_doubles = !team_.gossip.between_neighbours && std::ranges::any_of(members_, is_of_doubles);
  const Shape shape{keeps_doubles ? DType::float64 : DType::float32, {count}};
  allocating_for(name(), shape, [&] { values_.resize(shape.bytes()); });
  const auto members_hash = static_cast<std::uint32_t>(identity ^ identity >> 32);
  PlanSpec spec{name(), shape, make_codec(codec_, shape), members_.front().board, members_hash};
  spec.is_between_ranks = team_.host && !spec.board;
  spec.matrices = std::move(matrices);
  spec.sums_exactly = codec_ == team_.config.mix_codec;
  vector_ = allocating_for(
      name(), shape, [&] { return std::make_unique<Tensor>(team_, std::move(spec), Tensor::Role{.is_vector = true}); });
}

void Bucket::prepare_gossip() {
  Tensor& all = vector();
  const std::lock_guard lock(mutex_);
  all.prepare_gossip();
}

MutableBytes Bucket::values_of(const Member& member) noexcept {
  const std::size_t width = size_of(vector_->shape().dtype);
  return values().subspan(member.offset * width, member.shape.count() * width);
}

/// The vector hears only of the mixes that are due.
Task Bucket::run() {
  const MixStep* const step = std::get_if<MixStep>(&kind_);
  if (step == nullptr) return vector_->all_reduce(request_);
  vector_->plan().progress().mixes = step->number;
  step->flushes ? vector_->set_flush(true) : vector_->skip_to_due(step->share_made);
  return vector_->mix({request_.data, request_.refusal});
}

Task Bucket::exchange(Plan& plan, Member& member, SumRequest request, Kind kind) {
  Call& call = plan.call();
  Tensor& all = vector();
  if (arrived_ == 0) {
    kind_ = kind;
    request_ = {.data = values_.data(), .op = request.op, .is_watched = request.is_watched};
  }
  if (kind != kind_) {
    fail(Status::argument, "'", member.name, "' is to be ",
         std::holds_alternative<Op>(kind) ? "all-reduced by another op" : "mixed, in another call",
         " than the rest of its model");
  }
  if (is_first(member)) request_.transcript = request.transcript;
  const MutableBytes mine = values_of(member);
  const MutableBytes bytes(request.data, member.shape.bytes());
  convert_values(member.shape.dtype, bytes, all.shape().dtype, mine);
  if (request.refusal) request_.refusal = request.refusal;
  if (++arrived_ < members_.size()) {
    const bool is_bundle = team_.config.granularity == Granularity::bundle;
    call.at(is_bundle ? "waiting for the rest of the bundle, tensor" : "waiting for the rest of the model, tensor",
            arrived_ - 1, members_.size());
    member.done.expect();
    try {
      co_await member.done.raised(call);
    } catch (...) {
      request_.transcript = nullptr;  // The other members may yet start the vector's call, which outlives this call.
      const Error error = current_error();
      if ((error.status() != Status::timeout && error.status() != Status::mismatch) || arrived_ == 0) throw;
      fail(error.status(), error.what(), ". Under granularity=", is_bundle ? "bundle " : "model ", members_.size(),
           " tensors travel together, and rank ", team_.rank, " has begun calls on ", arrived_,
           ": start non-blocking calls on all of them before the first wait, or leave granularity= out");
    }
  } else {
    arrived_ = 0;
    error_ = nullptr;
    try {
      co_await run();
    } catch (...) {
      error_ = std::current_exception();
    }
    for (Member& each : members_) {
      if (&each != &member) each.done.raise();
    }
  }
  // A mix that fails may have applied some fragments, and leaves the other values as they were.
  const bool in_fragments = std::holds_alternative<MixStep>(kind) && team_.gossip.in_fragments();
  if (error_ && !in_fragments) std::rethrow_exception(error_);
  convert_values(all.shape().dtype, mine, member.shape.dtype, bytes);
  if (error_) std::rethrow_exception(error_);
  share_costs(call, member);
}

void Bucket::share_costs(Call& call, const Member& member) const {
  if (values_.empty()) return;
  const Call& all = vector_->plan().call();
  const double part = static_cast<double>(member.shape.count()) / static_cast<double>(vector_->shape().count());
  call.traffic.sent = static_cast<std::uint64_t>(static_cast<double>(all.traffic.sent) * part);
  call.traffic.received = static_cast<std::uint64_t>(static_cast<double>(all.traffic.received) * part);
  call.time.encode = all.time.encode * part;
  call.time.reduce = all.time.reduce * part;
  call.time.decode = all.time.decode * part;
}

}  // namespace gossamer
