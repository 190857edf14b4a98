#include "lib/host/common_slots.hpp"

namespace gossamer {

Task CommonSlots::take_turn(Call& call, HostBoard& own) {
  co_await own.await_children(call);
  std::uint64_t number = own.is_root() ? numbered_++ : 0;
  co_await own.get_from_root(call, std::as_writable_bytes(std::span(&number, 1)));
  co_await turns_.take(call, number);
  co_await board_->await_earlier_calls(call);
}

}  // namespace gossamer
