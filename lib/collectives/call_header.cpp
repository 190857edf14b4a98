#include "lib/collectives/call_header.hpp"

#include <algorithm>
#include <array>

#include "base/philox.hpp"
#include "lib/engine/data_error.hpp"

namespace gossamer {
namespace {

bool is_outer_step(const CallHeader& header) noexcept {
  return !header.flushes && (header.op == Op::mean_of_models || header.op == Op::mean_of_changes);
}

bool is_same_call(const CallHeader& a, const CallHeader& b) noexcept {
  if (a.kind != b.kind || is_mean(a.op) != is_mean(b.op) || a.reduction != b.reduction) return false;
  if (a.kind == CallHeader::Kind::unregistered_all_reduce && a.step != b.step) return false;
  if (a.argument != b.argument && !a.has_other_owner && !b.has_other_owner) return false;
  const bool is_same_op = a.op == b.op && a.is_isotropic == b.is_isotropic;
  if (is_same_op && a.by_nccl == b.by_nccl && a.flushes == b.flushes && a.dtype == b.dtype) return true;
  // A rank whose data are refused cannot tell who would have summed them.
  if (a.refusal != 0 || b.refusal != 0) return true;
  // If one rank makes its first exchange and another rank a later one, their steps tell the user more.
  return is_outer_step(a) && is_outer_step(b) && a.step != b.step;
}

std::string_view values_of(const CallHeader& header) noexcept {
  if (header.op == Op::mean_of_models) return " of models, the first";
  if (header.is_isotropic) return " of models' changes under outer=iso or outer=adaptive";
  if (header.op == Op::mean_of_changes) return " of models' changes";
  return header.by_nccl ? " of device memory" : "";
}

std::string_view operation_of(const CallHeader& header) noexcept {
  if (header.reduction == Reduction::minimum || header.reduction == Reduction::minimum_of_integers) return " (minimum)";
  if (header.reduction == Reduction::maximum || header.reduction == Reduction::maximum_of_integers) return " (maximum)";
  return is_mean(header.op) ? " (mean)" : " (sum)";
}

}  // namespace

std::string_view name_of(DType dtype, Reduction reduction) noexcept {
  if (!is_of_integers(reduction)) return name_of(dtype);
  return size_of(dtype) == sizeof(std::int32_t) ? "int32" : "int64";
}

CallHeader CallHeader::of_unregistered(Reduction reduction, const Shape& shape, std::string_view codec) noexcept {
  const std::uint64_t count = shape.count();
  const std::uint64_t hash = fnv1a(codec.data(), codec.size(), count);
  CallHeader header{.kind = Kind::unregistered_all_reduce,
                    .reduction = reduction,
                    .argument = static_cast<std::int32_t>(std::min<std::uint64_t>(count, INT32_MAX)),
                    .step = static_cast<std::uint32_t>(hash ^ hash >> 32)};
  header.dtype = static_cast<std::uint8_t>(shape.dtype) & 3U;
  return header;
}

std::string CallHeader::describe() const {
  const std::string_view name = name_of(kind);
  const std::string_view operation = operation_of(*this);
  if (reduction == Reduction::bucket) {
    return sentence(of_arrays ? "goss_allreduce_arrays" : "goss_average", " with a list of ", argument);
  }
  if (kind == Kind::all_reduce) {
    const std::string layout = argument == 0 || has_other_owner ? "" : sentence(" of the set of tensors ", argument);
    return sentence(name, operation, values_of(*this), layout, flushes ? " in a flush" : "");
  }
  if (kind == Kind::unregistered_all_reduce) {
    return sentence(name, operation, " of ", argument, " ", name_of(static_cast<DType>(dtype), reduction),
                    is_exact(reduction) ? "" : sentence(" with the codec of hash ", step));
  }
  if (kind == Kind::reduce_scatter) return sentence(name, operation);
  if (kind == Kind::gossip) return sentence(name, ", round ", step, flushes ? ", as a flush" : "");
  return kind == Kind::broadcast ? sentence(name, " from rank ", argument) : std::string(name);
}

std::string_view name_of(CallHeader::Kind kind) noexcept {
  constexpr std::array<std::string_view, 16> kNames = {"all-reduce",
                                                       "broadcast",
                                                       "gossip",
                                                       "all-reduce",
                                                       "reduce-scatter",
                                                       "all-gather",
                                                       "barrier",
                                                       "registration of tensors",
                                                       "registration of a sharded tensor",
                                                       "goss_alloc",
                                                       "goss_comm_broadcast",
                                                       "goss_comm_allgather",
                                                       "goss_comm_report, or goss_comm_destroy under report=",
                                                       "goss_pool_create",
                                                       "goss_pool_load",
                                                       "the first goss_mix"};
  const auto index = static_cast<std::size_t>(kind);
  return index < kNames.size() ? kNames[index] : "an unknown call";
}

void expect_same_call(std::string_view tensor, const CallHeader& theirs, const CallHeader& mine) {
  if (theirs.reduction == Reduction::bucket && mine.reduction == Reduction::bucket) {
    if (is_same_average(theirs, mine)) return;
    throw DataError(Status::mismatch, "the ranks list different tensors");  // The Average finds out how they differ.
  }
  if (is_same_call(theirs, mine)) {
    const std::string_view unit = mine.kind == CallHeader::Kind::gossip ? "gossip round" : "call";
    return expect_same_step(tensor, unit, {theirs.rank, theirs.step}, {mine.rank, mine.step});
  }
  if (tensor.empty()) {
    fail(Status::mismatch, "rank ", theirs.rank, " calls ", theirs.describe(), ", rank ", mine.rank, " ",
         mine.describe());
  }
  fail(Status::mismatch, "on '", tensor, "' rank ", theirs.rank, " calls ", theirs.describe(), " while rank ",
       mine.rank, " calls ", mine.describe());
}

}  // namespace gossamer
