#include "lib/plan/sums/summation.hpp"

#include "lib/plan/sums/gathered_sum.hpp"
#include "lib/plan/sums/host_sum.hpp"
#include "lib/plan/sums/linear_sum.hpp"
#include "lib/plan/sums/stepwise_sum.hpp"

namespace gossamer {

std::unique_ptr<Summation> make_exact_sum(const World& world, const Shape& shape) {
  if (world.sums_in_memory()) return std::make_unique<HostSum>(world, world.board->group().between, shape);
  return std::make_unique<ExactSum>(world, world.shortcuts.for_sum(world.dimensions, shape.bytes()), shape);
}

std::unique_ptr<Summation> make_summation(const World& world, const Shape& shape, TensorMemory& memory) {
  if (memory.codec().linear() != nullptr) return std::make_unique<LinearSum>(world, shape, memory);
  if (memory.codec().stepwise()->in_place() == nullptr) return std::make_unique<StepwiseSum>(world, shape, memory);
  if (GatheredSum::suits(world, shape)) return std::make_unique<GatheredSum>(world, shape);
  return make_exact_sum(world, shape);
}

}  // namespace gossamer
