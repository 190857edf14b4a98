#include <algorithm>
#include <array>
#include <optional>
#include <utility>
#include <variant>

#include "base/checksum.hpp"
#include "compress/kernels/half.hpp"
#include "lib/api/calls.hpp"
#include "lib/gossip/asynchronous/asynchronous.hpp"
#include "lib/gossip/asynchronous/trailing_steps.hpp"
#include "lib/gossip/registry.hpp"
#include "lib/outer/second_moments.hpp"

using namespace gossamer;

namespace {

using AtOnce = Communicator::AtOnce;
using Form = Communicator::Form;

std::byte* data_of(const TensorSlot& slot, void* data) {
  if (slot.tensor->shape().count() > 0) required(static_cast<std::byte*>(data), "data");
  return static_cast<std::byte*>(data);
}

/// For a call that cannot be part of a step. `what`: its name.
TensorSlot& slot_between_steps(goss_tensor* tensor, std::string_view what) {
  TensorSlot& slot = slot_of(tensor);
  slot.comm->expect_no_step(what);
  return slot;
}

Exchange all_reduce_of(goss_tensor* tensor, void* data, goss_op op) {
  TensorSlot& slot = slot_of(tensor);
  std::byte* values = data_of(slot, data);
  slot.tensor->expect_allowed(Refused::all_reduce);
  note_call(slot, Use::all_reduce);
  return {slot, {values, op_of(op)}};
}

/// Like Communicator::post(), but gives the slot of a call without a tensor back if the call cannot be started.
void post(const Exchange& exchange, Form form, AtOnce so_far = AtOnce::not_begun) {
  try {
    exchange.slot.comm->post(exchange, form);
  } catch (...) {
    if (so_far == AtOnce::begun) exchange.slot.comm->team().engine->abort(current_error());
    if (!exchange.slot.is_registered) exchange.slot.comm->tensors().release(exchange.slot);
    throw;
  }
}

void make(const Exchange& exchange) {
  const AtOnce so_far = exchange.is_mix ? AtOnce::not_begun : exchange.slot.comm->try_at_once(exchange);
  if (so_far == AtOnce::made) return;
  post(exchange, Form::blocking, so_far);
  exchange.slot.comm->wait(exchange.slot);
}

/// The caller's arrays of an all-reduce without a tensor.
struct Arrays {
  const void* in;
  void* out;
};

Reduction reduction_of(goss_dtype dtype, goss_op op) {
  const bool of_integers = dtype == GOSS_INT32 || dtype == GOSS_INT64;
  if (op == GOSS_MIN) return of_integers ? Reduction::minimum_of_integers : Reduction::minimum;
  if (op == GOSS_MAX) return of_integers ? Reduction::maximum_of_integers : Reduction::maximum;
  if (op_of(op) == Op::mean && of_integers) fail(Status::argument, "integers have no mean; take GOSS_SUM, and divide");
  return of_integers ? Reduction::sum_of_integers : Reduction::sum;
}

UnregisteredKind kind_of(std::size_t count, goss_dtype dtype, goss_op op, const char* codec) {
  const DType width = dtype == GOSS_INT32 ? DType::float32 : dtype == GOSS_INT64 ? DType::float64 : dtype_of(dtype);
  if (count > kMostElements) fail(Status::argument, "count ", count, " is too large");
  UnregisteredKind kind{width, count, codec == nullptr ? "identity" : codec, reduction_of(dtype, op)};
  if (!is_exact(kind.reduction)) return kind;
  if (!kind.codec.empty() && kind.codec != "identity") {
    fail(Status::argument, "integers, minima and maxima are not compressed; pass NULL instead of codec ", kind.codec);
  }
  kind.codec = "identity";
  return kind;
}

/// Prepares an all-reduce without a tensor. Throws before the call gets its number if the arguments are wrong: the
/// number is what the ranks' calls have in common.
Exchange unregistered_of(goss_comm* comm, const UnregisteredKind& kind, const Arrays& arrays, goss_op op) {
  Communicator& communicator = comm_between_steps(comm, "an all-reduce without a tensor");
  if (kind.count > 0) required(static_cast<std::byte*>(arrays.out), "out");
  Exchange exchange = communicator.take_unregistered(kind);
  exchange.request.data = static_cast<std::byte*>(arrays.out);
  exchange.request.op = op == GOSS_MEAN ? Op::mean : Op::sum;
  TensorSlot& slot = exchange.slot;
  if (slot.calls == 0) {  // All calls of a slot are of one kind.
    slot.calls = 1;
    comm->idle_keys->note(Use::all_reduce);
    if (kind.reduction == Reduction::sum) comm->idle_keys->note(Use::plain_sum);
    comm->idle_keys->note_codec(kind.codec, slot.tensor->codec_spec(), kind.count);
  }
  try {
    if (kind.count > 0) required(static_cast<const std::byte*>(arrays.in), "in");
    slot.data.copy(arrays.out, arrays.in, kind.count * size_of(kind.dtype));
  } catch (const Error& error) {
    exchange.request.refusal = DataRefusal(error);
  }
  return exchange;
}

Exchange mix_of(goss_tensor* tensor, void* data) {
  TensorSlot& slot = slot_of(tensor);
  std::byte* values = data_of(slot, data);
  note_call(slot, Use::mix);
  if (slot.idle_keys != nullptr && slot.tensor->codec_spec() != "identity") slot.idle_keys->note(Use::compressed_mix);
  return {slot, {values}, true};
}

TensorSlot& start_broadcast(goss_tensor* tensor, void* data, int root, Form form) {
  TensorSlot& slot = slot_between_steps(tensor, "goss_broadcast");
  std::byte* values = data_of(slot, data);
  slot.tensor->expect_allowed(Refused::broadcast);
  if (root < 0 || root >= slot.comm->team().size) {
    fail(Status::argument, "root ", root, " is not a rank from 0 to ", slot.comm->team().size - 1);
  }
  slot.comm->start(slot, "broadcast", form, [&] {
    slot.tensor->wait_for_exchange();
    return slot.tensor->plan().broadcast(slot.open(values), root);
  });
  return slot;
}

goss_tensor* tensor_of(goss_request* request) {
  return reinterpret_cast<goss_tensor*>(request);
}

template <typename Number>
void add_up(Communicator& comm, std::span<Number> values) {
  const DType type = std::is_same_v<Number, double>  ? DType::float64
                     : std::is_same_v<Number, float> ? DType::float32
                                                     : DType::bfloat16;
  Exchange sum = comm.take_unregistered({type, values.size(), "identity", Reduction::sum});
  sum.request.data = reinterpret_cast<std::byte*>(values.data());
  make(sum);
}

/// Sums each byte of a checksum and its square, since numbers are equal if and only if their variance is 0. Collective.
bool are_alike_on_all_ranks(Communicator& comm, std::span<const double> values) {
  const std::uint64_t checksum = checksum_of(std::as_bytes(values));
  std::array<double, 2 * sizeof checksum> sums{};
  for (std::size_t i = 0; i < sizeof checksum; ++i) {
    sums[2 * i] = static_cast<std::uint8_t>(checksum >> (8 * i));
    sums[2 * i + 1] = sums[2 * i] * sums[2 * i];
  }
  add_up(comm, std::span<double>(sums));
  for (std::size_t i = 0; i < sums.size(); i += 2) {
    if (sums[i] * sums[i] != comm.team().size * sums[i + 1]) return false;
  }
  return true;
}

/// Replaces the values by their sums over all ranks, or under on_failure=continue over the ranks that live. Between all
/// ranks the values travel as float32, unless the tensor is wider.
void sum_over_ranks(TensorSlot& slot, std::span<double> values) {
  Communicator& comm = *slot.comm;
  if (comm.team().config.survives) {
    comm.start(slot, "mean of the models", Form::blocking, [&] { return slot.tensor->sum_among_survivors(values); });
    return comm.wait(slot);
  }
  if (slot.tensor->shape().dtype == DType::float64 || values.size() == 1) return add_up(comm, values);
  if (are_alike_on_all_ranks(comm, values)) {  // A sum in float32 would round the mean of equal models.
    for (double& value : values) value *= comm.team().size;
    return;
  }
  std::vector<float> narrow(values.size());
  std::ranges::transform(values, narrow.begin(), [](double each) { return static_cast<float>(each); });
  add_up(comm, std::span(narrow));
  std::ranges::copy(narrow, values.begin());
}

void sum_over_ranks(TensorSlot& slot, std::span<MomentSum> sums) {
  if (!slot.comm->team().config.survives) return add_up(*slot.comm, sums);
  std::vector<double> wide(sums.size());
  std::ranges::transform(sums, wide.begin(), bfloat16_to_float);
  sum_over_ranks(slot, wide);
  std::ranges::transform(wide, sums.begin(), [](double each) { return float_to_bfloat16(static_cast<float>(each)); });
}

/// Collective. `values` are in host memory.
void share_moments(TensorSlot& slot, DType dtype, std::byte* values) {
  const auto for_each_array = [&](auto work) {
    std::size_t start = 0;
    for (const Matrices::Matrix& each : slot.tensor->plan().matrices().appended()) {
      const std::size_t count = count_of_sums(each.rows, each.columns);
      work(SecondMoments{dtype, each.rows, each.columns, values + each.offset * size_of(dtype)}, start, count);
      start += count;
    }
  };
  std::vector<MomentSum> own;
  for_each_array([&](const SecondMoments& array, std::size_t start, std::size_t count) {
    own.resize(start + count);
    take_sums(array, 1, std::span(own).subspan(start));
  });
  std::vector<MomentSum> all = own;
  sum_over_ranks(slot, all);
  for_each_array([&](const SecondMoments& array, std::size_t start, std::size_t count) {
    fit_to_sums(array, std::span(own).subspan(start, count), std::span(all).subspan(start, count),
                slot.comm->team().size);
  });
}

/// Returns the number of models that were mixed in.
int pull_at_pace(TensorSlot& slot, std::byte* model) {
  constexpr double kPatienceSeconds = 0.5;
  const Clock::time_point begin = Clock::now();
  Asynchronous& mailbox = *slot.tensor->mailbox();
  for (int total = 0;;) {
    int count = 0;
    slot.comm->start(slot, "pull", Form::blocking, [&] { return slot.tensor->pull(slot.open(model), count); });
    slot.comm->wait(slot);
    total += count;
    const double left = kPatienceSeconds - seconds_since(begin);
    if (!mailbox.awaits_neighbours(left <= 0)) return total;
    const TimeBlocked::Span blocked(slot.comm->team().observations->blocked);
    slot.comm->team().engine->linger(left, [&] { return mailbox.has_messages(); });
  }
}

/// Under mixing=pairwise: waits until all ranks have ended their exchanges, and adds this rank's to `model`. This rank
/// declines invitations to any tensor until its next push or pull: else the rank that ends last would train all models.
/// Collective.
void end_exchanges(TensorSlot& slot, MutableBytes model, Tensor::ForMean last) {
  constexpr double kSecondsBetweenCounts = 0.002;
  Tensor& tensor = *slot.tensor;
  const auto ask = [&](Tensor::ForMean what, double dropped = 0) {
    slot.comm->start(slot, "mean of the models", Form::blocking,
                     [&] { return tensor.prepare_mean(model, what, dropped); });
    slot.comm->wait(slot);
  };
  const auto is_any_exchanging = [&] {
    double count = tensor.mailbox() != nullptr && tensor.mailbox()->is_exchanging() ? 1 : 0;
    sum_over_ranks(slot, {&count, 1});
    return count > 0;
  };
  for (const TensorSlot* const each : slot.comm->tensors().registered()) {
    if (each->tensor->mailbox() != nullptr) each->tensor->mailbox()->pause();
  }
  std::atomic<std::uint32_t>& means = tensor.team().observations->means;
  try {
    if (tensor.mailbox() != nullptr) ask(Tensor::ForMean::pause);  // The driving thread may just have accepted.
    while (is_any_exchanging()) {
      tensor.prepare_mailbox();
      ask(Tensor::ForMean::pause);
      tensor.team().engine->linger(kSecondsBetweenCounts, [] { return false; });
    }
  } catch (const Error&) {
    ++means;  // All ranks must keep the same count.
    throw;
  }
  ++means;
  std::vector<double> sums(TrailingSteps::count_of_summands(tensor.shape()));
  if (tensor.mailbox() != nullptr) tensor.mailbox()->write_trailing_summands(sums);
  sum_over_ranks(slot, sums);
  if (tensor.mailbox() != nullptr) ask(last, TrailingSteps::share_to_drop(sums));
}

}  // namespace

goss_status goss_tensor_set_priority(goss_tensor* tensor, int priority) {
  return guard([&] { idle_tensor(tensor).plan().call().urgency.priority = priority; });
}

goss_status goss_allreduce(goss_tensor* tensor, void* data, goss_op op) {
  return guard([&] { make(all_reduce_of(tensor, data, op)); });
}

goss_status goss_iallreduce(goss_tensor* tensor, void* data, goss_op op, goss_request** request) {
  return guard([&] {
    required(request, "request");
    post(all_reduce_of(tensor, data, op), Form::non_blocking);
    *request = request_of(tensor);
  });
}

goss_status goss_comm_allreduce(goss_comm* comm, const void* in, void* out, size_t count, goss_dtype dtype, goss_op op,
                                const char* codec) {
  return guard([&] { make(unregistered_of(comm, kind_of(count, dtype, op, codec), {in, out}, op)); });
}

goss_status goss_comm_iallreduce(goss_comm* comm, const void* in, void* out, size_t count, goss_dtype dtype, goss_op op,
                                 const char* codec, goss_request** request) {
  return guard([&] {
    required(request, "request");
    const Exchange exchange = unregistered_of(comm, kind_of(count, dtype, op, codec), {in, out}, op);
    post(exchange, Form::non_blocking);
    *request = request_of(reinterpret_cast<goss_tensor*>(&exchange.slot));
  });
}

goss_status goss_allreduce_on(goss_tensor* tensor, void* data, goss_op op, void* stream) {
  return guard([&] {
    TensorSlot& slot = slot_between_steps(tensor, "goss_allreduce_on");
    std::byte* values = data_of(slot, data);
    op_of(op);
    slot.comm->team().expect_working();
    slot.tensor->expect_allowed(Refused::all_reduce);
    slot.tensor->expect_allowed(Refused::stream);
    if (slot.on_streams == 0) slot.comm->tensors().expect_idle(slot);
    slot.comm->stream_calls().put(slot, {values, slot.tensor->shape().bytes()}, {}, stream,
                                  [=](const DataRefusal& refusal) {
                                    Exchange exchange = all_reduce_of(tensor, data, op);
                                    exchange.request.refusal = refusal;
                                    post(exchange, Form::on_stream);
                                  });
  });
}

goss_status goss_tensor_wait(goss_tensor* tensor) {
  return guard([&] {
    TensorSlot& slot = slot_of(tensor);
    slot.comm->stream_calls().wait(slot);
  });
}

goss_status goss_mix(goss_tensor* tensor, void* data) {
  return guard([&] { make(mix_of(tensor, data)); });
}

goss_status goss_imix(goss_tensor* tensor, void* data, goss_request** request) {
  return guard([&] {
    required(request, "request");
    post(mix_of(tensor, data), Form::non_blocking);
    *request = request_of(tensor);
  });
}

goss_status goss_mix_flush(goss_tensor* tensor) {
  return guard([&] { idle_tensor(tensor).set_flush(true); });
}

goss_status goss_mix_mean(goss_tensor* tensor, const void* model, void* mean) {
  return guard([&] {
    TensorSlot& slot = slot_of(tensor);
    Tensor& mixed = idle_tensor(tensor);
    std::byte* const out = data_of(slot, mean);
    if (mixed.shape().count() > 0) required(static_cast<const std::byte*>(model), "model");
    if (model == mean && !mixed.team().gossip.between_neighbours) {
      mixed.set_flush(true);
      return make(mix_of(tensor, mean));
    }
    slot.comm->expect_no_step("goss_mix_mean");
    mixed.expect_allowed(Refused::broadcast);
    std::vector<std::byte> values(mixed.shape().bytes());
    slot.data.copy(values.data(), model, values.size());
    const GossipMethod& method = find_gossip_method(mixed.team().gossip.mixing);
    if (std::holds_alternative<PairwiseAverages>(method.kind))
      end_exchanges(slot, values, model == mean ? Tensor::ForMean::take : Tensor::ForMean::look);
    mixed.find_mean(values, [&](std::span<double> part) { sum_over_ranks(slot, part); });
    slot.data.copy(out, values.data(), values.size());
    if (model == mean) mixed.go_on_from(values);
  });
}

goss_status goss_mix_moments(goss_tensor* tensor, void* moments) {
  return guard([&] {
    TensorSlot& slot = slot_of(tensor);
    Tensor& mixed = idle_tensor(tensor);
    std::byte* const given =
        mixed.shape().count() > 0 ? &required(static_cast<std::byte*>(moments), "moments") : nullptr;
    if (mixed.team().size == 1 || !are_moments_due(mixed.team().gossip, mixed.plan().progress().mixes)) return;
    slot.comm->expect_no_step("goss_mix_moments");
    const DType dtype = mixed.shape().dtype == DType::float64 ? DType::float64 : DType::float32;
    const std::size_t bytes = mixed.shape().count() * size_of(dtype);
    std::byte* values = nullptr;
    std::exception_ptr refusal;
    try {
      values = slot.input.open(given, bytes);
    } catch (const Error&) {  // The other ranks wait for this rank's sums.
      refusal = std::current_exception();
      values = slot.input.blank(bytes);
    }
    try {
      if (mixed.team().config.survives) mixed.wait_for_exchange();
      share_moments(slot, dtype, values);
      if (!refusal) slot.input.write_back();
    } catch (const Error& error) {
      if (error.status() != Status::peer || !mixed.team().config.shrinks) throw;
    }
    if (refusal) std::rethrow_exception(refusal);
  });
}

goss_status goss_mix_dropped(goss_comm* comm, int* dropped) {
  return guard([&] {
    required(dropped, "dropped");
    *dropped = comm_of(comm).team().observations->has_dropped_delta.exchange(false) ? 1 : 0;
  });
}

goss_status goss_mix_in_place(goss_tensor* tensor) {
  return guard([&] {
    TensorSlot& slot = slot_of(tensor);
    slot.comm->tensors().expect_idle(slot);
    slot.mix_mode = MixMode::in_place;
  });
}

goss_status goss_tensor_correct_drift(goss_tensor* tensor, double learning_rate) {
  return guard([&] { idle_tensor(tensor).correct_drift(learning_rate); });
}

goss_status goss_mix_due(const goss_tensor* tensor, int* due) {
  return guard([&] {
    TensorSlot& slot = slot_of(tensor);
    required(due, "due") = slot.comm->mix_is_due(slot) ? 1 : 0;
  });
}

goss_status goss_mix_ranges(const goss_tensor* tensor, goss_range* read, goss_range* written, goss_range* corrected) {
  return guard([&] {
    const MixRanges ranges = idle_tensor(tensor).mix_ranges();
    required(read, "read") = {ranges.read.offset, ranges.read.count};
    required(written, "written") = {ranges.written.offset, ranges.written.count};
    required(corrected, "corrected") = {ranges.corrected.offset, ranges.corrected.count};
  });
}

goss_status goss_mix_steps(const goss_tensor* tensor, uint64_t* steps) {
  return guard([&] { required(steps, "steps") = idle_tensor(tensor).plan().progress().mixes; });
}

goss_status goss_mix_schedule(const goss_comm* comm, uint64_t made, uint64_t* steps) {
  return guard([&] { required(steps, "steps") = comm_of(comm).team().config.gossip().next_due(made) - made + 1; });
}

goss_status goss_broadcast(goss_tensor* tensor, void* data, int root) {
  return guard([&] {
    TensorSlot& slot = start_broadcast(tensor, data, root, Form::blocking);
    slot.comm->wait(slot);
  });
}

goss_status goss_ibroadcast(goss_tensor* tensor, void* data, int root, goss_request** request) {
  return guard([&] {
    required(request, "request");
    start_broadcast(tensor, data, root, Form::non_blocking);
    *request = request_of(tensor);
  });
}

goss_status goss_push(goss_tensor* tensor, void* data) {
  return guard([&] {
    TensorSlot& slot = slot_between_steps(tensor, "goss_push");
    std::byte* model = data_of(slot, data);
    slot.comm->tensors().expect_idle(slot);
    slot.tensor->prepare_mailbox();
    note_call(slot, Use::push);
    slot.comm->start(slot, "push", Form::blocking, [&] { return slot.tensor->push(slot.open(model)); });
    slot.comm->wait(slot);
  });
}

goss_status goss_pull(goss_tensor* tensor, void* data, int* messages) {
  return guard([&] {
    TensorSlot& slot = slot_between_steps(tensor, "goss_pull");
    std::byte* model = data_of(slot, data);
    slot.comm->tensors().expect_idle(slot);
    slot.tensor->prepare_mailbox();
    note_call(slot, Use::push);
    const int count = pull_at_pace(slot, model);
    if (messages != nullptr) *messages = count;
  });
}

goss_status goss_tensor_weight(const goss_tensor* tensor, double* weight) {
  return guard([&] { required(weight, "weight") = idle_tensor(tensor).weight(); });
}

goss_status goss_wait(goss_request** request) {
  return guard([&] {
    if (required(request, "request") == nullptr) return;
    TensorSlot& slot = slot_of(tensor_of(std::exchange(*request, nullptr)));
    slot.comm->wait(slot);
  });
}

goss_status goss_abandon(goss_request** request) {
  return guard([&] {
    if (required(request, "request") == nullptr) return;
    TensorSlot& slot = slot_of(tensor_of(std::exchange(*request, nullptr)));
    slot.comm->team().abandon(slot.job);
    slot.comm->wait(slot);
  });
}

goss_status goss_wait_on(goss_request** request, void* stream) {
  return guard([&] {
    if (required(request, "request") == nullptr) return;
    TensorSlot& slot = slot_of(tensor_of(*request));
    std::optional<ProgramStream> waiting;
    if (slot.data.allocation()) waiting.emplace(stream, slot.data.allocation());
    *request = nullptr;
    slot.comm->wait(slot, waiting ? &*waiting : nullptr);
  });
}

goss_status goss_wait_all(int count, goss_request** requests) {
  goss_status first = GOSS_OK;
  std::string words;
  for (int i = 0; i < count; ++i) {
    if (requests == nullptr) return guard([&] { required(requests, "requests"); });
    const goss_status status = goss_wait(&requests[i]);
    if (first != GOSS_OK || status == GOSS_OK) continue;
    first = status;
    words.swap(last_error());  // A copy could throw.
  }
  return first == GOSS_OK ? GOSS_OK : report(static_cast<Status>(first), words.c_str());
}

goss_status goss_test(goss_request** request, int* done) {
  return guard([&] {
    required(done, "done");
    if (required(request, "request") == nullptr) {
      *done = 1;
      return;
    }
    TensorSlot& slot = slot_of(tensor_of(*request));
    *done = slot.comm->poll(slot) ? 1 : 0;
    if (*done == 0) return slot.comm->team().config.idle_hook();
    *request = nullptr;
    slot.comm->wait(slot);
  });
}

goss_status goss_request_notify(goss_request* request, void (*done)(void* context, goss_status status), void* context) {
  return guard([&] {
    TensorSlot& slot = slot_between_steps(&required(tensor_of(request), "request"), "goss_request_notify");
    if (done == nullptr) fail(Status::argument, "done is NULL");
    slot.comm->note_unseen_wait();
    const auto tell = [done, context](Status status) { done(context, static_cast<goss_status>(status)); };
    if (!slot.job.notify(tell)) fail(Status::argument, "the request has a function to call already");
  });
}
