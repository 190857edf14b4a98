#pragma once

/// How a program ends the waits of one of its threads, as on Ctrl-C: see goss_set_interrupt.
namespace gossamer {

/// A thread that waits for long asks about so often whether it is interrupted.
inline constexpr double kInterruptionSeconds = 0.2;

/// Sets the calling thread's question, which may be null, and forgets an earlier interruption.
void set_interruption(int (*is_asked)()) noexcept;
/// Stays true once it is true, so that a caller that tries again gives up, too. The caller must hold no lock, since the
/// program's function may need a lock of the program.
[[nodiscard]] bool is_interrupted() noexcept;
/// Throws `peer` if is_interrupted(). Other ranks may get the same error.
void expect_no_interruption();

}  // namespace gossamer
