#include "lib/plan/speculative_sum.hpp"

namespace gossamer {

std::size_t SpeculativeSum::bytes_for(Bytes data, const TensorState& state) noexcept {
  return data.size() + std::span(state.residual).size_bytes() + state.codec().state().size_bytes();
}

SpeculativeSum::SpeculativeSum(Call& call, MutableBytes data, TensorState& state)
    : call_(call),
      parts_{data, std::as_writable_bytes(std::span(state.residual)), std::as_writable_bytes(state.codec().state())},
      copy_(bytes_for(data, state)) {
  ByteWriter writer(copy_.bytes());
  for (const Bytes part : parts_) writer.put_bytes(part);
  call_.engine.schedule().add_copy(copy_.bytes().size());
}

void SpeculativeSum::drop_copy() noexcept {
  call_.engine.schedule().remove_copy(copy_.bytes().size());
  copy_ = Buffer();
}

void SpeculativeSum::start(Task sum) {
  sum_ = std::move(sum);
  sum_.start();
}

Task SpeculativeSum::keep() {
  drop_copy();
  co_await sum_.joined();
}

Task SpeculativeSum::undo() {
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

}  // namespace gossamer
