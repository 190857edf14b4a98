#pragma once

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <optional>
#include <utility>
#include <vector>

/// Runs the library's members under faults, in one thread and in virtual time. See docs/contributing/membership.md.
namespace gossamer::faults {

using Time = std::chrono::nanoseconds;
using namespace std::chrono_literals;

inline double seconds_of(Time time) noexcept {
  return std::chrono::duration<double>(time).count();
}

/// SplitMix64. The standard's distributions would give other numbers under another compiler.
class Random {
 public:
  explicit Random(std::uint64_t seed) noexcept : state_(seed) { state_ = next(); }

  std::uint64_t next() noexcept {
    std::uint64_t bits = state_ += 0x9E3779B97F4A7C15;
    bits = (bits ^ bits >> 30) * 0xBF58476D1CE4E5B9;
    bits = (bits ^ bits >> 27) * 0x94D049BB133111EB;
    return bits ^ bits >> 31;
  }
  std::size_t below(std::size_t count) noexcept { return next() % count; }
  double fraction() noexcept { return static_cast<double>(next() >> 11) * 0x1p-53; }
  bool chance(double probability) noexcept { return fraction() < probability; }
  Time up_to(Time most) noexcept { return Time(below(static_cast<std::size_t>(most.count()) + 1)); }
  /// Each order of magnitude is equally likely.
  Time between(Time least, Time most) noexcept {
    return std::chrono::round<Time>(least * std::pow(seconds_of(most) / seconds_of(least), fraction()));
  }
  template <typename Value>
  Value one_of(std::initializer_list<Value> values) {
    return values.begin()[below(values.size())];
  }

 private:
  std::uint64_t state_;
};

/// Lets events happen in the order of their times. Events of the same time keep the order in which they were planned.
class Timeline {
 public:
  explicit Timeline(std::uint64_t seed) noexcept : random(seed) {}

  [[nodiscard]] Time now() const noexcept { return now_; }
  [[nodiscard]] std::uint64_t planned() const noexcept { return planned_; }
  void at(Time time, std::function<void()> happen) {
    events_.push_back({time, planned_++, std::move(happen)});
    std::push_heap(events_.begin(), events_.end(), IsLater());
  }
  void after(Time delay, std::function<void()> happen) { at(now_ + delay, std::move(happen)); }
  /// Lets the next event happen. There must be one.
  void advance() {
    std::pop_heap(events_.begin(), events_.end(), IsLater());
    const Event event = std::move(events_.back());
    events_.pop_back();
    now_ = event.time;
    event.happen();
  }

  Random random;  ///< It decides all that the plan leaves open.

 private:
  struct Event {
    Time time;
    std::uint64_t number;
    std::function<void()> happen;
  };
  struct IsLater {
    bool operator()(const Event& one, const Event& other) const noexcept {
      return one.time != other.time ? one.time > other.time : one.number > other.number;
    }
  };

  std::vector<Event> events_;  // A heap, with the next event in front.
  std::uint64_t planned_ = 0;
  Time now_{0};
};

}  // namespace gossamer::faults
