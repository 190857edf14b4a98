#include "lib/gossip/methods/choco.hpp"

#include <algorithm>
#include <array>

namespace gossamer {
namespace {

constexpr std::array kChocoKeys = {
    Key{"gamma", "auto",
        "the consensus step size, in (0, 1]. auto: the first round measures the step size, and divergence halves it"},
};

std::unique_ptr<Mixer> make_choco(const Options& options, const MixerSetup& setup) {
  return std::make_unique<Choco>(options, setup);
}

}  // namespace

std::span<const Key> Choco::keys() noexcept {
  return kChocoKeys;
}

Choco::Choco(const Options& options, const MixerSetup& setup)
    : CompressingMixer(setup, Sends::scaled_payloads),
      rest_(allocate_elements("rest")),
      estimate_(allocate_elements("estimate")),
      sum_(allocate_elements("sum")),
      step_(options, "gamma", setup, allocate_value<StepSize::State>("step_size", Memory::Kind::tuning)) {
  if (!setup.survives) return;
  const Neighbourhood around = setup.topology.at(setup.rank, 0);
  for (const Edge& edge : around.in) {
    const SavedValue<double> weight = allocate_value<double>(sentence("weight.", edge.rank));
    terms_.push_back({edge.rank, allocate_elements(sentence("estimate.", edge.rank)), weight});
  }
  terms_.push_back({setup.rank, estimate_, allocate_value<double>("weight")});
}

Choco::Term& Choco::term_of(int rank) noexcept {
  return *std::ranges::find(terms_, rank, &Term::rank);
}

void Choco::add_to_sum(std::size_t i, double more) noexcept {
  const double sum = static_cast<double>(sum_[i]) + static_cast<double>(rest_[i]) + more;
  sum_[i] = static_cast<float>(sum);
  rest_[i] = static_cast<float>(sum - static_cast<double>(sum_[i]));
}

void Choco::add_to_sum(double weight, std::span<const float> values, std::size_t first) noexcept {
  for (std::size_t i = 0; i < values.size(); ++i) add_to_sum(first + i, weight * static_cast<double>(values[i]));
}

void Choco::set_weight(Term& term, double weight) noexcept {
  const double more = weight - term.weight.get();
  term.weight.set(weight);
  if (more != 0) add_to_sum(more, term.estimate, 0);
}

/// Ranks that have failed since the round before are no longer in the neighbourhood, and the weights of the others have
/// changed with it.
void Choco::prepare() {
  if (terms_.empty()) return;
  const Neighbourhood& around = round().around;
  for (Term& term : std::span(terms_).first(terms_.size() - 1)) {
    const auto edge = std::ranges::find(around.in, term.rank, &Edge::rank);
    set_weight(term, edge == around.in.end() ? 0 : edge->weight);
  }
  set_weight(terms_.back(), around.self_weight);
}

void Choco::compute_vector() {
  const std::span<const float> x = model();
  step_.begin(x);
  const double own_weight = weight();
  for (std::size_t i = 0; i < x.size(); ++i)
    vector()[i] = static_cast<float>(static_cast<double>(x[i]) * own_weight) - estimate_[i];
}

void Choco::sent(const DecodedChunk& own) {
  const std::span<const float> values = values_of(own);
  const std::span<float> estimate = own.elements_of(estimate_);
  const double self_weight = terms_.empty() ? round().around.self_weight : terms_.back().weight.get();
  for (std::size_t i = 0; i < values.size(); ++i) {
    const double exact = static_cast<double>(estimate[i]) + static_cast<double>(values[i]);
    estimate[i] = static_cast<float>(exact);
    const double rounding = static_cast<double>(estimate[i]) - exact;
    add_to_sum(own.first() + i, self_weight * static_cast<double>(values[i]) + rounding);
  }
}

void Choco::read_notes(std::span<const Note> notes, bool applied) {
  CompressingMixer::read_notes(notes, applied);
  step_.read_notes(notes);
}

void Choco::received(const Edge& from, const DecodedChunk& theirs) {
  if (!terms_.empty()) theirs.add(1, term_of(from.rank).estimate);
  add_to_sum(from.weight, values_of(theirs), theirs.first());
}

void Choco::neighbour_failed(std::size_t neighbour) {
  CompressingMixer::neighbour_failed(neighbour);
  const Edge& from = round().around.in[neighbour];
  set_weight(term_of(from.rank), 0);
  if (takes_over_weight()) set_weight(terms_.back(), terms_.back().weight.get() + from.weight);
}

void Choco::move_model(Weights weights) {
  const bool has_weights = weights.before != 1 || weights.after != 1;
  const float gamma = applied() ? step_.value() : 0;
  double disagreement = 0;
  double model_norm = 0;
  const std::span<float> x = model();
  for (std::size_t i = 0; i < x.size(); ++i) {
    const float difference = (sum_[i] - estimate_[i]) + rest_[i];
    disagreement += static_cast<double>(difference) * static_cast<double>(difference);
    model_norm += static_cast<double>(estimate_[i]) * static_cast<double>(estimate_[i]);
    if (!applied()) continue;
    const float change = gamma * difference;
    const double mass = static_cast<double>(x[i]) * weights.before + static_cast<double>(change);
    x[i] = static_cast<float>(has_weights ? mass / weights.after : mass);
  }
  step_.end(disagreement, model_norm, x);
}

GossipMethod choco_method() noexcept {
  return {.name = "choco",
          .summary = "estimates of the neighbours' models, moved by compressed differences: any codec (CHOCO-SGD)",
          .keys = Choco::keys(),
          .graph = {.sums = Stochastic::both, .constant = true},
          .kind = NeighbourRounds{.make = make_choco, .compresses = true, .survives = true}};
}

}  // namespace gossamer
