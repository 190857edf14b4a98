#include "sample_pool.hpp"

namespace surrogate {

SamplePool::SamplePool(const Ranks& ranks, Eigen::Index descriptors, std::size_t capacity)
    : descriptors_(descriptors),
      pool_(goss::Comm::borrow(ranks.get()).pool<float>(capacity, static_cast<std::size_t>(descriptors) + 1)) {}

void SamplePool::deal(const Samples& samples) {
  Eigen::MatrixXf atoms(descriptors_ + 1, samples.atoms());
  atoms.topRows(descriptors_) = samples.features;
  atoms.bottomRows(1) = samples.energy;
  pool_.add(std::span(atoms.data(), static_cast<std::size_t>(atoms.size())));
  pool_.deal();
}

Samples SamplePool::draw(Eigen::Index count) {
  if (pool_.count() == 0) count = 0;
  const std::vector<float> values = pool_.draw(static_cast<std::size_t>(count));
  const Eigen::Map<const Eigen::MatrixXf> atoms(values.data(), descriptors_ + 1, count);
  return {atoms.topRows(descriptors_), atoms.bottomRows(1)};
}

}  // namespace surrogate
