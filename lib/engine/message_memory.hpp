#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <vector>

#include "base/bytes.hpp"

namespace gossamer {

/// Owns the memory of one endpoint's messages. MessageBuffer and MessageVector borrow blocks of that memory. The owner
/// must outlive the endpoint and the borrowers. Any thread may call the member functions.
class MessageMemory {
 public:
  using Block = std::unique_ptr<void, void (*)(void*)>;

  /// Notes that the endpoint may use the block around `address` until the endpoint halts.
  void expose(const std::byte* address) noexcept;
  /// Frees the block that holds `bytes`. An exposed block stays until this object is destroyed.
  void take_back(Block block, Bytes bytes) noexcept;

 private:
  // Order of memory: the mutex orders exposed_, and this flag only spares it. A block's expose() happens before its
  // take_back(), on one thread or by the engine's mutex or Job::done. So take_back() sees the flag.
  std::atomic<bool> any_exposed_{false};
  std::mutex mutex_;                           // This mutex guards the next two fields.
  std::map<const std::byte*, Block> exposed_;  // A block is null while it is borrowed.
  bool has_lost_track_ = false;                // There was no memory to note an address, so no block may be freed.
};

template <typename T>
struct MessageAllocator {
  using value_type = T;
  MessageAllocator(MessageMemory& memory) noexcept : owner(&memory) {}
  template <typename Other>
  MessageAllocator(const MessageAllocator<Other>& other) noexcept : owner(other.owner) {}
  T* allocate(std::size_t count) { return static_cast<T*>(::operator new(count * sizeof(T))); }
  void deallocate(T* values, std::size_t count) noexcept {
    owner->take_back({values, [](void* block) { ::operator delete(block); }}, std::as_bytes(std::span(values, count)));
  }
  bool operator==(const MessageAllocator&) const = default;

  MessageMemory* owner;
};

/// A vector for short messages. Its constructors take the MessageMemory as their last argument.
template <typename T = std::byte>
using MessageVector = std::vector<T, MessageAllocator<T>>;

}  // namespace gossamer
