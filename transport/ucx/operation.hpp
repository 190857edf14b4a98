#pragma once

#include <cstddef>
#include <memory>

#include "base/free_list.hpp"
#include "transport/transport.hpp"

namespace gossamer::ucx {

class UcxEndpoint;

/// Connects a request of UCX with the caller's Transfer, so that either may end before the other.
struct Operation {
  Transfer* transfer = nullptr;  ///< null when abandoned
  UcxEndpoint* endpoint = nullptr;
  void* request = nullptr;  ///< UCX's request, until its callback has run
  int peer = -1;
  bool is_send = false;
  Status status = Status::ok;
  std::size_t bytes = 0;
  std::unique_ptr<std::byte[]> copy;  ///< in place of a lent buffer
  std::size_t room = 0;               ///< bytes in `copy`
  std::byte* target = nullptr;        ///< the lent buffer of a receive, to which the message is yet to be copied
  Operation* previous = nullptr;      ///< among the operations in use
  Operation* next = nullptr;          ///< among those in use, completed, or unused
};

/// Memory of the operation's own, of at least `bytes`.
std::byte* own_memory(Operation& operation, std::size_t bytes);

/// The operations of an endpoint: those in use, the completed ones, and the unused ones.
class OperationPool {
 public:
  /// An unused operation, which joins the list of those in use.
  Operation& take();
  /// Takes back an operation that take() gave and that did not go through complete().
  void release(Operation& operation) noexcept;
  /// Takes back an operation that take_completed() gave.
  void give_back(Operation& operation) noexcept { all_.give_back(operation); }
  /// The first operation in use; `next` leads to the others.
  [[nodiscard]] Operation* in_use() const noexcept { return in_use_; }

  /// Moves an operation from the list of those in use to the end of the completed ones.
  void complete(Operation& operation) noexcept;
  /// The oldest completed operation, for which the caller calls give_back(); null when there is none.
  Operation* take_completed() noexcept;
  [[nodiscard]] bool any_completed() const noexcept { return first_completed_ != nullptr; }

 private:
  void unlink(Operation& operation) noexcept;

  FreeList<Operation, 64> all_;
  Operation* in_use_ = nullptr;
  Operation* first_completed_ = nullptr;
  Operation* last_completed_ = nullptr;
};

}  // namespace gossamer::ucx
