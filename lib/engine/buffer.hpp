#pragma once

#include <cstddef>
#include <memory>
#include <new>

#include "base/bytes.hpp"
#include "base/error.hpp"
#include "lib/engine/message_memory.hpp"

namespace gossamer {

/// Owns memory that begins on a cache line. Its bytes are not initialised.
class Buffer {
 public:
  static constexpr std::size_t kAlignment = 64;

  Buffer() = default;
  explicit Buffer(std::size_t bytes) { resize(bytes); }

  /// Discards the old bytes.
  void resize(std::size_t bytes) {
    memory_.reset(static_cast<std::byte*>(::operator new (bytes == 0 ? 1 : bytes, std::align_val_t{kAlignment})));
    size_ = bytes;
  }
  [[nodiscard]] MutableBytes bytes() const noexcept { return {memory_.get(), size_}; }

 private:
  friend class MessageBuffer;
  struct Free {
    void operator()(void* memory) const noexcept { ::operator delete (memory, std::align_val_t{kAlignment}); }
  };
  std::unique_ptr<std::byte, Free> memory_;
  std::size_t size_ = 0;
};

/// Borrows a block from a MessageMemory. The buffer may be dropped as soon as its transfers have ended or are
/// abandoned. So a class declares its buffers before their Flights.
class MessageBuffer {
 public:
  MessageBuffer() = default;
  /// The bytes begin on a cache line, and are not initialised.
  MessageBuffer(MessageMemory& owner, std::size_t bytes)
      : block_(Buffer(bytes).memory_.release(), {&owner, [](void* block) { Buffer::Free()(block); }, {}}) {
    block_.get_deleter().bytes = {static_cast<std::byte*>(block_.get()), bytes};
  }
  /// Hands special memory, such as a PinnedBuffer, to the owner.
  template <typename Storage>
  MessageBuffer(MessageMemory& owner, std::unique_ptr<Storage> storage)
      : block_(nullptr, {&owner, [](void* block) { delete static_cast<Storage*>(block); }, storage->bytes()}) {
    block_.reset(storage.release());
  }
  [[nodiscard]] MutableBytes bytes() const noexcept { return block_.get_deleter().bytes; }

 private:
  struct GiveBack {
    void operator()(void* block) const noexcept { owner->take_back({block, destroy}, bytes); }
    MessageMemory* owner;
    void (*destroy)(void*);
    MutableBytes bytes;
  };
  std::unique_ptr<void, GiveBack> block_;
};

/// One block of memory, handed out as slots that each begin on a cache line. After restart() another user gets the same
/// memory again: the users take turns.
class Slots {
 public:
  /// What a slot of `bytes` takes of the block.
  static constexpr std::size_t room_for(std::size_t bytes) noexcept {
    return (bytes + Buffer::kAlignment - 1) / Buffer::kAlignment * Buffer::kAlignment;
  }

  Slots(MessageMemory& owner, std::size_t bytes) : own_(owner, bytes), memory_(own_.bytes()) {}
  /// In `memory`, which must outlive the slots and begin on a cache line.
  explicit Slots(MutableBytes memory) noexcept : memory_(memory) {}

  void restart() noexcept { used_ = 0; }
  MutableBytes take(std::size_t bytes) {
    if (room_for(bytes) > memory_.size() - used_) fail(Status::internal, "more slots are taken than planned");
    const MutableBytes slot = memory_.subspan(used_, bytes);
    used_ += room_for(bytes);
    return slot;
  }
  [[nodiscard]] std::size_t size() const noexcept { return memory_.size(); }

 private:
  MessageBuffer own_;
  MutableBytes memory_;
  std::size_t used_ = 0;
};

}  // namespace gossamer
