#include "lib/tensor/tensor.hpp"

#include "compress/kernels/kernels.hpp"
#include "lib/collectives/gather_broadcast.hpp"
#include "lib/gossip/asynchronous/asynchronous.hpp"
#include "lib/plan/device/device_sum.hpp"
#include "lib/tensor/early_sum.hpp"
#include "lib/tensor/fragments.hpp"
#include "lib/tensor/gossip.hpp"

namespace gossamer {

void TensorTotals::add(const Call& call, std::size_t tensor_bytes) noexcept {
  add({1, tensor_bytes, call.traffic, call.time});
}

void TensorTotals::add(const TensorTotals& other) noexcept {
  calls += other.calls;
  dense_bytes += other.dense_bytes;
  traffic += other.traffic;
  time += other.time;
}

Tensor::Tensor(const World& world, TensorIdentity identity, Shape shape, CodecChoice choice,
               std::unique_ptr<Summation> sum)
    : world_(world),
      shape_(std::move(shape)),
      spec_(choice.spec),
      registered_codec_(identity.codec.empty() ? spec_ : std::move(identity.codec)),
      members_hash_(identity.members_hash),
      generation_(identity.generation),
      call_(world.engine, std::move(identity.name)),
      memory_(shape_, choice, world_.summed()),
      sum_(sum ? std::move(sum) : make_summation(world_, shape_, memory_)),
      agreement_(world_, record_extras()),
      dense_calls_(sum_->exact() ? 0 : choice.dense_calls),
      loaded_(world.rank, world.size) {}

Tensor::~Tensor() = default;

std::uint32_t Tensor::id_of(std::string_view name) noexcept {
  const std::uint64_t hash = fnv1a(name.data(), name.size());
  return static_cast<std::uint32_t>(hash ^ (hash >> 32)) % Tag::kFirstUnregistered;
}

StepContext Tensor::context(std::uint64_t number) const noexcept {
  const std::uint64_t seed =
      fnv1a(reinterpret_cast<const char*>(&world_.seed), sizeof world_.seed, fnv1a(name().data(), name().size()));
  const auto call = static_cast<std::uint32_t>(number);
  return {{seed, call, 0}, {seed, call, static_cast<std::uint32_t>(world_.rank) + 1}, world_.size};
}

// ---- Collectives ---------------------------------------------------------------------------------------------------

Task Tensor::agree(Agreement mine, const std::byte* data) {
  co_await compare(mine, data);
  follow_agreement(mine);
  if (data != nullptr && sum_->shown_bytes() > 0) sum_->take_shown(agreement_.shown());
  all_agreed();
}

Task Tensor::compare(Agreement mine, const std::byte* data) {
  mine.rank = world_.rank;
  ++progress().calls;
  mine.refused = static_cast<std::uint8_t>(refused());
  const bool reduces = mine.kind == Agreement::all_reduce;
  if (reduces && heir_) mine.say_heir(*heir_);
  if (reduces && begins_anew_) mine.op |= Agreement::kBeginsAnew;
  const std::size_t shown = data == nullptr ? 0 : sum_->shown_bytes();
  return agreement_.run(call_, mine, memory_.measured, {data, shown});
}

/// Does what the records of the other ranks ask for.
void Tensor::follow_agreement(const Agreement& mine) {
  if (mine.kind == Agreement::all_reduce) {
    heir_.reset();
    begins_anew_ = false;
  }
  if (agreement_.begins_anew()) saved().memory.reset_codec();
  if (sum_->chooses()) sum_->choose(agreement_.all_measured());
}

Agreement Tensor::record_of(Op op) {
  return {.op = static_cast<std::uint8_t>(static_cast<int>(op) + (in_flush_ ? Agreement::kFlush : 0)),
          .root_or_set = static_cast<std::int32_t>(members_hash_ >> 1),
          .step = step()};
}

Task Tensor::all_reduce(std::byte* data, Op op) {
  call_.begin("all-reduce", next_tag());
  return counted(reduce(data, op));
}

bool Tensor::prepare_device(const DeviceAllocation& place) {
  // After a rank's death its messages may still arrive in the memory of a DeviceSum, which must not be replaced.
  if (sum_->on_host() || device_sum_failed_ || world_.engine.any_failed() || !DeviceSum::suits(shape_, memory_))
    return false;
  try {
    if (device_sum_ && !device_sum_->place().shares_context(place)) {
      host_residual();
      device_sum_.reset();
    }
    if (!device_sum_) device_sum_ = std::make_unique<DeviceSum>(world_, shape_, memory_, place);
  } catch (const Error&) {
    device_sum_failed_ = true;  // too little memory on the device, or kernels that are not for it
  }
  return !device_sum_failed_;
}

bool Tensor::take_from_device(const std::byte* data, const DeviceAllocation& place) {
  device_data_finite_.reset();
  if (progress().dense < dense_calls_ || !carried_.empty() || !prepare_device(place)) return false;
  try {
    device_data_finite_ = device_sum_->can_take(data);
  } catch (const Error&) {
    device_sum_failed_ = true;
  }
  return device_data_finite_.has_value();
}

/// The residual, which is on the device after an all-reduce there.
std::span<float> Tensor::host_residual() {
  if (device_sum_) device_sum_->return_residual();
  return memory_.residual;
}

Task Tensor::reduce(std::byte* data, Op op) {
  return carried_.empty() ? sum_ranks(data, op) : reduce_with_carried(data, op);
}

Task Tensor::reduce_with_carried(std::byte* data, Op op) {
  carried_.give(shape_, data);
  try {
    co_await sum_ranks(data, op);
  } catch (...) {
    carried_.take_back();
    throw;
  }
  carried_.clear();
}

Task Tensor::sum_ranks(std::byte* data, Op op) {
  bool finite = true;
  if (device_data_finite_) {
    finite = *device_data_finite_;
  } else if (!sum_->exact()) {
    host_residual();
    const Stopwatch watch(call_.time.encode);
    finite = sum_->can_take(data);
  }
  Summation& sum = next_sum(op);
  if (!device_data_finite_) co_await sum.prepare(call_, data);
  Agreement mine = record_of(op);
  mine.finite = finite;
  const double mean = is_mean(op) ? 1.0 / world_.ranks_in_mean(sum_->exact()) : 1.0;
  if (world_.engine.schedule().is_far() && &sum == sum_.get() && EarlySum::suits(world_, sum, memory_)) {
    bool summed = false;
    co_await agree_while_summing(mine, data, mean, summed);
    if (summed) co_return;
  } else {
    co_await agree(mine, data);
  }
  const StepContext step = sum_context();
  if (device_data_finite_) {
    co_await device_sum_->run(call_, data, static_cast<float>(mean), step);
    co_return;
  }
  co_await sum.run(call_, data, mean, step);
  if (&sum != sum_.get() && ++progress().dense >= dense_calls_) uncompressed_.reset();
}

/// The codec does not count uncompressed calls, which would use up its warm-up.
StepContext Tensor::sum_context() noexcept {
  return context(progress().calls - progress().dense);
}

Summation& Tensor::next_sum(Op op) {
  if (progress().dense >= dense_calls_ && op != Op::mean_of_models) return *sum_;
  if (!uncompressed_) uncompressed_ = make_exact_sum(world_, shape_);
  return *uncompressed_;
}

Task Tensor::broadcast(std::byte* data, int root) {
  call_.begin("broadcast", next_tag());
  return counted(broadcast_from(data, root));
}

Task Tensor::broadcast_from(std::byte* data, int root) {
  co_await agree({.kind = Agreement::broadcast, .root_or_set = root, .step = step()});
  std::vector<std::size_t> digits;
  for (const Dimension& dimension : world_.topology.dimensions()) {
    digits.push_back(world_.topology.digit(root, dimension));
  }
  co_await gossamer::broadcast(call_, world_.dimensions, std::move(digits), {data, shape_.bytes()});
}

Task Tensor::counted(Task body) {
  const Progress before = progress();
  std::exception_ptr error;
  {
    const Stopwatch watch(call_.time.total);
    try {
      co_await body;
    } catch (const DataError&) {
      error = refusal_ ? std::make_exception_ptr(*refusal_) : std::current_exception();
    } catch (const Error& failure) {
      error = std::current_exception();
      // A call counts for the state's progress if all ranks have made it, even if all have ended it with `numeric`.
      if (failure.status() != Status::numeric) progress() = before;
    } catch (...) {
      error = std::current_exception();
    }
  }
  refusal_.reset();
  in_flush_ = false;
  device_data_finite_.reset();
  totals_.add(call_, shape_.bytes());
  if (error) std::rethrow_exception(error);
}

// ---- Gossip --------------------------------------------------------------------------------------------------------

void Tensor::prepare_gossip() {
  if (gossip_) return;
  auto gossip = std::make_unique<Gossip>(*this);
  if (!exact() && gossip->has_mixer() && dense_calls_ > 0) {
    fail(Status::unsupported, "'", name(), "' has codec ", spec_, ", and mixing=", world_.gossip.mixing,
         " makes no all-reduces, which dense_calls=", dense_calls_, " counts: leave it out");
  }
  gossip_ = std::move(gossip);
}

// No tag yet: only mixes that exchange something take a number, see Gossip::mix().
Task Tensor::mix(std::byte* data) {
  call_.begin("gossip", Tag(), gossip_->has_mixer() ? Needs::neighbours : Needs::all_ranks);
  return counted(gossip_->mix(call_, data));
}

bool Tensor::mix_is_due() const noexcept {
  const std::uint64_t number = memory_.progress.mixes;
  return flushes_ || world_.gossip.exchanges(number) || world_.gossip.applies(number);
}

std::optional<MixStep> Tensor::count_mix() {
  const bool due = mix_is_due();
  const MixStep step{progress().mixes, std::exchange(flushes_, false)};
  if (!step.flushes) ++progress().mixes;
  if (due) return step;
  expect_usable();  // nothing is exchanged, so only this rank's call fails
  return std::nullopt;
}

Fragments* Tensor::fragments() {
  return gossip_ ? gossip_->fragments() : nullptr;
}

void Tensor::wait_for_exchange() {
  if (world_.gossip.late == 0) return;
  if (Fragments* const parts = fragments()) parts->wait();
}

void Tensor::forget_gossip() {
  if (gossip_ && !gossip_->settled()) forgotten_.push_back(std::move(gossip_));
  gossip_.reset();
}

void Tensor::prepare_mailbox() {
  if (mailbox_) return;
  // Two of the tensor's 64 call numbers. Other calls may have the same ones, but not the phase `push`.
  const std::uint64_t number = 2 * (generation_ % 31);
  mailbox_ = make_asynchronous({.engine = world_.engine,
                                .topology = world_.topology,
                                .gossip = world_.gossip,
                                .tensor = name(),
                                .shape = shape_,
                                .codec = spec_,
                                .compressed = !exact(),
                                .models = Tag::of_call(id_of(name()), number),
                                .answers = Tag::of_call(id_of(name()), number + 1),
                                .random = context(0).own});
}

// No tag: ranks push and pull as often as they like, so these calls have no numbers.
Task Tensor::push(std::byte* data) {
  call_.begin("push", Tag(), Needs::neighbours);
  return counted(push_model(data));
}

Task Tensor::pull(std::byte* data, int& messages) {
  call_.begin("pull", Tag(), Needs::neighbours);
  return counted(pull_models(data, messages));
}

Task Tensor::close_mailbox() {
  call_.begin("end of gossip", Tag(), Needs::neighbours);
  return end_mailbox();
}

/// Called by every push and pull. From the first one on, messages from neighbours are received between calls as well.
Task Tensor::open_mailbox() {
  if (mailbox_open_) co_return;
  co_await mailbox_->open(call_);
  mailbox_open_ = true;
  world_.engine.hold();
}

void Tensor::expect_finite(Bytes model) const {
  expect_usable();
  if (!world_.nonfinite_is_error || kernels::all_finite(shape_.dtype, model)) return;
  fail(Status::numeric, "the input of rank ", world_.rank, " to '", name(), "' has NaN or Inf");
}

Task Tensor::push_model(std::byte* data) {
  const Bytes model(data, shape_.bytes());
  co_await open_mailbox();
  expect_finite(model);
  co_await mailbox_->push(call_, model);
}

Task Tensor::pull_models(std::byte* data, int& messages) {
  co_await open_mailbox();
  const MutableBytes model(data, shape_.bytes());
  expect_finite(model);  // NaN in this model would spoil the neighbours' models mixed into it
  co_await mailbox_->pull(call_, model, messages);
}

Task Tensor::end_mailbox() {
  if (!mailbox_open_) co_return;
  co_await mailbox_->close(call_);
  mailbox_open_ = false;
  world_.engine.release();
}

// ---- Weight, memory and description --------------------------------------------------------------------------------

double Tensor::weight() const noexcept {
  if (mailbox_) return mailbox_->weight();
  return gossip_ ? gossip_->weight() : 1;
}

std::size_t Tensor::memory_bytes() const noexcept {
  std::size_t bytes = memory_.residual.size() * sizeof(float) + sum_->memory_bytes();
  if (device_sum_) bytes += device_sum_->memory_bytes();
  if (uncompressed_) bytes += uncompressed_->memory_bytes();
  if (gossip_) bytes += gossip_->memory_bytes();
  if (mailbox_) bytes += mailbox_->memory_bytes();
  return bytes;
}

std::string Tensor::describe() const {
  std::string text = sum_->describe();
  const auto add = [&](const std::string& more) {
    if (!more.empty()) text += (text.empty() ? "" : ", ") + more;
  };
  if (gossip_) add(gossip_->describe());
  for (const Failure& failure : world_.engine.failures()) add(describe_failed(failure.rank));
  return text;
}

/// Since which round gossip goes on without the rank, and how much of this rank's push-sum weight is lost with it.
std::string Tensor::describe_failed(int rank) const {
  std::string text;
  if (const std::optional<std::uint64_t> round = gossip_ ? gossip_->missing_since(rank) : std::nullopt) {
    text = sentence("without rank ", rank, " since round ", *round);
  }
  std::optional<double> given;
  if (gossip_) given = gossip_->given_to(rank);
  if (mailbox_) given = mailbox_->given_to(rank);
  if (!given) return text;
  return sentence(text, text.empty() ? "" : ", ", "weight that went to rank ", rank,
                  " and did not come back: ", general(*given, 17));
}

}  // namespace gossamer
