#include "lib/communicator/report/report_text.hpp"

#include <cmath>

#include "base/json.hpp"
#include "base/number.hpp"

namespace gossamer {
namespace {

/// Each unit is a thousand times the one before.
std::string in_units(double value, std::initializer_list<const char*> units) {
  const auto* unit = units.begin();
  for (; value >= 999.5 && unit + 1 != units.end(); ++unit) value /= 1000;
  return sentence(value < 99.5 ? general(value, 2) : fixed(value, 0), " ", *unit);
}

std::string bytes_text(double bytes) {
  return in_units(bytes, {"B", "kB", "MB", "GB", "TB"});
}

std::string count_text(double count, std::string_view noun) {
  return sentence(fixed(count, 0), " ", noun, std::round(count) == 1 ? "" : "s");
}

double share_of(double part, double whole) {
  return whole > 0 ? part / whole : 0;
}

std::string waiting_text(const Cost& cost) {
  return (cost.unseen_waits > 0 ? "at most " : "") + percent_text(share_of(cost.waiting_seconds, cost.seconds));
}

std::string codec_text(const Cost& cost) {
  return percent_text(share_of(cost.codec_seconds, cost.seconds));
}

std::uint64_t whole(double value) {
  return static_cast<std::uint64_t>(std::llround(value));
}

Json json_of_cost(const Report& report, const Cost& cost) {
  return {{"steps", whole(cost.steps)},
          {"seconds", cost.seconds},
          {"waiting_share", share_of(cost.waiting_seconds, cost.seconds)},
          {"waiting_is_upper_bound", cost.unseen_waits > 0},
          {"codec_share", share_of(cost.codec_seconds, cost.seconds)},
          {"bytes_sent", whole(cost.bytes_sent)},
          {"bytes_saved", whole(report.bytes_saved(cost))}};
}

Json json_of_link(const Report::Rank& from, const Report::Rank& to, const char* key, double value) {
  return {
      {"from_rank", from.number}, {"from_host", from.host}, {"to_rank", to.number}, {"to_host", to.host}, {key, value}};
}

Json json_of_rank(const Report::Rank& rank, const char* key, double value) {
  return {{"rank", rank.number}, {"host", rank.host}, {key, value}};
}

}  // namespace

std::string rank_text(const Report::Rank& rank) {
  return sentence("rank ", rank.number, " on ", rank.host);
}

std::string time_text(double seconds) {
  return in_units(seconds * 1e6, {"us", "ms", "s"});
}

std::string rate_text(double bytes_per_second) {
  return in_units(bytes_per_second * 8, {"bit/s", "kbit/s", "Mbit/s", "Gbit/s"});
}

std::string percent_text(double share) {
  return fixed(100 * share, 0) + " %";
}

std::string times_text(double factor) {
  return factor < 1e4 ? fixed(factor, 0) : general(factor, 1);
}

std::string text_of(const Report& report) {
  const Cost& total = report.total;
  std::string text =
      sentence("Gossamer's report: ", count_text(report.ranks, "rank"), " on ", count_text(report.hosts, "host"),
               ", by ", report.transport, "; ", count_text(total.steps, report.step), " in ", time_text(total.seconds),
               report.is_of_all_ranks ? "" : "; the figures are of this rank alone",
               "\n  waiting:      ", waiting_text(total), " of the time", "\n  codec, sums:  ", codec_text(total),
               " of the time", "\n  sent:         ", bytes_text(total.bytes_sent), " by each rank, and ",
               bytes_text(report.bytes_saved(total)), " saved\n");
  if (const Cost& recent = report.recent; recent.steps > 0) {
    text += sentence("  recently:     ", count_text(recent.steps, report.step), " in ", time_text(recent.seconds),
                     "; waiting ", waiting_text(recent), ", codec and sums ", codec_text(recent), "\n");
  }
  if (report.is_of_all_ranks) {
    text += sentence("  slowest rank: ", report.slowest_rank ? rank_text(report.slowest_rank->rank) : "none stands out",
                     "\n");
  }
  if (const auto& link = report.slowest_link; link && report.uses_rings) {
    text += sentence("  slowest link: from ", link->from.host, " to ", link->to.host, ", about ",
                     rate_text(link->bytes_per_second), "\n");
  }
  if (const auto& trip = report.farthest_link; trip && report.uses_rings) {
    text += sentence("  latency:      up to ", time_text(trip->seconds), " from ", trip->from.host, " to ",
                     trip->to.host, " and back\n");
  }
  if (const auto& outer = report.outer) {
    text += sentence("  outer step:   the mean change is ", general(100 * outer->change, 2), " % of the weights; ",
                     "agreement ", fixed(outer->agreement, 2));
    if (outer->most_gain > 0)
      text += sentence("; gains ", fixed(outer->least_gain, 2), " to ", fixed(outer->most_gain, 2));
    text += "\n";
  }
  for (const std::string& each : report.advice) text += sentence("  advice:       ", each, "\n");
  return text;
}

std::string json_of(const Report& report) {
  Json json = {{"ranks", whole(report.ranks)},
               {"hosts", whole(report.hosts)},
               {"of_all_ranks", report.is_of_all_ranks},
               {"transport", report.transport}};
  json.update(json_of_cost(report, report.total));
  json["recent"] = json_of_cost(report, report.recent);
  if (const auto& late = report.slowest_rank) {
    json["slowest_rank"] = json_of_rank(late->rank, "late_seconds", late->seconds_per_step);
  }
  if (const auto& link = report.slowest_link) {
    json["slowest_link"] = json_of_link(link->from, link->to, "bytes_per_second", link->bytes_per_second);
  }
  if (const auto& trip = report.farthest_link) {
    json["farthest_link"] = json_of_link(trip->from, trip->to, "round_trip_seconds", trip->seconds);
  }
  if (const auto& large = report.largest_rank) json["largest_rank"] = json_of_rank(large->rank, "times", large->times);
  if (const auto& outer = report.outer) {
    json["outer"] = {{"change", outer->change}, {"agreement", outer->agreement}};
    if (outer->most_gain > 0) json["outer"]["gains"] = {outer->least_gain, outer->most_gain};
  }
  json["advice"] = report.advice;
  return json_text(json) + "\n";
}

}  // namespace gossamer
