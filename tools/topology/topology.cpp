#include "tools/topology/topology.hpp"

#include <algorithm>
#include <cstdio>
#include <fstream>
#include <limits>

#include "base/error.hpp"
#include "lib/host/host_group.hpp"
#include "lib/host/host_mixing.hpp"
#include "tools/codecs/codecs.hpp"
#include "tools/topology/limits.hpp"
#include "topology/shape.hpp"

namespace gossamer::tools {
namespace {

/// The size of a payload: the one given, or what the codec makes of normal values.
double payload_bytes(const TopologyOptions& options) {
  if (options.bytes != 0) return static_cast<double>(options.bytes);
  if (Spec::parse(options.codec).name == "identity") return 4 * static_cast<double>(options.count);
  CodecsOptions codecs;
  codecs.count = options.count;
  return measure_codec(options.codec, load_subjects(codecs), codecs).payload_bytes;
}

constexpr double kNever = std::numeric_limits<double>::infinity();

bool sums_within_hosts(const TopologyOptions& options) {
  return options.hosts != 1 && options.hosts != options.ranks;
}

/// Adds the figures for ranks that share the memory of their hosts.
void examine_hosts(TopologyRow& row, const TopologyOptions& options, const GossipJob& job) {
  if (!sums_within_hosts(options)) return;
  const HostGroup group = HostGroup::of(0, row.topology, places_of(options), job.links, {});
  const std::vector<int> leaders = group.leaders();
  const GossipJob of_hosts{job.payload_bytes, job.links.among(leaders), group.sharing};
  const Topology sums = sum_graph_of_hosts(row.topology, leaders, job.links);
  if (obstacle_to_all_reduce(sums).empty()) row.all_reduce_seconds_of_hosts = all_reduce_seconds(sums, of_hosts);
  try {
    const GraphChoice choice{options.weights, options.seed, &job.links};
    const HostMixing mixing(graph_of_hosts(row.topology.spec(), leaders, choice), group);
    if (!mixing.keeps_up_with(row.topology)) return;
    row.gap_of_hosts = mixing.spectral_gap();
    row.round_seconds_of_hosts = round_seconds(mixing.hosts(), of_hosts);
  } catch (const Error&) {
    // There is no such graph for so many hosts, so gossip goes between the ranks.
  }
}

TopologyRow examine(const std::string& spec, const TopologyOptions& options, const GossipJob& job) {
  expect_room_for_graph(spec, options.ranks);
  Topology topology = Topology::from_spec(spec, places_of(options), {options.weights, options.seed, &job.links});
  if (!topology.warning().empty()) std::fprintf(stderr, "gossamer: %s\n", topology.warning().c_str());
  // Graphs for gossip, and ranks that sum within their hosts first, are of use beyond the limit.
  const std::string obstacle = obstacle_to_all_reduce(topology);
  const bool is_product =
      std::holds_alternative<TopologyEntry::MakeProduct>(find_topology(Spec::parse(spec).name).make);
  if (!obstacle.empty() && is_product && !sums_within_hosts(options)) {
    fail(Status::argument, spec, " with --ranks ", options.ranks, ": ", obstacle);
  }
  Diagnosis diagnosis = diagnose(topology, job);
  if (!obstacle.empty()) diagnosis.all_reduce_seconds = kNever;
  TopologyRow row{std::move(topology), diagnosis, std::nullopt};
  examine_hosts(row, options, job);
  return row;
}

/// Examines every topology with its default options, and those that need a shape with the one nearest to a square.
/// Topologies that do not exist for this number of ranks are left out.
std::vector<TopologyRow> examine_all(const TopologyOptions& options, const GossipJob& job) {
  const std::vector<std::size_t> shape = nearest_to_square(static_cast<std::size_t>(options.ranks));
  std::vector<TopologyRow> rows;
  for (const TopologyEntry& entry : topologies()) {
    if (entry.name == "file") continue;
    std::string spec(entry.name);
    if (entry.name == "torus" || entry.name == "moshpit") spec += sentence(':', shape[0], 'x', shape[1]);
    try {
      rows.push_back(examine(spec, options, job));
    } catch (const Error& error) {
      std::fprintf(stderr, "gossamer: left out: %s\n", error.what());
    }
  }
  return rows;
}

/// With several hosts, the given link between hosts, and the usual one within them. With one host, the given link
/// between all ranks.
Links links_of(const TopologyOptions& options) {
  const Link link{options.latency_us * 1e-6, options.bandwidth * 1e9};
  return options.hosts == 1 ? Links::uniform(link) : Links(places_of(options), kAssumedWithinHost, link);
}

void draw(const Topology& topology, const TopologyOptions& options) {
  if (options.svg.empty() && options.dot.empty()) return;
  const std::string dot = to_dot(topology, places_of(options));
  if (!options.dot.empty() && !(std::ofstream(options.dot) << dot)) {
    fail(Status::system, "cannot write '", options.dot, "'");
  }
  const std::string program = !options.layout.empty() ? options.layout : options.hosts > 1 ? "fdp" : "circo";
  if (!options.svg.empty()) draw_svg(dot, program, options.svg);
}

}  // namespace

std::vector<Place> places_of(const TopologyOptions& options) {
  std::vector<Place> places(static_cast<std::size_t>(options.ranks));
  for (std::size_t rank = 0; rank < places.size(); ++rank) {
    places[rank].host = rank * static_cast<std::size_t>(options.hosts) / places.size();
  }
  return places;
}

int run_topology(const TopologyOptions& options) {
  if (options.spec.empty() && options.compare.empty()) {
    fail(Status::argument, "gossamer topology needs a spec, such as base:k=1, or --compare");
  }
  if (options.hosts > options.ranks) {
    fail(Status::argument, "--hosts ", options.hosts, " is more than --ranks ", options.ranks);
  }
  const GossipJob job{payload_bytes(options), links_of(options)};
  std::vector<TopologyRow> rows;
  if (!options.spec.empty()) {
    rows.push_back(examine(options.spec, options, job));
    draw(rows.front().topology, options);
  }
  if (options.compare.empty()) {
    print_topology(options, job, rows.front());
    return 0;
  }
  for (const std::string& spec : options.compare) {
    if (spec == "all") {
      const std::vector<TopologyRow> all = examine_all(options, job);
      rows.insert(rows.end(), all.begin(), all.end());
    } else {
      rows.push_back(examine(spec, options, job));
    }
  }
  std::stable_sort(rows.begin(), rows.end(), [](const TopologyRow& a, const TopologyRow& b) {
    return a.diagnosis.seconds < b.diagnosis.seconds;
  });
  print_comparison(options, job, rows);
  return 0;
}

}  // namespace gossamer::tools
