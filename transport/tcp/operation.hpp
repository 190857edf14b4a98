#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>

#include "base/free_list.hpp"
#include "transport/transport.hpp"

namespace gossamer::tcp {

/// Stands before each segment of a message. All ranks run one version, and processors of one byte order.
struct Head {
  std::uint64_t tag;
  std::uint64_t number;  ///< of the message among those to this peer, from 1; 0: see Stream::resume()
  std::uint64_t size;    ///< of the message
  std::uint64_t offset;  ///< of the segment in its message
  std::uint32_t length;  ///< of the segment
  /// This message may be matched only after message `number - after`, which perhaps has the same tag; 0: at once.
  std::uint32_t after;
};

struct Operation {
  Transfer* transfer = nullptr;  ///< null when abandoned
  bool is_send = false;
};

struct Send : Operation {
  std::uint64_t tag = 0;
  std::uint64_t number = 0;
  std::uint32_t after = 0;
  Bytes data;
  Bytes tail;                         ///< follows the data in the message
  std::unique_ptr<std::byte[]> copy;  ///< of both, once abandoned
  std::size_t size = 0;
  std::size_t begun = 0;    ///< bytes in segments that a stream has taken
  std::size_t written = 0;  ///< bytes of segments that the system has taken
  bool posted = false;      ///< Endpoint::send() has returned, so that notify is due
  Send* previous = nullptr;
  Send* next = nullptr;
};

struct Message;

struct Receive : Operation {
  int sender = -1;
  std::uint64_t tag = 0;
  MutableBytes buffer;
  Message* message = nullptr;  ///< that arrives; null until there is one
  Receive* previous = nullptr;
  Receive* next = nullptr;
};

/// A message that arrives, or that waits for its receive.
struct Message {
  int sender = -1;
  std::uint64_t tag = 0;
  std::uint64_t number = 0;
  std::uint64_t after = 0;  ///< the number of the message that has to be matched before; 0: none
  std::size_t size = 0;
  std::size_t begun = 0;        ///< bytes of segments whose heads have come
  std::size_t arrived = 0;      ///< bytes of whole segments
  bool complete = false;        ///< all bytes have arrived
  std::byte* target = nullptr;  ///< where the bytes go; null: nowhere
  Receive* receive = nullptr;   ///< null while the message waits, and when nobody wants it any more
  bool waits = false;           ///< for its receive, in `own` memory
  std::unique_ptr<std::byte[]> own;
  Message* previous = nullptr;
  Message* next = nullptr;
};

inline void begin(Transfer& transfer, int peer, Operation& operation) noexcept {
  operation.transfer = &transfer;
  make_pending(transfer, peer, &operation);
}

}  // namespace gossamer::tcp
