#include "lib/team/team.hpp"

#include <algorithm>
#include <set>

#include "gossamer/gossamer.h"
#include "lib/engine/tag.hpp"
#include "lib/gossip/survivors.hpp"
#include "lib/team/proxies.hpp"
#include "transport/carrier.hpp"

namespace gossamer {
namespace {

/// A rank that is on its way out waits so long for the others.
constexpr double kPartingSeconds = 5;

}  // namespace

Team::Team(Config configuration, int own_rank, int ranks)
    : config(std::move(configuration)), rank(own_rank), size(ranks), log(rank, config.log) {}

void Team::disconnect() noexcept {
  if (engine && failure_detector) {
    try {
      failure_detector->farewell();
    } catch (...) {
      engine->abort(current_error());
    }
    // Neighbours may still need messages of this rank. So this rank stays until they have said farewell, too.
    const double seconds = std::min(config.timeout_seconds, kPartingSeconds);
    if (!engine->has_failed()) engine->linger(seconds, [this] { return failure_detector->all_said_farewell(); });
  }
  if (nccl && engine && engine->has_failed()) nccl->abort();  // NCCL would wait for the rank that has failed.
  engine.reset();
  while (!further_endpoints.empty()) further_endpoints.pop_back();
  endpoint.reset();
}

/// The silent rank may be late. Or it starts this call only after this rank's next call, and then all ranks fall quiet.
/// If that next call is one of MPI, only the time tells, and the silent rank must not reach its own timeout first.
void Team::finish_at_start(Job& job) const {
  constexpr double kQuietSeconds = 10;
  if (has_stalled_at_start_) return;
  const TimeBlocked::Span blocked(observations->blocked);
  const double longest = 0.75 * config.call_timeout_seconds;
  const double quiet = std::min(longest / 2, kQuietSeconds);
  bool do_orders_differ = false;
  const auto is_hopeless = [&] { return do_orders_differ |= engine->are_all_ranks_quiet(); };
  const std::optional<int> late = engine->wait_while_answered(job, quiet, false, is_hopeless);
  if (!late) return;
  if (!do_orders_differ && !has_warned_at_start_.exchange(true)) {
    log.warn("rank ", *late, " has not joined a non-blocking call within ", quiet, " s. The call waits up to ", longest,
             " s, since messages go by MPI, which allows no progress thread. If that rank first needs this rank's ",
             "next call of MPI, write progress=polling, or ask MPI for MPI_THREAD_MULTIPLE");
  }
  if (!do_orders_differ && !engine->wait_while_answered(job, longest - quiet, false, is_hopeless)) return;
  has_stalled_at_start_ = true;
  log.warn("from now on non-blocking calls return at once, and move only inside goss_ functions. So all ranks must ",
           "wait for a call before a blocking MPI call, or all after it",
           do_orders_differ ? ". The ranks start their calls in different orders" : "");
}

void Team::abandon(Job& job) const noexcept try {
  engine->wait_while_answered(job, kPartingSeconds, true);
  if (job.done) return;
  const std::string why =
      sentence("rank ", rank, " has abandoned a call that no rank has answered for ", kPartingSeconds,
               " s. If the other ranks are only late, wait for the request before it is destroyed");
  log.warn(why);  // A destructor drops the call's error.
  engine->abort({rank, Status::peer, why});
} catch (...) {
  engine->abort(current_error());
}

void Team::expect_working() const {
  if (const std::optional<Failure> fatal = engine->fatal_failure()) {
    fail(fatal->status, "the communicator has failed: ", fatal->sentence);
  }
}

std::optional<Failure> Team::failure() const {
  engine->poll_failures();
  return engine->fatal_failure();
}

/// Returns the ranks with which this rank no longer mixes, because all paths to them lead through failed ranks.
std::vector<int> Team::ranks_cut_off() const {
  const std::vector<Failure> failures = engine->failures();
  if (failures.empty()) return {};
  return cut_off_from(rank, *topology,
                      [&](int other) { return std::ranges::find(failures, other, &Failure::rank) != failures.end(); });
}

void Team::warn_once(std::string text) const {
  const std::lock_guard lock(mutex_);
  if (rank != 0 || std::ranges::find(warnings, text) != warnings.end()) return;
  log.warn(text);
  warnings.push_back(std::move(text));
}

void Team::warn_of_copy(std::string_view tensor, std::size_t count, std::string_view reason) const {
  constexpr std::size_t kLeastCount = 4096;
  if (count < kLeastCount || config.prefers_host_memory) return;
  const std::lock_guard lock(mutex_);
  if (std::ranges::find(reasons_for_copies_, reason) != reasons_for_copies_.end()) return;
  reasons_for_copies_.emplace_back(reason);
  log.warn("'", tensor, "' is copied to the host and summed without the GPU's kernels, which is slower, since ",
           reason);
}

void Team::warn_of_shared_memory(std::string_view tensor, std::size_t count) const {
  if (rank != 0 || config.node == Node::on) return;  // Under node=on the program has asked for it.
  warn_of_copy(
      tensor, count,
      "the ranks of a host sum in shared memory: choose the GPU before you make the communicator, or set node=off");
}

void Team::log_survived_failures() const {
  if (!engine->any_failed()) return;
  const std::vector<Failure> failures = engine->failures();
  {
    const std::lock_guard lock(mutex_);
    if (logged_failures_ >= failures.size()) return;
    for (; logged_failures_ < failures.size(); ++logged_failures_) {
      log.warn(failures[logged_failures_].sentence, "; gossip goes on without it");
    }
  }
  if (const std::vector<int> ranks = ranks_cut_off(); !ranks.empty()) {
    log.warn("deaths have cut this rank off from others, with which it no longer mixes: ", join(ranks, " "));
  }
}

bool Team::has_tcp_between_hosts() const {
  if (carrier) return carrier->simulated_host().has_value();
  const std::string transport = Spec::parse(config.transport).name;
  return !has_rdma && (transport == "auto" || transport == "tcp");
}

bool Team::is_on_this_host(int other) const noexcept {
  return places[static_cast<std::size_t>(other)].host == places[static_cast<std::size_t>(rank)].host;
}

const Topology& Team::graph_of_ranks() const {
  if (config.mix_graph.empty()) return *topology;
  const std::lock_guard lock(graph_mutex_);
  const GraphChoice choice{config.weights, config.seed, nullptr, false, rank};
  if (!mix_graph_) mix_graph_ = std::make_unique<Topology>(Topology::from_spec(config.mix_graph, places, choice));
  return *mix_graph_;
}

std::vector<int> Team::mixing_peers() const {
  if (!host_mixing) return graph_of_ranks().neighbours(rank);
  std::vector<int> peers;
  if (host_mixing->partners().empty()) return peers;
  for (const int other : host_mixing->hosts().neighbours(host_mixing->host()))
    peers.push_back(host_mixing->partners()[static_cast<std::size_t>(other)]);
  return peers;
}

std::vector<int> Team::neighbours() const {
  const std::vector<int> in_graph = topology->neighbours(rank);
  std::set<int> ranks(in_graph.begin(), in_graph.end());
  if (host) {
    for (const RankDimension& each : host->group().between) ranks.insert(each.peers.begin(), each.peers.end());
  }
  if (is_connected_to_mix()) std::ranges::copy(mixing_peers(), std::inserter(ranks, ranks.end()));
  if (gossip.is_isotropic) {
    const Proxies proxies(*this, host && (host->group().hosts > 1 || config.node == Node::on));
    ranks.insert(proxies.own.begin(), proxies.own.end());
    ranks.insert(proxies.owners().begin(), proxies.owners().end());
  }
  ranks.erase(rank);
  return {ranks.begin(), ranks.end()};
}

std::string Team::describe() const {
  std::string text = sentence("gossamer ", goss_version(), ", rank ", rank, " of ", size, "\n",
                              "config: ", config.common(), " timeout=", config.call_timeout_seconds,
                              " progress=", config.progress_thread ? "thread" : "polling", "\n");
  text += "topology: " + topology->spec();
  for (const Dimension& dimension : topology->dimensions()) text += " " + dimension.describe();
  text += sentence(", spectral gap ", topology->spectral_gap());
  if (!links_text.empty()) text += "\nlinks: " + links_text;
  if (codec_costs) text += "\ncodecs: " + codec_costs->work_text();
  if (!topology->reason().empty()) text += "\nchosen: " + topology->reason();
  if (host) text += "\nall-reduces: " + host->group().describe();
  if (const std::string words = shortcuts.describe(); !words.empty()) text += "\nshortcuts: " + words;
  if (config.mixes && !config.mix_graph.empty()) text += "\ngraph of goss_mix: " + config.mix_graph;
  if (host_mixing) {
    text += sentence("\ngossip: the ", host->group().ranks.size, " ranks of a host take their mean, then ",
                     host->group().hosts, " hosts mix, spectral gap ", host_mixing->spectral_gap());
  }
  text += "\nneighbours:";
  for (const int neighbour : neighbours()) {
    text += sentence(" ", neighbour, is_on_this_host(neighbour) ? " (same host)" : " (other host)");
  }
  text += "\n" + endpoint->describe() + "\n";
  for (const Failure& each : engine->failures()) text += "failed: " + each.sentence + "\n";
  if (const std::vector<int> ranks = ranks_cut_off(); !ranks.empty()) {
    text += sentence("cut off by deaths, no longer mixed with: ", join(ranks, " "), "\n");
  }
  return text;
}

}  // namespace gossamer
