#pragma once

#include <cstddef>
#include <span>

namespace gossamer {

/// Moves all singular values of the row-major matrix D near their mean, and keeps the singular vectors:
///
///   Q = D / |D|;   five times Q <- (3.4445 − 4.775 Q Qᵀ + 2.0315 (Q Qᵀ)²) Q;   limit Q;   D <- Q <D, Q> / <Q, Q>
///
/// These are the Newton-Schulz steps of Muon (Jordan et al., 2024). The limit sets Q to 0 where D is 0. It then
/// shortens rows until no row's share of |Q| exceeds twice its share of |D|, and then columns likewise.
///
/// With P for that result, the matrix becomes P + kept_share·(D − P).
///
/// A matrix stays as it is unless its Frobenius norm |D| lies between 1e-30 and 1e35. The result depends on the
/// processor's instruction set. The working memory is a copy of D, and a few squares of the shorter side.
void flatten_spectrum(std::span<float> matrix, std::size_t columns, float kept_share = 0);

/// The floating-point operations that flatten_spectrum() needs for each element.
[[nodiscard]] double flattening_operations(std::size_t rows, std::size_t columns) noexcept;

}  // namespace gossamer
