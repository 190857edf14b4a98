#pragma once

#include <array>
#include <cstddef>

namespace gossamer {

/// What a call sends. Each cargo has another way to fewer bytes.
enum class Cargo {
  other,
  sums,        ///< uncompressed, of a tensor that codec= would compress
  small_sums,  ///< of a tensor below min_compress=
  exact_sums,  ///< of a tensor that names the codec identity
  plain_sums,  ///< uncompressed, without a tensor
  compressed_sums,
  mixes,  ///< uncompressed, of a tensor that codec= would compress
  other_mixes,
  pushes,
};
inline constexpr std::size_t kCargoes = static_cast<std::size_t>(Cargo::pushes) + 1;

/// A rank's counters at one moment, or their growth between two moments. Times are in seconds.
struct Reading {
  double seconds = 0;
  double blocked = 0;       ///< See TimeBlocked.
  double in_calls = 0;      ///< See TimeInCalls.
  double unseen_waits = 0;  ///< See Observations.
  double tls = 0;           ///< See Bootstrap::tls_seconds.

  // The TensorTable counts the next fields.
  double steps = 0;      ///< A step begins with the first call on a tensor that has had a call in the step before.
  double exchanges = 0;  ///< These calls have sent or received something.
  double codec = 0;
  double dense_bytes = 0;
  double plain_dense_bytes = 0;  ///< This part of dense_bytes has gone to all ranks without a codec,
  double plain_bytes_sent = 0;   ///< by so many bytes.
  std::array<double, kCargoes> bytes_sent{};

  friend Reading operator-(Reading later, const Reading& earlier) noexcept {
    for (const auto field : {&Reading::seconds, &Reading::blocked, &Reading::in_calls, &Reading::unseen_waits,
                             &Reading::tls, &Reading::steps, &Reading::exchanges, &Reading::codec,
                             &Reading::dense_bytes, &Reading::plain_dense_bytes, &Reading::plain_bytes_sent}) {
      later.*field -= earlier.*field;
    }
    for (std::size_t cargo = 0; cargo < kCargoes; ++cargo) later.bytes_sent[cargo] -= earlier.bytes_sent[cargo];
    return later;
  }
};

}  // namespace gossamer
