#include "lib/tensor/mean_exchange.hpp"

#include <algorithm>

#include "compress/kernels/kernels.hpp"
#include "lib/gossip/groups.hpp"
#include "lib/tensor/sums/exact_sum.hpp"
#include "lib/tensor/sums/gathered_sum.hpp"

namespace gossamer {

namespace {

/// A small tensor comes with the records by which the members compare their calls.
std::unique_ptr<Summation> make_sum(const Tensor& tensor, const std::vector<RankDimension>& ring) {
  if (tensor.record_extras().shown_bytes > 0) return std::make_unique<GatheredSum>(tensor.world(), tensor.shape());
  return std::make_unique<ExactSum>(tensor.world(), ring, tensor.shape());
}

}  // namespace

Task MeanOfChanges::run(Call& call, std::byte* data) {
  const MutableBytes model(data, changes_.size());
  if (!common_.known()) {
    co_await tensor_.reduce(data, Op::mean_of_models);
    common_.set(model);
    co_return;
  }
  {
    const Stopwatch watch(call.time.encode);
    common_.find_changes(model, changes_);
  }
  co_await tensor_.reduce(changes_.data(), Op::mean_of_changes);
  const Stopwatch watch(call.time.decode);
  common_.move(changes_, model);
}

GroupMean::Group::Group(const Tensor& tensor, std::size_t size)
    : ring(size > 1 ? 1 : 0, RankDimension{{.size = size}, 0, 1, 0, {}}),
      agreement(ring, tensor.record_extras()),
      sum(make_sum(tensor, ring)) {}

GroupMean::GroupMean(Tensor& tensor) : tensor_(tensor) {
  const World& world = tensor.world();
  for (std::uint64_t round = 0; round < world.topology.period(); ++round) {
    const std::size_t size = group_of(world.topology, world.rank, round).size();
    by_size_.try_emplace(size, tensor, size);
  }
}

GroupMean::Group& GroupMean::in_round(std::uint64_t round) {
  const World& world = tensor_.world();
  std::vector<int> group = group_of(world.topology, world.rank, round);
  Group& found = by_size_.at(group.size());
  if (found.ring.empty()) return found;
  RankDimension& dimension = found.ring.front();
  dimension.digit = static_cast<std::size_t>(std::ranges::find(group, world.rank) - group.begin());
  dimension.peers = std::move(group);
  return found;
}

Task GroupMean::run(Call& call, std::byte* data) {
  const World& world = tensor_.world();
  const Shape& shape = tensor_.shape();
  const std::uint64_t round = tensor_.progress().rounds++;
  Group& group = in_round(round);
  const bool finite = !world.nonfinite_is_error || kernels::all_finite(shape.dtype, {data, shape.bytes()});
  const Agreement mine{.rank = world.rank,
                       .kind = Agreement::group_mean,
                       .finite = finite,
                       .refused = static_cast<std::uint8_t>(tensor_.refused()),
                       .step = static_cast<std::uint32_t>(round)};
  co_await group.agreement.run(call, mine, {}, {data, group.sum->shown_bytes()});
  group.sum->take_shown(group.agreement.shown());
  const std::size_t ranks = group.ring.empty() ? 1 : group.ring.front().size;
  co_await group.sum->run(call, data, 1.0 / static_cast<double>(ranks), {});
}

std::size_t GroupMean::memory_bytes() const noexcept {
  std::size_t bytes = 0;
  for (const auto& [size, each] : by_size_) bytes += each.sum->memory_bytes();
  return bytes;
}

}  // namespace gossamer
