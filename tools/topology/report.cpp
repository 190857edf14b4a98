#include <cmath>
#include <cstdio>

#include "base/json.hpp"
#include "base/number.hpp"
#include "base/quantity.hpp"
#include "tools/table.hpp"
#include "tools/topology/limits.hpp"
#include "tools/topology/topology.hpp"

namespace gossamer::tools {
namespace {

std::string milliseconds(double seconds) {
  return std::isfinite(seconds) ? fixed(seconds * 1e3, 3) : "never";
}

std::string rounds_cell(const Diagnosis& diagnosis) {
  if (!std::isfinite(diagnosis.rounds)) return "never";
  return fixed(diagnosis.rounds, 0) + (diagnosis.exact ? " exact" : "");
}

std::string range_of(const Range& range) {
  const std::string least = std::to_string(range.least);
  return range.least == range.most ? least : least + " to " + std::to_string(range.most);
}

std::string dimensions_of(const Topology& topology) {
  std::string text;
  for (const Dimension& dimension : topology.dimensions()) {
    text += (text.empty() ? "" : " x ") + dimension.describe();
  }
  return text.empty() ? "none" : text;
}

std::string sums_of(const Topology& topology) {
  if (topology.row_stochastic() && topology.column_stochastic()) {
    return topology.symmetric() ? "symmetric, rows and columns sum to 1" : "rows and columns sum to 1";
  }
  return topology.row_stochastic() ? "rows sum to 1, columns do not: the mean drifts"
                                   : "columns sum to 1, rows do not: for push-sum";
}

// Below this eigenvalue mixing limits step sizes more than momentum does. An eigenvalue λ < 0 of the mixing matrix
// allows steps of up to (1 + |λ|) / |λ| over the curvature, a momentum of 0.9 alone of up to 38 over it. Both are equal
// for |λ| = 1/37.
constexpr double kToleratedByMomentum = -1.0 / 37;

void print_line(const char* name, const std::string& value) {
  std::printf("  %-18s %s\n", name, value.c_str());
}

std::string job_text(const TopologyOptions& options, const GossipJob& job) {
  const std::string links = options.hosts > 1 ? job.links.text()
                                              : "links of " + without_exponent(options.latency_us, 6) + " us and " +
                                                    without_exponent(options.bandwidth, 6) + " GB/s";
  return fixed(job.payload_bytes, 0) + " B to each receiver, " + links;
}

void write_row(Json& out, const TopologyRow& row) {
  const Diagnosis& diagnosis = row.diagnosis;
  out["spec"] = row.topology.spec();
  out["chosen"] = row.topology.reason();
  out["dimensions"] = dimensions_of(row.topology);
  out["period"] = row.topology.period();
  out["symmetric"] = row.topology.symmetric();
  out["row_stochastic"] = row.topology.row_stochastic();
  out["column_stochastic"] = row.topology.column_stochastic();
  out["spectral_gap"] = diagnosis.spectral_gap;
  if (row.gap_of_hosts) out["spectral_gap_of_hosts"] = *row.gap_of_hosts;
  if (diagnosis.least_eigenvalue) out["least_eigenvalue"] = *diagnosis.least_eigenvalue;
  out["exact"] = diagnosis.exact;
  out["rounds"] = diagnosis.rounds;
  out["least_in_degree"] = diagnosis.in_degree.least;
  out["most_in_degree"] = diagnosis.in_degree.most;
  out["least_out_degree"] = diagnosis.out_degree.least;
  out["most_out_degree"] = diagnosis.out_degree.most;
  out["connections"] = diagnosis.connections;
  out["diameter"] = diagnosis.diameter;
  out["bytes_per_round"] = diagnosis.bytes_per_round;
  out["round_seconds"] = diagnosis.round_seconds;
  if (row.round_seconds_of_hosts) out["round_seconds_of_hosts"] = *row.round_seconds_of_hosts;
  out["seconds"] = diagnosis.seconds;
  out["all_reduce_steps"] = diagnosis.all_reduce_steps;
  out["all_reduce_seconds"] = diagnosis.all_reduce_seconds;
  if (row.all_reduce_seconds_of_hosts) out["all_reduce_seconds_of_hosts"] = *row.all_reduce_seconds_of_hosts;
}

void print_time_of_hosts(const std::optional<double>& seconds) {
  if (seconds) print_line("  between hosts", milliseconds(*seconds) + " ms, as the call works unless node=off");
}

void write_job(Json& out, const TopologyOptions& options, const GossipJob& job) {
  out["ranks"] = options.ranks;
  out["hosts"] = options.hosts;
  out["weights"] = options.weights;
  out["seed"] = options.seed;
  out["payload_bytes"] = job.payload_bytes;
  out["latency_seconds"] = options.latency_us * 1e-6;
  out["bytes_per_second"] = options.bandwidth * 1e9;
}

}  // namespace

void print_topology(const TopologyOptions& options, const GossipJob& job, const TopologyRow& row) {
  const Diagnosis& diagnosis = row.diagnosis;
  if (options.json) {
    Json out;
    write_job(out, options, job);
    write_row(out, row);
    std::puts(json_text(out).c_str());
    return;
  }
  std::printf("%s: %d ranks on %d %s, weights=%s, seed=%llu\n", row.topology.spec().c_str(), options.ranks,
              options.hosts, options.hosts == 1 ? "host" : "hosts", options.weights.c_str(),
              static_cast<unsigned long long>(options.seed));
  if (!row.topology.reason().empty()) print_line("chosen", row.topology.reason());
  print_line("period", std::to_string(row.topology.period()) + (row.topology.period() == 1 ? " round" : " rounds"));
  print_line("mixing matrix", sums_of(row.topology));
  print_line("spectral gap", general(diagnosis.spectral_gap, 6));
  if (row.gap_of_hosts) {
    print_line("  between hosts", general(*row.gap_of_hosts, 6) +
                                      ", as goss_mix works unless node=off: the ranks of a " +
                                      "host take their mean first");
  }
  if (diagnosis.least_eigenvalue) {
    const bool harmful = *diagnosis.least_eigenvalue < kToleratedByMomentum;
    print_line("least eigenvalue",
               general(*diagnosis.least_eigenvalue, 6) + (harmful ? ": with momentum, take weights=lazy" : ""));
  }
  print_line("degree in", range_of(diagnosis.in_degree));
  print_line("degree out", range_of(diagnosis.out_degree));
  print_line("connections", std::to_string(diagnosis.connections) + " at most, of a rank");
  print_line("diameter", std::to_string(diagnosis.diameter));
  print_line("rounds", rounds_cell(diagnosis) + (diagnosis.exact ? "" : " to 1/1000 of the disagreement"));
  std::printf("Predicted for %s\n", job_text(options, job).c_str());
  print_line("sent in a round", fixed(diagnosis.bytes_per_round, 0) + " B per rank");
  print_line("a round", milliseconds(diagnosis.round_seconds) + " ms");
  print_time_of_hosts(row.round_seconds_of_hosts);
  print_line("all rounds", milliseconds(diagnosis.seconds) + (std::isfinite(diagnosis.seconds) ? " ms" : ""));
  const std::string obstacle = obstacle_to_all_reduce(row.topology);
  const std::string steps = std::to_string(diagnosis.all_reduce_steps) + " steps along " + dimensions_of(row.topology);
  print_line("exact all-reduce", obstacle.empty() ? steps + ", " + milliseconds(diagnosis.all_reduce_seconds) + " ms"
                                                  : "not possible: " + obstacle);
  print_time_of_hosts(row.all_reduce_seconds_of_hosts);
}

void print_comparison(const TopologyOptions& options, const GossipJob& job, const std::vector<TopologyRow>& rows) {
  if (options.json) {
    Json out;
    write_job(out, options, job);
    out["topologies"] = Json::array();
    for (const TopologyRow& row : rows) {
      Json& entry = out["topologies"].emplace_back();
      write_row(entry, row);
    }
    std::puts(json_text(out).c_str());
    return;
  }
  std::printf("# %d ranks on %d hosts; %s\n", options.ranks, options.hosts, job_text(options, job).c_str());
  std::printf("# rounds: to 1/1000 of the disagreement, or to none; time: of these rounds, predicted, best first;\n");
  std::printf("# all-reduce: of the exact sum, for comparison\n");
  std::vector<Cells> table = {{"topology", "gap", "degree", "connections", "rounds", "sent (B/round)", "round (ms)",
                               "time (ms)", "all-reduce (ms)"}};
  for (const TopologyRow& row : rows) {
    const Diagnosis& diagnosis = row.diagnosis;
    table.push_back({row.topology.spec(), general(diagnosis.spectral_gap, 4), range_of(diagnosis.out_degree),
                     std::to_string(diagnosis.connections), rounds_cell(diagnosis), fixed(diagnosis.bytes_per_round, 0),
                     milliseconds(diagnosis.round_seconds), milliseconds(diagnosis.seconds),
                     milliseconds(diagnosis.all_reduce_seconds)});
  }
  print_table(table, 1);
}

}  // namespace gossamer::tools
