// Between far hosts an all-reduce that is like the last one does not wait until the ranks have compared their calls.
#include "lib/tensor/early_sum.hpp"

#include "lib/tensor/tensor.hpp"

namespace gossamer {

bool EarlySum::suits(const World& world, const Summation& sum, const TensorMemory& memory) noexcept {
  const bool by_messages = world.board == nullptr && world.all_dimensions == nullptr && !world.dimensions.empty() &&
                           world.dimensions.front().summed_by == SummedBy::messages;
  const bool is_registered = !world.shown_bytes.has_value();
  const bool needs_records = sum.chooses() || sum.shown_bytes() > 0;
  // That second moments have been given is no part of a codec's state.
  return by_messages && is_registered && !needs_records &&
         dynamic_cast<TakesSecondMoments*>(&memory.codec()) == nullptr;
}

std::size_t EarlySum::bytes_for(Bytes data, const TensorMemory& memory) noexcept {
  return data.size() + std::span(memory.residual).size_bytes() + memory.codec().state().size_bytes();
}

EarlySum::EarlySum(Call& call, MutableBytes data, TensorMemory& memory)
    : call_(call),
      parts_{data, std::as_writable_bytes(std::span(memory.residual)), std::as_writable_bytes(memory.codec().state())},
      copy_(bytes_for(data, memory)) {
  ByteWriter writer(copy_.bytes());
  for (const Bytes part : parts_) writer.put_bytes(part);
  call_.engine.schedule().add_copy(copy_.bytes().size());
}

void EarlySum::drop_copy() noexcept {
  call_.engine.schedule().remove_copy(copy_.bytes().size());
  copy_ = Buffer();
}

void EarlySum::start(Task sum) {
  sum_ = std::move(sum);
  sum_.start();
}

Task EarlySum::keep() {
  drop_copy();
  co_await sum_.joined();
}

Task EarlySum::undo() {
  std::exception_ptr failure;
  try {
    co_await sum_.joined();
  } catch (const Error& error) {
    if (error.status() != Status::numeric) failure = std::current_exception();
  }
  ByteReader reader(copy_.bytes());
  for (const MutableBytes part : parts_) std::ranges::copy(reader.take(part.size()), part.begin());
  if (failure) std::rethrow_exception(failure);
}

// ---- A tensor's part -----------------------------------------------------------------------------------------------

/// Each rank decides for itself. All that do begin early make the same sum: the one that follows their last.
bool Tensor::begins_early(const Agreement& mine, const std::byte* data) const noexcept {
  const bool as_last_time = last_sum_ && last_sum_->op == mine.op && last_sum_->step + 1 == mine.step;
  const bool has_news = mine.finite == 0 || refusal_ || heir_ || begins_anew_;
  return as_last_time && !has_news && !device_data_finite_ &&
         world_.engine.schedule().may_copy(EarlySum::bytes_for({data, shape_.bytes()}, memory_));
}

/// As agree(), but the sum may be made meanwhile: `summed` says so. If the ranks' records call it off, all make it to
/// its end, so that none of its messages is left, and undo it.
Task Tensor::agree_while_summing(Agreement mine, std::byte* data, double mean, bool& summed) {
  std::optional<EarlySum> early;
  if (begins_early(mine, data)) early.emplace(call_, MutableBytes(data, shape_.bytes()), memory_);
  last_sum_.reset();
  Agreement told = mine;
  if (early) told.op |= Agreement::kEarly;
  Task comparison = compare(told);
  comparison.start();
  if (early) early->start(sum_->run(call_, data, mean, sum_context()));
  std::exception_ptr error;
  bool all_go_on = true;
  try {
    co_await comparison.joined();
  } catch (const DataError&) {
    error = std::current_exception();
  } catch (const Error& failure) {
    error = std::current_exception();
    all_go_on = failure.status() == Status::numeric;
    world_.engine.tell_others(failure.status(), failure.what());  // which ends the sum
  }
  const bool called_off = error || agreement_.begins_anew();
  if (called_off && early) co_await early->undo();
  if (called_off && !early && all_go_on && agreement_.any_early()) co_await sum_in_vain(mean);
  if (error) std::rethrow_exception(error);
  follow_agreement(mine);
  last_sum_ = mine;
  summed = early && !called_off;
  if (summed) co_await early->keep();
  if (called_off && !device_data_finite_) static_cast<void>(sum_->can_take(data));  // whose findings a sum uses up
}

/// Adds zeros to the sum that other ranks have begun.
Task Tensor::sum_in_vain(double mean) {
  std::vector<std::byte> zeros(shape_.bytes());
  EarlySum sum(call_, {}, memory_);
  static_cast<void>(sum_->can_take(zeros.data()));
  sum.start(sum_->run(call_, zeros.data(), mean, sum_context()));
  co_await sum.undo();
}

}  // namespace gossamer
