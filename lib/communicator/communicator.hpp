#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "base/cores.hpp"
#include "base/threads.hpp"
#include "compress/common_codec.hpp"
#include "lib/bootstrap/bootstrap.hpp"
#include "lib/collectives/gather_broadcast.hpp"
#include "lib/communicator/stream_calls.hpp"
#include "lib/communicator/unregistered.hpp"
#include "lib/config/codec_choice.hpp"
#include "lib/config/config.hpp"
#include "lib/device/host_view.hpp"
#include "lib/engine/engine.hpp"
#include "lib/engine/trace.hpp"
#include "lib/engine/turns.hpp"
#include "lib/host/host_board.hpp"
#include "lib/membership/failure_detector.hpp"
#include "lib/plan/levels/gpu_group.hpp"
#include "lib/team/fork_guard.hpp"
#include "lib/tensor/model_group.hpp"
#include "lib/tensor/tensor.hpp"
#include "topology/topology.hpp"
#include "transport/transport.hpp"

namespace gossamer {

class Communicator;
class IdleKeys;
class Steps;
struct Reception;

/// A goss_tensor, or the tensor of an all-reduce without one; and the call on it, of which there is at most one at a
/// time.
struct TensorSlot {
  TensorSlot(Communicator& owner, bool copies_device_memory) : comm(&owner), data(copies_device_memory) {}

  Communicator* comm;
  Steps* steps = nullptr;                ///< under on_failure=shrink, if the program has registered the tensor
  IdleKeys* idle_keys = nullptr;         ///< of the goss_comm, if the program has registered the tensor
  std::atomic<std::uint64_t> calls = 0;  ///< of which `idle_keys` has been told
  std::string codec;                     ///< as the program has asked for it
  std::unique_ptr<Tensor> tensor;
  UnregisteredTensor* unregistered = nullptr;  ///< `tensor`, if the program has not registered it
  std::string chosen;                          ///< why the tensor has its codec; empty if the program named one
  HostView data;                               ///< of the call under way
  Job job;
  bool busy = false;                ///< from the start of a call until its caller has collected it
  std::atomic<int> on_streams = 0;  ///< calls that StreamCalls has not ended yet
  bool destroyed = false;           ///< by its owner; kept only because messages may still arrive in its memory
  const char* operation = "";
  Clock::time_point started;
  TensorTotals totals;           ///< of the calls collected so far
  std::size_t memory_bytes = 0;  ///< after the last of them
};

/// A tensor that the program registers.
struct Registration {
  std::string name;
  Shape shape;
  std::string codec{};    ///< empty: the communicator's
  std::string refusal{};  ///< why this rank cannot register it; empty if it can
  // How the communicator registers it.
  CodecChoice choice{};
  std::string reason{};  ///< of the choice, if it is the library's
  bool has_name = false;
};

/// A goss_comm: ranks with a topology, an endpoint and an engine. Any thread may call the member functions. They throw
/// Error.
class Communicator {
 public:
  /// Collective. If it fails on one rank, all ranks throw, and the sentence names that rank.
  static std::unique_ptr<Communicator> create(Bootstrap& bootstrap, std::string_view config_text);
  static std::unique_ptr<Communicator> create(Bootstrap& bootstrap, const Config& config);
  /// The same for a process that has found out where it is when it made `before`.
  static std::unique_ptr<Communicator> create(Bootstrap& bootstrap, const Config& config, const Communicator& before);
  ~Communicator();
  Communicator(const Communicator&) = delete;
  Communicator& operator=(const Communicator&) = delete;

  [[nodiscard]] int rank() const noexcept { return rank_; }
  [[nodiscard]] int size() const noexcept { return size_; }
  [[nodiscard]] const Topology& topology() const noexcept { return *topology_; }
  [[nodiscard]] std::string describe() const;
  [[nodiscard]] std::vector<int> failed_ranks() const;
  /// Under on_failure=continue, rank 0 warns if the launcher is known to end all ranks when one dies. `in_mpi`:
  /// MPI_Init has been called.
  void check_launcher(bool in_mpi) const;
  [[nodiscard]] TensorTotals totals() const;
  [[nodiscard]] double residual_norm() const;

  /// Collective. `codec`: empty for the communicator's.
  TensorSlot& create_tensor(std::string name, const Shape& shape, std::string_view codec);
  /// The same for several tensors, in one agreement. All ranks must make these calls, allocate() and barrier() in the
  /// same order. If it throws, none is registered. The other ranks hear of refusals, too.
  std::vector<TensorSlot*> create_tensors(std::vector<Registration> wanted);
  void destroy_tensor(TensorSlot& slot);
  /// Restores a state that goss_tensor_save() wrote.
  void load(TensorSlot& slot, Bytes state);
  /// The tensors that the program has registered, in that order.
  [[nodiscard]] std::vector<TensorSlot*> registered() const;
  /// Collective. Registers the tensors of a communicator that has failed, with these states, see Tensor::take_over().
  /// Their slots then belong to this communicator. If it throws, `old` is as it was.
  void take_over(Communicator& old, FunctionRef<SavedState(const TensorSlot&)> state_of);
  /// The failure that has ended the communicator, if one has.
  [[nodiscard]] std::optional<Failure> failure() const;
  [[nodiscard]] const Config& config() const noexcept { return config_; }
  /// The links measured at the start, in words; empty if none were.
  [[nodiscard]] const std::string& links_text() const noexcept { return links_text_; }
  /// By what codec=auto chooses; nothing if the configuration names a codec.
  [[nodiscard]] const std::optional<CodecCosts>& codec_costs() const noexcept { return codec_costs_; }
  /// The ranks with which this one sums in shared memory; null if there are none.
  [[nodiscard]] const HostGroup* host_group() const noexcept { return host_ ? &host_->group() : nullptr; }
  void barrier();
  /// Collective, in the order of barrier(). `data`: in any memory; null only without bytes.
  void broadcast(void* data, std::size_t bytes, int root);
  /// The same, see goss_comm_allgather(). Returns the ranks' sizes.
  std::vector<std::size_t> all_gather(const void* mine, std::size_t bytes, void* all, std::size_t capacity);
  /// This rank's row and column of the mixing matrix of a round of goss_mix.
  [[nodiscard]] Neighbourhood mixing(std::uint64_t round) const {
    return host_mixing_ ? host_mixing_->at(round) : topology_->at(rank_, round);
  }
  /// Rounds of goss_mix after which the mixing matrices repeat.
  [[nodiscard]] std::uint64_t mixing_period() const noexcept {
    return host_mixing_ ? host_mixing_->hosts().period() : topology_->period();
  }
  /// Of these matrices, see Topology::spectral_gap().
  [[nodiscard]] double spectral_gap() const {
    return host_mixing_ ? host_mixing_->spectral_gap() : topology_->spectral_gap();
  }
  /// Collective. Memory for data that the ranks of a host can sum in place; zero.
  std::byte* allocate(std::size_t bytes);
  /// After a failure the memory stays where it is: messages may still arrive there.
  void free_memory(const std::byte* memory) { arrays_.remove(memory, engine_->fatal_failure().has_value()); }
  /// A tensor for one all-reduce without a registered one. It is free for others after collect() or release(). All
  /// ranks must call this in the same order. `codec`: empty for the communicator's.
  TensorSlot& take_unregistered(const Shape& shape, std::string_view codec);
  /// Instead of collect(), if the call could not be started.
  void release(TensorSlot& slot);

  /// Whether the caller calls collect() right after start(), or computes meanwhile; or the call is on a CUDA stream.
  enum class Form { blocking, non_blocking, on_stream };
  /// Starts the call whose coroutine make() returns. Throws `argument` if the tensor is busy, and the failure of the
  /// communicator if it has failed.
  template <typename MakeTask>
  void start(TensorSlot& slot, const char* operation, Form form, MakeTask&& make) {
    begin_call(slot, operation, form);
    try {
      engine_->submit(slot.job, slot.tensor->home(), make(), form == Form::blocking);
    } catch (...) {
      const std::lock_guard lock(mutex_);
      slot.busy = false;
      throw;
    }
  }
  /// Waits for the tensor's call and throws its failure. `stream` is null, or waits for the result in place of the
  /// caller.
  void collect(TensorSlot& slot, ProgramStream* stream = nullptr);
  /// Whether the call is over. Makes progress without blocking, unless another thread does.
  bool poll(TensorSlot& slot);
  /// Throws `argument` if the tensor is busy.
  void expect_idle(const TensorSlot& slot) const;
  /// The same for all tensors.
  void expect_no_calls() const;
  /// Throws the failure of the communicator if it has failed.
  void expect_working() const;
  /// Whether an all-reduce of data with NaN or Inf gives NaN instead of an error.
  [[nodiscard]] bool spreads_nonfinite() const noexcept { return config_.spreads_nonfinite; }
  /// Whether this process is a child, forked from the one that has made the communicator.
  [[nodiscard]] bool is_of_parent() const noexcept { return fork_guard_ && fork_guard_->in_child(); }
  /// The calls on CUDA streams.
  [[nodiscard]] StreamCalls& stream_calls() noexcept { return stream_calls_; }

 private:
  Communicator(Bootstrap& bootstrap, const Config& config);

  // create.cpp
  struct Greeting;
  static std::unique_ptr<Communicator> create_by(Bootstrap& bootstrap, FunctionRef<Config()> config_of,
                                                 const Communicator* before = nullptr);
  void introduce(Greeting& mine, const Place& place);
  void compare_configurations(const std::vector<Greeting>& all);
  void open_traces(Bootstrap& bootstrap, const std::vector<Greeting>& all);
  void make_topology(Bootstrap& bootstrap, const Links* links);
  Links choose_topology(Bootstrap& bootstrap);
  [[nodiscard]] std::vector<int> neighbours() const;
  [[nodiscard]] std::vector<int> shortcut_members() const;
  void connect(Bootstrap& bootstrap, Reception reception);
  void start_engine(const std::vector<int>& neighbours);
  void connect_gpus(Bootstrap& bootstrap);

  // shared_memory.cpp
  void share_memory(Bootstrap& bootstrap, const Links& links);
  void mix_by_hosts(const Links& links);
  std::unique_ptr<SharedRegion> open_region(Call& call, const std::string& purpose, std::size_t bytes);
  [[nodiscard]] HostBoard::Layout board_layout(std::size_t slot_bytes, std::size_t shown_bytes) const;
  std::vector<std::shared_ptr<HostBoard>> open_boards(Call& call, const std::string& purpose,
                                                      const std::vector<HostBoard::Layout>& layouts);

  // automatic_codec.cpp
  void measure_codecs(Bootstrap& bootstrap, const Links& links);
  std::string_view choose_codec(std::string_view spec, const Shape& shape, std::string* reason = nullptr) const;

  // bytes.cpp
  struct Intent;
  std::vector<Intent> agree_on_bytes(Call& call, Intent mine, FunctionRef<void()> prepare);
  void broadcast_from(Call& call, MutableBytes data, int root);
  void gather_padded(Call& call, MutableBytes all, std::span<const std::size_t> sizes);

  // load.cpp
  struct Making;
  [[nodiscard]] std::optional<Making> making_for(const TensorSlot& slot, const SavedState& state) const;
  [[nodiscard]] bool went_between_ranks(Tensor& tensor, const SavedState& state, const SavedState::Origin& from) const;
  void load_anew(TensorSlot& slot, const Making& making, const SavedState& state);

  // tensors.cpp
  [[nodiscard]] std::vector<std::string> names_of(const std::string& name) const;
  void check_name(const std::string& name) const;
  void take_name(const std::string& name);
  void free_name(const std::string& name);
  void prepare(Registration& wanted);
  void agree_on_tensor(Call& call, const Registration* wanted);
  void agree_on_tensors(Call& call, const std::vector<Registration>& wanted);
  [[nodiscard]] HostBoard::Layout board_layout(const Registration& wanted) const;
  TensorSlot& add_tensor(Registration& wanted, std::shared_ptr<HostBoard> board);
  /// `are_alike`: the ranks know that they register the same, and do not compare it.
  std::vector<TensorSlot*> register_tensors(Call& call, std::vector<Registration> wanted, bool are_alike = false);
  [[nodiscard]] World world() const noexcept;
  [[nodiscard]] SummedBy summed_by() const noexcept;
  [[nodiscard]] bool compresses_sums(const std::string& codec) const;
  [[nodiscard]] Leaves leaves() const noexcept;
  std::unique_ptr<Tensor> make_tensor(const TensorIdentity& identity, const Shape& shape, CodecChoice choice,
                                      std::shared_ptr<HostBoard> board) const;
  std::unique_ptr<Tensor> join_group(const TensorIdentity& identity, const Shape& shape, const std::string& codec,
                                     const std::shared_ptr<HostBoard>& board);
  void end_gossip(TensorSlot& slot) noexcept;
  std::unique_ptr<TensorSlot> drop(TensorSlot& slot);

  [[nodiscard]] bool on_this_host(int rank) const noexcept;
  void begin_call(TensorSlot& slot, const char* operation, Form form);
  /// All-gathers `each` records per rank; this rank's are those of number own_record().
  template <typename Record>
  void gather(Call& call, std::vector<Record>& records, std::size_t each = 1) {
    try {
      engine_->run(call, gather_records(call, shortcuts_.for_records(dimensions_), Phase::agree,
                                        {std::as_writable_bytes(std::span(records)), each * sizeof(Record)}));
      call.all_joined();
    } catch (...) {
      const std::lock_guard lock(mutex_);
      abandoned_.push_back(std::make_shared<std::vector<Record>>(std::move(records)));
      throw;
    }
  }
  void log_failures();
  [[nodiscard]] std::vector<int> ranks_cut_off() const;

  Config config_;
  int rank_;
  int size_;
  Log log_;
  std::vector<Place> places_;
  Cores cores_ = Cores::usable();
  std::size_t ranks_on_cores_ = 0;  // that share them, with this one
  std::uint64_t tag_salt_ = 0;  // random: to forge a message that a call accepts, an attacker would have to guess it
  std::string links_text_;      // the measured links; empty if none were measured
  std::optional<CodecCosts> codec_costs_;
  std::unique_ptr<Topology> topology_;
  std::vector<RankDimension> dimensions_;
  Shortcuts shortcuts_;
  bool has_rdma_ = false;    // to some rank
  bool lacks_rdma_ = false;  // somewhere, of which rank 0 has warned
  std::unique_ptr<FailureDetector> lifelines_;
  std::optional<ForkGuard> fork_guard_;
  std::unique_ptr<Trace> trace_;
  std::optional<Threads> threads_;

  std::shared_ptr<Sleeper> sleeper_ = std::make_shared<Sleeper>();
  SharedArrays arrays_;
  std::unique_ptr<HostRanks> host_;        // null unless ranks of this job sum in shared memory
  std::optional<HostMixing> host_mixing_;  // empty: gossip rounds are between all ranks
  std::shared_ptr<HostBoard> board_;       // of all calls without a registered tensor; null without host_
  std::optional<Turns> turns_;             // on board_

  std::unique_ptr<Nccl> nccl_;  // null unless the topology sums by NCCL
  std::unique_ptr<GpuGroup> gpus_;

  mutable std::mutex mutex_;                                   // guards the members up to logged_failures_
  std::map<std::uint32_t, std::string> names_;                 // by tensor id
  std::map<std::uint32_t, std::uint64_t> generations_;         // registrations so far, by tensor id
  std::map<std::string, std::unique_ptr<ModelGroup>> models_;  // by codec spec, unless granularity=tensor
  std::vector<std::unique_ptr<TensorSlot>> tensors_;
  std::vector<TensorSlot*> free_;         // of tensors_: those without registration and call, longest free first
  std::uint64_t unregistered_calls_ = 0;  // made so far
  std::vector<std::shared_ptr<void>> abandoned_;  // records of calls that have failed: messages may still arrive there
  TensorTotals past_;                             // of destroyed tensors and of barriers
  std::size_t logged_failures_ = 0;
  std::mutex nameless_mutex_;  // of the collective calls whose messages belong to no tensor
  std::uint64_t nameless_calls_ = 0;
  StreamCalls stream_calls_{*this};

  // Last, because members are destroyed in reverse order: the endpoint may write to the tensors' memory until it ends,
  // and the engine uses the endpoint.
  std::unique_ptr<Endpoint> endpoint_;
  std::unique_ptr<Engine> engine_;
};

}  // namespace gossamer
