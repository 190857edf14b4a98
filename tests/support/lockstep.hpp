#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <tuple>
#include <utility>
#include <vector>

#include "tests/support/bare_team.hpp"
#include "tests/support/run_ranks.hpp"
#include "transport/transport.hpp"

/// Ranks on a network of unlimited bandwidth, where every message takes one tick. All are driven by one thread, and
/// time passes only when none of them has anything left to do: so the ticks of a call are the messages that wait for
/// each other, whatever the clock says.
namespace gossamer::test {

class LockstepNetwork {
 public:
  /// Whether anything has been sent or received since the last time.
  [[nodiscard]] bool busy() noexcept { return std::exchange(busy_, false); }
  void pass_tick() {
    ++ticks_;
    for (auto& [key, message] : std::exchange(sent_, {})) arrived_[key].push_back(std::move(message));
  }
  [[nodiscard]] std::size_t ticks() const noexcept { return ticks_; }
  /// That have been sent, and not received.
  [[nodiscard]] std::size_t stray_messages() const noexcept {
    std::size_t count = sent_.size();
    for (const auto& [key, messages] : arrived_) count += messages.size();
    return count;
  }

 private:
  friend class LockstepEndpoint;
  using Key = std::tuple<int, int, std::uint64_t>;  // sender, receiver, tag
  using Message = std::vector<std::byte>;

  std::size_t ticks_ = 0;
  bool busy_ = false;
  std::vector<std::pair<Key, Message>> sent_;
  std::map<Key, std::deque<Message>> arrived_;
};

class LockstepEndpoint final : public Endpoint {
 public:
  LockstepEndpoint(LockstepNetwork& network, int rank) : network_(network), rank_(rank) {}

  [[nodiscard]] std::vector<std::byte> address() const override { return {}; }
  void connect(int, Bytes, bool) override {}
  void send(int peer, std::uint64_t tag, Bytes data, Transfer& transfer) override {
    network_.sent_.push_back({{rank_, peer, tag}, {data.begin(), data.end()}});
    network_.busy_ = true;
    transfer.peer = peer;
    transfer.status = Status::ok;
    transfer.state = Transfer::State::done;
  }
  void receive(int peer, std::uint64_t tag, MutableBytes buffer, Transfer& transfer) override {
    transfer.peer = peer;
    transfer.status = Status::ok;
    transfer.state = Transfer::State::pending;
    receives_.push_back({{peer, rank_, tag}, buffer, &transfer});
  }
  bool progress() override {
    bool any = false;
    for (std::size_t i = 0; i < receives_.size();) {
      const Receive receive = receives_[i];
      std::deque<LockstepNetwork::Message>& arrived = network_.arrived_[receive.key];
      if (arrived.empty()) {
        ++i;
        continue;
      }
      expect(arrived.front().size() <= receive.buffer.size(), "a message is longer than its buffer");
      std::ranges::copy(arrived.front(), receive.buffer.begin());
      receive.transfer->bytes = arrived.front().size();
      receive.transfer->state = Transfer::State::done;
      arrived.pop_front();
      receives_.erase(receives_.begin() + static_cast<std::ptrdiff_t>(i));
      network_.busy_ = any = true;
      receive.transfer->notify(*receive.transfer);
    }
    return any;
  }
  void abandon(Transfer& transfer) noexcept override {
    std::erase_if(receives_, [&](const Receive& receive) { return receive.transfer == &transfer; });
  }
  [[nodiscard]] int event_fd() const noexcept override { return -1; }
  bool arm() override { return true; }
  [[nodiscard]] std::string describe() const override { return "lockstep"; }

 private:
  struct Receive {
    LockstepNetwork::Key key;
    MutableBytes buffer;
    Transfer* transfer;
  };

  LockstepNetwork& network_;
  int rank_;
  std::vector<Receive> receives_;
};

/// The engines of all ranks.
class Lockstep {
 public:
  explicit Lockstep(const Topology& topology) {
    for (int rank = 0; rank < topology.size(); ++rank) {
      teams_.push_back(bare_team(topology, rank, std::make_unique<LockstepEndpoint>(network_, rank), 60));
    }
  }
  [[nodiscard]] Team& team(int rank) noexcept { return *teams_[static_cast<std::size_t>(rank)]; }
  [[nodiscard]] Engine& engine(int rank) noexcept { return *team(rank).engine; }
  [[nodiscard]] std::size_t stray_messages() const noexcept { return network_.stray_messages(); }

  /// Runs `body(rank)` on all ranks, whose frames live in `homes`. Returns how many ticks that took.
  std::size_t run(const std::vector<std::unique_ptr<Call>>& homes, const std::function<Task(int rank)>& body) {
    const std::size_t before = network_.ticks();
    std::deque<Job> jobs(teams_.size());
    for (std::size_t i = 0; i < jobs.size(); ++i) {
      teams_[i]->engine->submit(jobs[i], *homes[i], body(static_cast<int>(i)), false);
    }
    const auto all_done = [&] { return std::ranges::all_of(jobs, [](const Job& job) { return job.done.load(); }); };
    while (true) {
      do {
        for (const auto& each : teams_) each->engine->progress();
      } while (network_.busy());
      if (all_done()) break;
      expect(network_.ticks() - before < 10000, "the ranks wait for each other");
      network_.pass_tick();
    }
    for (Job& job : jobs) {
      job.task = Task();
      expect(job.status == Status::ok, job.sentence);
    }
    return network_.ticks() - before;
  }

 private:
  LockstepNetwork network_;
  std::vector<std::unique_ptr<Team>> teams_;
};

}  // namespace gossamer::test
