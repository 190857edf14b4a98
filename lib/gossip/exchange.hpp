#pragma once

#include <deque>
#include <optional>
#include <vector>

#include "lib/engine/buffer.hpp"
#include "lib/engine/call.hpp"
#include "lib/gossip/mixer.hpp"

namespace gossamer {

/// The buffers and transfers with which a tensor's gossip rounds exchange messages: for a few messages at a time to and
/// from each neighbour. They grow with the neighbourhood.
class MessageSlots {
 public:
  /// The slots serve rounds of this mixer.
  MessageSlots(Engine& engine, const Mixer& mixer);

  /// The messages of one round, between the mixer's begin() and end(): sends `note` and what the mixer encodes to all
  /// out-neighbours, and gives the mixer the notes and messages of all in-neighbours. If this rank's model or an
  /// in-neighbour's has NaN or Inf, as their notes say, the mixer is told not to apply the round. If a neighbour fails
  /// and the communicator goes on (on_failure=continue), the round goes on without the messages of that neighbour that
  /// have not come when this rank hears of the failure. An error ends the team.
  Task exchange(Call& call, const Neighbourhood& around, Mixer& mixer, Note note);

  /// A rank whose model keeps the round from being applied.
  struct Culprit {
    int rank = 0;
    Status status = Status::numeric;  ///< numeric: NaN or Inf; else the model cannot be read
  };
  /// After a round: this rank or an in-neighbour, if one of them is a culprit.
  [[nodiscard]] std::optional<Culprit> culprit() const noexcept { return culprit_; }
  [[nodiscard]] std::size_t memory_bytes() const noexcept;

 private:
  /// What one message of a round takes.
  struct Slot {
    std::deque<MessageBuffer> arrived;  ///< one for each in-neighbour
    std::deque<MessageBuffer> own;      ///< one; if Mixer::same_for_all() is false, one for each out-neighbour
    std::deque<Flight> receives;        ///< one for each in-neighbour
    std::deque<Flight> sends;           ///< one for each out-neighbour
  };
  class Round;

  Slot& slot_of(std::size_t message) noexcept { return slots_[message % slots_.size()]; }
  void make_room(std::size_t in, std::size_t out);
  void give_up(Flight& flight, MessageBuffer& buffer);
  void give_up_all() noexcept;

  Engine& engine_;
  std::size_t capacity_;  // bytes of a message
  bool same_for_all_;     // see Mixer::same_for_all()
  std::vector<Slot> slots_;
  // Of the round under way, by in-neighbour.
  std::vector<Bytes> payloads_;
  std::vector<Note> notes_;
  std::vector<char> failed_;
  std::optional<Culprit> culprit_;
};

}  // namespace gossamer
