#pragma once

#include <gossamer/gossamer.hpp>

#include "dataset.hpp"

namespace surrogate {

/// Atoms of all ranks and all epochs. A row of the pool has an atom's descriptors, and then its energy.
class SamplePool {
 public:
  /// Collective. Each rank keeps up to `capacity` atoms.
  SamplePool(const Ranks& ranks, Eigen::Index descriptors, std::size_t capacity);

  /// Collective. Sends each of these atoms to a random rank.
  void deal(const Samples& samples);
  /// Returns `count` random atoms of this rank's part, or none if that part is empty.
  [[nodiscard]] Samples draw(Eigen::Index count);

  /// This rank's state, for a checkpoint. The load is collective.
  [[nodiscard]] std::vector<std::byte> save() const { return pool_.save(); }
  void load(const std::vector<std::byte>& state) { pool_.load(state); }

 private:
  Eigen::Index descriptors_;
  goss::Pool<float> pool_;
};

}  // namespace surrogate
