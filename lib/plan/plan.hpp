#pragma once

#include <memory>
#include <optional>
#include <string>

#include "lib/plan/levels/local_level.hpp"
#include "lib/plan/levels/network_level.hpp"
#include "lib/plan/sharded/shard_arrays.hpp"
#include "lib/state/matrices.hpp"
#include "lib/state/residual.hpp"
#include "lib/state/shards.hpp"

namespace gossamer {

class DeviceMagnitude;
class ShardedLevels;

/// The running totals of a tensor's calls.
struct TensorTotals {
  std::uint64_t calls = 0;
  std::uint64_t dense_bytes = 0;
  Traffic traffic;
  TimeSplit time;

  void add(const TensorTotals& other) noexcept {
    calls += other.calls;
    dense_bytes += other.dense_bytes;
    traffic += other.traffic;
    time += other.time;
  }
};

/// What a plan is made from. The array is a tensor, the vector of a bucket, or a fragment.
struct PlanSpec {
  std::string name;  ///< The name gives the tags of the messages, and seeds the random streams.
  Shape shape;
  CodecChoice codec;
  std::shared_ptr<HostBoard> board{};  ///< It is null where ranks share no memory.
  std::uint32_t layout = 0;            ///< The ranks compare this hash in each all-reduce.
  bool is_between_ranks = false;       ///< Each rank compresses and mixes its own values, even if it shares memory.
  std::optional<UnregisteredCalls> unregistered{};
  std::optional<Shards> shards{};  ///< It is empty unless the tensor is sharded.
  Matrices matrices{};             ///< A vector consists of these matrices. If there are none, the shape decides.
  bool sums_exactly = false;       ///< The codec compresses only the deltas of outer steps, and no all-reduce.
};

/// Whether the lossy codec compresses the sums of a host's ranks, and not each rank's values. A single host then
/// compresses nothing.
bool compresses_sums(const Team& team, std::string_view codec);

/// How one array is summed on one team. An all-reduce goes down the levels and up again: a LocalLevel, if there is one,
/// reduce-scatters, the NetworkLevel all-reduces this rank's share, and the LocalLevel all-gathers. A plan has all the
/// memory that its calls need, and serves one call at a time. A sharded tensor makes only half of that way in a call;
/// see ShardedLevels.
class Plan {
 public:
  /// Chooses the algorithm. The team must outlive the plan's calls.
  Plan(const Team& team, PlanSpec spec);
  ~Plan();
  Plan(Plan&&) = delete;

  // ---- Whole calls. `data` has the plan's shape, and stays valid until the coroutine ends ---------------------------

  Task all_reduce(const SumRequest& request);
  /// Makes a short all-reduce on the calling thread, which drives the engine. The data are in host memory. Returns
  /// false if that does not work now: all_reduce() must then follow with the same request.
  bool try_at_once(const SumRequest& request);
  /// Whether try_at_once() can ever work.
  [[nodiscard]] bool sums_at_once() const noexcept { return in_memory_at_once_ != nullptr || by_messages_at_once_; }
  /// Whether try_at_once() has left messages under way, which other ranks take for the next all-reduce.
  [[nodiscard]] bool has_begun() const noexcept { return network_.has_begun(); }
  /// For a plan of calls without a tensor: the all-reduce of an Average's bucket, with that call's header and note.
  /// Afterwards headers() has the headers and notes of all ranks, even if the call was refused. Errors call the
  /// call by its `title`, which must outlive the call.
  Task sum_bucket(std::string_view title, const SumRequest& request, CallHeader header, const AverageNote& note,
                  Magnitude magnitude);
  Task broadcast(const CallData& array, int root);
  /// These two functions are only for a plan with shards().
  Task reduce_scatter(const ShardArrays& arrays, Op op, const DataRefusal& refusal);
  Task all_gather(const ShardArrays& arrays, const DataRefusal& refusal);

  // ---- What comes before a call -------------------------------------------------------------------------------------

  /// Allocates what all-reduces of data at `place` need. Returns whether all of them can sum the data on the device.
  bool prepare_device(const DeviceAllocation& place);
  /// Allocates what all-reduces of data in host memory need on a device.
  void prepare_host() {
    if (local_ && local_->uploads()) local_->reserve_upload();
  }
  /// See NetworkLevel::try_device_again(). Not while a CUDA stream waits for this plan.
  void try_device_again() { network_.try_device_again(); }
  /// Returns SumRequest::device for data at `place`. The result is empty if the call needs a copy in host memory.
  std::optional<DeviceData> look_on_device(const std::byte* data, const DeviceAllocation& place);
  /// Passes the second moments of the next all-reduce's gradient to the codec.
  void take_second_moments(std::span<const float> moments);

  // ---- The parts from which gossip and buckets make their own calls -------------------------------------------------

  [[nodiscard]] Call& call() noexcept { return call_; }
  /// Calls are numbered from the registration on, whatever states are loaded, so that all ranks give a call the same
  /// tag. A tag has 64 call numbers, and number 63 belongs to the registration.
  Tag next_tag() noexcept { return tag_of(unregistered_ ? 0 : collectives_++); }
  [[nodiscard]] Tag tag_of(std::uint64_t number) const noexcept {
    return unregistered_ ? unregistered_->tag() : Tag::of_call(id_, number % 63);
  }
  [[nodiscard]] NormWatch::Look look_in(std::uint64_t number) const noexcept {
    return norm_watch_.look_in(number, in_memory_at_once_ != nullptr);
  }
  bool sum_at_once(const SumRequest& request, bool& is_finite);
  /// Runs a call that has begun and adds it to the totals, however it ends. This rank's refusal replaces the
  /// DataError that all ranks get.
  Task counted(Task body, DataRefusal refusal);
  /// An all-reduce as a part of a call that has begun. If it fails, `data` stay as they were.
  Task reduce(SumRequest request);
  /// Every sum begins with this function. A mean divides a residual by the present number of ranks, so a residual of
  /// another number of ranks is scaled. A sum takes the residual as it is.
  void adapt_residual(Op op) {
    if (state_.residual_ranks == 0) return;
    const double factor = team_.size / static_cast<double>(std::exchange(state_.residual_ranks, 0));
    if (is_mean(op)) state().scale_residual(factor);
  }
  /// Compares the headers of an IsotropicMean, as a part of a call that has begun.
  Task compare_changes(const SumRequest& request, bool is_finite);
  /// The random streams of a gossip round.
  [[nodiscard]] const RandomStreams& random() const noexcept { return random_; }
  [[nodiscard]] NormWatch& norm_watch() noexcept { return norm_watch_; }
  /// The magnitude of the request's data, which may be in device memory.
  [[nodiscard]] Magnitude magnitude_of(const SumRequest& request, Sample sample);
  /// The mean square of this rank's changes in the last outer step.
  [[nodiscard]] double own_square() const noexcept { return own_square_; }
  /// The exchange by which the plan's calls begin. Calls that compare their headers by other means need its extras.
  [[nodiscard]] const HeaderExchange& headers() noexcept { return local_ ? local_->headers() : network_.headers(); }

  // ---- The state, between calls -------------------------------------------------------------------------------------

  /// First takes the residual back, if a device has it or it is lent.
  [[nodiscard]] TensorState& state() {
    network_.return_residual();
    return state_;
  }
  [[nodiscard]] Progress& progress() noexcept { return state_.progress; }
  /// Whether the next all-reduce applies a loaded state: it tells the other ranks of the state, or changes a residual.
  [[nodiscard]] bool has_loaded() const noexcept {
    return state_.residual_owner || state_.resets_codec || !state_.carried.empty() || state_.residual_ranks != 0;
  }
  /// The elements to which the state's codec and residual belong; empty if they belong to all elements.
  [[nodiscard]] std::optional<ElementRange> share() const noexcept {
    return local_ ? std::optional(local_->share()) : std::nullopt;
  }
  /// First takes the residual back, if a device has it or it is lent.
  [[nodiscard]] Residual& residual() {
    network_.return_residual();
    return residual_;
  }
  /// See NetworkLevel::lend_residual().
  void lend_residual(const std::shared_ptr<void>& owner, float* place) { network_.lend_residual(owner, place); }
  /// A device keeps the residual, and host memory gets a copy.
  [[nodiscard]] const Residual& residual_to_read() {
    network_.mirror_residual();
    return residual_;
  }

  // ---- Facts --------------------------------------------------------------------------------------------------------

  [[nodiscard]] const Team& team() const noexcept { return team_; }
  [[nodiscard]] const std::string& name() const noexcept { return call_.name(); }
  /// The Tag::id_of() the name.
  [[nodiscard]] std::uint32_t id() const noexcept { return id_; }
  [[nodiscard]] const Shape& shape() const noexcept { return shape_; }
  /// Null, unless gossip goes on along the graph of a loaded state. See eager_graph_of().
  [[nodiscard]] const std::shared_ptr<const Topology>& kept_graph() const noexcept { return kept_graph_; }
  void keep_graph(std::shared_ptr<const Topology> graph) noexcept { kept_graph_ = std::move(graph); }
  [[nodiscard]] const Matrices& matrices() const noexcept { return matrices_; }
  [[nodiscard]] const std::shared_ptr<HostBoard>& board() const noexcept { return board_; }
  /// Null unless the tensor is sharded.
  [[nodiscard]] const Shards* shards() const noexcept;
  /// Null if gossip goes between all ranks.
  [[nodiscard]] const HostMixing* host_mixing() const noexcept {
    return team_.host_mixing && !is_between_ranks_ ? &*team_.host_mixing : nullptr;
  }
  /// The spec of the codec in use. It is "identity" if the requested codec leaves the array uncompressed.
  [[nodiscard]] const std::string& codec_spec() const noexcept { return codec_; }
  /// Differs from codec_spec() where the ranks sum in a way that needs no codec.
  [[nodiscard]] const std::string& registered_codec() const noexcept { return registered_codec_; }
  [[nodiscard]] bool exact() const noexcept { return network_.exact(); }
  [[nodiscard]] bool sums_exactly() const noexcept { return sums_exactly_; }
  [[nodiscard]] std::uint32_t dense_calls() const noexcept { return network_.dense_calls(); }
  /// Not 0 if the next all-reduce could be a part of a longer array's, in which it begins at a multiple of this number:
  /// the codec rounds each block of so many values by itself, and remembers only a residual of the whole array.
  [[nodiscard]] std::size_t packing_block() const noexcept {
    return state_.progress.dense >= dense_calls() ? packing_block_ : 0;
  }
  /// How the ranks of a host cut the array before they compress it.
  [[nodiscard]] const Shares& shares() const noexcept { return shares_; }
  /// A hash of which ranks sum together before they compress anything, and of the shards.
  [[nodiscard]] std::uint64_t placement() const noexcept;
  [[nodiscard]] TensorTotals& totals() noexcept { return totals_; }
  /// The bytes of slots, staging and residual.
  [[nodiscard]] std::size_t memory_bytes() const noexcept;
  /// May be empty.
  [[nodiscard]] std::string describe() const;
  /// The algorithm and its reason, for each level.
  [[nodiscard]] std::string describe_algorithm() const;
  [[nodiscard]] CoroutineHome& home() noexcept { return call_; }

 private:
  [[nodiscard]] Shares cut(const PlanSpec& spec) const;
  [[nodiscard]] AlgorithmChoice choose(PlanSpec& spec);
  [[nodiscard]] std::unique_ptr<LocalLevel> make_local_level(PlanSpec& spec);
  [[nodiscard]] SumRanks network_ranks() const noexcept;
  [[nodiscard]] NetworkLevel::Setup whole_setup();
  [[nodiscard]] NetworkLevel::Setup network_setup(std::uint32_t dense_calls);
  void begin_unregistered(std::uint64_t number);
  [[nodiscard]] CallHeader header_of(const SumRequest& request) const noexcept;
  [[nodiscard]] bool may_begin(const SumRequest& request) const noexcept;
  void watch_norm(const SumRequest& request);
  void prepare_magnitudes(const DeviceAllocation& place);
  Task sum(const SumRequest& request);
  Task sum_with_carried(SumRequest request);
  Task sum_uploaded(SumRequest request);
  Task sum_by_levels(SumRequest request);
  Task sum_share(SumRequest share);
  Task sum_bucket_in_turn(std::byte* data, CallHeader header);
  Task broadcast_from(std::byte* data, int root, Status refusal);

  const Team& team_;
  Call call_;
  std::uint32_t id_;
  Shape shape_;
  Matrices matrices_;
  std::shared_ptr<const Topology> kept_graph_;
  std::size_t bytes_;
  std::shared_ptr<HostBoard> board_;
  std::uint32_t layout_;
  bool is_between_ranks_;
  bool sums_exactly_;
  std::string registered_codec_;
  const CodecEntry& codec_entry_;
  std::string codec_;
  RandomStreams random_;
  std::optional<UnregisteredCalls> unregistered_;
  Shares shares_;
  AlgorithmChoice choice_;
  std::optional<AlgorithmChoice> choice_below_;  // The hosts sum the shares of a local level in this way.
  std::unique_ptr<LocalLevel> local_;            // It may be null.
  TensorState state_;
  Residual residual_;
  NetworkLevel network_;
  std::unique_ptr<ShardedLevels> sharded_;  // It may be null. Otherwise network_ is empty, and makes no calls.

  // See may_begin(). Under nonfinite=spread a refused call keeps neither its data nor its residual.
  bool looks_first_ = registered_codec_ != "identity" && !unregistered_ && !team_.config.spreads_nonfinite &&
                      (exact() ? team_.config.nonfinite_is_error : local_ != nullptr);
  CallHeader unregistered_header_;  // Calls without a tensor add only their op.
  // These are the two ways of try_at_once().
  MemorySum* in_memory_at_once_ = nullptr;
  bool by_messages_at_once_ = false;

  std::size_t packing_block_ = 0;

  std::uint64_t collectives_ = 0;  // The plan has made so many collective calls.
  TensorTotals totals_;
  NormWatch norm_watch_{team_};
  std::unique_ptr<DeviceMagnitude> device_magnitude_;  // It is null until data stay on a device that has the kernels.
  double own_square_ = 0;
};

/// The memory that the ranks of a host need for the calls on a tensor.
HostBoard::Layout board_layout(const Team& team, const Shape& shape, const CodecChoice& codec);
/// The same for a sharded tensor.
HostBoard::Layout sharded_board_layout(const Team& team, const Shape& shape);
/// The same for all calls without a tensor.
HostBoard::Layout unregistered_board_layout(const Team& team);
/// The same for the CommonSlots. Only a full host has any.
HostBoard::Layout common_slots_layout(const Team& team);

}  // namespace gossamer
