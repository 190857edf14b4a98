#pragma once

#include <cstddef>
#include <map>
#include <memory_resource>
#include <tuple>

#include "base/sum_limits.hpp"
#include "lib/engine/flight.hpp"

namespace gossamer {

/// Decides which parts of all-reduces begin first. A network carries messages in the order in which it gets them: so
/// only few parts are under way at a time, with 1 to 4 MB on the wire, and the others wait, where more urgent ones
/// overtake them. A part that has begun is never held up.
///
/// Ranks may have different priorities, and even with the same ones do not begin quite the same parts. So a part also
/// begins when its first message arrives, since another rank has then begun it. Where that rank is no neighbour, more
/// parts begin when the network is silent. And no part waits longer than `patience`, so that no call times out.
///
/// Between far hosts more has to be under way: bandwidth times delay. A part whose messages wait for nothing but each
/// other takes half a round trip for each. As long as parts take less than twice that time, more of them go at once.
///
/// For the driving thread.
class Schedule {
 public:
  class Beginning;
  class Part;
  /// The most urgent part is the first. Among equals the last number, which counts the parts, keeps their order.
  using Waiting = std::pmr::map<std::tuple<std::int64_t, std::uint32_t, std::uint64_t>, Part*>;

  /// A part's messages that wait for each other.
  struct Messages {
    std::size_t bytes = 0;  ///< of each
    std::size_t count = 1;
  };

  /// One part after another of a call. Must not move.
  class Part {
   public:
    explicit Part(Engine& engine) noexcept : engine_(engine) {}
    ~Part() { end(); }
    Part(Part&&) = delete;

    /// Ends the part before, if there is one. `co_await` then returns when the next one may begin. `first`: the receive
    /// of its first message, which is under way.
    [[nodiscard]] Beginning begin(Messages messages, const Call& call, Flight& first);
    /// Says that the last part has ended, or that the call has been given up.
    void end() noexcept;

   private:
    friend class Schedule;
    enum class State { idle, waiting, under_way };

    Engine& engine_;
    State state_ = State::idle;
    std::uint32_t bytes_ = 0;     // of a message
    std::uint32_t messages_ = 1;  // that wait for each other
    Waiting::iterator place_{};   // while it waits
    Wait* wait_ = nullptr;        // of the coroutine that is to begin the part
    Clock::time_point since_;     // when its present state began
  };

  /// What begin() returns.
  class Beginning {
   public:
    Beginning(Part& part, Flight& first, const Call& call) noexcept : part_(part), arrival_(first.outcome(call)) {}

    [[nodiscard]] bool await_ready() const noexcept {
      return part_.state_ == Part::State::under_way || arrival_.await_ready();
    }
    void await_suspend(std::coroutine_handle<> waiter) noexcept {
      part_.wait_ = &arrival_;
      arrival_.await_suspend(waiter);
    }
    /// Throws if the communicator or the sender has failed.
    void await_resume();

   private:
    Part& part_;
    TolerantWait arrival_;
  };

  explicit Schedule(Clock::duration patience);

  /// To be called every few milliseconds. `silent`: no message has moved since the last time.
  void check(Clock::time_point now, bool silent) noexcept;
  [[nodiscard]] bool has_waiting_parts() const noexcept { return !waiting_.empty(); }
  /// To be called before the first part.
  void set_round_trip(Clock::duration to_neighbours) noexcept { round_trip_ = to_neighbours; }
  [[nodiscard]] Clock::duration round_trip() const noexcept { return round_trip_; }
  /// Whether messages take so long that a call needs more parts under way than the processor does.
  [[nodiscard]] bool is_far() const noexcept;

  /// Whether a call may copy so many bytes in order to save a latency: as long as all such copies together take the
  /// processor a small part of that time.
  [[nodiscard]] bool may_copy(std::size_t bytes) const noexcept;
  void add_copy(std::size_t bytes) noexcept { copied_ += bytes; }
  void remove_copy(std::size_t bytes) noexcept { copied_ -= bytes; }

 private:
  void begin(Part& part) noexcept;
  void finish(const Part& part) noexcept;
  void begin_most_urgent(std::uint32_t bytes_under_way) noexcept;

  Clock::duration patience_;
  std::pmr::unsynchronized_pool_resource nodes_;  // Calls allocate nothing once this pool has grown.
  Waiting waiting_{&nodes_};
  std::uint64_t arrivals_ = 0;
  std::uint32_t limit_;          // for bytes under way
  std::uint32_t under_way_ = 0;  // bytes
  std::size_t copied_ = 0;       // bytes
  Clock::duration round_trip_{};
  Clock::time_point last_message_{};  // or the last time that nothing waited
};

}  // namespace gossamer
