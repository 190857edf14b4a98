#include "lib/tensor/late_rounds.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "lib/plan/convert.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kBlock = 1024;  // elements; several passes over so many stay in the first-level cache
using BlockRoom = std::array<double, kBlock>;

/// The same elements of a model, of its copy and of a round's result.
struct Block {
  DType type;
  DType precision;  // of the result
  std::size_t first;
  std::size_t length;

  template <typename Span>
  [[nodiscard]] Span of(Span values, DType their_type) const noexcept {
    return values.subspan(first * size_of(their_type), length * size_of(their_type));
  }

  /// This block of `model` in `precision`: in place if the model has that type, and otherwise in `room`.
  MutableBytes precise(MutableBytes model, BlockRoom& room) const noexcept {
    if (type == precision) return of(model, type);
    const MutableBytes values = std::as_writable_bytes(std::span(room)).first(length * size_of(precision));
    convert_values(type, of(model, type), precision, values);
    return values;
  }

  void add_result(Bytes result, MutableBytes model) const noexcept {
    BlockRoom room;
    const MutableBytes values = precise(model, room);
    kernels::add_scaled(precision, values, of(result, precision), 1);
    if (type != precision) convert_values(precision, values, type, of(model, type));
  }

  void add_model(MutableBytes model, double factor, MutableBytes result) const noexcept {
    BlockRoom room;
    kernels::add_scaled(precision, of(result, precision), precise(model, room), factor);
  }
};

template <typename Work>
void by_blocks(const Shape& shape, DType precision, const Work& work) noexcept {
  const std::size_t count = shape.count();
  for (std::size_t first = 0; first < count; first += kBlock) {
    work(Block{shape.dtype, precision, first, std::min(kBlock, count - first)});
  }
}

}  // namespace

LateRounds::LateRounds(Plan& plan, std::unique_ptr<ModelExchange> rounds)
    : plan_(plan),
      rounds_(std::move(rounds)),
      bytes_of_rounds_(rounds_->memory_bytes()),
      precision_(CommonModel::precision_for(plan.shape().dtype)),
      copy_(plan.shape().bytes()),
      result_(plan.shape().count() * size_of(precision_)),
      round_call_(*plan.team().engine, plan.name()) {}

Task LateRounds::run(Call& call, const CallData& model, MixStep step) {
  co_await background_.arrive(call);
  bytes_of_rounds_ = rounds_->memory_bytes();
  const std::exception_ptr failure = background_.take_failure();
  plan_.team().expect_working();
  const GossipChoice& choice = plan_.team().gossip;
  const bool is_at_once = step.flushes || step.number < choice.every_from;
  const bool is_late = !is_at_once && choice.exchanges(step.number);
  if (!model.refusal) {  // Otherwise the data are not the model, and a later call applies the result.
    const Stopwatch watch(call.time.decode);
    apply_result({model.data, copy_.size()}, is_late);
  }
  // Ranks that are no neighbours of a NaN go on. So this rank makes the round that is due, even after a failure.
  if (is_at_once) {
    co_await rounds_->run(call, model, step);
    bytes_of_rounds_ = rounds_->memory_bytes();
  } else if (is_late) {
    const Stopwatch watch(call.time.encode);
    round_call_.begin("gossip", call.tag, Needs::neighbours);
    background_.start(make_round(round_call_, model.refusal, step), round_call_);
  }
  model.refusal.throw_if_any();
  if (failure) std::rethrow_exception(failure);
}

/// Adds the result to the model, and clears it. If a round follows, the same pass makes x' and −x' of the new model.
void LateRounds::apply_result(MutableBytes model, bool round_follows) noexcept {
  const MutableBytes copy(copy_);
  const MutableBytes result(result_);
  by_blocks(plan_.shape(), precision_, [&](const Block& block) {
    block.add_result(result, model);
    std::ranges::fill(block.of(result, precision_), std::byte{0});
    if (!round_follows) return;
    std::ranges::copy(block.of(model, block.type), block.of(copy, block.type).begin());
    block.add_model(model, -1, result);
  });
}

/// The call with a refusal has failed already, and has left the last result.
Task LateRounds::make_round(Call& call, DataRefusal refusal, MixStep step) {
  const CallData copy{copy_.data(), refusal};
  try {
    co_await rounds_->run(call, copy, step);
    by_blocks(plan_.shape(), precision_, [&](const Block& block) { block.add_model(copy_, 1, result_); });
  } catch (const Error& error) {
    if (!refusal) clear_result();
    if (!refusal || !is_about_data(error)) throw;
  }
}

void LateRounds::add_late_round(MutableBytes model) const noexcept {
  by_blocks(plan_.shape(), precision_, [&](const Block& block) { block.add_result(result_, model); });
}

void LateRounds::clear_result() noexcept {
  std::ranges::fill(result_, std::byte{0});
}

void LateRounds::forget_late_exchange() noexcept {
  clear_result();
  background_.take_failure();
}

GossipState LateRounds::state() {
  GossipState state = rounds_->state();
  state.memory.push_back({"late.round", Memory::Kind::own, result_, size_of(precision_), {0, plan_.shape().count()}});
  return state;
}

std::size_t LateRounds::memory_bytes() const noexcept {
  return bytes_of_rounds_ + copy_.size() + result_.size();
}

}  // namespace gossamer
