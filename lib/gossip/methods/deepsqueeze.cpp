#include <algorithm>
#include <array>

#include "base/error.hpp"
#include "lib/gossip/methods/codec_loss.hpp"
#include "lib/gossip/methods/compressing_mixer.hpp"
#include "lib/gossip/methods/step_size.hpp"

namespace gossamer {
namespace {

constexpr std::array kDeepsqueezeKeys = {
    Key{"eta", "auto",
        "the consensus step size, in (0, 1]. auto: the first round measures the step size, and divergence halves it"},
};

/// The models stay about as far apart as the codec's error, since the compressed vectors do not shrink. An outer
/// momentum keeps the models several times further apart.
std::string warning_of_deepsqueeze(const MixerSetup& setup) {
  const double most_loss = setup.has_outer_momentum ? 0.0125 : 0.05;
  if (!loses_more_than(most_loss, setup.codec, setup.shape, kTypicalWeight)) return {};
  return sentence("mixing=deepsqueeze may not converge with codec ", setup.codec,
                  ", since the models stay as far apart as the codec's error: take int8 or fp16, or mixing=choco");
}

/// DeepSqueeze (Tang, Lian, Qiu, Yuan, Zhang, Zhang, Liu, "DeepSqueeze: decentralization meets error-compensated
/// compression", 2019) compresses the models themselves, with error feedback: v_i = x_i + e_i, c_i = Q(v_i),
/// e_i <- v_i − c_i, x_i <- x_i + η Σ_j w_ij (c_j − c_i).
class DeepSqueeze final : public CompressingMixer {
 public:
  DeepSqueeze(const Options& options, const MixerSetup& setup)
      : CompressingMixer(setup, Sends::scaled_payloads),
        error_(allocate_elements("error")),
        step_(options, "eta", setup, allocate_value<StepSize::State>("step_size", Memory::Kind::tuning)),
        change_(setup.shape.count()),
        warning_(warning_of_deepsqueeze(setup)) {}

  void write_note(Note& note) const override { step_.write_note(note); }
  void read_notes(std::span<const Note> notes, bool applied) override {
    CompressingMixer::read_notes(notes, applied);
    step_.read_notes(notes);
  }
  void end() override {
    double disagreement = 0;
    double model_norm = 0;
    const std::span<float> x = model();
    const float eta = applied() ? step_.value() : 0;
    for (std::size_t i = 0; i < x.size(); ++i) {
      disagreement += static_cast<double>(change_[i]) * static_cast<double>(change_[i]);
      model_norm += static_cast<double>(vector()[i]) * static_cast<double>(vector()[i]);
      if (applied()) x[i] += eta * change_[i];
    }
    step_.end(disagreement, model_norm, x);
  }
  [[nodiscard]] std::optional<float> proposal() const override { return step_.proposal(); }
  void settle(std::span<const float> proposals) override { step_.settle(proposals); }
  [[nodiscard]] std::string describe() const override { return step_.describe(); }
  [[nodiscard]] std::string warning() const override { return warning_; }
  [[nodiscard]] std::size_t memory_bytes() const noexcept override {
    return CompressingMixer::memory_bytes() + change_.size() * sizeof(float);
  }

 private:
  void prepare() override { std::ranges::fill(change_, 0.0F); }
  void compute_vector() override {
    const std::span<const float> x = model();
    step_.begin(x);
    for (std::size_t i = 0; i < x.size(); ++i) vector()[i] = x[i] + error_[i];
  }
  void sent(const DecodedChunk& own) override {
    std::ranges::copy(own.elements_of(vector()), own.elements_of(error_).begin());
    own.add(-1, error_);
    own.add(round().around.self_weight - 1, change_);
  }
  void received(const Edge& from, const DecodedChunk& theirs) override { theirs.add(from.weight, change_); }
  /// c_i, which is v_i − e_i, takes the place of the c_j that will not arrive.
  void missed(const Edge& from, std::size_t first, std::size_t count) override {
    const auto weight = static_cast<float>(from.weight);
    for (std::size_t i = first; i < first + count; ++i) change_[i] += weight * (vector()[i] - error_[i]);
  }
  void measured(double input, double kept) override { step_.measure(input, kept); }

  std::span<float> error_;  // e_i
  StepSize step_;
  std::vector<float> change_;  // Σ_j w_ij (c_j − c_i)
  std::string warning_;
};

std::unique_ptr<Mixer> make_deepsqueeze(const Options& options, const MixerSetup& setup) {
  return std::make_unique<DeepSqueeze>(options, setup);
}

}  // namespace

GossipMethod deepsqueeze_method() noexcept {
  return {.name = "deepsqueeze",
          .summary = "compressed models with error feedback: one vector of memory (DeepSqueeze)",
          .keys = kDeepsqueezeKeys,
          .graph = {.sums = Stochastic::both},
          .kind = NeighbourRounds{.make = make_deepsqueeze, .compresses = true, .survives = true}};
}

}  // namespace gossamer
