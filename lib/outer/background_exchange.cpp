#include "lib/outer/background_exchange.hpp"

#include <utility>

#include "lib/engine/data_error.hpp"

namespace gossamer {

void BackgroundExchange::start(Task exchange, const Call& counter) {
  uncounted_ = &counter;
  under_way_.emplace(run(home_, std::move(exchange))).start();
}

Task BackgroundExchange::run(CoroutineHome& /*home*/, Task exchange) {
  Engine& engine = *team_.engine;
  engine.hold();
  try {
    co_await exchange;
  } catch (const Error& error) {
    failure_ = std::current_exception();
    if (!is_about_data(error)) engine.tell_others_of_exception();
  } catch (...) {
    failure_ = std::current_exception();
    engine.tell_others_of_exception();
  }
  engine.release();
}

Task BackgroundExchange::join(CoroutineHome& /*home*/) {
  if (!under_way_) co_return;
  co_await under_way_->joined();
  under_way_.reset();
}

Task BackgroundExchange::arrive(Call& call) {
  co_await join(call);
  if (uncounted_ != nullptr) call.add(*std::exchange(uncounted_, nullptr));
}

void BackgroundExchange::wait() {
  const std::lock_guard lock(waiting_);
  if (!under_way_) return;
  const TimeBlocked::Span blocked(team_.observations->blocked);
  CoroutineHome home;  // The driving thread may be making frames in any other home.
  team_.engine->run(home, join(home));
}

}  // namespace gossamer
