#include "topology/topology.hpp"

#include <algorithm>
#include <climits>
#include <numeric>
#include <tuple>

#include "base/error.hpp"
#include "base/philox.hpp"
#include "topology/default_product.hpp"
#include "topology/gossip_graph.hpp"
#include "topology/shape.hpp"
#include "topology/spectrum.hpp"
#include "topology/weights.hpp"

namespace gossamer {
namespace {

// The rank at each position. Hosts come in the order of their lowest ranks, not of their hashes, so that the same
// placement gives the same ring on every machine.
std::vector<int> order_of(std::span<const Place> places, const Links& links) {
  std::vector<int> order(places.size());
  std::iota(order.begin(), order.end(), 0);
  const auto key = [&](int rank) {
    return std::tuple(links.first_of_host(rank), places[static_cast<std::size_t>(rank)].numa, rank);
  };
  const auto before = [&](int a, int b) { return key(a) < key(b); };
  if (!std::is_sorted(order.begin(), order.end(), before)) std::sort(order.begin(), order.end(), before);
  return order;
}

// The number of ranks on each host, in the order of positions.
std::vector<std::size_t> ranks_per_host(std::span<const Place> places, std::span<const int> order) {
  std::vector<std::size_t> counts;
  for (std::size_t position = 0; position < order.size(); ++position) {
    const auto host = [&](std::size_t at) { return places[static_cast<std::size_t>(order[at])].host; };
    if (position == 0 || host(position) != host(position - 1)) counts.push_back(0);
    ++counts.back();
  }
  return counts;
}

Options options_of(std::string_view text, const Spec& spec, const TopologyEntry& entry) {
  if (!entry.takes_items && entry.keys.empty() && !spec.items.empty()) {
    fail(Status::argument, "topology ", entry.name, " takes no parameters; '", text, "' is written ", entry.form);
  }
  return {"topology " + spec.name, spec, entry.keys, entry.takes_items ? spec.items.size() : 0};
}

std::uint64_t fingerprint_of(std::span<const Dimension> dimensions, std::span<const int> order) {
  std::string text;
  for (const Dimension& dimension : dimensions) text += sentence(dimension.size, dimension.direct ? " direct " : " ");
  for (const int rank : order) text += sentence(rank, ' ');
  return fnv1a(text.data(), text.size());
}

}  // namespace

std::vector<std::size_t> Dimension::distances() const {
  std::vector<std::size_t> all = {1};
  while (has_chords && 2 * 3 * all.back() < size) all.push_back(3 * all.back());
  return all;
}

std::string Dimension::describe() const {
  const std::string_view name = summed_by == SummedBy::nccl ? "nccl" : direct ? "direct" : "ring";
  return sentence(name, "(", size, ")");
}

Topology Topology::from_spec(std::string_view text, std::span<const Place> places, const GraphChoice& choice) {
  const Spec spec = Spec::parse(text);
  const TopologyEntry& entry = find_topology(spec.name);
  const Options options = options_of(text, spec, entry);
  check_weight_rule(choice.weights);
  if (places.empty() || places.size() > INT_MAX) {
    fail(Status::argument, "topology ", text, " is asked for ", places.size(), " ranks; there are 1 to ", INT_MAX);
  }

  const Links assumed = Links::assumed(places);
  const std::vector<int> order = order_of(places, assumed);
  const std::vector<std::size_t> hosts = ranks_per_host(places, order);
  const Layout layout{
      places.size(),    hosts, order, choice.links != nullptr ? *choice.links : assumed, choice.seed, text,
      choice.may_resize};
  Topology topology;
  topology.spec_ = text;
  topology.place_ranks(order);
  topology.is_reordered_by_numa_ =
      !std::ranges::is_sorted(order, {}, [&](int rank) { return std::pair(assumed.first_of_host(rank), rank); });
  if (const auto* make = std::get_if<TopologyEntry::MakeProduct>(&entry.make)) {
    topology.set_product((*make)(options, layout), choice.weights);
    // Measured links play no part in the default, so that a run repeats.
    if (choice.is_default) topology.set_default_sums({places.size(), hosts, order, assumed, choice.seed, text});
  } else {
    GossipGraph graph = std::get<TopologyEntry::MakeGraph>(entry.make)(options, layout);
    if (wants_links(text)) graph.is_repeatable = false;
    topology.set_graph(std::move(graph), places, choice);
  }
  return topology;
}

Topology Topology::whole() const {
  return origin_ ? from_spec(spec_, origin_->places, {origin_->weights, origin_->seed}) : *this;
}

bool Topology::wants_links(std::string_view text) {
  const Spec spec = Spec::parse(text);
  const TopologyEntry& entry = find_topology(spec.name);
  const Options options = options_of(text, spec, entry);
  return entry.wants_links != nullptr && entry.wants_links(options);
}

void Topology::place_ranks(std::vector<int> order) {
  order_ = std::move(order);
  position_.resize(order_.size());
  for (std::size_t position = 0; position < order_.size(); ++position) {
    position_[static_cast<std::size_t>(order_[position])] = position;
  }
}

void Topology::set_product(ProductGraph product, std::string_view weights) {
  if (!product.order.empty()) {
    std::vector<int> order;
    for (const std::size_t position : product.order) order.push_back(order_[position]);
    place_ranks(std::move(order));
  }
  set_dimensions(product.dimensions);
  set_edges(weights);
  spec_between_hosts_ = spec_;
  reason_ = std::move(product.reason);
  if (!reason_.empty()) fingerprint_ = fingerprint_of(dimensions_, order_);
}

void Topology::set_dimensions(std::span<const Dimension> dimensions) {
  dimensions_.clear();
  std::size_t stride = 1;
  for (Dimension dimension : dimensions) {
    dimension.stride = stride;
    stride *= dimension.size;
    if (dimension.size > 1) dimensions_.push_back(dimension);
  }
  if (stride != order_.size()) {
    fail(Status::internal, "topology ", spec_, " has ", stride, " places for ", order_.size(), " ranks");
  }
}

// Every rank of a product has the same degree, so that most rules give all edges the weight 1 / (1 + degree). A product
// is connected, so its only possible group is that of all ranks.
void Topology::set_edges(std::string_view weights) {
  if (weights == "given") refuse_given(spec_);
  gossip_dimensions_ = dimensions_;
  const std::size_t degree = neighbours_along(gossip_dimensions_, 0).size();
  edge_weight_ = weights == "laplacian" ? laplacian_range(gossip_dimensions_).best_weight()
                                        : 1 / (1 + static_cast<double>(degree));
  if (weights == "lazy") edge_weight_ /= 2;
  if (degree + 1 < order_.size() || !takes_mean(at(0, 0))) facts_.ungrouped = MatrixFacts::Turn{};
}

// The fingerprint stays that of the ring, since saved states of gossip hold it.
void Topology::set_default_sums(const Layout& layout) {
  if (layout.ranks_per_host.size() <= kMostHostsOfDefaultRing) return;
  ProductGraph product = default_product(layout);
  set_dimensions(product.dimensions);
  spec_between_hosts_ = torus_spec(falling_prime_factors(layout.ranks_per_host.size()));
  reason_ = std::move(product.reason);
}

void Topology::set_graph(GossipGraph graph, std::span<const Place> places, const GraphChoice& choice) {
  set_dimensions(std::vector<Dimension>{{.size = order_.size()}});
  spec_between_hosts_ = "ring";
  warning_ = graph.warning;
  const std::optional<int> kept = graph.is_repeatable ? choice.rank : std::nullopt;
  if (kept) origin_ = Origin{*kept, {places.begin(), places.end()}, std::string(choice.weights), choice.seed};
  std::vector<int> rank_of = order_;
  follows_order_ = !graph.on_ranks;
  if (graph.on_ranks) std::sort(rank_of.begin(), rank_of.end());
  MixingMatrices matrices = mixing_matrices(std::move(graph), rank_of, choice.weights, spec_, kept);
  rounds_ = std::move(matrices.rounds);
  fingerprint_ = matrices.fingerprint;
  facts_ = matrices.facts;
}

std::vector<int> Topology::neighbours_along(std::span<const Dimension> dimensions, int rank) const {
  std::vector<int> ranks;
  for (const Dimension& dimension : dimensions) {
    const std::size_t mine = digit(rank, dimension);
    const auto add = [&](std::size_t step) { ranks.push_back(peer(rank, dimension, (mine + step) % dimension.size)); };
    if (dimension.direct || dimension.size == 2) {
      for (std::size_t step = 1; step < dimension.size; ++step) add(step);
      continue;
    }
    for (const std::size_t distance : dimension.distances()) {
      add(distance);
      add(dimension.size - distance);
    }
  }
  // No rank comes twice: neighbours along different dimensions differ from `rank` in different digits.
  std::sort(ranks.begin(), ranks.end());
  return ranks;
}

bool Topology::has_chords() const noexcept {
  return std::ranges::any_of(gossip_dimensions_, &Dimension::has_chords);
}

std::size_t Topology::row_of(int rank) const {
  if (!origin_) return static_cast<std::size_t>(rank);
  if (rank != origin_->rank) {
    fail(Status::internal, "topology ", spec_, " is asked for the row of rank ", rank, ", but has only that of rank ",
         origin_->rank);
  }
  return 0;
}

std::vector<int> Topology::neighbours(int rank) const {
  std::vector<int> ranks = neighbours_along(dimensions_, rank);
  for (const int other : neighbours_along(gossip_dimensions_, rank)) ranks.push_back(other);
  for (const std::vector<Neighbourhood>& round : rounds_) {
    const Neighbourhood& around = round[row_of(rank)];
    for (const Edge& edge : around.in) ranks.push_back(edge.rank);
    for (const Edge& edge : around.out) ranks.push_back(edge.rank);
  }
  std::sort(ranks.begin(), ranks.end());
  ranks.erase(std::unique(ranks.begin(), ranks.end()), ranks.end());
  return ranks;
}

Neighbourhood Topology::at(int rank, std::uint64_t round) const {
  if (!rounds_.empty()) return rounds_[round % rounds_.size()][row_of(rank)];
  Neighbourhood row;
  for (const int other : neighbours_along(gossip_dimensions_, rank)) row.in.push_back({other, edge_weight_});
  row.out = row.in;
  row.self_weight = 1 - static_cast<double>(row.in.size()) * edge_weight_;
  return row;
}

double Topology::spectral_gap() const {
  if (origin_) return whole().spectral_gap();
  if (!rounds_.empty()) return gossip_spectral_gap(rounds_, row_stochastic(), symmetric());
  return gossip_dimensions_.empty() ? 1 : laplacian_range(gossip_dimensions_).gap(edge_weight_);
}

std::optional<double> Topology::least_eigenvalue() const {
  if (rounds_.empty()) return 1 - edge_weight_ * laplacian_range(gossip_dimensions_).largest;
  if (!symmetric() || rounds_.size() > 1) return std::nullopt;
  return origin_ ? whole().least_eigenvalue() : gossamer::least_eigenvalue(rounds_.front());
}

std::vector<std::size_t> all_places(std::size_t ranks) {
  std::vector<std::size_t> places(ranks);
  std::iota(places.begin(), places.end(), std::size_t{0});
  return places;
}

}  // namespace gossamer
