#include "lib/gossip/methods/step_size.hpp"

#include <algorithm>
#include <cmath>
#include <utility>

#include "base/error.hpp"
#include "lib/gossip/methods/codec_loss.hpp"

namespace gossamer {
namespace {

constexpr std::uint64_t kShortestWindow = 8;
constexpr float kLeastContraction = 1e-6F;
constexpr float kLossless = 0.999F;   // a codec with a contraction above this loses nothing to speak of
constexpr double kGrowth = 2;         // of the disagreement within a window, beyond what callers have added
constexpr double kNoticeable = 1e-4;  // of the model's squared norm: less may be rounding
constexpr float kRoomToRise = 8;      // δ/γ, from which γ is doubled
// The δ of a codec of signs falls as the models come together, whatever γ is. So a falling δ causes only so many
// halvings.
constexpr float kMostHalvingsForLoss = 3;

float step_size_for(float contraction) noexcept {
  return contraction > kLossless ? 1.0F : contraction / 2;
}

/// A codec with a threshold may keep nothing of the sample, and much of the real values. Doublings then raise γ.
float step_size_by_sample(const MixerSetup& setup) {
  constexpr double kLeast = 0x1p-10;
  return step_size_for(static_cast<float>(std::max(contraction_of(setup.codec, setup.shape, kTypicalWeight), kLeast)));
}

}  // namespace

/// The graph of all rounds is connected, so every period of a window brings the news to one more rank at least.
StepSize::StepSize(const Options& options, std::string_view key, const MixerSetup& setup, SavedValue<State> memory)
    : fixed_(options.text(key) == "auto" ? 0.0F : static_cast<float>(options.real_above(key, 0, 1))),
      window_(std::max(kShortestWindow, static_cast<std::uint64_t>(setup.topology.size()) * setup.topology.period())),
      state_(memory) {
  State fresh;
  fresh.gamma = fixed_ == 0 && setup.survives ? step_size_by_sample(setup) : fixed_;
  state_.set(fresh);
}

std::string StepSize::describe() const {
  const State state = state_.get();
  if (!agreed()) return "step size not agreed on yet";
  return sentence("step size ", state.gamma, ", halved ", state.halvings, " times");
}

void StepSize::begin(std::span<const float> model) noexcept {
  if (fixed_ > 0 || !agreed()) return;
  State state = state_.get();
  const double squared = state.model.squared_distance(LengthSketch(model));
  if (!std::isfinite(squared)) return;
  state.drift += squared;
  state_.set(state);
}

void StepSize::write_note(Note& note) const noexcept {
  const State state = state_.get();
  if (state.grew != 0) note.flags |= Note::grew;
  if (state.may_rise != 0) note.flags |= Note::may_rise;
}

void StepSize::read_notes(std::span<const Note> notes) noexcept {
  State state = state_.get();
  for (const Note& note : notes) {
    if (note.weight == 0) continue;  // Only the neighbours hear of a failure, so it must not count as an objection.
    if ((note.flags & Note::grew) != 0) state.grew = 1;
    if ((note.flags & Note::may_rise) == 0) state.may_rise = 0;
  }
  state_.set(state);
}

void StepSize::measure(double input, double kept) noexcept {
  input_ += input;
  kept_ += kept;
}

std::optional<float> StepSize::proposal() const noexcept {
  if (agreed()) return std::nullopt;
  if (!(input_ > 0 && kept_ > 0)) return 0.0F;
  return std::max(static_cast<float>(std::min(kept_ / input_, 1.0)), kLeastContraction);
}

void StepSize::settle(std::span<const float> proposals) noexcept {
  float least = 2;
  for (const float each : proposals) {
    if (each > 0) least = std::min(least, each);
  }
  if (least > 1) return;  // no rank has sent anything: the next round measures again
  State state = state_.get();
  state.gamma = step_size_for(least);
  state_.set(state);
}

void StepSize::end_window(State& state, double disagreement, double model_norm) const noexcept {
  if (state.grew != 0) {
    state.gamma /= 2;
    state.halvings += 1;
  } else if (state.may_rise != 0) {
    state.gamma *= 2;
    state.halvings = std::max(state.halvings - 1, 0.0F);
  }
  const double start = std::sqrt(state.start) + std::sqrt(static_cast<double>(window_) * state.drift);
  const bool diverges = disagreement > kGrowth * kGrowth * start * start && disagreement > kNoticeable * model_norm;
  const bool loses_more = state.kept < std::min(state.gamma, kLossless) * state.input;
  // In the long run codecs send as much as callers and rounds change of the models. What callers change does not depend
  // on γ; far more than that comes from rounds, whose γ is too large.
  const bool overloads_codec = loses_more && state.kept > kGrowth * state.drift;
  state.grew = diverges || (overloads_codec && state.halvings < kMostHalvingsForLoss) ? 1 : 0;
  if (diverges) state.has_diverged = 1;
  state.may_rise = state.has_diverged == 0 && state.kept > kRoomToRise * state.gamma * state.input ? 1 : 0;
  state.round = 0;
  state.input = 0;
  state.kept = 0;
  state.drift = 0;
}

void StepSize::end(double disagreement, double model_norm, std::span<const float> model) noexcept {
  const double input = std::exchange(input_, 0.0);
  const double kept = std::exchange(kept_, 0.0);
  if (fixed_ > 0) return;
  State state = state_.get();
  state.model = LengthSketch(model);
  // The first half of the window, not its first round alone: a rank may have no neighbours in some rounds.
  if (state.round < window_ / 2) state.start = state.round == 0 ? disagreement : std::max(state.start, disagreement);
  // Input that is no more than the model's rounding errors says nothing of the codec.
  if (input > kNoticeable * model_norm) {
    state.input += input;
    state.kept += kept;
  }
  if (++state.round == window_) end_window(state, disagreement, model_norm);
  state_.set(state);
}

}  // namespace gossamer
