#pragma once

#include "base/deadline.hpp"

namespace gossamer {

/// The shortest round trip of late on a TCP connection, as the kernel has measured it; 0 if it does not say.
Clock::duration round_trip_of(int fd) noexcept;

}  // namespace gossamer
