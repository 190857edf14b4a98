// A process of a group, for tests/members/*.py. Trains a model by steps and says what it does, a line for each event:
//   TIME begin STEP BATCH RANK SIZE      TIME end STEP RANK SIZE HASH COUNT SUM FATE      TIME error STATUS WORDS
// HASH is of all that is kept. COUNT and SUM are the all-reduced ones and batches: the truth about whose data count.
// Arguments: config=… weights=N steps=N sleep=SECONDS mode=sum|mix|parts nan=STEP fork=1
//   parts=N: the model consists of N tensors
//   die=PLAN [after=STEPS]: see plan_death()
//   flush=N, with mode=mix: every N-th step is a flush, and HASH is 0 in all others, where the members' models differ
//   between=sum|gradient|push: makes such a call after each step. The call may fail when the members change
//   describe=1: says what goss_comm_describe says, before the end of each step is said
//   proxy=PORT: see redirect_to()
//   slow_fork=1, with fork=1: the process stands still in fork() until it gets SIGCONT
#include <unistd.h>

#include <array>
#include <bit>
#include <cmath>
#include <csignal>
#include <iostream>
#include <map>
#include <span>
#include <thread>
#include <vector>

#include "base/deadline.hpp"
#include "base/sentence.hpp"
#include "gossamer/gossamer.h"
#include "tests/members/sudden_death.hpp"

namespace {

using namespace gossamer;

template <typename... Parts>
void say(const Parts&... parts) {
  std::cout << sentence(fixed(Seconds(Clock::now().time_since_epoch()).count(), 4), sentence(" ", parts)..., "\n")
            << std::flush;
}

void check(goss_status status) {
  if (status == GOSS_OK) return;
  say("error", static_cast<int>(status), goss_last_error());
  std::exit(3);
}

class Arguments {
 public:
  Arguments(int count, char** words) {
    for (const std::string word : std::span(words, static_cast<std::size_t>(count)).subspan(1)) {
      values_[word.substr(0, word.find('='))] = word.substr(word.find('=') + 1);
    }
  }
  std::string text(const std::string& key) { return values_[key]; }
  double number(const std::string& key, double otherwise) {
    return parse_number<double>(text(key)).value_or(otherwise);
  }

 private:
  std::map<std::string, std::string> values_;
};

class Training {
 public:
  explicit Training(Arguments& arguments)
      : mode_(arguments.text("mode")),
        flush_(static_cast<std::uint64_t>(arguments.number("flush", 0))),
        describes_(!arguments.text("describe").empty()),
        model_(static_cast<std::size_t>(arguments.number("weights", 4096))),
        gradient_(model_.size()) {
    check(goss_comm_create_env(("on_failure=shrink " + arguments.text("config")).c_str(), &comm_));
    const auto parts = static_cast<std::size_t>(arguments.number("parts", mode_ == "parts" ? 4 : 1));
    for (std::size_t i = 0; i < parts; ++i) {
      const std::array<std::size_t, 2> dims = {model_.size() / parts / 64, 64};
      check(goss_tensor_create(comm_, sentence("part", i).c_str(), GOSS_FLOAT32, 2, dims.data(), nullptr,
                               &tensors_.emplace_back()));
    }
    const std::size_t two = 2;
    check(goss_tensor_create(comm_, "tally", GOSS_FLOAT64, 1, &two, "identity", &tally_));
    check(goss_comm_keep(comm_, "model", model_.data(), model_.size() * sizeof(float)));
  }
  ~Training() {
    for (goss_tensor* const tensor : tensors_) goss_tensor_destroy(tensor);
    goss_tensor_destroy(tally_);
    goss_comm_destroy(comm_);
  }
  Training(Training&&) = delete;

  void call_between_steps(const std::string& kind) {
    if (kind.empty()) return;
    compute(static_cast<std::uint64_t>(getpid()));
    std::array<double, 2> values{};
    const goss_status status = kind == "gradient" ? goss_allreduce(tensors_[0], gradient_.data(), GOSS_SUM)
                               : kind == "sum"    ? goss_allreduce(tally_, values.data(), GOSS_SUM)
                                                  : goss_push(tally_, values.data());
    if (status != GOSS_ERR_PEER) check(status);
  }

  goss_step begin() {
    goss_step step{};
    check(goss_step_begin(comm_, &step));
    say("begin", step.number, step.batch, step.rank, step.size);
    return step;
  }

  /// `is_spoilt`: by a NaN.
  void make(const goss_step& step, bool is_spoilt) {
    std::array<double, 2> tally = {1, static_cast<double>(step.batch)};
    mode_ == "mix" ? train_alone(step) : compute(step.batch);
    if (is_spoilt) gradient_[0] = std::nanf("");
    std::vector<goss_request*> requests;
    check(goss_iallreduce(tally_, tally.data(), GOSS_SUM, &requests.emplace_back()));
    for (std::size_t i = 0; i < tensors_.size() && mode_ != "mix"; ++i) {
      float* const part = gradient_.data() + i * gradient_.size() / tensors_.size();
      check(goss_iallreduce(tensors_[i], part, GOSS_MEAN, &requests.emplace_back()));
    }
    check(goss_wait_all(static_cast<int>(requests.size()), requests.data()));
    const goss_status status = goss_step_end(comm_);
    if (status != GOSS_ERR_NUMERIC) check(status);
    if (status == GOSS_OK && mode_ != "mix") apply();
    if (describes_) describe();
    say("end", step.number, goss_comm_rank(comm_), goss_comm_size(comm_), flush_ == 0 || flushes(step) ? hash() : 0,
        fixed(tally[0], 0), fixed(tally[1], 0), status == GOSS_OK ? "applied" : "skipped");
  }

 private:
  void describe() const {
    std::array<char, 16384> text{};
    check(goss_comm_describe(comm_, text.data(), text.size()));
    say("description", text.data());
  }
  /// Of a bowl whose lowest point depends on the batch.
  void compute(std::uint64_t batch) {
    const auto state = static_cast<std::uint32_t>(batch * 2654435761U);
    for (std::size_t i = 0; i < model_.size(); ++i) {
      const auto mixed = static_cast<std::uint32_t>(state + i) * 2246822519U;
      gradient_[i] = model_[i] - 1 + static_cast<float>(mixed >> 16) * 0x1p-16F;
    }
  }
  void apply() {
    for (std::size_t i = 0; i < model_.size(); ++i) model_[i] -= 0.1F * gradient_[i];
  }
  [[nodiscard]] bool flushes(const goss_step& step) const { return flush_ > 0 && (step.number + 1) % flush_ == 0; }
  /// Local steps, of which the last one exchanges.
  void train_alone(const goss_step& step) {
    for (goss_tensor* const each : tensors_) {
      if (flushes(step)) check(goss_mix_flush(each));
    }
    for (int due = 0; due == 0;) {
      compute(step.batch);
      apply();
      check(goss_mix_due(tensors_.front(), &due));
      std::vector<goss_request*> requests(tensors_.size() - 1);
      for (std::size_t i = 1; i < tensors_.size(); ++i)
        check(goss_imix(tensors_[i], model_.data() + i * model_.size() / tensors_.size(), &requests[i - 1]));
      check(goss_mix(tensors_.front(), model_.data()));
      if (!requests.empty()) check(goss_wait_all(static_cast<int>(requests.size()), requests.data()));
    }
  }
  [[nodiscard]] std::uint64_t hash() const {
    std::uint64_t sum = 0;
    for (std::size_t i = 0; i < model_.size(); ++i) sum += std::bit_cast<std::uint32_t>(model_[i]) * (2 * i + 1);
    return sum;
  }

  std::string mode_;
  std::uint64_t flush_;
  bool describes_;
  std::vector<float> model_;
  std::vector<float> gradient_;
  goss_comm* comm_ = nullptr;
  std::vector<goss_tensor*> tensors_;
  goss_tensor* tally_ = nullptr;
};

/// As a loader of data does. It outlives a parent that is killed.
void fork_child() {
  if (fork() != 0) return;
  close(STDOUT_FILENO);
  close(STDERR_FILENO);
  std::this_thread::sleep_for(std::chrono::seconds(60));
  _exit(0);
}

}  // namespace

int main(int count, char** words) {
  Arguments arguments(count, words);
  if (arguments.text("after").empty()) test::plan_death(arguments.text("die"));
  test::redirect_to(static_cast<int>(arguments.number("proxy", 0)));
  if (!arguments.text("slow_fork").empty()) pthread_atfork([] { std::raise(SIGSTOP); }, nullptr, nullptr);
  Training training(arguments);
  for (bool is_first = true;; is_first = false) {
    const goss_step step = training.begin();
    const auto number = static_cast<double>(step.number);
    if (number >= arguments.number("steps", 1e18)) return 0;
    const bool skips = step.rank < 0 && arguments.text("mode") == "mix";  // as the manual advises
    if (!skips) std::this_thread::sleep_for(Seconds(arguments.number("sleep", 0.005)));
    training.make(step, number == arguments.number("nan", -1));
    if (number + 1 == arguments.number("after", 0)) test::plan_death(arguments.text("die"));
    training.call_between_steps(arguments.text("between"));
    if (is_first && !arguments.text("fork").empty()) fork_child();
  }
}
