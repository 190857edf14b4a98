#include "lib/outer/gains.hpp"

#include <algorithm>
#include <cmath>
#include <numeric>

#include "base/error.hpp"

namespace gossamer {
namespace {

constexpr double kLeastGain = 0.25;
constexpr double kMostGainOfOneRank = 4;
// Noise alone gives cosines near 0, whose small bias would carry a gain far away. So gains return to a usual value.
constexpr double kPull = 0.07;
constexpr double kRanksOfUnitGain = 4;
constexpr double kMostUsualGain = 2;  // A larger gain must be earned by the cosines.
// The ranks' own momentum outlasts an exchange, and gives about this cosine. More ranks average their noise away, and
// so stand the larger gain that follows.
constexpr double kIdleCosineOfFewRanks = 0.05;
constexpr double kMostDisagreement = 1e12;
// Within few steps the ranks' own momentum makes successive moves agree, whether or not the outer step helps.
constexpr double kStepsForUnitSlope = 15;
constexpr double kMostSlope = 2;
// Under a linear warm-up a length is at most three times the mean of the earlier lengths.
constexpr double kJump = 4;
constexpr double kBrake = 0.25;
// Until the gains have grown, only the kept share brings a move along few directions to the model. A share that stays
// longer delays the training of attention.
constexpr double kBlendSteps = 180;
// Gains grow by exchanges, so a long period must not end the blend at once.
constexpr double kMaxStepsOfExchange = 30;
// The first share exceeds what a plain mean would bring, since the same exchange may still lower the gain.
constexpr double kFirstShare = 1.3;
// The moves of a long training shrink, too, but slowly. Such a training ends with a larger error if its first moves
// lose their momentum.
constexpr double kLengthOfFullMomentum = 0.8;

double sum_of(const std::vector<double>& values) noexcept {
  return std::accumulate(values.begin(), values.end(), 0.0);
}

/// The newest move keeps its weight in the step.
OuterRule with_less_momentum(const OuterRule& rule, double factor) noexcept {
  OuterRule less = rule;
  less.beta *= factor;
  less.alpha *= (1 + rule.beta) / (1 + less.beta);
  return less;
}

double cosine_of(const Gains::Products& of) noexcept {
  const double cosine = of.m_u / (std::sqrt(of.m_m) * std::sqrt(of.u_u));
  return std::isfinite(cosine) ? std::clamp(cosine, -1.0, 1.0) : 0;
}

/// Returns by how much a move that repeats may be amplified. The arguments are the squared lengths of the ranks' own
/// moves and of their mean.
double bound_of(double own_squares, double m_m, double steps, double trust) noexcept {
  // This is 0 if all ranks have made the move m, and n − 1 if n ranks have made orthogonal moves.
  const double disagreement = own_squares > m_m ? std::min(own_squares / m_m - 1, kMostDisagreement) : 0;
  // A slope above 1 would unsettle ranks that nearly agree, and whose own momentum overshoots.
  const double slope = std::min({steps / kStepsForUnitSlope, kMostSlope, disagreement});
  return 1 + trust * slope * disagreement;
}

/// Returns the largest gain that the length of the weights allows. Under a high learning rate the ranks' moves are as
/// long as the weights, and the cosine tells of the harm only when it is done.
double gain_for_length(const Gains::Products& of) noexcept {
  const double gain = std::sqrt(std::sqrt(of.a_a / of.m_m)) / 2;
  return std::isnan(gain) ? HUGE_VAL : gain;
}

double crowd_of(std::uint64_t ranks) noexcept {
  return std::max(static_cast<double>(ranks) / kRanksOfUnitGain, 1.0);
}

double next_gain(double gain, double cosine, std::uint64_t ranks) noexcept {
  const double crowd = crowd_of(ranks);
  const double usual = std::min(std::sqrt(crowd), kMostUsualGain);
  const double excess = cosine - kIdleCosineOfFewRanks / crowd;
  // The fraction is near exp(excess / 2), whose last bit would depend on the system's library.
  const double next = (1 - kPull) * gain * (4 + excess) / (4 - excess) + kPull * usual;
  return std::clamp(next, kLeastGain, kMostGainOfOneRank * std::sqrt(static_cast<double>(ranks)));
}

}  // namespace

Gains::Gains(const std::vector<Arrays>& fragments, std::uint64_t every_from) : every_from_(every_from) {
  for (const Arrays& arrays : fragments) fragments_.push_back({arrays, {}, std::vector<float>(arrays.size(), 1.0F)});
}

std::size_t Gains::memory_bytes() const noexcept {
  std::size_t bytes = 0;
  for (const Fragment& each : fragments_) bytes += sizeof each.history + each.gains.size() * sizeof(float);
  return bytes;
}

std::size_t Gains::fragment_of(ElementRange elements) const {
  const auto found = std::ranges::find_if(fragments_, [&](const Fragment& each) {
    return !each.arrays.empty() && each.arrays.front().offset == elements.offset &&
           each.arrays.back().end() == elements.end();
  });
  if (found == fragments_.end()) fail(Status::corrupt, "a move is of no fragment of the common model");
  return static_cast<std::size_t>(found - fragments_.begin());
}

double Gains::age_in_steps(std::size_t fragment, double steps) const noexcept {
  const double exchanges = fragments_[fragment].history.exchanges;
  const double single_steps = std::min(exchanges, static_cast<double>(every_from_));
  return single_steps + (exchanges - single_steps) * std::min(steps, kMaxStepsOfExchange);
}

// The moves of a short training shrink fast, with its learning rate. The momentum of the long first moves would then
// overshoot, and the ranks could no longer mend that.
OuterRule Gains::damped(const OuterRule& rule, std::size_t fragment, const OwnMoves& own) const noexcept {
  if (age_in_steps(fragment, static_cast<double>(own.steps)) >= kBlendSteps) return rule;
  const History& history = fragments_[fragment].history;
  if (history.exchanges == 0) return with_less_momentum(rule, 0);
  const double relative_length = std::sqrt(sum_of(own.squares)) * history.exchanges / history.sum;
  return with_less_momentum(rule, std::min(1.0, relative_length / kLengthOfFullMomentum));
}

// The division undoes the amplification, so what is kept reaches the model about as under a plain mean. The moves are
// not yet known here, so the momentum is the largest that this number of ranks can earn. Many ranks keep less, since
// their gains and learning rates are higher: the full share unsettles their long trainings.
float Gains::kept_share(const OuterRule& rule, std::size_t fragment, std::size_t array, int ranks,
                        double steps) const noexcept {
  const Fragment& of = fragments_[fragment];
  const OuterRule expected = with_less_momentum(rule, of.history.exchanges == 0 ? 0 : 1);
  const double beta = std::min(expected.beta, 1 - 1 / bound_of(ranks, 1, steps, of.history.trust));
  const double amplification = expected.alpha * static_cast<double>(of.gains[array]) / (1 - beta);
  const double fade = std::max(1 - age_in_steps(fragment, steps) / kBlendSteps, 0.0);
  const double share = fade * kFirstShare / (amplification * crowd_of(static_cast<std::uint64_t>(ranks)));
  return static_cast<float>(std::min(share, 1.0));
}

// A single jump may come from the learning rate. A jump that far exceeds the last jump is growth without end.
bool Gains::brake_if_diverging(std::size_t fragment, const OwnMoves& own) noexcept {
  const double length = std::sqrt(sum_of(own.squares));
  if (length == 0) return false;
  History& history = fragments_[fragment].history;
  const bool jumps = length * history.exchanges > kJump * history.sum && length > kJump * history.last_jump;
  const bool diverges = jumps && history.last_jump > 0;
  if (jumps) history.last_jump = length;
  if (diverges) history.trust *= kBrake;
  history.exchanges += 1;
  history.sum += length;
  return diverges;
}

std::vector<OuterRule> Gains::adapt(const OuterRule& rule, std::size_t fragment, const OwnMoves& own,
                                    std::span<const Products> products) {
  const double trust = fragments_[fragment].history.trust;
  const auto steps = static_cast<double>(own.steps);
  double m_m = 0;
  for (const Products& each : products) m_m += each.m_m;
  // Ranks may agree on an array that has far to go, such as a bias. That array may reach a gain of 2 while the ranks
  // disagree on the others.
  const double of_fragment =
      std::min(bound_of(sum_of(own.squares), m_m, steps, trust), 2 * rule.alpha / (1 - rule.beta));
  std::vector<OuterRule> rules(products.size(), rule);
  for (std::size_t i = 0; i < rules.size(); ++i) {
    const double bound = std::max(bound_of(own.squares[i], products[i].m_m, steps, trust), of_fragment);
    rules[i].beta = std::min(rule.beta, 1 - 1 / bound);
    float& gain = fragments_[fragment].gains[i];
    const double wanted = next_gain(static_cast<double>(gain), cosine_of(products[i]), own.ranks);
    const double of_plain_mean = (1 - rules[i].beta) / rule.alpha;  // A move that repeats is not amplified by it.
    const double allowed = std::clamp(gain_for_length(products[i]), of_plain_mean, bound * of_plain_mean);
    gain = static_cast<float>(std::min(wanted, allowed));
    rules[i].alpha *= static_cast<double>(gain);
  }
  return rules;
}

}  // namespace gossamer
