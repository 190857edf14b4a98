#pragma once

#include <vector>

#include "lib/gossip/methods/compressing_mixer.hpp"
#include "lib/gossip/methods/step_size.hpp"
#include "lib/gossip/saved_value.hpp"

namespace gossamer {

/// CHOCO (Koloskova, Stich, Jaggi, "Decentralized stochastic optimization and gossip algorithms with compressed
/// communication", ICML 2019). Every rank i has an estimate x̂_i of its model x_i, which its neighbours know, too: in
/// each round all of them add the same q_i = Q(x_i − x̂_i) to it. Then x_i <- x_i + γ Σ_j w_ij (x̂_j − x̂_i). A rank
/// stores its own estimate and the sum s_i = Σ_j w_ij x̂_j, with j = i included, however many neighbours it has.
///
/// Nothing takes a rounding error out of s_i − x̂_i again, so such an error would move the mean over the ranks in every
/// later round. Therefore s_i has the precision of two floats, and takes over the rounding errors of x̂_i.
///
/// If neighbours may fail, a rank also stores each neighbour's estimate, to be able to take it out of s_i again.
class Choco : public CompressingMixer {
 public:
  Choco(const Options& options, const MixerSetup& setup);

  void write_note(Note& note) const override { step_.write_note(note); }
  void read_notes(std::span<const Note> notes, bool applied) override;
  void neighbour_failed(std::size_t neighbour) override;
  void end() override { move_model({}); }

  [[nodiscard]] std::optional<float> proposal() const final { return step_.proposal(); }
  void settle(std::span<const float> proposals) final { step_.settle(proposals); }
  [[nodiscard]] std::string describe() const final { return step_.describe(); }

  /// The keys of the method's options.
  static std::span<const Key> keys() noexcept;

 protected:
  // What is mixed is a mass: here the model itself, with push-sum the model times the rank's weight.
  /// The rank's weight before and after a round.
  struct Weights {
    double before = 1;
    double after = 1;
  };
  /// Ends a round: adds the consensus step to the mass.
  void move_model(Weights weights);
  /// True: when a neighbour fails during a round, this rank's own estimate takes over the neighbour's weight in s_i.
  [[nodiscard]] virtual bool takes_over_weight() const noexcept { return true; }
  /// γ
  [[nodiscard]] float gamma() const noexcept { return step_.value(); }

 private:
  /// A term of s_i: the estimate of a rank's model and the weight that it has in the sum.
  struct Term {
    int rank;
    std::span<float> estimate;
    SavedValue<double> weight;
  };
  Term& term_of(int rank) noexcept;
  void add_to_sum(std::size_t i, double more) noexcept;
  void add_to_sum(double weight, std::span<const float> values, std::size_t first) noexcept;
  void set_weight(Term& term, double weight) noexcept;

  void prepare() final;
  void compute_vector() final;
  void sent(const DecodedChunk& own) final;
  void received(const Edge& from, const DecodedChunk& theirs) final;
  void measured(double input, double kept) final { step_.measure(input, kept); }

  std::span<float> rest_;      // s_i − sum_
  std::span<float> estimate_;  // x̂_i
  std::span<float> sum_;       // s_i, rounded
  StepSize step_;
  std::vector<Term> terms_;  // of s_i, if neighbours may fail: one for each in-neighbour, then this rank's own
};

}  // namespace gossamer
