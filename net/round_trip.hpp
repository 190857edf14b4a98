#pragma once

#include "base/deadline.hpp"

namespace gossamer {

/// The shortest round trip of late on a TCP connection, as the kernel has measured it; 0 if it does not say.
Clock::duration round_trip_of(int fd) noexcept;

/// Until this side sends again, its kernel delays no acknowledgement. So the other side measures true round trips.
void acknowledge_at_once(int fd) noexcept;

}  // namespace gossamer
