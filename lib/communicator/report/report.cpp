#include "lib/communicator/report/report.hpp"

#include <algorithm>
#include <cmath>
#include <set>

#include "lib/communicator/report/report_text.hpp"

namespace gossamer {
namespace {

using All = std::span<const RankFigures>;

template <typename Figure>
double mean_of(All all, const Figure& figure) {
  double sum = 0;
  for (const RankFigures& each : all) sum += std::invoke(figure, each);
  return sum / static_cast<double>(all.size());
}

Report::Rank rank_at(All all, const RankFigures& one) {
  return {static_cast<int>(&one - all.data()), one.host.data()};
}

std::string transport_of(const Team& team, int hosts) {
  if (hosts == 1 && team.host) return "shared memory";
  if (team.carrier) return "mpi";
  if (team.has_rdma) return "RDMA";
  return team.config.transport == "auto" ? "tcp" : team.config.transport;
}

/// The rank that comes last waits least. The longest wait does not count, since it may be for a single checkpoint.
std::optional<Report::LateRank> find_late_rank(All all, const Report& report) {
  constexpr double kLeastSteps = 5;
  constexpr double kShareOfWork = 0.25;
  constexpr double kShareOfStep = 0.05;
  if (all.size() < 2 || std::ranges::min(all, {}, &RankFigures::steps).steps < kLeastSteps) return std::nullopt;
  const auto wait_per_step = [](const RankFigures& of) { return (of.waiting_seconds - of.longest_call) / of.steps; };
  std::vector<double> waits;
  for (const RankFigures& each : all) waits.push_back(wait_per_step(each));
  std::ranges::sort(waits);
  const double usual = waits[(waits.size() + 1) / 2];  // the median of the other ranks
  const double step = report.seconds / report.steps;
  const double late = usual - waits.front();
  if (late < kShareOfWork * (step - usual) || late < kShareOfStep * step) return std::nullopt;
  return Report::LateRank{rank_at(all, *std::ranges::min_element(all, {}, wait_per_step)), late};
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

/// Compression pays if the bytes that it saves would take longer than the codec does.
std::optional<std::string> advice_on_codec(const Team& team, const Report& report) {
  constexpr double kNoticeable = 0.05;  // of the time
  constexpr double kMuch = 0.25;
  constexpr double kFastLink = 5e9 / 8;  // From this rate on, no codec keeps up with the link.
  if (report.hosts > 1 && !report.slowest_link) return std::nullopt;
  const double rate = report.hosts > 1 ? report.slowest_link->bytes_per_second : kAssumedWithinHost.bytes_per_second;
  const bool saves = report.bytes_sent < 0.75 * report.bytes_uncompressed;
  const bool is_each_step = team.config.every == 1 && !report.outer;
  const double saved_seconds = (report.bytes_uncompressed - report.bytes_sent) / rate;
  if (saves && is_each_step && report.codec_seconds > saved_seconds + kNoticeable * report.seconds) {
    return sentence("compression does not pay here: it has taken ", time_text(report.codec_seconds), ", and saved ",
                    time_text(saved_seconds), ". Take codec=identity.");
  }
  const double on_link = std::min(report.bytes_sent / rate, report.waiting_seconds);
  if (report.hosts == 1 || team.config.late > 0 || rate > kFastLink || on_link < kMuch * report.seconds)
    return std::nullopt;
  return sentence("sending takes ", percent_text(on_link / report.seconds), " of the time. ",
                  !is_each_step ? "Raise every=, or hide the exchange by late=."
                  : saves       ? "Outer steps send far fewer bytes."
                                : "Take codec=int8, which sends a quarter of the bytes.");
}

std::vector<std::string> advice_on(const Team& team, const Report& report) {
  constexpr double kSlowLink = 0.25;  // of the fastest link's rate
  std::vector<std::string> advice;
  if (const auto& large = report.largest_rank) {
    advice.push_back(sentence(rank_text(large->rank), " has had values about ", times_text(large->times),
                              " times as large as those of the other ranks. Check its data."));
  }
  if (const auto& late = report.slowest_rank) {
    advice.push_back(sentence(rank_text(late->rank), " comes ", time_text(late->seconds_per_step), " late in each ",
                              report.step, ". Give it less work", report.outer ? ", or set period=." : "."));
  }
  if (const auto& link = report.slowest_link;
      link && link->bytes_per_second < kSlowLink * link->fastest_bytes_per_second) {
    advice.push_back(sentence("the link from ", link->from.host, " to ", link->to.host, " has ",
                              rate_text(link->bytes_per_second), ", and others have up to ",
                              rate_text(link->fastest_bytes_per_second), ". Check the network of both hosts."));
  }
  if (std::optional<std::string> on_codec = advice_on_codec(team, report)) advice.push_back(std::move(*on_codec));
  return advice;
}

}  // namespace

Report make_report(const Team& team, All figures) {
  std::set<std::uint64_t> hosts;
  for (const Place& place : team.places) hosts.insert(place.host);
  Report report;
  report.ranks = team.size;
  report.hosts = static_cast<int>(hosts.size());
  report.is_of_all_ranks = std::cmp_equal(figures.size(), team.size);
  report.transport = transport_of(team, report.hosts);
  report.seconds = mean_of(figures, &RankFigures::seconds);
  report.steps = mean_of(figures, &RankFigures::steps);
  report.waiting_seconds = mean_of(figures, &RankFigures::waiting_seconds);
  report.codec_seconds = mean_of(figures, &RankFigures::codec_seconds);
  report.bytes_sent = mean_of(figures, &RankFigures::bytes_sent);
  report.bytes_uncompressed = mean_of(figures, &RankFigures::dense_bytes) * 2 * (team.size - 1) / team.size;
  report.slowest_rank = find_late_rank(figures, report);
  report.slowest_link = find_slowest_link(figures);
  report.outer = find_outer(figures);
  if (team.config.shrinks && team.config.every > 1) report.step = "exchange";
  const RankFigures& largest = *std::ranges::max_element(figures, {}, &RankFigures::times_larger);
  if (largest.times_larger != 0) {
    report.largest_rank = {rank_at(figures, largest), largest.times_larger};
    if (!report.is_of_all_ranks) report.largest_rank->rank.number = team.rank;
  }
  report.advice = advice_on(team, report);
  return report;
}

}  // namespace gossamer
