#pragma once

#include <atomic>
#include <deque>

#include "lib/engine/buffer.hpp"
#include "lib/gossip/asynchronous/asynchronous.hpp"

namespace gossamer {

/// AD-PSGD (Lian, Zhang, Zhang, Liu, "Asynchronous decentralized parallel stochastic gradient descent", ICML 2018):
/// two ranks at a time average their models.
///
/// A push takes over the caller's model and asks a random neighbour to average: the question carries this rank's model,
/// the answer the neighbour's as it was, and both models become the mean of the two. Every rank answers questions at
/// once, between its calls as well; while its own question is open, it refuses. So nobody waits for anybody, and ranks
/// cannot wait for each other in a circle. Two ranks that ask each other at the same time take the other's question for
/// the answer to their own. A pull adds to the caller's model what exchanges have changed, whatever the caller has done
/// to the model meanwhile.
class Pairwise final : public Asynchronous, public ProgressHandler {
 public:
  explicit Pairwise(const AsynchronousSetup& setup);

  void open() override;
  Task push(Call& call, Bytes model) override;
  Task pull(Call& call, MutableBytes model, int& messages) override;
  void close() override;

  [[nodiscard]] const State& state() const noexcept override { return state_; }
  void restore(const State& state) noexcept override;
  [[nodiscard]] std::size_t memory_bytes() const noexcept override;

  bool on_progress() override;

 private:
  /// Comes before the model in a question. Questions and answers may overtake each other: `answered` tells the receiver
  /// whether an answer to its own last question was sent before this question.
  struct Header {
    std::uint64_t answered = 0;  ///< questions of the receiver that the sender has answered
  };
  /// An answer is the model as it was before the exchange, or one of these in a single byte.
  enum class NoModel : std::uint8_t {
    refused,    ///< the answering rank has a question open to somebody else
    asked_too,  ///< the answering rank has sent a question to the asking rank, which takes the place of the answer
  };
  struct Neighbour {
    Neighbour(Engine& engine, int number, std::size_t model_bytes)
        : rank(number),
          question(engine.memory(), sizeof(Header) + model_bytes),
          answer(engine.memory(), model_bytes),
          question_flight(engine),
          answer_flight(engine) {}
    int rank;
    MessageBuffer question;  ///< from the neighbour
    MessageBuffer answer;    ///< to the neighbour
    Flight question_flight;  ///< always under way or about to be answered
    Flight answer_flight;
    std::uint64_t asked = 0;     ///< questions that this rank has asked the neighbour
    std::uint64_t answered = 0;  ///< questions of the neighbour that this rank has answered
    bool lost = false;           ///< the connection is lost: no more questions to this neighbour
  };

  void forget_before_restore();
  void receive_question(Neighbour& neighbour);
  void ask(Neighbour& neighbour);
  bool take_answer();
  bool answer_question(Neighbour& neighbour);
  void send_answer(Neighbour& neighbour, std::size_t bytes);
  MutableBytes write_model(MutableBytes out) const;
  void move_halfway(Bytes from, Bytes to);
  [[nodiscard]] bool arrived_whole(const Flight& flight, int rank, std::size_t bytes);

  Engine& engine_;
  const Topology& topology_;
  Tag questions_;
  Tag answers_;
  RandomStream random_;  // for the choice of neighbours
  DType dtype_;
  std::size_t bytes_;  // of a model
  std::deque<Neighbour> neighbours_;
  Buffer own_;          // the caller's model at the last push or pull; this rank's model is own_ + change_
  Buffer change_;       // what exchanges have added since, which the caller has not got yet
  bool begun_ = false;  // own_ has a model
  // Order of memory: this flag publishes no data. Only calls read state_, and the engine's mutex hands them over.
  std::atomic<bool> restored_ = false;  // set by the caller's thread; see forget_before_restore()
  Neighbour* asked_ = nullptr;          // the neighbour that has yet to answer this rank's question, or null
  bool asked_too_ = false;              // asked_ has sent a question meanwhile, which has been taken for the answer
  MessageBuffer question_;              // to asked_
  MessageBuffer answer_;                // from asked_
  bool are_buffers_abandoned_ = false;  // The endpoint may still use question_ and answer_.
  Flight question_flight_;
  Flight answer_flight_;
  int exchanges_ = 0;  // since the last pull
  Traffic traffic_;    // since the last call
  State state_;
};

}  // namespace gossamer
