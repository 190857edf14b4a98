#include "lib/team/rdma_datagrams.hpp"

#include <algorithm>
#include <optional>
#include <thread>

#include "base/deadline.hpp"

namespace gossamer {
namespace {

/// A working port answers within milliseconds, unless its rank waits for a core.
double probing_seconds(double timeout_seconds) {
  constexpr double kMost = 10;
  return std::min(timeout_seconds / 4, kMost);
}

/// Doubtful trials get so long after the other trials have shown that the peers are at work.
constexpr double kDoubtSeconds = 0.1;

std::uint64_t tag_of_datagram(int sender, std::size_t from_rail, std::size_t to_rail) noexcept {
  return (static_cast<std::uint64_t>(sender) * kMostRails + from_rail) * kMostRails + to_rail;
}

}  // namespace

Blob RdmaDatagrams::addresses() const {
  Blob blob;
  for (const std::unique_ptr<Endpoint>& probe : probes_) append_counted(blob, probe->address());
  return blob;
}

std::vector<Bytes> RdmaDatagrams::addresses_in(Bytes blob) {
  std::vector<Bytes> addresses;
  for (ByteReader reader(blob); reader.remaining() > 0;) addresses.push_back(take_counted(reader));
  return addresses;
}

/// Connecting takes a second where nobody answers. So each rail has its own time for connections that fail, and all
/// trials between different rails together have only a moment.
std::vector<RailTrial> RdmaDatagrams::run(std::span<const RailTrial> trials,
                                          FunctionRef<Ends(const RailTrial&)> ends_of, double timeout_seconds) {
  const double seconds = probing_seconds(timeout_seconds);
  std::size_t rails = 1;
  for (const RailTrial& trial : trials) rails = std::max(rails, trial.own_rail + 1);
  std::vector<double> seconds_left(rails, seconds / 2 / static_cast<double>(rails));
  seconds_left.push_back(kDoubtSeconds);
  for (const RailTrial& trial : trials) {
    double& left = seconds_left[trial.own_rail == trial.peer_rail ? trial.own_rail : rails];
    const Clock::time_point start = Clock::now();
    if (left > 0 && !begin(trial, ends_of(trial))) left -= seconds_since(start);
  }
  const Deadline deadline = Deadline::in(seconds);
  std::optional<Deadline> last_chance;
  // A rank stays until its own datagrams have left, too.
  while (!std::ranges::all_of(running_, &Running::is_over) && !deadline.expired()) {
    if (progress()) continue;
    if (last_chance && last_chance->expired()) break;
    if (!last_chance && only_doubts_remain()) last_chance = Deadline::in(kDoubtSeconds);
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  std::vector<RailTrial> passed;
  for (const Running& each : running_) {
    if (each.is_over() && each.in.status == Status::ok) passed.push_back(each.trial);
  }
  return passed;
}

/// Each trial is a peer of its own to the probe.
bool RdmaDatagrams::begin(const RailTrial& trial, const Ends& ends) {
  if (ends.probe >= probes_.size() || ends.address.empty()) return false;
  Endpoint& probe = *probes_[ends.probe];
  const auto number = static_cast<int>(running_.size());
  try {
    probe.connect(number, ends.address, false);
  } catch (const Error&) {
    return false;  // The port is of another kind, or no route leads there.
  }
  Running& running = running_.emplace_back(Running{trial});
  probe.receive(number, tag_of_datagram(trial.peer, trial.peer_rail, trial.own_rail), {}, running.in);
  probe.send(number, tag_of_datagram(rank_, trial.own_rail, trial.peer_rail), {}, running.out);
  progress();
  return true;
}

bool RdmaDatagrams::only_doubts_remain() const {
  const auto has_answered = [this](int peer) {
    return std::ranges::any_of(running_, [&](const Running& each) {
      return each.trial.peer == peer && each.trial.own_rail == each.trial.peer_rail && each.is_over();
    });
  };
  return std::ranges::all_of(running_, [&](const Running& each) {
    return each.is_over() || (each.trial.is_doubtful && has_answered(each.trial.peer));
  });
}

bool RdmaDatagrams::progress() {
  bool moved = false;
  for (const std::unique_ptr<Endpoint>& probe : probes_) moved |= probe->progress();
  return moved;
}

}  // namespace gossamer
