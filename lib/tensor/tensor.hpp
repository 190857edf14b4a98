#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "compress/codec.hpp"
#include "lib/engine/call.hpp"
#include "lib/engine/trace.hpp"
#include "lib/plan/sums/summation.hpp"
#include "lib/state/carried_residual.hpp"
#include "lib/state/loaded_states.hpp"
#include "lib/tensor/agreement_exchange.hpp"
#include "lib/tensor/world.hpp"

namespace gossamer {

struct DeviceAllocation;
class Asynchronous;
class DeviceSum;
class Fragments;
class Gossip;

/// Running totals of a tensor's calls.
struct TensorTotals {
  std::uint64_t calls = 0;
  std::uint64_t dense_bytes = 0;
  Traffic traffic;
  TimeSplit time;

  void add(const Call& call, std::size_t tensor_bytes) noexcept;
  void add(const TensorTotals& other) noexcept;
};

/// Tells a tensor from others that have or had the same name.
struct TensorIdentity {
  std::string name;
  std::uint64_t generation = 0;    ///< earlier registrations of the name; keeps their messages apart
  std::uint32_t members_hash = 0;  ///< of the vector of a ModelGroup: hash of its tensors; else 0
  std::string codec{};  ///< by which the program has registered it, if ranks sum in a way that needs none; else empty
};

/// A call of goss_mix.
struct MixStep {
  std::uint64_t number = 0;  ///< of calls before, without flushes
  bool flushes = false;

  bool operator==(const MixStep&) const = default;
};

/// A registered tensor: its codec, all state that outlives a call, and the memory its calls need. One call at a time.
class Tensor {
 public:
  /// `sum`: null for the one that suits the codec.
  Tensor(const World& world, TensorIdentity identity, Shape shape, CodecChoice choice,
         std::unique_ptr<Summation> sum = nullptr);
  virtual ~Tensor();
  Tensor(const Tensor&) = delete;
  Tensor& operator=(const Tensor&) = delete;

  /// The tensor's id in message tags.
  static std::uint32_t id_of(std::string_view name) noexcept;

  // ---- Calls: `data` has the tensor's shape and stays valid until the coroutine ends --------------------------------

  virtual Task all_reduce(std::byte* data, Op op);
  Task broadcast(std::byte* data, int root);
  /// Must be called before mix(). Throws `argument` if the communicator's graph does not suit its gossip method,
  /// `unsupported` if this tensor does not suit the method.
  virtual void prepare_gossip();
  virtual Task mix(std::byte* data);
  /// See goss_mix_flush() and goss_mix_due().
  void flush_next_mix() noexcept { flushes_ = true; }
  [[nodiscard]] bool next_mix_flushes() const noexcept { return flushes_; }
  [[nodiscard]] bool mix_is_due() const noexcept;
  /// Blocks while an exchange is under way that an earlier mix has left behind, see Fragments::wait(). Due before all
  /// calls but mixes, and before the state is read or changed.
  void wait_for_exchange();
  /// Null unless this tensor, or the vector of which it is a part, is mixed in fragments.
  [[nodiscard]] virtual Fragments* fragments();
  /// Must be called before push() and pull(). Throws like prepare_gossip().
  void prepare_mailbox();
  Task push(std::byte* data);
  Task pull(std::byte* data, int& messages);
  [[nodiscard]] bool has_mailbox() const noexcept { return mailbox_ != nullptr; }
  /// Ends asynchronous gossip. Must run before the engine is destroyed.
  Task close_mailbox();

  /// Allocates what all-reduces of data at `place` need to sum them there. Returns whether those that are compressed
  /// can; others need a copy in host memory.
  virtual bool prepare_device(const DeviceAllocation& place);
  /// Whether the codec leaves the first all-reduces uncompressed.
  [[nodiscard]] bool begins_uncompressed() const noexcept { return dense_calls_ > 0; }
  /// Throws `unsupported` if an all-reduce ends only after one of another tensor has begun: on a CUDA stream one would
  /// wait for the other.
  virtual void expect_independent() const {}
  /// Says that the data of the next all-reduce are in device memory, at `place`. Returns whether this call can sum them
  /// there.
  virtual bool take_from_device(const std::byte* data, const DeviceAllocation& place);
  /// Says why the data of the next call cannot be used. The call must be made all the same, with other data, since the
  /// other ranks wait for it. It changes nothing and fails on all ranks with the status of `error`, on this rank also
  /// with its text.
  void refuse(const Error& error) { refusal_.emplace(error.status(), error.what()); }

  /// Of several tensors whose messages could go out, the one of the largest priority goes first.
  void set_priority(int priority) noexcept { set_urgency({priority, urgency().number}); }
  [[nodiscard]] const Urgency& urgency() const noexcept { return call_.urgency; }
  virtual void set_urgency(const Urgency& urgency) noexcept { call_.urgency = urgency; }

  [[nodiscard]] const std::string& name() const noexcept { return call_.name(); }
  [[nodiscard]] const Shape& shape() const noexcept { return shape_; }
  /// Whether this is the vector of a ModelGroup.
  [[nodiscard]] bool is_vector() const noexcept { return members_hash_ != 0; }
  /// The codec in use: "identity" for a tensor that the requested codec leaves uncompressed.
  [[nodiscard]] const std::string& codec_spec() const noexcept { return spec_; }
  [[nodiscard]] virtual bool exact() const noexcept { return sum_->exact(); }
  [[nodiscard]] CoroutineHome& home() noexcept { return call_; }
  [[nodiscard]] const TensorTotals& totals() const noexcept { return totals_; }
  /// The push-sum weight of this rank's model; the weights of all n ranks add up to n. 1 for methods without weights.
  [[nodiscard]] double weight() const noexcept;
  [[nodiscard]] const Call& last_call() const noexcept { return call_; }
  /// Writes the last call into a timeline.
  void trace(Trace& trace, const char* operation, Clock::time_point start) const {
    trace.call(operation, call_, start);
  }
  /// The chosen plan and the state of the gossip method, as text; may be empty.
  [[nodiscard]] virtual std::string describe() const;
  /// Bytes of slots, staging and residual.
  [[nodiscard]] virtual std::size_t memory_bytes() const noexcept;

  // ---- State that outlives calls; not while a call is under way -----------------------------------------------------

  virtual void copy_residual(std::span<float> out);
  /// `values`: one for each element. Those for which this rank has no place go into its next contribution.
  void set_residual(std::span<const float> values);
  /// Adds to `out` what the next call takes of a loaded residual, of this tensor's elements from `first` on.
  void add_carried(std::span<float> out, std::size_t first = 0) const;
  [[nodiscard]] virtual double residual_norm();
  [[nodiscard]] std::size_t saved_bytes();
  void save(MutableBytes out, SavedState::Checksum checksum = SavedState::Checksum::with);
  /// Restores a state, whoever has saved it, and wherever the ranks were: see LoadedStates and CarriedResidual. Throws
  /// `mismatch` if it is another tensor's; then nothing has changed.
  void load(const SavedState& state);
  /// Restores a state that was saved among other ranks, as this rank's own. Of gossip's memory only that of mixing=mean
  /// is of use there. Throws like load().
  void take_over(const SavedState& state);
  /// Goes on with the totals and the priority of a tensor of another communicator.
  void succeed(const Tensor& old) noexcept;
  /// The following all-reduces write into `transcript` how their results come about, if their sum can. Null: no more.
  void transcribe(SumTranscript* transcript) noexcept { memory_.transcript = transcript; }
  /// Hash of which ranks sum together before they compress anything.
  [[nodiscard]] std::uint64_t placement() const noexcept;
  void reset();
  /// Passes the second moments of the next all-reduce's gradient to the codec.
  virtual void take_second_moments(std::span<const float> moments);
  /// The part of the saved state that belongs to the sums, in host memory.
  struct Saved {
    std::span<float> residual;
    std::span<float> codec;               ///< the codec's memory
    TensorMemory& memory;                 ///< has the codec and the progress
    Tensor& summed;                       ///< this tensor, or the vector with which it is summed
    std::uint64_t first = 0;              ///< of the tensor's elements in `summed`
    std::optional<ElementRange> share{};  ///< of the tensor, to which the residual belongs; empty: to all of it
  };
  [[nodiscard]] virtual Saved saved() { return {host_residual(), memory_.codec().state(), memory_, *this}; }

  // ---- For this tensor's gossip -------------------------------------------------------------------------------------

  [[nodiscard]] const World& world() const noexcept { return world_; }
  /// What comes with the records of this tensor's calls. Ranks that make different calls must be able to read them.
  [[nodiscard]] AgreementExchange::Extras record_extras() const noexcept {
    return {.measures = sum_->chooses(), .shown_bytes = world_.shown_bytes.value_or(sum_->shown_bytes())};
  }
  [[nodiscard]] Progress& progress() noexcept { return memory_.progress; }
  /// The status given to refuse() for the call under way; ok if its data can be used.
  [[nodiscard]] Status refused() const noexcept { return refusal_ ? refusal_->status() : Status::ok; }
  /// Throws refuse()'s error, if there is one: for calls in which no other rank takes part.
  void expect_usable() const {
    if (refusal_) throw DataError(*refusal_);
  }
  /// Whether this rank has compared its round with all ranks that are its neighbours in some round, since the tensor
  /// was registered or a state was loaded.
  [[nodiscard]] bool& rounds_compared() noexcept { return rounds_compared_; }
  [[nodiscard]] const std::optional<DataError>& refusal() const noexcept { return refusal_; }
  /// Counts a call of goss_mix. Nothing if it is a local step; then throws as expect_usable().
  std::optional<MixStep> count_mix();
  /// Says that the next all-reduce is that of a flush.
  void mark_flush() noexcept { in_flush_ = true; }
  /// Random streams of all-reduce or round number `number`.
  [[nodiscard]] StepContext context(std::uint64_t number) const noexcept;
  /// An all-reduce as part of a call that has begun.
  Task reduce(std::byte* data, Op op);
  // Calls are numbered from the registration on, whatever states are loaded, so that all ranks give the messages of a
  // call the same tag. A tag has 64 call numbers; number 63 is for the registration. Gossip rounds are counted
  // separately, because a failure may leave ranks with different numbers of collectives.
  virtual Tag next_tag() noexcept { return Tag::of_call(id_of(name()), collectives_made_++ % 63); }
  Tag next_round_tag() noexcept { return Tag::of_call(id_of(name()), rounds_made_++ % 63); }

 protected:
  /// Sums over the ranks. Leaves `data` as they were if the call fails.
  virtual Task sum_ranks(std::byte* data, Op op);
  /// What the ranks compare before an all-reduce, less this rank's number and the state of its data.
  [[nodiscard]] virtual Agreement record_of(Op op);
  /// Empty without error feedback.
  [[nodiscard]] virtual std::span<const float> residual() { return memory_.residual; }
  /// Whether reset() resets the codec. Of several tensors that share a codec, only the first returns true.
  [[nodiscard]] virtual bool owns_codec() { return true; }
  /// Compares the records of the call that all ranks are about to make. `data`: of an all-reduce.
  Task agree(Agreement mine, const std::byte* data = nullptr);
  /// Something is carried now, and the data of the next call may be in device memory.
  virtual void prepare_to_carry(CarriedResidual& /*carried*/) {}
  /// Called when they have found nothing wrong.
  virtual void all_agreed() noexcept {}
  /// Runs a call that has begun and adds it to the totals, however it ends.
  Task counted(Task body);
  [[nodiscard]] Call& call() noexcept { return call_; }

 private:
  std::span<float> host_residual();
  Task reduce_with_carried(std::byte* data, Op op);
  Task compare(Agreement mine, const std::byte* data = nullptr);
  void follow_agreement(const Agreement& mine);
  [[nodiscard]] StepContext sum_context() noexcept;
  Summation& next_sum(Op op);
  [[nodiscard]] std::uint32_t step() noexcept { return static_cast<std::uint32_t>(progress().calls); }
  Task broadcast_from(std::byte* data, int root);
  Task open_mailbox();
  Task push_model(std::byte* data);
  Task pull_models(std::byte* data, int& messages);
  Task end_mailbox();
  void expect_finite(Bytes model) const;
  void forget_gossip();
  // early_sum.cpp
  [[nodiscard]] bool begins_early(const Agreement& mine, const std::byte* data) const noexcept;
  Task agree_while_summing(Agreement mine, std::byte* data, double mean, bool& summed);
  Task sum_in_vain(double mean);
  // state.cpp
  [[nodiscard]] Tensor& mixed();
  [[nodiscard]] SavedState::Origin origin_of(const SavedState& state, const Saved& mine) const;
  void take_progress(const SavedState& state, const SavedState::Origin& from, const Saved& mine);
  void take_codec_memory(const SavedState& state, const SavedState::Origin& from, const Saved& mine);
  void take_residual(const SavedState& state, const SavedState::Origin& from, const Saved& mine, bool add);
  void place_residual(Bytes floats, ElementRange saved, const Saved& mine, bool add);
  void forget_residual(const Saved& mine);
  std::vector<std::span<float>> gossip_for(const SavedState& state, const SavedState::Origin& from);
  [[nodiscard]] std::string describe_failed(int rank) const;

  World world_;
  Shape shape_;
  std::string spec_;
  std::string registered_codec_;  // other than spec_ where ranks sum in a way that needs no codec
  std::uint32_t members_hash_;
  std::uint64_t generation_;
  Call call_;
  TensorMemory memory_;
  std::unique_ptr<Summation> sum_;
  AgreementExchange agreement_;
  std::unique_ptr<DeviceSum> device_sum_;           // null before the first data in device memory
  bool device_sum_failed_ = false;                  // so data are copied instead
  std::optional<bool> device_data_finite_;          // only while the data of an all-reduce are in device memory
  std::unique_ptr<Summation> uncompressed_;         // only while all-reduces go uncompressed
  std::uint32_t dense_calls_;                       // all-reduces that go uncompressed before the lossy codec begins
  std::unique_ptr<Gossip> gossip_;                  // null before prepare_gossip()
  std::vector<std::unique_ptr<Gossip>> forgotten_;  // messages may still arrive in their memory
  std::unique_ptr<Asynchronous> mailbox_;           // null before prepare_mailbox()
  bool mailbox_open_ = false;
  std::uint64_t collectives_made_ = 0;  // since the registration
  std::uint64_t rounds_made_ = 0;       // gossip rounds since the registration
  bool rounds_compared_ = false;
  bool in_flush_ = false;              // the call under way
  bool flushes_ = false;               // the next mix
  std::optional<Agreement> last_sum_;  // on which all ranks have agreed; between far hosts only
  LoadedStates loaded_;
  CarriedResidual carried_;
  // What a loaded state means for other ranks, until an all-reduce has told them:
  std::optional<int> heir_;           // the rank in whose place this one has loaded a residual
  bool begins_anew_ = false;          // this rank could not take the codec's memory
  std::optional<DataError> refusal_;  // see refuse(); for the call under way
  TensorTotals totals_;
};

}  // namespace gossamer
