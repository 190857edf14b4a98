#include "lib/communicator/report/report_text.hpp"

#include <algorithm>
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

void put_cost(JsonWriter& json, const Report& report, const Cost& cost) {
  json.integer("steps", whole(cost.steps));
  json.number("seconds", cost.seconds);
  json.number("waiting_share", share_of(cost.waiting_seconds, cost.seconds));
  json.flag("waiting_is_upper_bound", cost.unseen_waits > 0);
  json.number("codec_share", share_of(cost.codec_seconds, cost.seconds));
  json.integer("bytes_sent", whole(cost.bytes_sent));
  json.integer("bytes_saved", whole(report.bytes_saved(cost)));
}

void put_rank(JsonWriter& json, const Report::Rank& rank, const std::string& prefix = "") {
  json.integer(prefix + "rank", static_cast<std::uint64_t>(rank.number));
  json.text(prefix + "host", rank.host);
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
  JsonWriter json;
  json.open_object();
  json.integer("ranks", whole(report.ranks));
  json.integer("hosts", whole(report.hosts));
  json.flag("of_all_ranks", report.is_of_all_ranks);
  json.text("transport", report.transport);
  put_cost(json, report, report.total);
  json.open_object("recent");
  put_cost(json, report, report.recent);
  json.close();
  if (const auto& late = report.slowest_rank) {
    json.open_object("slowest_rank");
    put_rank(json, late->rank);
    json.number("late_seconds", late->seconds_per_step);
    json.close();
  }
  if (const auto& link = report.slowest_link) {
    json.open_object("slowest_link");
    put_rank(json, link->from, "from_");
    put_rank(json, link->to, "to_");
    json.number("bytes_per_second", link->bytes_per_second);
    json.close();
  }
  if (const auto& trip = report.farthest_link) {
    json.open_object("farthest_link");
    put_rank(json, trip->from, "from_");
    put_rank(json, trip->to, "to_");
    json.number("round_trip_seconds", trip->seconds);
    json.close();
  }
  if (const auto& large = report.largest_rank) {
    json.open_object("largest_rank");
    put_rank(json, large->rank);
    json.number("times", large->times);
    json.close();
  }
  if (const auto& outer = report.outer) {
    json.open_object("outer");
    json.number("change", outer->change);
    json.number("agreement", outer->agreement);
    if (outer->most_gain > 0) json.numbers("gains", std::array{outer->least_gain, outer->most_gain});
    json.close();
  }
  json.open_array("advice");
  for (const std::string& each : report.advice) json.text({}, each);
  json.close();
  json.close();
  return json.str() + "\n";
}

}  // namespace gossamer
