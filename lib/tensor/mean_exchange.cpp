#include "lib/tensor/mean_exchange.hpp"

#include <algorithm>

#include "compress/kernels/kernels.hpp"
#include "lib/gossip/groups.hpp"
#include "lib/plan/sums/exact_sum.hpp"
#include "lib/plan/sums/gathered_sum.hpp"

namespace gossamer {

namespace {

/// A small tensor comes with the records by which the members compare their calls.
std::unique_ptr<Summation> make_sum(const Tensor& tensor, const std::vector<RankDimension>& ring) {
  if (tensor.record_extras().shown_bytes > 0) return std::make_unique<GatheredSum>(tensor.world(), tensor.shape());
  return std::make_unique<ExactSum>(tensor.world(), ring, tensor.shape());
}

}  // namespace

Task MeanOfChanges::exchange(Call& call, std::byte* data, CommonModel::Step step) {
  const MutableBytes model(data, changes_.size());
  Task work = common_.is_known() ? move(call, model, Op::mean_of_changes, step) : begin(call, model);
  co_await work;
  const Stopwatch watch(call.time.decode);
  common_.get({tensor_.shape().dtype, model});
}

Task MeanOfChanges::begin(Call& call, Bytes model) {
  const DType type = tensor_.shape().dtype;
  const Op uncompressed = tensor_.exact() ? Op::mean : Op::mean_of_models;
  std::ranges::copy(model, changes_.begin());
  co_await tensor_.reduce(changes_.data(), uncompressed);
  common_.set({type, changes_});
  if (type != common_.precision()) {
    // A sum of 16-bit floats is rounded in every hop, so that even equal models have another mean. The mean of the
    // models' distances from that mean corrects it.
    call.tag = tensor_.next_tag();
    co_await move(call, model, uncompressed, CommonModel::Step::flush);
  }
  common_.mark_known();
}

Task MeanOfChanges::move(Call& call, Bytes model, Op op, CommonModel::Step step) {
  const CommonModel::Part changes{tensor_.shape().dtype, changes_};
  {
    const Stopwatch watch(call.time.encode);
    std::ranges::copy(model, changes_.begin());
    common_.subtract_from(changes);
  }
  co_await tensor_.reduce(changes_.data(), op);
  const Stopwatch watch(call.time.reduce);
  common_.take(step, changes);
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
