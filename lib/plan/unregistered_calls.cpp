#include "lib/plan/unregistered_calls.hpp"

namespace gossamer {

Task UnregisteredCalls::after_earlier_calls(Call& call, Task sum) {
  co_await turns_->take(call, number_);
  has_turn_ = true;
  try {
    co_await sum;
  } catch (...) {
    pass_turn();
    throw;
  }
  pass_turn();
}

}  // namespace gossamer
