#pragma once

#include "transport/transport.hpp"

namespace gossamer::mpi {

/// Ends a transfer within send() or receive().
inline void end_at_once(Transfer& transfer, Status status) noexcept {
  transfer.status = status;
  transfer.handle = nullptr;
  transfer.state = Transfer::State::done;
}

/// Ends a transfer within progress().
inline void end_and_notify(Transfer& transfer, Status status) noexcept {
  end_at_once(transfer, status);
  if (transfer.notify != nullptr) transfer.notify(transfer);
}

}  // namespace gossamer::mpi
