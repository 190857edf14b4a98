#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "compress/codec.hpp"
#include "lib/gossip/memory.hpp"
#include "topology/topology.hpp"

namespace gossamer {

/// The first 16 bytes that a rank sends to each out-neighbour in a round.
struct Note {
  enum Flag : std::uint32_t {
    nonfinite = 1,  ///< the sender's model has NaN or Inf: no values follow, and no receiver applies the round
    grew = 2,       ///< some rank's disagreement has grown during the last window of rounds, see StepSize
    // With `nonfinite`: the sender's data cannot even be read, and its call has ended with this status.
    unsupported = 4,
    argument = 8,
    may_rise = 16,  ///< all ranks that the sender has heard of could take a larger step size, see StepSize
  };
  static constexpr std::uint32_t kFlushes = 1;  ///< This bit of `method` is inverted in a flush.

  std::uint32_t method = 0;  ///< hash of what neighbours must have in common: method, graph, outer optimiser
  std::uint32_t flags : 5 = 0;
  std::uint32_t round : 27 = 0;  ///< rounds that the sender's state has seen before this one
  double weight = 1;             ///< the sender's push-sum weight
};

/// What a round of gossip works on.
struct GossipRound {
  const Neighbourhood& around;
  Chunk data;           ///< this rank's model: in the tensor's own type if the method mixes in that, else in float32
  StepContext context;  ///< for the codec; `ranks` is 1, as each rank's values are compressed on their own
  bool finite = true;   ///< false: the model has NaN or Inf, and encode() is not called
};

/// A gossip method at work on one tensor: writes the messages to the neighbours and mixes the neighbours' messages into
/// the model.
///
/// In a round come begin(), write_note(), then encode() and receive() for each message, and end(); read_notes() comes
/// before the first receive(). Neighbours are numbered by their order in the round's Neighbourhood. One thread at a
/// time. An override of begin(), read_notes() or neighbour_failed() first calls the function of its base class.
class Mixer {
 public:
  static constexpr std::size_t kAhead = 4;

  virtual ~Mixer() = default;

  /// Messages to each out-neighbour in a round; the same number on all ranks.
  [[nodiscard]] virtual std::size_t messages() const noexcept = 0;
  /// Most bytes of one message.
  [[nodiscard]] virtual std::size_t capacity() const noexcept = 0;
  /// How many messages are encoded before the first of them is received, 1 to kAhead. 1 if each message depends on the
  /// messages received before.
  [[nodiscard]] virtual std::size_t ahead() const noexcept { return kAhead; }
  /// True: all out-neighbours get the same messages. False: encode() is called for each out-neighbour, after turn_to().
  [[nodiscard]] virtual bool same_for_all() const noexcept { return true; }

  virtual void begin(const GossipRound& round) {
    round_ = &round;
    applied_ = false;
    failed_.assign(round.around.in.size(), 0);
  }
  /// Adds the method's flags and weight to the note, which goes to all out-neighbours.
  virtual void write_note(Note& /*note*/) const {}
  /// The next encode() is for this out-neighbour.
  virtual void turn_to(std::size_t /*neighbour*/) noexcept {}
  /// Returns message number `message`; the numbers ascend. The message lies in `slot`, which has capacity() bytes, or
  /// in other memory that stays unchanged until receive() is called with the same number.
  virtual Bytes encode(std::size_t message, MutableBytes slot) = 0;
  /// The notes of all in-neighbours. `applied` is false if this rank's or an in-neighbour's model has NaN or Inf: then
  /// the round must leave the model as it is, but still update what the ranks know of each other.
  virtual void read_notes(std::span<const Note> notes, bool applied) {
    notes_.assign(notes.begin(), notes.end());
    applied_ = applied;
  }
  /// An in-neighbour has failed, and those of its messages that receive() has not had will not come. This rank's own
  /// values take the place of the missing ones, so that weights keep their sum. Called before read_notes() if not even
  /// the neighbour's note has come; read_notes() then gets a note of weight 0. Only for methods that survive failures.
  virtual void neighbour_failed(std::size_t neighbour) { failed_[neighbour] = 1; }
  /// Message number `message` of each in-neighbour; empty from one whose model has NaN or Inf, or that has failed.
  virtual void receive(std::size_t message, std::span<const Bytes> payloads) = 0;
  virtual void end() {}

  /// Whether the model is finite after end(), if the method has looked at all values on the way. Empty: not looked at.
  [[nodiscard]] virtual std::optional<bool> result_finite() const noexcept { return std::nullopt; }

  // Some methods have all ranks agree on one number, once.
  /// This rank's proposal for the number, if all ranks are to agree on it in this round: asked between the last
  /// receive() and end(), and answered by all ranks or by none. Before the first round: empty if no round will need it.
  [[nodiscard]] virtual std::optional<float> proposal() const { return std::nullopt; }
  /// The proposals of all ranks, in the same order everywhere.
  virtual void settle(std::span<const float> /*proposals*/) {}

  /// This rank's push-sum weight; 1 for methods without weights.
  [[nodiscard]] virtual double weight() const noexcept { return 1; }
  /// Push-sum weight that went to another rank and has not come back; below 0 if more came than went. Empty for methods
  /// without weights.
  [[nodiscard]] virtual std::optional<double> given_to(int /*rank*/) const noexcept { return std::nullopt; }

  /// The method's part of the text of goss_comm_describe; may be empty.
  [[nodiscard]] virtual std::string describe() const { return {}; }
  /// Why the method may fail with the tensor's codec, and the cure; mostly empty. The same on all ranks.
  [[nodiscard]] virtual std::string warning() const { return {}; }
  /// The memory that outlives rounds and goes into `goss_tensor_save`: always the same arrays.
  [[nodiscard]] virtual std::vector<Memory> state() { return {}; }
  /// Whether state() has what the codec has learnt from each neighbour.
  [[nodiscard]] virtual bool learns_from_neighbours() const noexcept { return false; }
  [[nodiscard]] virtual std::size_t memory_bytes() const noexcept { return 0; }

 protected:
  [[nodiscard]] const GossipRound& round() const noexcept { return *round_; }
  /// Whether the round may change the model; false until the neighbours' notes are read.
  [[nodiscard]] bool applied() const noexcept { return applied_; }
  [[nodiscard]] bool has_failed(std::size_t neighbour) const noexcept { return failed_[neighbour] != 0; }
  /// Whether an in-neighbour's model has NaN or Inf, so that this neighbour sends nothing in the round.
  [[nodiscard]] bool is_silent(std::size_t j) const noexcept { return (notes_[j].flags & Note::nonfinite) != 0; }

 private:
  const GossipRound* round_ = nullptr;
  bool applied_ = false;
  std::vector<Note> notes_;
  std::vector<char> failed_;
};

}  // namespace gossamer
