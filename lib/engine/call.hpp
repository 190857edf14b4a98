#pragma once

#include <string>
#include <string_view>

#include "base/task.hpp"
#include "lib/engine/engine.hpp"
#include "lib/engine/tag.hpp"

namespace gossamer {

/// Where the time of calls went, in seconds.
struct TimeSplit {
  double total = 0;
  double encode = 0;
  double reduce = 0;
  double decode = 0;
  double device = 0;  ///< a device works on the tensor, and the processor does not

  void operator+=(const TimeSplit& other) noexcept {
    total += other.total;
    encode += other.encode;
    reduce += other.reduce;
    decode += other.decode;
    device += other.device;
  }
};

/// Adds its own lifetime to a total.
class Stopwatch {
 public:
  explicit Stopwatch(double& seconds) noexcept : seconds_(seconds), start_(Clock::now()) {}
  ~Stopwatch() { seconds_ += seconds_since(start_); }
  Stopwatch(Stopwatch&&) = delete;

 private:
  double& seconds_;
  Clock::time_point start_;
};

/// Which all-reduce goes first: that of the larger priority, and of equal ones that of the smaller number.
struct Urgency {
  int priority = 0;
  std::uint32_t number = 0;
};

/// The ranks without which a call cannot succeed.
enum class Needs { all_ranks, neighbours };

/// What the coroutines of one call share: the home of their frames, the tag of their messages, the traffic and the time
/// they took, and the words for what the call is doing when it fails. Reused by a tensor's next call.
class Call : public CoroutineHome {
 public:
  /// `name`: of the tensor; empty: of none.
  Call(Engine& engine_of_call, std::string name)
      : engine(engine_of_call), urgency{.number = engine_of_call.next_number()}, name_(std::move(name)) {}

  /// Before each call.
  void begin(std::string_view operation, Tag call_tag, Needs needs = Needs::all_ranks) noexcept {
    operation_ = operation;
    needs_ = needs;
    awaits_ranks_ = true;
    begun_ = Clock::now();
    tag = call_tag;
    traffic = {};
    time = {};
  }
  /// Adds the traffic and the time of a call that was part of this one, whose total this one measures itself.
  void add(const Call& part) noexcept {
    traffic += part.traffic;
    const double own_total = time.total;
    time += part.time;
    time.total = own_total;
  }
  /// Says what the call is about to wait for: step `step`, from 0, of `steps` in a phase.
  void at(std::string_view phase, std::size_t step, std::size_t steps) noexcept {
    phase_ = phase;
    step_ = step;
    steps_ = steps;
  }
  /// `co_await` does a codec's work on so many values, perhaps on another thread. See WorkBatch.
  WorkBatch::Work compute(std::size_t values, FunctionRef<void()> work) const noexcept {
    return {engine.batch_for(values), *this, values, work};
  }
  /// Says that all ranks that the call needs have made it, too.
  void all_joined() noexcept { awaits_ranks_ = false; }
  /// True until all_joined(): a timeout may mean that a rank is in another call.
  [[nodiscard]] bool awaits_ranks() const noexcept { return awaits_ranks_; }
  [[nodiscard]] Clock::time_point begun() const noexcept { return begun_; }
  [[nodiscard]] bool needs_all_ranks() const noexcept { return needs_ == Needs::all_ranks; }

  [[nodiscard]] const std::string& name() const noexcept { return name_; }
  /// "all-reduce of 'w'"
  [[nodiscard]] std::string title() const {
    return name_.empty() ? std::string(operation_) : sentence(operation_, " of '", name_, "'");
  }
  /// "all-reduce of 'w', reduce-scatter step 2 of 3"
  [[nodiscard]] std::string describe() const {
    return sentence(title(), ", ", phase_, " step ", step_ + 1, " of ", steps_);
  }

  Engine& engine;
  Tag tag;
  Urgency urgency;  ///< of a tensor's calls, which have the tensor's number
  Traffic traffic;
  TimeSplit time;

 private:
  std::string name_;
  std::string_view operation_ = "call";
  Needs needs_ = Needs::all_ranks;
  bool awaits_ranks_ = true;
  Clock::time_point begun_{};
  std::string_view phase_ = "start";
  std::size_t step_ = 0;
  std::size_t steps_ = 1;
};

}  // namespace gossamer
