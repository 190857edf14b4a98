#include "lib/tensor/mixing_graph.hpp"

namespace gossamer {

std::shared_ptr<const Topology> eager_graph_of(const Plan& plan) {
  constexpr int kMostOfCompleteRing = 3;
  const Team& team = plan.team();
  const Config& config = team.config;
  const bool is_of_class = config.names("purpose") && config.changed.at("purpose").value == "gossip";
  if (is_of_class || config.shrinks || config.names("weights") || config.weights != "lazy") return nullptr;
  const std::string spec = config.names("topology") ? config.topology : "ring";
  if (Topology::wants_links(spec)) return nullptr;
  const HostMixing* const hosts = plan.host_mixing();
  if (hosts == nullptr) {
    if (spec != config.topology && team.size > kMostOfCompleteRing) return nullptr;
    const GraphChoice choice{"auto", config.seed, nullptr, false, team.rank};
    return std::make_shared<const Topology>(Topology::from_spec(spec, team.places, choice));
  }
  if (spec != "ring" || (!config.names("topology") && hosts->hosts().size() > kMostOfCompleteRing)) return nullptr;
  std::vector<Place> places;
  for (int host = 0; host < hosts->hosts().size(); ++host) places.push_back({.host = static_cast<std::uint64_t>(host)});
  const GraphChoice choice{"auto", config.seed, nullptr, false, hosts->host()};
  return std::make_shared<const Topology>(Topology::from_spec(spec, places, choice));
}

}  // namespace gossamer
