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
      estimate_(allocate_saved(setup.shape.count())),
      sum_(allocate_saved(setup.shape.count())),
      step_(options, "gamma", setup.topology, allocate_saved(StepSize::kFloats)) {
  if (!setup.survives) return;
  const Neighbourhood around = setup.topology.at(setup.rank, 0);
  for (const Edge& edge : around.in) {
    terms_.emplace_back(edge.rank, allocate_saved(setup.shape.count()), allocate_saved(SavedValue<double>::kFloats));
  }
  terms_.emplace_back(setup.rank, estimate_, allocate_saved(SavedValue<double>::kFloats));
}

Choco::Term& Choco::term_of(int rank) noexcept {
  return *std::ranges::find(terms_, rank, &Term::rank);
}

void Choco::set_weight(Term& term, double weight) noexcept {
  const auto more = static_cast<float>(weight - term.weight.get());
  term.weight.set(weight);
  if (more == 0) return;
  for (std::size_t i = 0; i < sum_.size(); ++i) sum_[i] += more * term.estimate[i];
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
  own.add(1, estimate_);
  own.add(terms_.empty() ? round().around.self_weight : terms_.back().weight.get(), sum_);
}

void Choco::read_notes(std::span<const Note> notes, bool applied) {
  CompressingMixer::read_notes(notes, applied);
  step_.read_notes(notes);
}

void Choco::received(const Edge& from, const DecodedChunk& theirs) {
  theirs.add(from.weight, sum_);
  if (!terms_.empty()) theirs.add(1, term_of(from.rank).estimate);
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
    const float difference = sum_[i] - estimate_[i];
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
