#include "lib/tensor/groups/group_tensor.hpp"

#include <algorithm>
#include <utility>

#include "lib/plan/sums/host_sum.hpp"

namespace gossamer {
namespace {

/// For the base class: the codec belongs to the share's tensor.
CodecChoice uncompressed(const Shape& shape, const std::string& spec) {
  CodecChoice choice = make_codec("identity", shape);
  choice.spec = spec;
  return choice;
}

/// In host memory the base class sums nothing. Of data on GPUs it sums what some ranks have on their hosts, by
/// messages.
std::unique_ptr<Summation> unused_sum(const World& world, const Shape& shape, const GroupTensor::Inside& inside) {
  return inside.gpu == nullptr ? std::make_unique<HostSum>(world, std::vector<RankDimension>(), shape) : nullptr;
}

}  // namespace

World between_groups(const World& world, const std::vector<RankDimension>& between) {
  return {.engine = world.engine,
          .topology = world.topology,
          .dimensions = between,
          .shortcuts = world.shortcuts,
          .rank = world.rank,
          .size = static_cast<int>(ranks_of(between)),
          .seed = world.seed,
          .nonfinite_is_error = world.nonfinite_is_error,
          .message_bytes = world.message_bytes,
          .all_dimensions = &world.dimensions,
          .board = world.board};
}

std::string GroupTensor::codec_of_shares(const std::string& codec, const Shape& shape, std::size_t shares) {
  try {
    for (const std::size_t place : {std::size_t{0}, shares - 1}) {
      static_cast<void>(make_codec(codec, GroupSum::share_of(shape, shares, place)));
    }
  } catch (const Error& error) {
    if (error.status() != Status::argument) throw;
    return "identity";
  }
  return codec;
}

GroupTensor::GroupTensor(const World& world, const TensorIdentity& identity, const Shape& shape,
                         const std::string& codec, Inside inside)
    : Tensor(world, identity, shape, uncompressed(shape, codec), unused_sum(world, shape, inside)),
      sum_(std::move(inside.sum)),
      between_(std::move(inside.between)),
      share_(between_groups(world, between_), {share_of(identity.name), identity.generation}, sum_->share(),
             make_codec(codec, sum_->share())) {
  const std::size_t bytes = sum_->share().bytes();
  if (inside.gpu == nullptr) {
    if (!share_.exact()) on_host_.resize(bytes);
    return;
  }
  gpu_ = *inside.gpu;
  on_gpu_.emplace(std::max<std::size_t>(bytes, 1), *gpu_);
  const bool stays = share_.prepare_device(*gpu_) && !share_.begins_uncompressed();
  view_.reserve(stays ? 0 : bytes, *gpu_);
}

bool GroupTensor::take_from_device(const std::byte* /*data*/, const DeviceAllocation& place) {
  if (gpu_ && !place.shares_context(*gpu_)) {
    fail(Status::argument, "the data are in memory of device ", place.device, ", and NCCL sums on device ",
         gpu_->device, ", which was the current one when the communicator was made");
  }
  return takes_device_data_ = gpu_.has_value();
}

Task GroupTensor::sum_ranks(std::byte* data, Op op) {
  const bool by_messages = gpu_ && !std::exchange(takes_device_data_, false);
  return by_messages ? Tensor::sum_ranks(data, op) : reduce_by_groups(data, op);
}

Task GroupTensor::reduce_by_groups(std::byte* data, Op op) {
  Agreement mine = record_of(op);
  if (gpu_) mine.op += Agreement::kByNccl;
  co_await sum_->prepare(call(), data);
  co_await agree(mine);
  std::byte* const values = share_values(data);
  co_await sum_->reduce_scatter(call(), data, values, is_mean(op) && share_.exact());
  std::exception_ptr error;
  try {
    co_await reduce_share(values, op);
  } catch (const Error& failure) {
    if (failure.status() != Status::numeric) throw;
    error = std::current_exception();  // perhaps on this rank only: the others of the group wait for it
  }
  call().add(share_.last_call());
  try {
    co_await sum_->all_gather(call(), values, data, error == nullptr);
  } catch (const Error&) {
    if (error) std::rethrow_exception(error);
    throw;
  }
}

/// Where the sums of a call come before the other groups' are added. A lossy codec may refuse them, and the caller's
/// array must then be as it was.
std::byte* GroupTensor::share_values(std::byte* data) noexcept {
  if (on_gpu_) return on_gpu_->data();
  return share_.exact() ? data + sum_->offset() * size_of(shape().dtype) : on_host_.data();
}

/// Sums the share over the groups.
Task GroupTensor::reduce_share(std::byte* values, Op op) {
  const std::size_t bytes = sum_->share().bytes();
  const auto stays = [&](const DeviceAllocation& place) { return share_.take_from_device(values, place); };
  std::byte* usable = values;
  try {
    if (on_gpu_) usable = view_.open(values, bytes, stays, HostView::Order::by_stream);
  } catch (const Error& error) {
    share_.refuse(error);
    usable = view_.blank(bytes);
  }
  co_await share_.all_reduce(usable, op);
  if (on_gpu_) view_.write_back();
}

void GroupTensor::prepare_gossip() {
  if (!gpu_) return Tensor::prepare_gossip();
  fail(Status::unsupported, "'", name(), "' is summed by groups (topology=", world().topology.spec(),
       "), which serves all-reduces only; for gossip leave inside=nccl out");
}

void GroupTensor::take_second_moments(std::span<const float> moments) {
  share_.take_second_moments(moments.subspan(sum_->offset(), sum_->share().count()));
}

void GroupTensor::copy_residual(std::span<float> out) {
  std::ranges::fill(out, 0.0F);
  share_.copy_residual(out.subspan(sum_->offset(), sum_->share().count()));
  add_carried(out);
}

void GroupTensor::prepare_to_carry(CarriedResidual& carried) {
  if (gpu_) carried.reserve(shape().bytes(), *gpu_);
}

std::string GroupTensor::describe() const {
  const std::string more = share_.describe();
  const std::string copies = view_.describe();
  return sentence("this rank's share has ", sum_->share().count(), " elements from number ", sum_->offset(), " on",
                  copies.empty() ? "" : ", ", copies, more.empty() ? "" : ", ", more);
}

std::size_t GroupTensor::memory_bytes() const noexcept {
  return Tensor::memory_bytes() + share_.memory_bytes() + view_.memory_bytes() + on_host_.size();
}

Tensor::Saved GroupTensor::saved() {
  const Saved share = share_.saved();
  return {share.residual, share.codec, share.memory, *this, 0, ElementRange{sum_->offset(), sum_->share().count()}};
}

}  // namespace gossamer
