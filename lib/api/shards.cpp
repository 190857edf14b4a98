// The calls on sharded tensors.
#include <functional>

#include "lib/api/calls.hpp"

using namespace gossamer;

namespace {

/// A reduce-scatter or an all-gather, with the program's arguments.
class ShardCall {
 public:
  /// Throws for mistakes of which the other ranks hear nothing. `op` is empty for an all-gather.
  ShardCall(goss_tensor* tensor, const void* data, std::size_t stride, const void* shard, std::optional<goss_op> op)
      : slot_(slot_of(tensor)),
        arrays_{static_cast<std::byte*>(const_cast<void*>(data)), stride,
                static_cast<std::byte*>(const_cast<void*>(shard))} {
    slot_.tensor->expect_allowed(Refused::shard_call);
    if (op) op_ = op_of(*op);
    if (const std::optional<Error> error = error_of([this] { check_arrays(); })) refusal_ = DataRefusal(*error);
    note_call(slot_, Use::all_reduce);
  }

  void make() const {
    start(Communicator::Form::blocking);
    slot_.comm->collect(slot_);
  }

  void start(goss_request** request) const {
    required(request, "request");
    start(Communicator::Form::non_blocking);
    *request = request_of(reinterpret_cast<goss_tensor*>(&slot_));
  }

  void put_on(void* stream) const {
    slot_.comm->team().expect_working();
    slot_.tensor->expect_allowed(Refused::stream);
    if (slot_.on_streams == 0) slot_.comm->tensors().expect_idle(slot_);
    slot_.comm->stream_calls().put(
        slot_, op_ ? shard() : data(), op_ ? data() : shard(), stream,
        [call = *this](const DataRefusal& refusal) { call.start(Communicator::Form::on_stream, refusal); });
  }

 private:
  [[nodiscard]] const Shards& shards() const noexcept { return *slot_.tensor->plan().shards(); }
  [[nodiscard]] std::size_t shard_bytes() const noexcept { return shards().bytes_of(slot_.comm->team().rank); }
  [[nodiscard]] std::size_t offset_of(int rank) const noexcept {
    return shards().of(rank, arrays_.stride).offset * size_of(shards().dtype());
  }

  void check_arrays() const {
    if (shards().whole().count() > 0) required(arrays_.data, "data");
    shards().check_stride(arrays_.stride);
    if (shard_bytes() == 0) return;
    required(arrays_.shard, "shard");
    if (arrays_.shard == arrays_.data + offset_of(slot_.comm->team().rank)) return;
    for (int rank = 0; rank < shards().ranks(); ++rank) {
      std::byte* const part = arrays_.data + offset_of(rank);
      const std::size_t bytes = shards().bytes_of(rank);
      if (bytes > 0 && std::less()(arrays_.shard, part + bytes) && std::less()(part, arrays_.shard + shard_bytes())) {
        fail(Status::argument, "shard overlaps the rows of rank ", rank,
             " in data: it must be exactly this rank's own rows, or other memory");
      }
    }
  }

  // Arrays that are refused are empty, so that a failure spoils nothing.
  [[nodiscard]] ProgramArray shard() const { return {arrays_.shard, refusal_ ? 0 : shard_bytes()}; }
  [[nodiscard]] ProgramArray data() const {
    if (refusal_) return {};
    ProgramArray array{arrays_.data, shards().whole().bytes()};
    for (int rank = 0; arrays_.stride > 0 && rank < shards().ranks(); ++rank) {
      if (shards().bytes_of(rank) > 0) array.parts.push_back({offset_of(rank), shards().bytes_of(rank)});
    }
    return array;
  }

  /// If the arrays cannot be used, the call is made all the same, with zeros, so that all ranks return the same status.
  [[nodiscard]] ShardArrays in_host_memory(HostView::Order order, DataRefusal& refusal) const {
    HostView& of_data = op_ ? slot_.input : slot_.data;
    HostView& of_shard = op_ ? slot_.data : slot_.input;
    if (refusal_) refusal = refusal_;
    if (!refusal) {
      try {
        std::byte* const values = of_data.open(data(), order);
        return {values, of_data.allocation() ? 0 : arrays_.stride, of_shard.open(shard(), order)};
      } catch (const Error& error) {
        refusal = DataRefusal(error);
      }
    }
    return {of_data.blank(shards().whole().bytes()), 0, of_shard.blank(shard_bytes())};
  }

  void start(Communicator::Form form, DataRefusal refusal = {}) const {
    slot_.comm->start(slot_, op_ ? "reduce-scatter" : "all-gather", form, [&] {
      Plan& plan = slot_.tensor->plan();
      const ShardArrays arrays = in_host_memory(Communicator::order_of(form), refusal);
      if (!op_) return plan.all_gather(arrays, refusal);
      Task call = plan.reduce_scatter(arrays, *op_, refusal);
      if (!plan.team().config.spreads_nonfinite) return call;
      return slot_.spread_nonfinite({arrays.shard, shard_bytes()}, std::move(call));
    });
  }

  TensorSlot& slot_;
  ShardArrays arrays_;
  std::optional<Op> op_;
  DataRefusal refusal_;  // It says why the arrays cannot be used.
};

}  // namespace

goss_status goss_tensor_shard(const goss_tensor* tensor, int rank, size_t* offset, size_t* count) {
  return guard([&] {
    Tensor& sharded = *slot_of(tensor).tensor;
    sharded.expect_allowed(Refused::shard_call);
    const Shards& shards = *sharded.plan().shards();
    if (rank == -1) rank = sharded.team().rank;
    if (rank < 0 || rank >= shards.ranks()) {
      fail(Status::argument, "rank ", rank, " is not a rank from 0 to ", shards.ranks() - 1);
    }
    required(count, "count") = shards.of(rank).count;
    if (offset != nullptr) *offset = shards.elements_before(rank);
  });
}

goss_status goss_reduce_scatter(goss_tensor* tensor, const void* data, size_t stride, void* shard, goss_op op) {
  return guard([&] { ShardCall(tensor, data, stride, shard, op).make(); });
}

goss_status goss_ireduce_scatter(goss_tensor* tensor, const void* data, size_t stride, void* shard, goss_op op,
                                 goss_request** request) {
  return guard([&] { ShardCall(tensor, data, stride, shard, op).start(request); });
}

goss_status goss_reduce_scatter_on(goss_tensor* tensor, const void* data, size_t stride, void* shard, goss_op op,
                                   void* stream) {
  return guard([&] { ShardCall(tensor, data, stride, shard, op).put_on(stream); });
}

goss_status goss_allgather(goss_tensor* tensor, const void* shard, void* data, size_t stride) {
  return guard([&] { ShardCall(tensor, data, stride, shard, std::nullopt).make(); });
}

goss_status goss_iallgather(goss_tensor* tensor, const void* shard, void* data, size_t stride, goss_request** request) {
  return guard([&] { ShardCall(tensor, data, stride, shard, std::nullopt).start(request); });
}

goss_status goss_allgather_on(goss_tensor* tensor, const void* shard, void* data, size_t stride, void* stream) {
  return guard([&] { ShardCall(tensor, data, stride, shard, std::nullopt).put_on(stream); });
}
