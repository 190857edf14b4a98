#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "base/spec.hpp"
#include "lib/gossip/methods/length_sketch.hpp"
#include "lib/gossip/mixer.hpp"
#include "lib/gossip/registry.hpp"
#include "lib/gossip/saved_value.hpp"

namespace gossamer {

/// The consensus step size γ of compressed gossip. All ranks use the same γ, otherwise the mean over the ranks would
/// move.
///
/// γ is a number, or `auto`: in the first round each rank measures its codec's contraction δ = 1 − ‖v − Q(v)‖²/‖v‖²,
/// and γ becomes half of the smallest δ of any rank, or 1 where codecs lose nothing. Theory's bounds for γ are smaller
/// by orders of magnitude, so γ may turn out too large. Therefore rounds are counted in windows that are long enough
/// for news to reach every rank. A rank whose disagreement with its neighbours has grown during a window says so in its
/// notes during the next window, ranks that get such a note say the same in theirs, and at the end of that window all
/// ranks halve γ. Disagreement also grows because callers change their models between rounds. That is no reason to
/// halve γ; a sketch of the model tells how large these changes are.
///
/// A codec with a threshold keeps little of a model that begins near zero, and much of later changes. So all ranks
/// double γ after a window in whose notes every rank has said that its δ is far above γ.
///
/// Under on_failure=continue a rank may die before the ranks have agreed. So each rank takes the first δ from the same
/// made-up values. The notes of a window still reach all survivors that are connected.
class StepSize {
 public:
  /// What is saved with the tensor.
  struct State {
    float gamma = 0;                 ///< 0: not agreed on yet
    float halvings = 0;              ///< that no doubling has taken back
    double start = 0;                ///< squared norm of this rank's disagreement at the beginning of the window
    std::uint32_t round = 0;         ///< within the window
    std::uint8_t grew = 0;           ///< 1: some rank's disagreement grew in the window before
    std::uint8_t may_rise = 0;       ///< 1: the ranks heard of so far had a δ far above γ in the window before
    std::uint16_t has_diverged = 0;  ///< 1: this rank has seen a divergence, and so objects to every doubling
    double input = 0;                ///< summed over the window, squared norms: of the codec's input,
    double kept = 0;                 ///< of what the codec's output keeps of it,
    double drift = 0;                ///< and of what the caller has added to the model
    LengthSketch model;              ///< as it was after the last round
  };

  /// The option `key` is "auto" or a number in (0, 1].
  StepSize(const Options& options, std::string_view key, const MixerSetup& setup, SavedValue<State> memory);

  /// γ; 0 before the ranks have agreed.
  [[nodiscard]] float value() const noexcept { return state_.get().gamma; }

  // A round calls begin() and write_note(), measure() for each chunk sent, read_notes() before the first chunk
  // received, then proposal(), settle() if there is a proposal, and end().
  /// `model`: as the caller hands it in.
  void begin(std::span<const float> model) noexcept;
  void write_note(Note& note) const noexcept;
  void read_notes(std::span<const Note> notes) noexcept;
  /// Squared norms of the codec's input and of what its output, scaled as well as possible, keeps of the input.
  void measure(double input, double kept) noexcept;
  /// See Mixer::proposal(): the contraction δ that this rank has measured. 0 if the codec has sent nothing: such a rank
  /// leaves the choice to the others.
  [[nodiscard]] std::optional<float> proposal() const noexcept;
  void settle(std::span<const float> proposals) noexcept;
  /// Squared norms of this rank's disagreement with its neighbours and of its model; `model`: as the caller gets it.
  void end(double disagreement, double model_norm, std::span<const float> model) noexcept;

  /// For goss_comm_describe.
  [[nodiscard]] std::string describe() const;

 private:
  [[nodiscard]] bool agreed() const noexcept { return value() > 0; }
  /// Changes γ as the notes of this window have said, and finds what the notes of the next window say.
  void end_window(State& state, double disagreement, double model_norm) const noexcept;

  float fixed_;           // γ as the options give it; 0: auto
  std::uint64_t window_;  // rounds
  SavedValue<State> state_;
  double input_ = 0;  // of this round, see measure()
  double kept_ = 0;
};

}  // namespace gossamer
