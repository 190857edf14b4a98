#include "lib/engine/turns.hpp"

namespace gossamer {

Task Turns::take(Call& call, std::uint64_t number) {
  if (number == now_) co_return;
  Signal turn(call.engine);
  turn.expect();
  waiting_.emplace(number, &turn);
  call.at("waiting for its turn, call", now_, number);
  try {
    co_await turn.raised(call);
  } catch (...) {
    waiting_.erase(number);
    throw;
  }
}

void Turns::pass() {
  for (const auto& [number, turn] : waiting_) turn->restart();  // a timeout is for what does not move
  const auto next = waiting_.find(++now_);
  if (next == waiting_.end()) return;
  next->second->raise();
  waiting_.erase(next);
}

}  // namespace gossamer
