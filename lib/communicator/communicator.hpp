#pragma once

#include <memory>
#include <string>
#include <vector>

#include "lib/checkpoint/state.hpp"
#include "lib/communicator/registrar.hpp"
#include "lib/communicator/report/history.hpp"
#include "lib/communicator/report/link_rates.hpp"
#include "lib/communicator/stream_calls.hpp"
#include "lib/communicator/tensor_table.hpp"
#include "lib/team/team.hpp"

namespace gossamer {

class Steps;

/// An all-reduce or a mix that the program asks for.
struct Exchange {
  TensorSlot& slot;
  SumRequest request;  ///< A mix has only the data.
  bool is_mix = false;
  std::optional<double> share_made{};  ///< Under period=, post() sets it if the time is over; see MixStep.
  bool is_deferred = false;            ///< See MixMode.
};

/// The samples of one rank, or of all ranks.
struct Samples {
  double weight = 1;
  double loss = 0;
};

/// An average that the program asks for. The first tensor of the list has the job.
struct AverageList {
  struct Entry {
    TensorSlot* slot;
    std::byte* data;
    SumTranscript* transcript = nullptr;  ///< See SumRequest.
  };
  std::vector<Entry> entries;  ///< Only Average::make_without_tensors() takes an empty list.
  Samples mine{};
  double* total = nullptr;  ///< Unless this pointer is null, it gets the sum of all ranks' weights.
  double* loss = nullptr;   ///< Unless this pointer is null, it gets the mean of the losses.

  // Only goss_allreduce_arrays sets the next fields.
  bool of_arrays = false;
  Op op = Op::mean;
  const TensorSlot* overlapping = nullptr;    ///< This tensor shares memory with another tensor of the list.
  std::span<const Registration> announced{};  ///< An empty list compares these tensors, which do not exist yet.
  std::vector<int> places{};                  ///< The tensors' places in the program's list. Empty means 0, 1, 2, …
};

/// What a tensor takes along to another team. A codec is chosen only once, since the state belongs to that codec.
struct CarriedTensor {
  std::string codec;
  SavedState state;
  const CommonModel::State* common = nullptr;  ///< See restore_state().
};

/// Whether a team has failed by the trouble of another rank than `rank`, so that the next team may work.
[[nodiscard]] bool is_of_another(const Failure& failure, int rank) noexcept;

/// A goss_comm: the program's tensors, and the team on which their calls run. Any thread may call the member functions.
/// They throw Error.
class Communicator {
 public:
  /// Collective.
  explicit Communicator(std::unique_ptr<Team> team);
  ~Communicator();
  Communicator(Communicator&&) = delete;

  [[nodiscard]] const Team& team() const noexcept { return *team_; }
  [[nodiscard]] TensorTable& tensors() noexcept { return tensors_; }
  [[nodiscard]] const TensorTable& tensors() const noexcept { return tensors_; }
  [[nodiscard]] StreamCalls& stream_calls() noexcept { return stream_calls_; }
  [[nodiscard]] PeriodClock& period_clock() noexcept { return period_clock_; }
  /// It is empty until a report has measured the links of the present team. Only a TeamCall may use it.
  [[nodiscard]] std::optional<MeasuredLinks>& measured_links() noexcept { return measured_links_; }
  [[nodiscard]] const History& history() const noexcept { return history_; }
  [[nodiscard]] Reading reading() const;
  /// Says that the program waits for a call by testing it, or for a notification.
  void note_unseen_wait() const noexcept;
  /// Whether this process is a child, forked from the process that has made the communicator.
  [[nodiscard]] bool is_of_parent() const noexcept { return team_->fork_guard.in_child(); }

  /// Under on_failure=shrink, `steps` gets the exchanges of each step, and must stay until the last call has ended.
  void log_in(Steps* steps) noexcept { steps_ = steps; }
  [[nodiscard]] bool is_in_step() const noexcept;
  /// Throws `unsupported` within a step. `what` names a call that cannot be repeated.
  void expect_no_step(std::string_view what) const;
  /// Throws `argument` from the first step on.
  void expect_not_begun(std::string_view what) const;

  /// Collective. Plans every registered tensor anew on another team, and restores its state; see restore_state().
  /// `carried` is in the order of registration. The slots stay where they are. If the function throws, the old team
  /// stays. No other thread may use the communicator meanwhile.
  void change_team(std::unique_ptr<Team> team, std::span<const CarriedTensor> carried);

  // ---- Tensors ------------------------------------------------------------------------------------------------------

  /// Collective. An empty `codec` stands for the configuration's codec.
  TensorSlot& create_tensor(Registration wanted);
  /// Registers the tensors in one TeamCall of this kind, or throws and registers none.
  std::vector<TensorSlot*> create_tensors(CallHeader::Kind kind, std::span<Registration> wanted);
  /// The same in a TeamCall that goes by the name of the first tensor.
  std::vector<TensorSlot*> create_tensors(std::span<Registration> wanted);
  /// Registers tensors without a word to the other ranks. They use no shared memory before change_team().
  std::vector<TensorSlot*> create_alone(std::span<Registration> wanted);
  void destroy_tensor(TensorSlot& slot);
  /// Restores a state that goss_tensor_save has written.
  void load(TensorSlot& slot, Bytes state);
  /// Returns the slot and the number of an all-reduce without a tensor. The slot is free again after collect() or
  /// TensorTable::release(). All ranks must call this function in the same order.
  Exchange take_unregistered(const UnregisteredKind& kind);

  // ---- Calls on tensors ---------------------------------------------------------------------------------------------

  /// A blocking caller waits for a call right after its start. A non-blocking caller computes meanwhile.
  enum class Form { blocking, non_blocking, on_stream };
  static HostView::Order order_of(Form form) noexcept {
    return form == Form::on_stream ? HostView::Order::by_stream : HostView::Order::by_host;
  }
  /// Starts an exchange, and wait() waits for any call. Within a step both leave that to the step's log.
  void post(const Exchange& exchange, Form form);
  void post(const AverageList& list, Form form);
  void wait(TensorSlot& slot, ProgramStream* stream = nullptr);
  /// See goss_mix_due().
  [[nodiscard]] bool mix_is_due(TensorSlot& slot);
  /// See Plan::has_begun() for `begun`.
  enum class AtOnce { made, begun, not_begun };
  /// Makes a blocking all-reduce without a job, if Plan::try_at_once() can. Otherwise the caller must post() the same
  /// exchange. If it cannot post a call that has begun, it must abort the engine.
  AtOnce try_at_once(const Exchange& exchange);
  /// Starts an exchange on the present team, whether or not a step is under way.
  void start(const Exchange& exchange, Form form);
  void start(const AverageList& list, Form form);
  /// Starts the call whose coroutine make() returns. Throws `argument` if the tensor is busy, and the team's failure if
  /// the team has failed.
  template <typename MakeTask>
  void start(TensorSlot& slot, const char* operation, Form form, MakeTask&& make) {
    team_->expect_working();
    submit(slot, operation, form, std::forward<MakeTask>(make));
  }
  /// Returns whether the call is over. Makes progress without blocking, unless another thread does.
  bool poll(TensorSlot& slot);
  /// Waits for the tensor's call and throws its failure. Unless `stream` is null, that stream waits for the result in
  /// place of the caller.
  void collect(TensorSlot& slot, ProgramStream* stream = nullptr);

 private:
  template <typename MakeTask>
  void submit(TensorSlot& slot, const char* operation, Form form, MakeTask&& make) {
    tensors_.begin_call(slot, form == Form::on_stream);
    slot.operation = operation;
    slot.starter = std::this_thread::get_id();
    if (team_->trace) slot.started = Clock::now();
    try {
      team_->engine->submit(slot.job, slot.tensor->home(), make(), form == Form::blocking);
    } catch (...) {
      tensors_.cancel_call(slot);
      throw;
    }
    if (form == Form::non_blocking && team_->config.finishes_at_start) team_->finish_at_start(slot.job);
  }
  std::vector<TensorSlot*> add_tensors(Registrar::Tensors tensors, std::span<Registration> wanted);
  void await(TensorSlot& slot);
  void dispose(std::unique_ptr<TensorSlot> slot);
  std::optional<double> read_period_clock(TensorSlot& slot);
  Exchange by_period_clock(Exchange mix);

  // Members are destroyed in reverse order, and the tensors refer to the team.
  std::unique_ptr<Team> team_;
  std::unique_ptr<Registrar> registrar_;
  TensorTable tensors_;
  Steps* steps_ = nullptr;
  PeriodClock period_clock_;
  std::optional<MeasuredLinks> measured_links_;
  History history_;
  StreamCalls stream_calls_{*this};
};

}  // namespace gossamer
