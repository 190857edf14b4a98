#include "tools/simulate_report.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <string>
#include <vector>

#include "base/json.hpp"
#include "base/number.hpp"
#include "base/quantity.hpp"
#include "base/sentence.hpp"
#include "gossamer/gossamer.h"
#include "tools/table.hpp"

namespace gossamer::tools {
namespace {

using simulation::Cluster;
using simulation::Experiment;
using simulation::Making;
using simulation::Outcome;
using simulation::Subject;
using simulation::Timing;

std::string gigabits_text(double bytes_per_second) {
  return without_exponent(bytes_per_second * 8e-9, 4) + " Gbit/s";
}

std::string cluster_text(const Cluster& cluster) {
  std::string text =
      sentence(cluster.ranks, cluster.ranks == 1 ? " rank on " : " ranks on ", cluster.hosts(),
               cluster.hosts() == 1 ? " host, " : " hosts, ", gigabits_text(cluster.link.bytes_per_second), ", ",
               cluster.link.latency_seconds * 1e6, " us");
  if (cluster.hosts_per_rack == 0) return text;
  return text + sentence("; racks of ", cluster.hosts_per_rack, " with uplinks of ",
                         gigabits_text(cluster.uplink_bytes_per_second));
}

std::string making_text(const Making& making) {
  return sentence(fixed(making.seconds * 1e3, 2), " ms for ", making.bootstrap_rounds, " all-gathers of together ",
                  making.bootstrap_bytes, " B; on a rank ", fixed(making.processor_seconds * 1e3, 1),
                  " ms of this processor, and ", fixed(making.memory_bytes * 1e-6, 2), " MB");
}

const char* result_text(const Subject& subject, const Timing& timing) {
  if (subject.is_dry) return "dry run";
  if (timing.bits == Timing::Bits::not_compared) return "computed";
  return timing.bits == Timing::Bits::same ? "same bits" : "RANKS DIFFER";
}

Cells timing_cells(const Cluster& cluster, const Subject& subject, const Timing& timing) {
  return {subject.codec,
          result_text(subject, timing),
          subject.codec_bytes_per_second > 0 ? general(subject.codec_bytes_per_second * 1e-9, 3) : "-",
          sentence(subject.bytes),
          fixed(timing.seconds * 1e6, 1),
          fixed(timing.seconds / cluster.link.latency_seconds, 1),
          timing.wire_seconds > 0 ? fixed(timing.seconds / timing.wire_seconds, 2) : "-",
          fixed(timing.bytes_sent, 0),
          fixed(timing.messages, 0)};
}

void write_cluster(Json& out, const Cluster& cluster) {
  out["ranks"] = cluster.ranks;
  out["hosts"] = cluster.hosts();
  out["racks"] = cluster.racks();
  out["latency_seconds"] = cluster.link.latency_seconds;
  out["bytes_per_second"] = cluster.link.bytes_per_second;
  if (cluster.hosts_per_rack > 0) out["uplink_bytes_per_second"] = cluster.uplink_bytes_per_second;
}

void write_making(Json& out, const Making& making) {
  out["seconds"] = making.seconds;
  out["processor_seconds"] = making.processor_seconds;
  out["memory_bytes"] = making.memory_bytes;
  out["bootstrap_rounds"] = making.bootstrap_rounds;
  out["bootstrap_bytes"] = making.bootstrap_bytes;
}

void write_timing(Json& out, const Subject& subject, const Timing& timing) {
  out["codec"] = subject.codec;
  out["bytes"] = subject.bytes;
  out["dry_run"] = subject.is_dry;
  if (timing.bits != Timing::Bits::not_compared) out["same_bits"] = timing.bits == Timing::Bits::same;
  if (subject.codec_bytes_per_second > 0) out["codec_bytes_per_second"] = subject.codec_bytes_per_second;
  out["seconds"] = timing.seconds;
  out["wire_seconds"] = timing.wire_seconds;
  out["bytes_sent"] = timing.bytes_sent;
  out["messages"] = timing.messages;
}

}  // namespace

void print_simulation(const Experiment& experiment, const Outcome& outcome) {
  std::printf("# simulated: %s\n", cluster_text(experiment.cluster).c_str());
  std::printf("# %s: %s\n", experiment.mixes ? "a round of gossip" : "all-reduce", outcome.making.route.c_str());
  std::printf("# communicator: %s\n", making_text(outcome.making).c_str());
  std::vector<Cells> table = {{"codec", "result", "GB/s", "bytes", "us", "latencies", "x wire", "sent", "messages"}};
  for (std::size_t i = 0; i < outcome.timings.size(); ++i) {
    table.push_back(timing_cells(experiment.cluster, experiment.subjects[i], outcome.timings[i]));
  }
  print_table(table, 2);
  const std::vector<Subject>& subjects = experiment.subjects;
  if (std::ranges::any_of(subjects, &Subject::is_dry)) {
    std::printf("# dry run: the real schedule, but messages carry only their lengths, and no value is computed\n");
  }
  if (subjects.front().codec_bytes_per_second == 0) std::printf("# arithmetic takes no time: see --codec-speed\n");
  if (subjects.front().codec_bytes_per_second > 0 && subjects.front().transport_seconds_per_byte == 0) {
    std::printf("# messages cost the processor nothing: for TCP see --transport-speed\n");
  }
}

void print_simulation_json(const Experiment& experiment, const Outcome& outcome) {
  Json out;
  out["version"] = goss_version();
  write_cluster(out, experiment.cluster);
  out["op"] = experiment.mixes ? "mix" : "allreduce";
  out["route"] = outcome.making.route;
  write_making(out["communicator"], outcome.making);
  out["results"] = Json::array();
  for (std::size_t i = 0; i < outcome.timings.size(); ++i)
    write_timing(out["results"].emplace_back(), experiment.subjects[i], outcome.timings[i]);
  std::puts(json_text(out).c_str());
}

}  // namespace gossamer::tools
