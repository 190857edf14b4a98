#include "lib/communicator/report/rank_figures.hpp"

#include <numeric>

#include "base/host_name.hpp"

namespace gossamer {
namespace {

/// A call begins with its codec. So the codec's work goes first into the time in which the program was not blocked.
Cost cost_of(const Reading& growth) {
  const double busy = std::min(std::max(growth.blocked, growth.in_calls), growth.seconds);
  const double codec = std::min(growth.codec, busy);
  return {.seconds = growth.seconds,
          .steps = growth.steps,
          .exchanges = growth.exchanges,
          .waiting_seconds = growth.unseen_waits > 0 ? busy - codec : std::min(growth.blocked, busy - codec),
          .codec_seconds = codec,
          .tls_seconds = growth.tls,
          .bytes_sent = std::accumulate(growth.bytes_sent.begin(), growth.bytes_sent.end(), 0.0),
          .dense_bytes = growth.dense_bytes,
          .plain_dense_bytes = growth.plain_dense_bytes,
          .plain_bytes_sent = growth.plain_bytes_sent,
          .unseen_waits = growth.unseen_waits};
}

/// The longest wait does not count, since it may be for a single checkpoint.
double usual_wait_in(const History::Stretch& stretch) {
  constexpr double kLeastRounds = 4;
  if (stretch.rounds < kLeastRounds) return -1;
  const Cost cost = cost_of(stretch.growth);
  const double longest = std::max(stretch.longest_wait - cost.codec_seconds / stretch.rounds, 0.0);
  return std::max(cost.waiting_seconds - longest, 0.0) / (stretch.rounds - 1) * stretch.rounds / cost.steps;
}

/// A program may ask for the text and for the JSON of one report.
LinkRates present_rates(Communicator& comm, TeamCall& call) {
  constexpr double kFreshSeconds = 10;
  std::optional<MeasuredLinks>& links = comm.measured_links();
  const double exchanges = comm.reading().exchanges;
  const bool is_fresh = links && links->exchanges == exchanges && seconds_since(links->time) < kFreshSeconds;
  const bool are_ranks_alike = call.differences(is_fresh).empty();
  if (is_fresh && are_ranks_alike) return links->rates;
  const Clock::time_point start = Clock::now();
  const LinkRates rates = measure_link_rates(call);
  links = {rates, Clock::now(), exchanges};
  comm.team().observations->probe_seconds += seconds_since(start);
  return rates;
}

}  // namespace

RankFigures own_figures(const Communicator& comm) {
  Observations& noted = *comm.team().observations;
  const History::Stretch recent = comm.history().recent();
  const auto& cargoes = recent.growth.bytes_sent;
  const Reading now = comm.reading();
  RankFigures figures{.joined = noted.joined,
                      .total = cost_of(comm.history().since_first(now)),
                      .recent = cost_of(recent.growth),
                      .usual_wait = usual_wait_in(recent),
                      .cargo = static_cast<std::uint64_t>(std::ranges::max_element(cargoes) - cargoes.begin()),
                      .times_larger = noted.times_larger,
                      .outer = {},
                      .links = {}};
  host_name().copy(figures.host.data(), figures.host.size() - 1);
  // Unlike the times, the counts include the first call.
  const TensorTotals totals = comm.tensors().totals();
  figures.total.steps = static_cast<double>(comm.tensors().most_calls());
  figures.total.bytes_sent = static_cast<double>(totals.traffic.sent);
  figures.total.dense_bytes = static_cast<double>(totals.dense_bytes);
  figures.total.plain_dense_bytes = now.plain_dense_bytes;
  figures.total.plain_bytes_sent = now.plain_bytes_sent;
  const Lock lock(noted.mutex);
  figures.outer = noted.outer;
  return figures;
}

std::vector<RankFigures> gather_figures(Communicator& comm, std::optional<double> patience_seconds) {
  RankFigures own = own_figures(comm);
  TeamCall call(comm.team(), CallHeader::Kind::report);
  if (patience_seconds) call.make_last(*patience_seconds);
  own.links = present_rates(comm, call);
  std::vector<RankFigures> all = call.gather(own);
  for (RankFigures& each : all) {
    each.host.back() = '\0';
    if (each.cargo >= kCargoes) each.cargo = 0;
    if (std::max(each.links.slowest_to, each.links.farthest_to) >= comm.team().size) each.links = {};
  }
  return all;
}

}  // namespace gossamer
