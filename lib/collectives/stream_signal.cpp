#include "lib/collectives/stream_signal.hpp"

#include "base/error.hpp"

namespace gossamer {

void StreamSignal::expect() {
  stream_.mark();
  ended_.expect();
  watch(true);
}

Task StreamSignal::wait(Call& call) {
  expect();
  try {
    co_await ended_.raised(call);
  } catch (...) {
    synchronise();
    throw;
  }
}

void StreamSignal::synchronise() noexcept {
  try {
    stream_.synchronise();
  } catch (const Error&) {
    // The device has failed, and does nothing more.
  }
  watch(false);
}

bool StreamSignal::on_progress() {
  try {
    if (!stream_.has_reached_mark()) return false;
    ended_.raise();
  } catch (const Error& error) {
    engine_.tell_others(error.status(), error.what());
  }
  watch(false);
  return true;
}

void StreamSignal::watch(bool on) {
  if (on == watched_) return;
  watched_ = on;
  if (on) {
    engine_.add_handler(*this);
    clock_.begin();
  } else {
    engine_.remove_handler(*this);
    clock_.end();
  }
}

}  // namespace gossamer
