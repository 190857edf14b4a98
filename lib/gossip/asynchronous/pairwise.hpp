#pragma once

#include <atomic>
#include <deque>

#include "lib/engine/buffer.hpp"
#include "lib/gossip/asynchronous/asynchronous.hpp"
#include "lib/gossip/asynchronous/drift_correction.hpp"
#include "lib/gossip/asynchronous/trailing_steps.hpp"

namespace gossamer {

/// AD-PSGD (Lian, Zhang, Zhang, Liu, "Asynchronous decentralized parallel stochastic gradient descent", ICML 2018):
/// two ranks at a time average their models.
///
/// A push takes over the caller's model, and invites a random neighbour. A rank replies at once, between its calls as
/// well. It declines while it has a partner or an open invitation, so ranks cannot wait for each other in a circle. Two
/// ranks that invite each other take the other's invitation for the reply. Partners then swap their models, and each
/// moves by half of the difference. A pull adds these moves to the caller's model, whatever the caller has done to that
/// model meanwhile.
///
/// Models travel only between partners. So a slow link carries one exchange at a time, and holds up two ranks' gossip.
///
/// An exchange that takes much longer than the last ones is *set aside*: it may end at any time, and the rank goes on
/// with its other neighbours. Both partners move by the difference of the same two models, so the mean stays.
///
/// A DriftCorrection adds to each push's step, once the caller has named its learning rate.
///
/// A rank that waits for a mean tells its neighbours, who pass that on. So all ranks know which steps are
/// TrailingSteps.
class Pairwise final : public Asynchronous, public ProgressHandler {
 public:
  explicit Pairwise(const AsynchronousSetup& setup);

  void open() override;
  Task push(Call& call, Bytes model) override;
  Task pull(Call& call, MutableBytes model, int& messages) override;
  void set_learning_rate(double rate) override { correction_.set_learning_rate(rate); }
  void pause() noexcept override;
  void write_trailing_summands(std::span<double> out) const override { trailing_.write_summands(out); }
  void drop_trailing_steps(double share) override;
  void offer(Bytes model) override;
  void add_unpulled(MutableBytes model) const override;
  void close() override;

  [[nodiscard]] bool is_exchanging() const noexcept override { return open_exchanges_ > 0; }
  [[nodiscard]] const State& state() const noexcept override { return state_; }
  void restore(const State& state) noexcept override;
  [[nodiscard]] std::size_t memory_bytes() const noexcept override {
    return 4 * bytes_ + trailing_.memory_bytes() + correction_.memory_bytes();
  }

  bool on_progress() override;

 private:
  enum class Verb : std::uint32_t { invites, accepts, declines, waits };
  /// These messages have one size and one tag, so they arrive in their order.
  struct Word {
    Verb verb;
    std::uint32_t awaited;  ///< as awaited_mean() of the sender
  };
  struct WordSlot {
    explicit WordSlot(Engine& engine) : buffer(engine.memory(), sizeof(Word)), flight(engine) {}
    MessageBuffer buffer;
    Flight flight;
  };
  /// It lasts from an invitation until the refusal, or until both models have arrived.
  struct Exchange {
    Exchange(Engine& engine, std::size_t bytes)
        : sent(engine.memory(), bytes), received(engine.memory(), bytes), sending(engine), receiving(engine) {}
    MessageBuffer sent;
    MessageBuffer received;
    Flight sending;
    Flight receiving;
    Clock::time_point since{};
    bool is_swapping = false;
    bool is_set_aside = false;
    bool is_named = false;  ///< in a warning
  };
  struct Neighbour {
    Neighbour(Engine& engine, int number)
        : rank(number), heard(engine), invitation(engine), reply(engine), notice(engine) {}
    int rank;
    WordSlot heard;  ///< always under way, or about to be read
    WordSlot invitation;
    WordSlot reply;
    WordSlot notice;
    std::uint32_t awaited = 0;  ///< The neighbour knows that a rank waits for this mean.
    std::unique_ptr<Exchange> exchange;
    [[nodiscard]] bool is_lost() const noexcept {
      return heard.flight.has_failed() || invitation.flight.has_failed() || reply.flight.has_failed() ||
             notice.flight.has_failed();
    }
  };

  void forget_before_restore();
  void add_change(Bytes more, double factor);
  [[nodiscard]] MutableBytes model_in(const MessageBuffer& message) const noexcept {
    return message.bytes().first(bytes_);
  }
  [[nodiscard]] DriftCorrection::Summary summary_in(const MessageBuffer& message) const noexcept;
  void listen(Neighbour& neighbour);
  void say(int rank, WordSlot& slot, Verb verb);
  [[nodiscard]] std::uint32_t awaited_mean() const noexcept;
  bool pass_notice_on(Neighbour& neighbour);
  bool hear(Neighbour& neighbour);
  void invite(std::span<const Edge> around, std::uint32_t random);
  void set_slow_exchange_aside();
  void begin_exchange(Neighbour& partner);
  void end_exchange(Neighbour& partner);
  void begin_swap(Neighbour& partner);
  bool end_swap(Neighbour& partner);
  bool leave_if_lost(Neighbour& partner);
  [[nodiscard]] bool arrived_whole(const Flight& flight, int rank, std::size_t bytes);

  Engine& engine_;
  const Topology& topology_;
  Log log_;
  Tag models_;
  Tag words_;
  RandomStream random_;  // for the choice of neighbours
  const std::atomic<std::uint32_t>& means_;
  DType dtype_;
  std::size_t bytes_;          // of a model
  std::size_t message_bytes_;  // The summary of a drift correction follows the model.
  std::deque<Neighbour> neighbours_;
  Buffer own_;            // the caller's model at the last push or pull
  MessageBuffer change_;  // what exchanges have added since; it has values only if has_change_
  TrailingSteps trailing_;
  DriftCorrection correction_;
  bool has_change_ = false;
  std::vector<const std::byte*> summands_ = {nullptr, nullptr};  // on_progress() must not allocate
  bool begun_ = false;                                           // own_ has a model
  // Order of memory: these four publish no data. Only calls read state_ and change_, and the engine's mutex hands the
  // calls over.
  std::atomic<bool> restored_ = false;  // set by the caller's thread; see forget_before_restore()
  std::atomic<int> open_exchanges_ = 0;
  std::atomic<bool> is_paused_ = false;
  std::atomic<std::uint32_t> awaited_here_ = 0;  // the last mean that this rank has waited for, counted from 1
  std::uint32_t awaited_elsewhere_ = 0;
  std::unique_ptr<Exchange> spare_;  // It is null while an exchange is open that is not set aside.
  Seconds usual_{0};                 // The last exchanges took at most so long.
  int exchanges_ = 0;                // since the last pull
  Traffic traffic_;                  // since the last call
  State state_;
};

}  // namespace gossamer
