#include "lib/plan/plan.hpp"

#include <algorithm>

#include "compress/dense_codec.hpp"
#include "compress/kernels/kernels.hpp"
#include "lib/collectives/gather_broadcast.hpp"
#include "lib/gossip/registry.hpp"
#include "lib/plan/device/device_magnitude.hpp"
#include "lib/plan/sharded/sharded_levels.hpp"
#include "lib/plan/sums/stepwise_sum.hpp"
#include "lib/plan/tensor_memory.hpp"

namespace gossamer {
namespace {

HostBoard::Layout layout_with(const HostGroup& group, std::size_t slot_bytes, std::size_t shown_bytes) {
  return {HeaderExchange::board_bytes(group, shown_bytes), slot_bytes, MemorySum::slots(group)};
}

}  // namespace

// ---- Planning -------------------------------------------------------------------------------------------------------

bool compresses_sums(const Team& team, std::string_view codec) {
  if (!team.host) return false;
  return team.config.node == Node::on ||
         (team.host->group().hosts > 1 && !find_codec(Spec::parse(codec).name).for_each_rank);
}

HostBoard::Layout board_layout(const Team& team, const Shape& shape, const CodecChoice& codec) {
  const HostGroup& group = team.host->group();
  const bool sums = is_uncompressed(*codec.codec) || codec.dense_calls > 0 || !team.config.mix_codec.empty() ||
                    compresses_sums(team, codec.spec) || team.host_mixing;
  const std::size_t most_shown = std::max(most_record_bytes(team.size), MemorySum::most_summed_by_all(group));
  // A bucket takes the board of its first tensor, and fragments take the board of their model.
  const bool is_alone = team.config.granularity == Granularity::tensor && !team.gossip.in_fragments();
  const std::size_t longest = is_alone ? share_shape(shape, group.sharing, group.sharing - 1).bytes() : SIZE_MAX / 2;
  const bool takes_common_slots = sums && group.is_full() && !team.gossip.is_isotropic;
  std::size_t slot_bytes = sums && !takes_common_slots ? MemorySum::slot_bytes(group.sharing, longest) : 0;
  if (team.gossip.is_isotropic)
    slot_bytes = std::max(slot_bytes, MemorySum::slot_bytes_for_shards(group.ranks.size, longest));
  const std::size_t own_shown = shape.bytes() <= most_shown ? shape.bytes() : 0;
  HostBoard::Layout layout = layout_with(group, slot_bytes, is_alone ? own_shown : most_shown);
  layout.takes_common_slots = takes_common_slots;
  return layout;
}

HostBoard::Layout sharded_board_layout(const Team& team, const Shape& shape) {
  const HostGroup& group = team.host->group();
  return layout_with(group, MemorySum::slot_bytes_for_shards(group.ranks.size, shape.bytes()), 0);
}

HostBoard::Layout unregistered_board_layout(const Team& team) {
  const HostGroup& group = team.host->group();
  return layout_with(group, MemorySum::slot_bytes(group.sharing),
                     std::max(UnregisteredCalls::shown_bytes(team.size), MemorySum::most_summed_by_all(group)));
}

HostBoard::Layout common_slots_layout(const Team& team) {
  const HostGroup& group = team.host->group();
  return {.slot = group.is_full() ? MemorySum::slot_bytes(group.sharing) : 0, .slots = MemorySum::slots(group)};
}

Plan::Plan(const Team& team, PlanSpec spec)
    : team_(team),
      call_(*team.engine, std::move(spec.name)),
      id_(Tag::id_of(name())),
      shape_(std::move(spec.shape)),
      matrices_(Matrices::of(shape_, std::move(spec.matrices))),
      bytes_(shape_.bytes()),
      board_(std::move(spec.board)),
      layout_(spec.layout),
      is_between_ranks_(spec.is_between_ranks),
      sums_exactly_(spec.sums_exactly),
      registered_codec_(spec.codec.spec),
      codec_entry_(find_codec(Spec::parse(registered_codec_).name)),
      codec_(spec.codec.spec),
      random_(team, name(), team.size),
      unregistered_(spec.unregistered),
      shares_(cut(spec)),
      choice_(choose(spec)),
      local_(make_local_level(spec)),
      state_(local_ ? local_->share_shape() : shape_, spec.codec, network_ranks().summed()),
      residual_(state_, shape_, share(), local_ ? local_->gpu() : nullptr),
      network_(call_, state_, network_setup(spec.codec.dense_calls)) {
  if (local_) local_->stack_on(network_);
  if (local_ && local_->gpu() != nullptr) prepare_magnitudes(*local_->gpu());
  MemorySum* const in_memory = local_ ? nullptr : network_.in_memory();
  // Ranks that share cores must not spin for each other.
  if (in_memory != nullptr && in_memory->summed_by_all() && team.engine->has_core()) in_memory_at_once_ = in_memory;
  by_messages_at_once_ = !local_ && !spec.shards && network_.sums_at_once();
  if (choice_.algorithm == Algorithm::stepwise && !sums_exactly_ && StepwiseSum::is_fused(state_))
    packing_block_ = state_.codec().stepwise()->in_blocks()->block_for(shape_.count());
  if (unregistered_) unregistered_header_ = CallHeader::of_unregistered(unregistered_->reduction(), shape_, codec_);
  if (!spec.shards) return;
  // Payloads of shards are never merged, so codecs encode as for a single rank.
  ShardedLevels::Setup setup{std::move(*spec.shards), board_, codec_, {team, name(), 1}};
  sharded_ = std::make_unique<ShardedLevels>(team, call_, state_, std::move(setup));
  residual_.set_shards(*shards(), [this](int rank) { return sharded_->residual_of(rank); });
}

Plan::~Plan() = default;

Shares Plan::cut(const PlanSpec& spec) const {
  if (team_.sums_by_nccl()) return {shape_, team_.dimensions.front().size};
  if (!team_.host) return {shape_, 1};
  const HostGroup& group = team_.host->group();
  const bool compresses = !is_uncompressed(*spec.codec.codec) && compresses_sums(team_, codec_);
  const bool mixes = team_.host_mixing && !sends_plain_values(find_gossip_method(team_.config.mixing));
  const bool has_shares = group.hosts > 1 && !spec.shards && !is_between_ranks_ && !unregistered_;
  if (!has_shares || !(compresses || mixes)) return {shape_, group.sharing};
  const bool keeps_matrix =
      find_codec(Spec::parse(codec_).name).needs_matrix || team_.config.mixing.starts_with("powergossip");
  return Shares::spread(shape_, group.sharing, fnv1a(name().data(), name().size()), keeps_matrix);
}

/// Sets codec_. A single host compresses no sums, and a codec may refuse the shape of a share.
AlgorithmChoice Plan::choose(PlanSpec& spec) {
  const bool may_split = !spec.shards && !is_between_ranks_;
  const bool by_nccl = may_split && !unregistered_ && team_.sums_by_nccl();
  const bool of_sums = may_split && !is_uncompressed(*spec.codec.codec) && compresses_sums(team_, codec_);
  const bool has_one_host = by_nccl ? team_.dimensions.size() == 1 : team_.host && team_.host->group().hosts == 1;
  if (spec.shards ? team_.size == 1 || has_one_host : (by_nccl || of_sums) && has_one_host) {
    codec_ = "identity";
  } else if (by_nccl || (of_sums && !unregistered_)) {
    codec_ = shares_.codec(codec_);
  }
  if (of_sums && codec_ == "identity") spec.codec = make_codec(codec_, shape_);
  SumFacts facts = whole_setup().facts(*spec.codec.codec);
  facts.is_sharded = spec.shards.has_value();
  facts.by_nccl = by_nccl;
  facts.compresses_sums = of_sums;
  return choose_algorithm(facts);
}

/// Returns null if the algorithm has no local level. Replaces `spec.codec` by the codec that the state keeps.
std::unique_ptr<LocalLevel> Plan::make_local_level(PlanSpec& spec) {
  const Algorithm algorithm = choice_.algorithm;
  if (algorithm == Algorithm::shards || algorithm == Algorithm::host_codec) spec.codec = make_codec("identity", shape_);
  if (algorithm != Algorithm::nccl && algorithm != Algorithm::host_shares) return nullptr;
  auto level = std::make_unique<LocalLevel>(team_, call_, board_, shares_);
  spec.codec = make_codec(codec_, level->share_shape());
  choice_below_ =
      choose_algorithm(SumParts{level->ranks_below(), board_, level->share_shape()}.facts(spec.codec.codec.get()));
  return level;
}

SumRanks Plan::network_ranks() const noexcept {
  return local_ ? local_->ranks_below() : SumRanks{team_, team_.dimensions};
}

NetworkLevel::Setup Plan::whole_setup() {
  return {{team_, team_.dimensions}, shape_, board_, random_, unregistered_ ? &*unregistered_ : nullptr};
}

NetworkLevel::Setup Plan::network_setup(std::uint32_t dense_calls) {
  const SumRanks ranks = network_ranks();
  NetworkLevel::Setup setup =
      !local_ ? whole_setup()
              : NetworkLevel::Setup{
                    ranks, local_->share_shape(), board_, {team_, name() + ", summed over a group", ranks.size()}};
  setup.dense_calls = dense_calls;
  setup.sums_exactly = sums_exactly_;
  setup.codec = codec_;
  setup.algorithm = choice_below_.value_or(choice_).algorithm;
  return setup;
}

// ---- An all-reduce --------------------------------------------------------------------------------------------------

Task Plan::all_reduce(const SumRequest& request) {
  if (unregistered_) begin_unregistered(request.number);
  if (const Tag tag = next_tag(); !has_begun()) call_.begin("all-reduce", tag);
  return counted(unregistered_ ? unregistered_->in_turn(call_, sum(request)) : reduce(request), request.refusal);
}

/// A call without a tensor is like the first call on a new tensor.
void Plan::begin_unregistered(std::uint64_t number) {
  if (state_.progress.calls > 0 && !sums_at_once()) state_.reset_codec();
  state_.progress = {.calls = number};
  unregistered_->set_number(number);
}

Task Plan::sum_bucket(std::string_view title, const SumRequest& request, CallHeader header, const AverageNote& note,
                      Magnitude magnitude) {
  begin_unregistered(request.number);
  call_.begin(title, next_tag());
  network_.headers().set_note(note);
  network_.headers().set_magnitude(magnitude, nullptr);
  return counted(unregistered_->in_turn(call_, sum_bucket_in_turn(request.data, header)), {});
}

/// Ranks with different lists go on afterwards, and the board must count that call alike on all of them. So a bucket
/// begins a call on the board even if it is short enough to travel in the record.
Task Plan::sum_bucket_in_turn(std::byte* data, CallHeader header) {
  if (board_ && board_->group().sums_in_records() && bytes_ <= UnregisteredCalls::shown_bytes(team_.size))
    board_->begin_call();
  const SumRequest request{data};
  co_await network_.all_reduce(request, header);
}

bool Plan::try_at_once(const SumRequest& request) {
  if (unregistered_) begin_unregistered(request.number);
  if (request.refusal || has_loaded() || (unregistered_ && !unregistered_->is_next())) return false;
  if (!may_begin(request)) return false;
  if (!unregistered_) {
    const NormWatch::Look look = look_in(collectives_);
    const auto of_sample = [&](Sample sample) { return magnitude_of(request, sample); };
    if (look != NormWatch::Look::glance || norm_watch_.measure(look, collectives_, bytes_, of_sample) != 0)
      return false;
  }
  bool is_finite = true;
  if (!sum_at_once(request, is_finite)) return false;
  unregistered_ ? unregistered_->skip_turn() : static_cast<void>(++collectives_);
  ++state_.progress.calls;
  totals_.add({1, bytes_, call_.traffic, call_.time});
  team_.observations->time.add_alone(call_.time.total);
  if (!is_finite && team_.config.nonfinite_is_error) fail_for_sum(name());
  return true;
}

bool Plan::sum_at_once(const SumRequest& request, bool& is_finite) {
  const double mean = is_mean(request.op) ? 1.0 / team_.size : 1.0;
  const MutableBytes data(request.data, bytes_);
  if (in_memory_at_once_ != nullptr)
    return in_memory_at_once_->try_at_once(call_, header_of(request), data, mean, is_finite);
  if (!team_.engine->can_skip_waits()) return false;
  call_.begin("all-reduce", tag_of(collectives_));
  const bool has_ended = network_.try_at_once(header_of(request), data, mean, is_finite);
  call_.time.total = seconds_since(call_.begun());
  if (!has_ended) team_.observations->blocked.add(call_.time.total);
  return has_ended;
}

Task Plan::reduce(SumRequest request) {
  // A loaded residual changes the state or the data before the sum.
  if (request.snapshot != nullptr && (state_.is_edited || has_loaded())) request.snapshot = nullptr;
  watch_norm(request);
  if (sums_exactly_ && !exact() && request.op != Op::mean_of_changes) return sum(request);
  adapt_residual(request.op);
  return state_.carried.empty() ? sum(request) : sum_with_carried(std::move(request));
}

/// The call has taken its tag. Calls without a tensor are not watched, since they may sum anything.
void Plan::watch_norm(const SumRequest& request) {
  if (unregistered_ || !request.is_watched || team_.size == 1) return;
  const bool is_outer_step = request.op == Op::mean_of_changes;
  if (is_outer_step)
    own_square_ = mean_square_of(shape_.dtype, {request.data, request.device || request.refusal ? 0 : bytes_});
  const std::uint64_t number = collectives_ - 1;
  const NormWatch::Look look = is_outer_step ? NormWatch::Look::whole : look_in(number);
  const Magnitude own =
      norm_watch_.measure(look, number, bytes_, [&](Sample sample) { return magnitude_of(request, sample); });
  (local_ ? local_->headers() : network_.headers()).set_magnitude(own, &norm_watch_);
}

Magnitude Plan::magnitude_of(const SumRequest& request, Sample sample) {
  if (request.refusal) return 0;
  const Bytes values(request.data, bytes_);
  if (!request.device) return gossamer::magnitude_of(shape_.dtype, values, sample);
  return device_magnitude_ ? device_magnitude_->of(shape_.dtype, values, sample) : Magnitude{0};
}

/// NCCL also sums on a device that cannot run the kernels. Such data are not watched.
void Plan::prepare_magnitudes(const DeviceAllocation& place) {
  if (unregistered_ || team_.size == 1 || (device_magnitude_ && device_magnitude_->place().shares_context(place)))
    return;
  try {
    device_magnitude_ = std::make_unique<DeviceMagnitude>(place);
  } catch (const Error&) {
    device_magnitude_.reset();
  }
}

Task Plan::sum_with_carried(SumRequest request) {
  state_.carried.give(shape_, request.data);
  try {
    co_await sum(request);
  } catch (...) {
    state_.carried.take_back(request.data);
    throw;
  }
  state_.carried.clear();
}

/// NaN and Inf leave a tensor with a lossy codec as it was, wherever its ranks are. A codec looks at the values before
/// it takes them, but the ranks of a host would have summed them by then. Outer steps have rules of their own.
bool Plan::may_begin(const SumRequest& request) const noexcept {
  if (!looks_first_ || request.device || request.refusal || request.is_agreed) return true;
  return (request.op != Op::sum && request.op != Op::mean) || kernels::all_finite(shape_.dtype, {request.data, bytes_});
}

Task Plan::sum(const SumRequest& request) {
  if (!local_) {
    CallHeader header = header_of(request);
    header.is_finite = may_begin(request);
    return network_.all_reduce(request, header);
  }
  if (local_->gpu() == nullptr || request.device) return sum_by_levels(request);
  if (local_->uploads() && !request.refusal) return sum_uploaded(request);
  return local_->sum_host_data(request.data, header_of(request), state_);
}

Task Plan::sum_uploaded(SumRequest request) {
  std::byte* const on_host = std::exchange(request.data, local_->upload(request.data));
  co_await sum_by_levels(request);
  local_->download(on_host);
}

Task Plan::sum_by_levels(SumRequest request) {
  std::byte* const data = request.data;
  CallHeader header = header_of(request);
  header.by_nccl = local_->gpu() != nullptr;
  header.is_finite = header.by_nccl || may_begin(request);
  co_await local_->prepare(data);
  co_await local_->headers().run(call_, header);
  state_.mark_told(local_->headers().any_resets_codec());
  co_await local_->reduce_scatter(data, request.op);
  const Tag tag = std::exchange(call_.tag, next_tag());
  std::exception_ptr error;
  try {
    const SumRequest share{.op = request.op, .flushes = request.flushes};
    co_await sum_share(share);
  } catch (const Error& failure) {
    if (failure.status() != Status::numeric) throw;
    error = std::current_exception();  // Perhaps only this rank has the error, and the others of its host wait for it.
  }
  call_.tag = tag;
  try {
    co_await local_->all_gather(data, error == nullptr);
  } catch (const Error&) {
    if (error) std::rethrow_exception(error);
    throw;
  }
}

Task Plan::sum_share(SumRequest share) {
  local_->open_share(share);
  try {
    co_await network_.all_reduce(share, header_of(share));
  } catch (const DataError&) {
    share.refusal.throw_if_any();
    throw;
  }
  local_->close_share();
}

Task Plan::compare_changes(const SumRequest& request, bool is_finite) {
  watch_norm(request);
  adapt_residual(request.op);
  CallHeader header = header_of(request);
  header.is_finite = is_finite;
  header.is_isotropic = true;
  if (local_) {
    co_await local_->headers().run(call_, header);
    state_.mark_told(local_->headers().any_resets_codec());
    ++state_.progress.calls;
  } else {
    co_await network_.compare(header);
  }
}

CallHeader Plan::header_of(const SumRequest& request) const noexcept {
  CallHeader header = unregistered_header_;
  if (!unregistered_) {
    header.flushes = request.flushes;
    header.has_other_owner = state_.residual_owner.has_value();
    header.resets_codec = state_.resets_codec;
    header.argument = state_.residual_owner.value_or(static_cast<std::int32_t>(layout_ >> 1));
    header.step = static_cast<std::uint32_t>(state_.progress.calls);
  }
  header.op = request.op;
  header.rank = team_.rank;
  header.refusal = static_cast<std::uint8_t>(request.refusal.status());
  return header;
}

Task Plan::counted(Task body, DataRefusal refusal) {
  const Progress before = state_.progress;
  std::exception_ptr error;
  {
    const Stopwatch watch(call_.time.total);
    try {
      co_await body;
    } catch (const DataError&) {
      error = refusal ? std::make_exception_ptr(refusal.error()) : std::current_exception();
    } catch (const Error& failure) {
      error = std::current_exception();
      // A call counts for the state's progress if all ranks have made it, even if all have ended it with `numeric`.
      if (failure.status() != Status::numeric) state_.progress = before;
    } catch (...) {
      error = std::current_exception();
    }
  }
  totals_.add({1, bytes_, call_.traffic, call_.time});
  team_.observations->time.add(call_.begun(), call_.time.total);
  if (error) allocating_for(name(), shape_, [&] { std::rethrow_exception(error); });
  if (!codec_entry_.take_warning || !team_.log.on(LogLevel::warn)) co_return;
  if (const std::string warning = codec_entry_.take_warning(); !warning.empty()) team_.log.warn(warning);
}

// ---- The two halves, for a sharded tensor ---------------------------------------------------------------------------

Task Plan::reduce_scatter(const ShardArrays& arrays, Op op, const DataRefusal& refusal) {
  call_.begin("reduce-scatter", next_tag());
  adapt_residual(op);
  return counted(sharded_->reduce_scatter(arrays, header_of({.op = op, .refusal = refusal})), refusal);
}

Task Plan::all_gather(const ShardArrays& arrays, const DataRefusal& refusal) {
  call_.begin("all-gather", next_tag());
  return counted(sharded_->all_gather(arrays, header_of({.refusal = refusal})), refusal);
}

const Shards* Plan::shards() const noexcept {
  return sharded_ ? &sharded_->shards() : nullptr;
}

// ---- A broadcast ----------------------------------------------------------------------------------------------------

Task Plan::broadcast(const CallData& array, int root) {
  call_.begin("broadcast", next_tag());
  return counted(broadcast_from(array.data, root, array.refusal.status()), array.refusal);
}

/// The state of a share counts only all-reduces. So with a local level a broadcast has no step.
Task Plan::broadcast_from(std::byte* data, int root, Status refusal) {
  const CallHeader header{.rank = team_.rank,
                          .kind = CallHeader::Kind::broadcast,
                          .refusal = static_cast<std::uint8_t>(refusal),
                          .argument = root,
                          .step = local_ ? 0 : static_cast<std::uint32_t>(state_.progress.calls)};
  Task comparison = local_ ? local_->headers().run(call_, header) : network_.compare(header);
  co_await comparison;
  co_await gossamer::broadcast(call_, team_.dimensions, digits_of(*team_.topology, root), {data, bytes_});
}

// ---- Between calls --------------------------------------------------------------------------------------------------

bool Plan::prepare_device(const DeviceAllocation& place) {
  if (sharded_ || team_.config.max_norm_ratio) return false;
  if (local_) return local_->gpu() != nullptr;
  if (!network_.prepare_device(place)) return false;
  prepare_magnitudes(place);
  return !network_.may_bypass_codec();
}

std::optional<DeviceData> Plan::look_on_device(const std::byte* data, const DeviceAllocation& place) {
  if (team_.config.max_norm_ratio) {
    team_.warn_of_copy(name(), shape_.count(), "max_norm_ratio= looks at the values in host memory");
    return std::nullopt;
  }
  if (!local_) {
    if (!state_.carried.empty() || state_.residual_ranks != 0) return std::nullopt;
    const std::optional<DeviceData> found = network_.look_on_device(data, place);
    if (found && !StreamGate::any_is_closed())
      prepare_magnitudes(place);  // CUDA allocates nothing while a stream waits.
    return found;
  }
  const DeviceAllocation* const gpu = local_->gpu();
  if (gpu == nullptr) team_.warn_of_shared_memory(name(), shape_.count());
  if (gpu != nullptr && !place.shares_context(*gpu)) {
    fail(Status::argument, "the data are in memory of device ", place.device, ", and NCCL sums on device ", gpu->device,
         ", which was the current one when the communicator was made");
  }
  return gpu != nullptr ? std::optional(DeviceData()) : std::nullopt;
}

void Plan::take_second_moments(std::span<const float> moments) {
  // Only one codec uses second moments, so the Codec interface does not mention them.
  auto* const taker = dynamic_cast<TakesSecondMoments*>(&state_.codec());
  if (taker == nullptr)
    fail(Status::unsupported, "'", name(), "' has codec ", codec_, ", which takes no second moments");
  taker->second_moments(local_ ? moments.subspan(local_->share().offset, local_->share().count) : moments);
}

std::uint64_t Plan::placement() const noexcept {
  const std::string& topology = team_.topology->spec();
  std::uint64_t hash = sharded_ ? shards()->hash() : 0;
  if (board_ == nullptr) return team_.sums_by_nccl() && !sharded_ ? fnv1a(topology.data(), topology.size()) : hash;
  for (const std::vector<int>& ranks : board_->group().ranks_of) {
    hash = fnv1a(reinterpret_cast<const char*>(ranks.data()), ranks.size() * sizeof(int), hash ^ ranks.size());
  }
  return hash;
}

std::size_t Plan::memory_bytes() const noexcept {
  return state_.residual.size() * sizeof(float) + network_.memory_bytes() + (local_ ? local_->memory_bytes() : 0) +
         (sharded_ ? sharded_->memory_bytes() : 0);
}

std::string Plan::describe_algorithm() const {
  return choice_.describe() + (choice_below_ ? ", then " + choice_below_->describe() : "");
}

std::string Plan::describe() const {
  if (sharded_) return sharded_->describe();
  const std::string below = network_.describe();
  return local_ ? sentence(local_->describe(), below.empty() ? "" : ", ", below) : below;
}

}  // namespace gossamer
