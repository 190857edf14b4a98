#pragma once

#include <algorithm>
#include <array>
#include <chrono>
#include <random>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/sentence.hpp"
#include "gossamer/gossamer.h"

namespace gossamer::test {

/// A random program of sums and barriers. Each rank has an order of its own, and random delays.
class CallProgram {
 public:
  /// With `has_late_rank` one rank pauses for longer than the library needs to find a deadlock.
  CallProgram(unsigned seed, int ranks, bool has_late_rank = false) : random_(seed) {
    const std::vector<Step> common = draw_steps();
    for (int rank = 0; rank < ranks; ++rank) {
      std::vector<Step>& own = steps_.emplace_back(common);
      for (std::size_t swaps = below(4); swaps > 0; --swaps) {
        const std::size_t at = below(own.size() - 1);
        if (own[at].tensor != own[at + 1].tensor) std::swap(own[at], own[at + 1]);
      }
      for (Step& step : own) step.delay = std::chrono::milliseconds(below(4) == 0 ? below(20) : 0);
      own.push_back({Kind::block, kBarrier});
    }
    std::vector<Step>& odd = steps_[below(steps_.size())];
    if (below(8) == 0) odd.insert(odd.end() - 1, {Kind::block, below(kTensors)});  // one batch too many
    if (has_late_rank) odd[below(odd.size())].delay = std::chrono::seconds(3);
  }

  /// The oracle: a call can end once all ranks have begun it.
  [[nodiscard]] bool must_deadlock() const {
    struct Rank {
      std::size_t next = 0;
      bool is_in_step = false;
      std::array<int, kTensors + 1> begun{};
    };
    std::vector<Rank> ranks(steps_.size());
    for (bool has_moved = true; std::exchange(has_moved, false);) {
      for (std::size_t i = 0; i < ranks.size(); ++i) {
        Rank& own = ranks[i];
        if (own.next == steps_[i].size()) continue;
        const Step& step = steps_[i][own.next];
        if (!std::exchange(own.is_in_step, true)) {
          own.begun[step.tensor] += step.kind != Kind::wait ? 1 : 0;
          has_moved = true;
        }
        const auto lags = [&](const Rank& other) { return other.begun[step.tensor] < own.begun[step.tensor]; };
        if (step.kind != Kind::start && std::ranges::any_of(ranks, lags)) continue;
        ++own.next;
        own.is_in_step = false;
        has_moved = true;
      }
    }
    return ranks.front().next < steps_.front().size();
  }

  /// A deadlock that nobody finds becomes a timeout.
  [[nodiscard]] std::string config() const { return must_deadlock() ? " log=error timeout=15" : " log=error"; }

  /// Runs this rank's part. Returns what differs from the oracle, or nothing.
  [[nodiscard]] std::string run(goss_comm* comm) const {
    const int rank = goss_comm_rank(comm);
    const auto ranks = static_cast<float>(steps_.size());
    std::array<goss_tensor*, kTensors> tensors{};
    std::array<goss_request*, kTensors> requests{};
    std::array<std::vector<float>, kTensors> data;
    std::array<float, kTensors + 1> calls{};
    goss_status status = GOSS_OK;
    for (std::size_t i = 0; i < kTensors && status == GOSS_OK; ++i)
      status = goss_tensor_create(comm, sentence("t", i).c_str(), GOSS_FLOAT32, 1, &kCounts[i], "", &tensors[i]);
    std::string wrong;
    for (const auto& [kind, i, delay] : steps_[static_cast<std::size_t>(rank)]) {
      if (status != GOSS_OK) break;
      std::this_thread::sleep_for(delay);
      if (i == kBarrier) {
        status = goss_barrier(comm);
        continue;
      }
      if (kind != Kind::wait) data[i].assign(kCounts[i], ++calls[i] * static_cast<float>(rank + 1));
      status = kind == Kind::wait    ? goss_wait(&requests[i])
               : kind == Kind::start ? goss_iallreduce(tensors[i], data[i].data(), GOSS_SUM, &requests[i])
                                     : goss_allreduce(tensors[i], data[i].data(), GOSS_SUM);
      const float sum = calls[i] * ranks * (ranks + 1) / 2;
      if (status == GOSS_OK && kind != Kind::start && data[i] != std::vector(kCounts[i], sum)) wrong = "a wrong sum";
    }
    const std::string error = status == GOSS_OK ? "no error" : goss_last_error();
    const bool has_deadlocked = status == GOSS_ERR_MISMATCH && error.find("a deadlock") != std::string::npos;
    if (must_deadlock() ? !has_deadlocked : status != GOSS_OK) wrong = error;
    for (goss_request*& request : requests) {
      if (request != nullptr) static_cast<void>(goss_wait(&request));
    }
    std::ranges::for_each(tensors, goss_tensor_destroy);
    return wrong;
  }

 private:
  static constexpr std::size_t kTensors = 3;
  static constexpr std::size_t kBarrier = kTensors;
  static constexpr std::array<std::size_t, kTensors> kCounts = {1, 1009, 300'007};
  enum class Kind { block, start, wait };
  struct Step {
    Kind kind;
    std::size_t tensor;
    std::chrono::milliseconds delay{};
  };

  std::size_t below(std::size_t bound) { return random_() % bound; }
  std::vector<Step> draw_steps() {
    std::vector<Step> steps;
    std::array<bool, kTensors + 1> is_started{};
    for (int i = 0; i < 12; ++i) {
      const std::size_t tensor = below(kTensors + 1);
      const Kind kind = is_started[tensor]                    ? Kind::wait
                        : tensor == kBarrier || below(4) == 0 ? Kind::block
                                                              : Kind::start;
      is_started[tensor] = kind == Kind::start;
      steps.push_back({kind, tensor});
    }
    for (std::size_t tensor = 0; tensor < kTensors; ++tensor) {
      if (is_started[tensor]) steps.push_back({Kind::wait, tensor});
    }
    return steps;
  }

  std::mt19937 random_;
  std::vector<std::vector<Step>> steps_;
};

/// From the seed `first` on: so many correct programs, of which one has a late rank, and so many that must deadlock.
inline std::vector<std::pair<unsigned, CallProgram>> draw_programs(unsigned first, int ranks, int correct, int stuck) {
  std::vector<std::pair<unsigned, CallProgram>> programs;
  for (unsigned seed = first; correct > 0 || stuck > 0; ++seed) {
    CallProgram program(seed, ranks, correct == 1);
    if ((program.must_deadlock() ? stuck : correct)-- > 0) programs.emplace_back(seed, std::move(program));
  }
  return programs;
}

}  // namespace gossamer::test
