#include "lib/plan/sharded/isotropic_mean.hpp"

#include <algorithm>

#include "base/threads.hpp"
#include "compress/low_rank/flat_spectrum.hpp"
#include "compress/staging.hpp"
#include "lib/plan/sums/sum_transcript.hpp"

namespace gossamer {
namespace {

constexpr float kLargestChange = 0x1p100F;

/// The name chooses the owner of an array that stays whole, so that many small tensors have different owners.
Shards shards_by_blocks(const Plan& plan, DType dtype) {
  const Shape shape = plan.matrices().shape(dtype);
  const auto ranks = static_cast<std::size_t>(plan.team().size);
  std::vector<std::size_t> rows;
  for (const ElementRange& part : plan.matrices().cut(ranks)) {
    rows.push_back(part.count / (shape.count() / shape.dims.front()));
  }
  if (const auto whole = std::ranges::find(rows, shape.dims.front()); whole != rows.end()) {
    std::swap(*whole, rows[Tag::id_of(plan.name()) % ranks]);
  }
  return {plan.name(), shape, std::move(rows)};
}

/// As in all-reduces, the ranks of a single host compress unless node=on is set. So a trial on one host shows what the
/// codec does.
bool sums_by_hosts(const Plan& plan, const CodecChoice& codec) {
  if (!plan.board()) return false;
  return plan.board()->group().hosts > 1 || plan.team().config.node == Node::on || is_uncompressed(*codec.codec);
}

/// Memory limits the other work of a call, so threads=auto takes only a few cores. Flattening gains from all cores,
/// and these are idle unless the program trains on under late=.
std::size_t threads_to_flatten(const Team& team, std::size_t elements) noexcept {
  constexpr std::size_t kElementsOfThread = std::size_t{1} << 18;  // Fewer are not worth the start of a thread.
  if (team.config.threads > 0 || team.gossip.late > 0) return 1;
  return std::min(team.cores.count / team.ranks_on_cores, elements / kElementsOfThread);
}

void flatten_block(DType type, std::byte* shard, const Matrices::Matrix& block, Flattening how) {
  const MutableBytes values(shard + block.offset * size_of(type), block.count() * size_of(type));
  if (type == DType::float32)
    return flatten_spectrum({reinterpret_cast<float*>(values.data()), block.count()}, block.columns, how);
  std::vector<float> floats(block.count());
  stage_in(type, values, floats);
  const float largest = kernels::max_abs(floats);
  if (!(largest > 1 / kLargestChange && largest < kLargestChange)) return;  // Floats do not hold all doubles.
  flatten_spectrum(floats, block.columns, how);
  stage_out(type, floats, values);
}

/// Error feedback of a low-rank codec delivers the other ranks' changes as a few long directions. Flattening would
/// shorten them, so that the owner's own change, which is not compressed, would prevail.
bool bears_flattening(const CodecChoice& codec) {
  return is_uncompressed(*codec.codec) || !find_codec(Spec::parse(codec.spec).name).needs_matrix;
}

}  // namespace

IsotropicMean::IsotropicMean(Plan& plan)
    : plan_(plan),
      codec_(make_codec(plan.codec_spec(), plan.shape())),
      shards_(shards_by_blocks(plan, is_uncompressed(*codec_.codec) ? plan.shape().dtype : DType::float32)),
      proxies_(plan.team(), sums_by_hosts(plan, codec_)),
      random_(plan.team(), plan.name(), 1),  // Payloads are never merged, so codecs encode as for a single rank.
      owner_level_(plan.team(), plan.call(), shards_, proxies_),
      blocks_(plan.matrices().within(shards_.of(plan.team().rank)).blocks()),
      origins_(find_origins()),
      staged_(shards_.dtype() == plan.shape().dtype ? 0 : plan.shape().count()),
      values_(proxies_.owners().size()) {
  if (sums_by_hosts(plan, codec_)) proxy_level_.emplace(plan.call(), plan.board(), shards_, proxies_);
  if (!proxies_.own.empty() && !bears_flattening(codec_)) blocks_.clear();
  const bool is_lossy = !is_uncompressed(*codec_.codec);
  codec_.codec.reset();  // The streams have codecs of their own.
  codec_.error_feedback &= is_lossy;
  if (!is_lossy) return;
  means_ = memory_.emplace(plan.codec_spec(), shards_.shapes_of(proxies_.owners()), proxies_.own.size()).make_streams();
}

std::vector<IsotropicMean::Origin> IsotropicMean::find_origins() const {
  const std::vector<ElementRange> arrays = plan_.matrices().arrays_in({0, plan_.matrices().count()});
  const std::size_t first = shards_.of(plan_.team().rank).offset;
  std::vector<Origin> origins;
  for (const Matrices::Matrix& block : blocks_) {
    const auto array = std::ranges::upper_bound(arrays, first + block.offset, {}, &ElementRange::end);
    origins.push_back({static_cast<std::size_t>(array - arrays.begin()), array->count / block.columns});
  }
  return origins;
}

Task IsotropicMean::run(SumRequest request, std::span<const float> kept_shares) {
  kept_shares_ = kept_shares;
  std::byte* const changes = request.data;
  Call& call = plan_.call();
  call.engine.expect_all_ranks(call);  // After a death the memory must stay where it is.
  const DType type = plan_.shape().dtype;
  const MutableBytes given(changes, plan_.shape().bytes());
  std::byte* const values = staged_.empty() ? changes : reinterpret_cast<std::byte*>(staged_.data());
  stage_in(type, given.first(staged_.size() * size_of(type)), staged_);
  // NaN fails the comparison, and staging leaves an infinite value above the limit.
  co_await plan_.compare_changes(
      request, memory_ ? kernels::max_abs(floats(values)) < kLargestChange : kernels::all_finite(type, given));

  const std::span<float> residual = take_residual(values);
  find_owners(values);
  const ShardArrays arrays{values, 0, values_.front()};
  const bool is_dense = memory_ && plan_.progress().calls <= codec_.dense_calls;
  if (is_dense) ++plan_.progress().dense;
  if (proxy_level_) co_await proxy_level_->prepare(arrays);
  // A rank that shares its host sees only some of the payloads.
  SumTranscript* const transcript = proxy_level_ || plan_.share() ? nullptr : request.transcript;
  Task mean = memory_ && !is_dense && !proxies_.own.empty() ? compressed_mean(arrays, residual, transcript)
                                                            : exact_mean(arrays, residual);
  co_await mean;
  if (proxy_level_) co_await proxy_level_->all_gather(arrays, values_);

  if (!residual.empty()) plan_.residual().divide();
  stage_out(type, staged_, given.first(staged_.size() * size_of(type)));
  if (!kernels::all_finite(type, given)) fail_for_sum(plan_.name());  // All ranks have the same bits.
}

/// Adds the residual of the other ranks' shards to the values. Returns the place of the residual, which is empty
/// without error feedback.
std::span<float> IsotropicMean::take_residual(std::byte* values) {
  if (codec_.error_feedback) {
    const std::span<float> residual = plan_.residual().whole();
    const ElementRange own = shards_.of(plan_.team().rank);
    for (const ElementRange other : {ElementRange{0, own.offset}, {own.end(), residual.size() - own.end()}}) {
      kernels::move_added(residual.subspan(other.offset, other.count), 1,
                          floats(values).subspan(other.offset, other.count));
    }
    return residual;
  }
  CarriedResidual& carried = plan_.state().carried;
  if (!carried.empty()) carried.add_to(shards_.whole(), values);
  carried.clear();
  return {};
}

void IsotropicMean::find_owners(std::byte* values) {
  std::ranges::transform(proxies_.owners(), values_.begin(),
                         [&](int owner) { return values + shards_.of(owner).offset * size_of(shards_.dtype()); });
}

Task IsotropicMean::exact_mean(ShardArrays arrays, std::span<float> residual) {
  const double scale = 1.0 / plan_.team().size;
  const bool is_alone = proxies_.own.empty();
  bool finite = true;  // The result shows this to all ranks.
  if (proxy_level_) co_await proxy_level_->reduce_scatter(arrays, scale, values_, finite);
  if (!is_alone) co_await owner_level_.reduce_scatter(values_, proxy_level_ ? 1 : scale, arrays.shard, finite);
  flatten(arrays.shard, residual);
  find_owners(arrays.data);
  if (!is_alone) co_await owner_level_.all_gather(values_);
}

Task IsotropicMean::compressed_mean(ShardArrays arrays, std::span<float> residual, SumTranscript* transcript) {
  const Team& team = plan_.team();
  const auto ranks = static_cast<float>(team.size);
  const StepContext context = random_.at(plan_.progress().calls);
  residuals_.clear();
  for (const int owner : std::span(proxies_.owners()).subspan(1)) {
    if (!residual.empty()) residuals_.push_back(part_of(residual, owner));
  }
  bool finite = true;  // kLargestChange ensures this.
  if (proxy_level_) co_await proxy_level_->reduce_scatter(arrays, 1, values_, finite);
  const OwnerLevel::Compression compression{memory_->gradients(), residuals_, context};
  co_await owner_level_.reduce_scatter(values_, 1 / ranks, arrays.shard, compression, finite);

  flatten(arrays.shard, residual);
  find_owners(arrays.data);
  if (transcript != nullptr) transcript->begin(context, 1).sharded_dims = shards_.whole().dims;
  const OwnerLevel::Once once{means_, part_of(residual, team.rank), context, transcript};
  co_await owner_level_.all_gather(values_, once);
  add_residual(once.dropped, {}, ranks);  // A residual has the unit of a rank's changes, and the next mean divides it.
}

// All blocks come before the first message. Owners that flattened between messages would wait for each other in turns.
void IsotropicMean::flatten(std::byte* shard, std::span<float> residual) {
  const Stopwatch watch(plan_.call().time.reduce);
  const Threads at_least(threads_to_flatten(plan_.team(), shards_.of(plan_.team().rank).count));
  share_work(blocks_.size(), [&](std::size_t i) {
    Flattening how;
    if (!kept_shares_.empty())
      how = {sparing_steps(origins_[i].rows, blocks_[i].columns), kept_shares_[origins_[i].number]};
    flatten_block(shards_.dtype(), shard, blocks_[i], how);
  });
  // An owner encodes only results, so its residual is flat already. Flattening would blow that rounding up.
  const std::span<float> own = part_of(residual, plan_.team().rank);
  in_pieces(own.size(), kernels::kPieceFloats, [&](std::size_t first, std::size_t count) {
    const std::span<float> piece = own.subspan(first, count);
    kernels::add_scaled(DType::float32, {shard + first * sizeof(float), piece.size_bytes()}, std::as_bytes(piece),
                        1.0 / plan_.team().size);
    std::ranges::fill(piece, 0.0F);
  });
}

// Under on_failure=shrink each new team has other shards, and the codecs begin anew.
std::vector<std::span<float>> IsotropicMean::state() {
  std::vector<std::span<float>> all;
  if (!memory_ || plan_.team().config.shrinks) return all;
  for (const ShardMemory::Streams* streams : {&memory_->gradients().sent, &memory_->gradients().received, &means_}) {
    for (const auto& stream : *streams) {
      if (!stream->state().empty()) all.push_back(stream->state());
    }
  }
  return all;
}

std::size_t IsotropicMean::memory_bytes() const noexcept {
  return owner_level_.memory_bytes() + (proxy_level_ ? proxy_level_->memory_bytes() : 0) +
         staged_.size() * sizeof(float);
}

}  // namespace gossamer
