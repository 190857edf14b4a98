#include "lib/plan/sharded/sharded_levels.hpp"

#include <algorithm>
#include <array>

#include "base/huge_pages.hpp"
#include "compress/staging.hpp"
#include "lib/engine/data_error.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kBlockFloats = 2048;  // So many values stay in the first-level cache.

/// Returns whether factor · value is finite in the values' own type, for all values.
bool stay_finite(DType type, Bytes values, double factor) {
  alignas(double) std::array<std::byte, kBlockFloats * sizeof(float)> products;
  for (std::size_t at = 0; at < values.size(); at += products.size()) {
    const MutableBytes out = MutableBytes(products).first(std::min(products.size(), values.size() - at));
    kernels::copy(values.subspan(at, out.size()), out.data());
    if (!kernels::rescale(type, out, factor)) return false;
  }
  return true;
}

/// Returns whether the values give these floats, bit for bit.
bool are_same(DType type, const std::byte* values, std::span<const float> floats) {
  std::array<float, kBlockFloats> staged;
  for (std::size_t at = 0; at < floats.size(); at += staged.size()) {
    const std::span<float> block = std::span(staged).first(std::min(staged.size(), floats.size() - at));
    stage_in(type, {values + at * size_of(type), block.size() * size_of(type)}, block);
    if (std::memcmp(std::as_bytes(block).data(), std::as_bytes(floats.subspan(at)).data(), block.size_bytes()) != 0)
      return false;
  }
  return true;
}

}  // namespace

ShardedLevels::ShardedLevels(const Team& team, Call& call, TensorState& state, Setup setup)
    : team_(team),
      call_(call),
      state_(state),
      shards_(std::move(setup.shards)),
      proxies_(team),
      random_(setup.random),
      headers_(team, setup.board, {}),
      owner_level_(team, call, shards_, proxies_),
      values_(proxies_.owners().size()),
      is_unchanged_(static_cast<std::size_t>(team.size)) {
  if (setup.board) proxy_level_.emplace(call, std::move(setup.board), shards_, proxies_);
  const CodecChoice choice = make_codec(setup.codec, shards_.whole());
  if (is_uncompressed(*choice.codec)) {
    if (!proxy_level_ && ShortShards::suits(shards_)) short_shards_.emplace(call, shards_);
    return;
  }
  has_feedback_ = choice.error_feedback;
  dense_calls_ = choice.dense_calls;
  feedback_ = choice.codec->feedback();
  state.shards = std::make_unique<ShardMemory>(setup.codec, shards_.shapes_of(proxies_.owners()), proxies_.own.size());
}

MutableBytes ShardedLevels::part_of(const ShardArrays& arrays, int rank) const noexcept {
  return {arrays.data + shards_.of(rank, arrays.stride).offset * size_of(shards_.dtype()), shards_.bytes_of(rank)};
}

void ShardedLevels::find_owners(const ShardArrays& arrays) {
  std::ranges::transform(proxies_.owners(), values_.begin(), [&](int owner) { return part_of(arrays, owner).data(); });
}

/// Samples come from the longest part, which is the same on all ranks.
void ShardedLevels::watch_norm(const ShardArrays& arrays) {
  Bytes longest;
  for (int rank = 0; rank < team_.size; ++rank) {
    if (shards_.bytes_of(rank) > longest.size()) longest = part_of(arrays, rank);
  }
  const auto of_sample = [&](Sample sample) {
    if (sample.count != SIZE_MAX) return magnitude_of(shards_.dtype(), longest, sample);
    Magnitude largest = 0;
    for (int rank = 0; rank < team_.size; ++rank) {
      largest = std::max(largest, magnitude_of(shards_.dtype(), part_of(arrays, rank), sample));
    }
    return largest;
  };
  const std::uint64_t number = reduce_scatters_;
  headers_.set_magnitude(norm_watch_.measure(norm_watch_.look_in(number), number, longest.size(), of_sample),
                         &norm_watch_);
}

Task ShardedLevels::compare(CallHeader header) {
  ++state_.progress.calls;
  co_await headers_.run(call_, header);
  state_.mark_told(headers_.any_resets_codec());
}

Task ShardedLevels::exchange_short(CallHeader header, FunctionRef<Bytes(int)> values_for) {
  ++state_.progress.calls;
  co_await short_shards_->exchange(headers_.with_magnitude(header), values_for);
  headers_.take(call_, header, short_shards_->headers());
  state_.mark_told(headers_.any_resets_codec());
}

// ---- A reduce-scatter -----------------------------------------------------------------------------------------------

// Only its owner sees whether a sum is finite. So the ranks exchange headers once more, unless all have ruled that out.
Task ShardedLevels::reduce_scatter(ShardArrays given, CallHeader header) {
  call_.engine.expect_all_ranks(call_);  // After a death the memory must stay where it is.
  const ShardArrays arrays = state_.carried.empty() ? given : with_carried(given);
  header.kind = CallHeader::Kind::reduce_scatter;
  {
    const Stopwatch watch(call_.time.encode);
    for (int rank = 0; state_.shards && header.is_finite && rank < team_.size; ++rank) {
      header.is_finite = kernels::all_finite(shards_.dtype(), part_of(arrays, rank));
    }
    header.may_overflow = state_.shards || (team_.config.nonfinite_is_error && may_overflow(arrays));
  }
  if (header.refusal == 0) watch_norm(arrays);
  ++reduce_scatters_;
  bool finite = true;
  if (proxy_level_) co_await proxy_level_->prepare(arrays);
  if (short_shards_) {
    co_await sum_short(arrays, header, finite);
  } else if (may_overlap() && !team_.config.max_norm_ratio) {  // A refused call must not have written the shard.
    co_await side_by_side(call_, compare(header), sum(arrays, header.op, finite));
  } else {
    co_await compare(header);
    co_await sum(arrays, header.op, finite);
  }
  const auto overflows = [](const CallHeader& theirs) { return theirs.may_overflow; };
  if (headers_.any(overflows)) {
    header.may_overflow = !finite;
    co_await headers_.run(call_, header);
  }
  // A call that has compressed has put the carried residual into the other residuals.
  const bool has_failed = headers_.any(overflows);
  if (!has_failed || state_.shards) state_.carried.clear();
  carrying_ = std::vector<std::byte>();
  if (has_failed) fail_for_sum(call_.name());
}

/// Looks at the data only where that takes less time than another exchange of headers.
bool ShardedLevels::may_overflow(const ShardArrays& arrays) const {
  constexpr std::size_t kMostBytes = std::size_t{1} << 20;
  if (proxies_.own.empty() || shards_.whole().bytes() > kMostBytes) return true;
  for (int rank = 0; rank < team_.size; ++rank) {
    if (!stay_finite(shards_.dtype(), part_of(arrays, rank), 2.0 * team_.size)) return true;
  }
  return false;
}

ShardArrays ShardedLevels::with_carried(const ShardArrays& arrays) {
  carrying_.resize(shards_.whole().bytes());
  const ShardArrays copy{carrying_.data(), 0, arrays.shard};
  for (int rank = 0; rank < team_.size; ++rank) std::ranges::copy(part_of(arrays, rank), part_of(copy, rank).begin());
  state_.carried.give(shards_.whole(), copy.data);
  return copy;
}

Task ShardedLevels::sum_short(ShardArrays arrays, CallHeader header, bool& finite) {
  const auto values_for = [&](int rank) { return part_of(arrays, rank); };
  co_await exchange_short(header, values_for);
  const MutableBytes shard(arrays.shard, shards_.bytes_of(team_.rank));
  summands_.clear();
  for (int rank = 0; rank < team_.size; ++rank)
    summands_.push_back(short_shards_->values_from(rank, shard.size()).data());
  finite = kernels::sum(shards_.dtype(), summands_, is_mean(header.op) ? 1.0 / team_.size : 1.0, shard, nullptr);
}

// For a lossy codec the upper level hands on plain sums, so that residuals have the unit of the ranks' values.
Task ShardedLevels::sum(ShardArrays arrays, Op op, bool& finite) {
  const double scale = is_mean(op) ? 1.0 / team_.size : 1.0;
  find_owners(arrays);
  if (compresses()) {
    if (proxy_level_) co_await proxy_level_->reduce_scatter(arrays, 1, values_, finite);
    OwnerLevel::Compression compression{state_.shards->gradients(), residuals(), context()};
    compression.context.feedback = feedback_;
    co_await owner_level_.reduce_scatter(values_, static_cast<float>(scale), arrays.shard, compression, finite);
    co_return;
  }
  if (state_.shards) ++state_.progress.dense;
  if (proxy_level_) co_await proxy_level_->reduce_scatter(arrays, scale, values_, finite);
  if (proxy_level_ && proxies_.own.empty()) co_return;
  co_await owner_level_.reduce_scatter(values_, proxy_level_ ? 1 : scale, arrays.shard, finite);
}

// ---- An all-gather --------------------------------------------------------------------------------------------------

Task ShardedLevels::all_gather(ShardArrays arrays, CallHeader header) {
  header.kind = CallHeader::Kind::all_gather;
  if (state_.shards) {
    const Stopwatch watch(call_.time.encode);
    ShardMemory& memory = *state_.shards;
    header.is_unchanged = memory.has_weights() && are_same(shards_.dtype(), arrays.shard, memory.weights().given);
    header.is_finite =
        header.is_unchanged || kernels::all_finite(shards_.dtype(), {arrays.shard, shards_.bytes_of(team_.rank)});
  }
  if (short_shards_) {
    co_await gather_short(arrays, header);
  } else if (may_overlap()) {
    co_await side_by_side(call_, compare(header), gather(arrays));
  } else {
    co_await compare(header);
    co_await gather(arrays);
  }
}

Task ShardedLevels::gather_short(ShardArrays arrays, CallHeader header) {
  const auto values_for = [&](int) { return Bytes(arrays.shard, shards_.bytes_of(team_.rank)); };
  co_await exchange_short(header, values_for);
  for (int rank = 0; rank < team_.size; ++rank) {
    const MutableBytes rows = part_of(arrays, rank);
    const Bytes values = short_shards_->values_from(rank, rows.size());
    if (values.data() != rows.data()) kernels::copy(values, rows.data());
  }
}

// The first all-gather is uncompressed. Otherwise weights that never change would keep the codec's error for ever.
Task ShardedLevels::gather(ShardArrays arrays) {
  find_owners(arrays);
  if (compresses() && state_.shards->has_weights()) {
    for (int i = 0; i < team_.size; ++i) {
      const CallHeader theirs = headers_.header(i);
      is_unchanged_.at(static_cast<std::size_t>(theirs.rank)) = theirs.is_unchanged;
    }
    co_await owner_level_.all_gather(arrays.shard, values_, state_.shards->weights(), is_unchanged_, context());
  } else {
    std::byte* const own = std::exchange(values_.front(), arrays.shard);
    if (!proxies_.own.empty()) co_await owner_level_.all_gather(values_);
    if (state_.shards) {
      values_.front() = own;
      remember(arrays.shard);
    } else if (!proxy_level_ && own != arrays.shard) {
      std::copy_n(arrays.shard, shards_.bytes_of(team_.rank), own);
    }
  }
  if (proxy_level_) co_await proxy_level_->all_gather(arrays, values_);
}

/// Keeps the shards of an uncompressed all-gather. The data get the kept values, as they do in all later calls.
void ShardedLevels::remember(const std::byte* shard) {
  if (!compresses()) ++state_.progress.dense;
  ShardMemory::Weights& weights = state_.shards->weights();
  for (std::size_t number = 0; number < values_.size(); ++number) {
    const std::size_t bytes = shards_.bytes_of(proxies_.owners()[number]);
    stage_in(shards_.dtype(), {number == 0 ? shard : values_[number], bytes}, weights.known[number]);
    stage_out(shards_.dtype(), weights.known[number], {values_[number], bytes});
  }
  weights.given = weights.known.front();
}

// ---- Between calls --------------------------------------------------------------------------------------------------

/// The state's residual has the elements of the owners one after the other, without this rank's own.
std::span<const std::span<float>> ShardedLevels::residuals() {
  if (!has_feedback_) return {};
  const std::span<const int> owners = std::span(proxies_.owners()).subspan(1);
  std::size_t count = 0;
  for (const int owner : owners) count += shards_.of(owner).count;
  resize_in_huge_pages(state_.residual, count);
  residuals_.clear();
  float* next = state_.residual.data();
  for (const int owner : owners) next += residuals_.emplace_back(next, shards_.of(owner).count).size();
  return residuals_;
}

std::span<float> ShardedLevels::residual_of(int rank) {
  const std::span<const std::span<float>> all = residuals();
  for (std::size_t row = 0; row < all.size(); ++row) {
    if (proxies_.owners()[row + 1] == rank) return all[row];
  }
  return {};
}

std::size_t ShardedLevels::memory_bytes() const noexcept {
  return owner_level_.memory_bytes() + (short_shards_ ? short_shards_->memory_bytes() : 0) +
         (proxy_level_ ? proxy_level_->memory_bytes() : 0) + (state_.shards ? state_.shards->memory_bytes() : 0);
}

std::string ShardedLevels::describe() const {
  return sentence("this rank's shard has ", shards_.of(team_.rank).count, " elements and ", proxies_.own.size(),
                  proxies_.own.size() == 1 ? " proxy" : " proxies", ", uncompressed messages of up to ",
                  owner_level_.message_bytes(), " bytes");
}

}  // namespace gossamer
