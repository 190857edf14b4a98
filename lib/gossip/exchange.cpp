#include "lib/gossip/exchange.hpp"

#include <algorithm>
#include <cmath>
#include <utility>

#include "lib/engine/data_error.hpp"

namespace gossamer {
namespace {

/// What the call of the rank that has sent this note returns. The note has the flag `nonfinite`.
Status status_of(const Note& note) noexcept {
  if ((note.flags & Note::unsupported) != 0) return Status::unsupported;
  return (note.flags & Note::argument) != 0 ? Status::argument : Status::numeric;
}

}  // namespace

MessageSlots::MessageSlots(Engine& engine, const Mixer& mixer)
    : engine_(engine),
      capacity_(mixer.capacity() + sizeof(Note)),
      same_for_all_(mixer.same_for_all()),
      slots_(mixer.ahead()) {}

void MessageSlots::make_room(std::size_t in, std::size_t out) {
  for (Slot& slot : slots_) {
    while (slot.receives.size() < in) {
      slot.receives.emplace_back(engine_);
      slot.arrived.emplace_back(engine_.memory(), capacity_);
    }
    while (slot.sends.size() < out) slot.sends.emplace_back(engine_);
    while (slot.own.size() < (same_for_all_ ? 1 : out)) slot.own.emplace_back(engine_.memory(), capacity_);
  }
  payloads_.resize(std::max(payloads_.size(), in));
  notes_.resize(std::max(notes_.size(), in));
  failed_.assign(in, 0);
}

/// The rounds go on, and so need another buffer in place of one that the endpoint may still use.
void MessageSlots::give_up(Flight& flight, MessageBuffer& buffer) {
  if (!flight.under_way() && !flight.has_failed()) return;
  flight.abandon();
  buffer = MessageBuffer(engine_.memory(), capacity_);
}

void MessageSlots::give_up_all() noexcept {
  for (Slot& slot : slots_) {
    for (Flight& flight : slot.receives) flight.abandon();
    for (Flight& flight : slot.sends) flight.abandon();
  }
}

std::size_t MessageSlots::memory_bytes() const noexcept {
  std::size_t buffers = 0;
  for (const Slot& slot : slots_) buffers += slot.own.size() + slot.arrived.size();
  return buffers * capacity_;
}

/// The round under way: run() and its steps. `j` is a neighbour's number in the neighbourhood.
class MessageSlots::Round {
 public:
  Round(MessageSlots& slots, Call& call, const Neighbourhood& around, Mixer& mixer, const Note& note)
      : slots_(slots), call_(call), around_(around), mixer_(mixer), note_(note) {
    slots.make_room(around.in.size(), around.out.size());
  }
  [[nodiscard]] CoroutineHome& home() noexcept { return call_; }

  Task run() {
    const std::size_t messages = mixer_.messages();
    const std::size_t ahead = mixer_.ahead();
    std::size_t posted = 0;
    std::size_t sent = 0;
    for (std::size_t message = 0; message < messages; ++message) {
      for (; posted < std::min(messages, message + ahead); ++posted) post_receives(posted);
      for (; sent < std::min(messages, message + ahead); ++sent) post_sends(sent);
      call_.at("gossip", message, messages);
      Slot& slot = slots_.slot_of(message);
      for (std::size_t j = 0; j < around_.in.size(); ++j) {
        if (failed(j)) continue;
        const std::optional<std::size_t> bytes = co_await slot.receives[j].outcome(call_);
        if (bytes) {
          arrived(message, j, *bytes);
        } else {
          neighbour_failed(j);
        }
      }
      if (message == 0) read_notes();
      // The message sent may be the model's own memory, which receive() changes.
      for (std::size_t j = 0; j < around_.out.size(); ++j) {
        const std::optional<std::size_t> bytes = co_await slot.sends[j].outcome(call_);
        if (!bytes) slots_.give_up(slot.sends[j], slot.own[slots_.same_for_all_ ? 0 : j]);
      }
      const Stopwatch watch(call_.time.reduce);
      mixer_.receive(message, std::span<const Bytes>(slots_.payloads_).first(around_.in.size()));
    }
  }

 private:
  /// Bytes before the mixer's part of a message: the first message of a round begins with the note.
  static std::size_t header(std::size_t message) noexcept { return message == 0 ? sizeof(Note) : 0; }
  [[nodiscard]] bool failed(std::size_t j) const noexcept { return slots_.failed_[j] != 0; }

  void post_receives(std::size_t message) {
    Slot& slot = slots_.slot_of(message);
    for (std::size_t j = 0; j < around_.in.size(); ++j) {
      if (failed(j)) continue;
      const int from = around_.in[j].rank;
      slot.receives[j].receive(from, call_.tag.from_rank(Phase::mix, from), slot.arrived[j].bytes());
    }
  }
  void post_sends(std::size_t message) {
    Slot& slot = slots_.slot_of(message);
    Bytes bytes;
    if (slots_.same_for_all_) bytes = compose(message, slot.own.front().bytes());
    for (std::size_t j = 0; j < around_.out.size(); ++j) {
      const int to = around_.out[j].rank;
      if (call_.engine.failed(to)) continue;
      if (!slots_.same_for_all_) {
        mixer_.turn_to(j);
        bytes = compose(message, slot.own[j].bytes());
      }
      slot.sends[j].send(to, call_.tag.from_rank(Phase::mix, call_.engine.rank()), bytes, call_.traffic);
    }
  }
  /// The message as it is sent: in `slot`, or wherever the mixer has it. A rank whose model has NaN or Inf sends its
  /// note and then empty messages, as many as the others send.
  Bytes compose(std::size_t message, MutableBytes slot) {
    const Stopwatch watch(call_.time.encode);
    const MutableBytes room = slot.subspan(header(message));
    Bytes payload;
    if ((note_.flags & Note::nonfinite) == 0) payload = mixer_.encode(message, room);
    // Where calls survive the failure of a receiver, a pending send may read the message after the call. So the message
    // must not lie in the model's memory.
    if (message > 0 && !call_.engine.survives()) return payload;
    if (message == 0) std::memcpy(slot.data(), &note_, sizeof(Note));
    if (payload.data() != room.data()) std::copy(payload.begin(), payload.end(), room.begin());
    return slot.first(header(message) + payload.size());
  }

  void arrived(std::size_t message, std::size_t j, std::size_t bytes) {
    call_.traffic.received += bytes;
    const Bytes whole = Bytes(slots_.slot_of(message).arrived[j].bytes()).first(bytes);
    if (bytes < header(message)) {
      fail(Status::corrupt, "rank ", around_.in[j].rank, " sent ", bytes, " bytes where a note of ", sizeof(Note),
           " bytes was expected");
    }
    if (message == 0) std::memcpy(&slots_.notes_[j], whole.data(), sizeof(Note));
    slots_.payloads_[j] = whole.subspan(header(message));
  }
  void neighbour_failed(std::size_t j) {
    slots_.failed_[j] = 1;
    slots_.notes_[j] = {.weight = 0};
    slots_.payloads_[j] = {};
    for (Slot& slot : slots_.slots_) slots_.give_up(slot.receives[j], slot.arrived[j]);
    mixer_.neighbour_failed(j);
  }
  /// When the first messages of all in-neighbours are there.
  void read_notes() {
    call_.all_joined();
    std::optional<Culprit>& culprit = slots_.culprit_;
    culprit.reset();
    if ((note_.flags & Note::nonfinite) != 0) culprit = {call_.engine.rank(), status_of(note_)};
    for (std::size_t j = 0; j < around_.in.size(); ++j) {
      if (failed(j)) continue;
      const int rank = around_.in[j].rank;
      const Note& theirs = slots_.notes_[j];
      if ((theirs.method ^ note_.method) == Note::kFlushes) {
        fail(Status::mismatch, "of the ranks ", rank, " and ", call_.engine.rank(), " only one flushes '", call_.name(),
             "', and the other makes a further step");
      }
      if (theirs.method != note_.method) {
        fail(Status::mismatch, "rank ", rank, " mixes '", call_.name(), "' in another way than rank ",
             call_.engine.rank());
      }
      expect_same_step(call_.name(), "gossip round", {rank, theirs.round}, {call_.engine.rank(), note_.round});
      if (!(theirs.weight > 0) || !std::isfinite(theirs.weight)) {
        fail(Status::corrupt, "rank ", rank, " says that its weight is ", theirs.weight);
      }
      if ((theirs.flags & Note::nonfinite) != 0 && !culprit) culprit = {rank, status_of(theirs)};
    }
    mixer_.read_notes(std::span<const Note>(slots_.notes_).first(around_.in.size()), !culprit.has_value());
  }

  MessageSlots& slots_;
  Call& call_;
  const Neighbourhood& around_;
  Mixer& mixer_;
  const Note note_;
};

Task MessageSlots::exchange(Call& call, const Neighbourhood& around, Mixer& mixer, Note note) {
  try {
    Round round(*this, call, around, mixer, note);
    co_await round.run();
  } catch (...) {
    give_up_all();
    throw;
  }
}

}  // namespace gossamer
