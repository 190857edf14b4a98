#pragma once

#include <deque>
#include <span>
#include <vector>

#include "base/function_ref.hpp"
#include "lib/engine/buffer.hpp"
#include "lib/engine/call.hpp"

namespace gossamer {

/// Runs two tasks of a call at the same time, and throws when both have ended. A failure of one task ends the other.
Task side_by_side(Call& call, Task first, Task second);
/// The same for any number of tasks, which the function takes. Throws the failure of the first task that has failed.
Task side_by_side(Call& call, std::span<Task> tasks);

/// Sends rows of messages straight to some ranks, and receives rows of messages from some ranks. All rows advance
/// together: first come the first messages of all rows, then the second messages, and so on. The exchange never looks
/// into a message.
class DirectExchange {
 public:
  /// The messages to or from one rank.
  struct Row {
    int peer = 0;
    std::size_t messages = 0;
    std::size_t slot_bytes = 0;  ///< Each message needs so much of the exchange's memory.
  };
  struct Work {
    /// Returns the bytes of a message. They may lie in the slot, or in the slot of an earlier row's message.
    FunctionRef<Bytes(std::size_t row, std::size_t message, MutableBytes slot)> make;
    /// Returns the memory into which a message is received. If the function is empty, that is a slot.
    FunctionRef<MutableBytes(std::size_t row, std::size_t message)> landing;
    /// Gets the messages with this number, by row. A row that has ended has no bytes.
    FunctionRef<void(std::size_t message, std::span<const Bytes> arrived)> take;
  };

  /// `call` must outlive this object.
  explicit DirectExchange(Call& call) : call_(call) {}

  /// The caller fills the rows before run(). Each peer has one row at most in each direction.
  std::vector<Row> outgoing;
  std::vector<Row> incoming;

  /// `phase` is that of a reduce-scatter or of an all-gather. The functions of `work` must outlive the coroutine.
  Task run(Phase phase, Work work);

  [[nodiscard]] std::size_t memory_bytes() const noexcept { return memory_.bytes().size(); }
  [[nodiscard]] CoroutineHome& home() noexcept { return call_; }

 private:
  /// A lane carries every depth()th message of a row.
  struct Lane {
    explicit Lane(Engine& engine) noexcept : flight(engine, true) {}
    Flight flight;
    MutableBytes memory;
  };

  [[nodiscard]] std::size_t depth() const noexcept;
  [[nodiscard]] Lane& lane(std::deque<Lane>& lanes, std::size_t row, std::size_t message) const noexcept {
    return lanes[row * depth() + message % depth()];
  }
  void make_lanes();
  Task send_all(Phase phase, Work work);
  Task receive_all(Phase phase, Work work);

  Call& call_;
  MessageBuffer memory_;
  std::deque<Lane> sends_;
  std::deque<Lane> receives_;
  std::vector<Bytes> arrived_;
};

}  // namespace gossamer
