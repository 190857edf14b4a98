#include "lib/communicator/report/report.hpp"

#include <algorithm>
#include <cmath>

#include "base/text.hpp"
#include "lib/communicator/report/advice.hpp"

namespace gossamer {
namespace {

using All = std::span<const RankFigures>;

template <typename Figure>
double mean_of(All all, const Figure& figure) {
  double sum = 0;
  for (const RankFigures& each : all) sum += std::invoke(figure, each);
  return sum / static_cast<double>(all.size());
}

Cost mean_cost(All all, Cost RankFigures::*stretch) {
  Cost mean;
  for (const auto field : {&Cost::seconds, &Cost::steps, &Cost::exchanges, &Cost::waiting_seconds, &Cost::codec_seconds,
                           &Cost::tls_seconds, &Cost::bytes_sent, &Cost::dense_bytes, &Cost::plain_dense_bytes,
                           &Cost::plain_bytes_sent, &Cost::unseen_waits}) {
    mean.*field = mean_of(all, [&](const RankFigures& of) { return of.*stretch.*field; });
  }
  return mean;
}

/// A newcomer has seen only a part of the job.
std::vector<RankFigures> oldest_members(All all) {
  const std::uint64_t first = std::ranges::min(all, {}, &RankFigures::joined).joined;
  std::vector<RankFigures> oldest(all.begin(), all.end());
  std::erase_if(oldest, [&](const RankFigures& each) { return each.joined != first; });
  return oldest;
}

double least_waiting_share(All all) {
  const auto share = [](const RankFigures& of) {
    return of.recent.seconds > 0 ? of.recent.waiting_seconds / of.recent.seconds : 0;
  };
  return share(std::ranges::min(all, {}, share));
}

bool uses_rings(const Config& config, Cargo cargo) {
  const bool gossips = cargo == Cargo::pushes || ((cargo == Cargo::mixes || cargo == Cargo::other_mixes) &&
                                                  Spec::parse(config.mixing).name != "mean");
  const TopologyEntry& topology = find_topology(Spec::parse(config.topology).name);
  return !gossips || std::holds_alternative<TopologyEntry::MakeProduct>(topology.make);
}

Report::Rank rank_at(All all, const RankFigures& one) {
  return {static_cast<int>(&one - all.data()), as_line(one.host.data())};
}

std::string transport_of(const Team& team, int hosts) {
  if (hosts == 1 && team.host) return "shared memory";
  if (team.carrier) return "mpi";
  if (team.has_rdma) return "RDMA";
  return team.config.transport == "auto" ? "tcp" : team.config.transport;
}

/// The rank that comes last waits least, and works longest. The ranks' stretches differ a little, so one of the two
/// signs alone may come of a change that has met all ranks.
std::optional<Report::LateRank> find_late_rank(All all, const Cost& recent) {
  constexpr double kShareOfWork = 0.25;
  constexpr double kShareOfStep = 0.05;
  const RankFigures& last = *std::ranges::min_element(all, {}, &RankFigures::usual_wait);
  if (all.size() < 2 || last.usual_wait < 0) return std::nullopt;
  const auto median_of_others = [&](const auto& figure) {
    std::vector<double> values;
    for (const RankFigures& each : all) {
      if (&each != &last) values.push_back(std::invoke(figure, each));
    }
    std::ranges::sort(values);
    return values[values.size() / 2];
  };
  const auto work = [](const RankFigures& of) {
    return (of.recent.seconds - of.recent.waiting_seconds) / of.recent.steps;
  };
  const double usual_work = median_of_others(work);
  const double late = median_of_others(&RankFigures::usual_wait) - last.usual_wait;
  const bool stands_out = late >= kShareOfWork * usual_work && late > kShareOfStep * recent.seconds / recent.steps;
  if (!stands_out || work(last) - usual_work < late / 2) return std::nullopt;
  return Report::LateRank{rank_at(all, last), late};
}

std::optional<Report::Trip> find_farthest_link(All all) {
  const RankFigures& from =
      *std::ranges::max_element(all, {}, [](const RankFigures& of) { return of.links.round_trip; });
  if (from.links.farthest_to < 0 || all.size() < 2) return std::nullopt;
  return Report::Trip{rank_at(all, from), rank_at(all, all[static_cast<std::size_t>(from.links.farthest_to)]),
                      from.links.round_trip};
}

std::optional<Report::Link> find_slowest_link(All all) {
  const auto rate = [](const RankFigures& of) { return of.links.slowest_to < 0 ? HUGE_VAL : of.links.slowest; };
  const RankFigures& from = *std::ranges::min_element(all, {}, rate);
  if (from.links.slowest_to < 0 || all.size() < 2) return std::nullopt;
  const auto fastest = [](const RankFigures& of) { return of.links.fastest; };
  return Report::Link{rank_at(all, from), rank_at(all, all[static_cast<std::size_t>(from.links.slowest_to)]),
                      from.links.slowest, fastest(std::ranges::max(all, {}, fastest))};
}

std::optional<Report::Outer> find_outer(All all) {
  const OuterFigures& common = all.front().outer;
  if (common.weights_square == 0) return std::nullopt;
  const double own = mean_of(all, [](const RankFigures& of) { return of.outer.own_square; });
  return Report::Outer{std::sqrt(common.mean_square / common.weights_square),
                       common.mean_square < own ? common.mean_square / own : 1, common.least_gain, common.most_gain};
}

}  // namespace

Report make_report(const Team& team, All figures) {
  Report report;
  report.ranks = team.size;
  report.hosts = static_cast<int>(count_hosts(team.places));
  report.is_of_all_ranks = std::cmp_equal(figures.size(), team.size);
  report.transport = transport_of(team, report.hosts);
  report.total = mean_cost(oldest_members(figures), &RankFigures::total);
  report.recent = mean_cost(figures, &RankFigures::recent);
  report.least_waiting_share = least_waiting_share(figures);
  const auto bytes_sent = [](const RankFigures& of) { return of.recent.bytes_sent; };
  report.cargo = static_cast<Cargo>(std::ranges::max(figures, {}, bytes_sent).cargo);
  report.uses_rings = uses_rings(team.config, report.cargo);
  report.slowest_rank = find_late_rank(figures, report.recent);
  report.farthest_link = find_farthest_link(figures);
  report.slowest_link = find_slowest_link(figures);
  report.outer = find_outer(figures);
  if (team.config.shrinks && team.config.every > 1) report.step = "exchange";
  const RankFigures& largest = *std::ranges::max_element(figures, {}, &RankFigures::times_larger);
  if (largest.times_larger != 0) {
    report.largest_rank = {rank_at(figures, largest), largest.times_larger};
    if (!report.is_of_all_ranks) report.largest_rank->rank.number = team.rank;
  }
  report.advice = advice_on(report, team.config);
  return report;
}

}  // namespace gossamer
