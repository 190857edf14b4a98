#pragma once

#include <cstddef>
#include <span>

namespace gossamer {

inline constexpr int kMaxNewtonSchulzSteps = 5;

/// How far flatten_spectrum() goes.
struct Flattening {
  int steps = kMaxNewtonSchulzSteps;  ///< At least 1.
  float kept_share = 0;
};

/// Moves the singular values of the row-major matrix D near their mean, and keeps the singular vectors:
///
///   Q = D / |D|;   `steps` times Q <- (3.4445 − 4.775 Q Qᵀ + 2.0315 (Q Qᵀ)²) Q;   limit Q;   D <- Q <D, Q> / <Q, Q>
///
/// These are the Newton-Schulz steps of Muon (Jordan et al., 2024). The limit sets Q to 0 where D is 0. It then
/// shortens rows until no row's share of |Q| exceeds twice its share of |D|, and then columns likewise.
///
/// With P for that result, the matrix becomes P + kept_share·(D − P).
///
/// A matrix stays as it is unless its Frobenius norm |D| lies between 1e-30 and 1e35. The result depends on the
/// processor's instruction set. The working memory is a copy of D, and a few squares of the shorter side.
void flatten_spectrum(std::span<float> matrix, std::size_t columns, Flattening how = {});

/// Returns 2, 3 or 4 if the shorter side is at most 64, 128 or 256, and otherwise 5.
///
/// Each step levels singular values that are 3.4 times smaller, and two steps reach a twentieth of the norm. In a
/// narrow matrix that moves along few directions the smaller values are noise, which would take most of the move. In a
/// wide matrix more values share the norm.
[[nodiscard]] int sparing_steps(std::size_t rows, std::size_t columns) noexcept;

/// The floating-point operations that flatten_spectrum() needs for each element, at most.
[[nodiscard]] double flattening_operations(std::size_t rows, std::size_t columns) noexcept;

}  // namespace gossamer
