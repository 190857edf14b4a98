#pragma once

#include <cstddef>
#include <cstdint>

#include "transport/transport.hpp"

namespace gossamer::inproc {

class Mailbox;

/// A posted send or receive. Belongs to the pool of the endpoint that posted it. While the operation is queued or
/// matched, other threads reach it through the receiver's mailbox.
struct Operation {
  bool is_queued = false;  ///< guarded by the mutex of `receiver`
  bool is_send = false;
  Transfer* transfer = nullptr;  ///< only the thread of the posting rank uses it; null when abandoned
  const std::byte* source = nullptr;
  std::byte* target = nullptr;
  std::size_t size = 0;
  int sender = -1;
  std::uint64_t tag = 0;
  Mailbox* owner = nullptr;     ///< the posting rank's, where the completion goes
  Mailbox* receiver = nullptr;  ///< the receiving rank's, where the operation waits for its match; null: unused
  Status status = Status::ok;
  std::size_t bytes = 0;
  Operation* previous = nullptr;
  Operation* next = nullptr;
};

}  // namespace gossamer::inproc
