#include "lib/plan/levels/gpu_sum.hpp"

#include <algorithm>

#include "lib/collectives/gather_broadcast.hpp"
#include "lib/engine/data_error.hpp"

namespace gossamer {

GpuSum::GpuSum(GpuGroup& group, const Shape& shape)
    : GroupSum({shape, group.ranks().size}, group.ranks().digit),
      group_(group),
      each_(elements_per_share(shape, group.ranks().size)),
      rest_(shape.count() - each_ * group.ranks().size),
      records_(group.ranks().size, group.engine_.memory()),
      stream_(group.nccl_.stream().join()),
      work_(group.engine_, stream_, group.clock_) {}

Nccl::Values GpuSum::values(const std::byte* data, std::size_t first, std::size_t count) const {
  return {const_cast<std::byte*>(data) + bytes_of(first), count, share().dtype};
}

Task GpuSum::reduce_scatter(Call& call, const std::byte* data, std::byte* share, bool mean) {
  const Nccl::Op op = mean ? Nccl::Op::mean : Nccl::Op::sum;
  co_await take_turn(call, Phase::reduce_scatter, true);
  use_turn([&] {
    if (each_ > 0) group_.nccl_.reduce_scatter(data, values(share, 0, each_), op);
    if (rest_ > 0) group_.nccl_.reduce_to_last(rest_of(data), values(share, each_, rest_), op);
  });
  co_await finish(call, 0);
}

Task GpuSum::all_gather(Call& call, const std::byte* share, std::byte* data, bool finite) {
  co_await take_turn(call, Phase::all_gather, finite);
  const bool all_finite = std::ranges::all_of(records_, [](const Record& each) { return each.finite != 0; });
  use_turn([&] {
    if (each_ > 0 && all_finite) group_.nccl_.all_gather(values(share, 0, each_), data);
    if (rest_ > 0 && all_finite) {
      group_.nccl_.broadcast_from_last(values(share, each_, rest_).data, values(rest_of(data), 0, rest_));
    }
  });
  if (!all_finite) fail_for_sum(call.name());
  co_await finish(call, 1);
}

/// Returns when all ranks of the group have come, and it is this call's turn to use NCCL.
Task GpuSum::take_turn(Call& call, Phase phase, bool finite) {
  const std::size_t digit = group_.ranks().digit;
  records_[digit] = {digit == 0 ? group_.numbered_++ : 0, finite ? 1U : 0U};
  co_await gather_records(call, group_.dimension_, phase,
                          {std::as_writable_bytes(std::span(records_)), sizeof(Record)});
  co_await group_.turns_.take(call, records_.front().number);
}

void GpuSum::use_turn(FunctionRef<void()> work) {
  try {
    work();
  } catch (const Error& error) {
    group_.engine_.tell_others(error.status(), error.what());
    throw;
  }
  group_.turns_.pass();
}

/// Waits for the GPU in step 0 or 1 of the call. If the call fails meanwhile, a rank may be missing, for which NCCL
/// would wait for ever.
Task GpuSum::finish(Call& call, std::size_t step) {
  call.at("NCCL", step, 2);
  work_.expect();
  try {
    co_await work_.ended().raised(call);
  } catch (...) {
    group_.nccl_.abort();
    work_.synchronise();
    throw;
  }
}

}  // namespace gossamer
