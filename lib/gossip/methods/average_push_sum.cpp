#include <algorithm>

#include "base/error.hpp"
#include "compress/kernels/kernels.hpp"
#include "lib/gossip/mixer.hpp"
#include "lib/gossip/registry.hpp"
#include "lib/gossip/saved_value.hpp"
#include "lib/gossip/weight_ledger.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kMessageBytes = 64 * 1024;
constexpr std::size_t kBlockBytes = 8 * 1024;  // mixed at a time: stays in the first-level cache

/// x_i <- Σ_j v_ij x_j in the tensor's own type, from uncompressed messages. The methods differ in the weights v_ij,
/// which they compute when the neighbours' notes have come.
class WeightedMean : public Mixer {
 public:
  explicit WeightedMean(const Shape& shape) : dtype_(shape.dtype), bytes_(shape.bytes()) {}

  [[nodiscard]] std::size_t messages() const noexcept final {
    return std::max<std::size_t>(1, (bytes_ + kMessageBytes - 1) / kMessageBytes);
  }
  [[nodiscard]] std::size_t capacity() const noexcept final { return std::min(bytes_, kMessageBytes); }

  Bytes encode(std::size_t message, MutableBytes) final { return values_of(message); }
  void read_notes(std::span<const Note> notes, bool applied) final {
    Mixer::read_notes(notes, applied);
    finite_ = true;
    if (!applied) return;
    set_weights(round().around, notes);
    for (std::size_t j = 0; j < notes.size(); ++j) {
      if (has_failed(j)) take_over_weight(j);
    }
  }
  void neighbour_failed(std::size_t neighbour) final {
    Mixer::neighbour_failed(neighbour);
    if (applied()) take_over_weight(neighbour);
  }
  void receive(std::size_t message, std::span<const Bytes> payloads) final {
    if (!applied()) return;
    const MutableBytes values = values_of(message);
    for (std::size_t j = 0; j < payloads.size(); ++j) {
      if (has_failed(j) || payloads[j].size() == values.size()) continue;
      fail(Status::corrupt, "a message of ", values.size(), " bytes arrived from rank ", round().around.in[j].rank,
           " as ", payloads[j].size());
    }
    for (std::size_t at = 0; at < values.size(); at += kBlockBytes) {
      const std::size_t bytes = std::min(kBlockBytes, values.size() - at);
      const MutableBytes block = values.subspan(at, bytes);
      kernels::rescale(dtype_, block, self_weight_);
      for (std::size_t j = 0; j < payloads.size(); ++j) {
        if (!has_failed(j)) kernels::add_scaled(dtype_, block, payloads[j].subspan(at, bytes), weights_[j]);
      }
      finite_ = finite_ && kernels::all_finite(dtype_, block);
    }
  }
  [[nodiscard]] std::optional<bool> result_finite() const noexcept final { return finite_; }

 protected:
  /// Sets weights_ and self_weight_ for this round.
  virtual void set_weights(const Neighbourhood& around, std::span<const Note> notes) = 0;

  std::vector<double> weights_;  ///< v_ij, by in-neighbour j
  double self_weight_ = 1;       ///< v_ii

 private:
  /// This rank's values take the place of those that a failed neighbour has not sent.
  void take_over_weight(std::size_t neighbour) noexcept {
    self_weight_ += weights_[neighbour];
    weights_[neighbour] = 0;
  }
  [[nodiscard]] MutableBytes values_of(std::size_t message) const noexcept {
    const std::size_t start = message * kMessageBytes;
    return {round().data.data + start, std::min(kMessageBytes, bytes_ - start)};
  }

  DType dtype_;
  std::size_t bytes_;
  bool finite_ = true;
};

/// D-PSGD (Lian, Zhang, Zhang, Hsieh, Zhang, Liu, "Can decentralized algorithms outperform centralized algorithms?",
/// NeurIPS 2017): v_ij = w_ij.
class AveragingMixer final : public WeightedMean {
 public:
  using WeightedMean::WeightedMean;

 private:
  void set_weights(const Neighbourhood& around, std::span<const Note>) override {
    weights_.clear();
    for (const Edge& edge : around.in) weights_.push_back(edge.weight);
    self_weight_ = around.self_weight;
  }
};

/// Push-sum (Kempe, Dobra, Gehrke, FOCS 2003), as stochastic gradient push (Assran, Loizou, Ballas, Rabbat, "Stochastic
/// gradient push for distributed deep learning", ICML 2019): a column-stochastic matrix a mixes masses y_i and weights
/// w_i alike, and the model is x_i = y_i / w_i. Messages carry models, notes the weights: v_ij = a_ij w_j / w_i', with
/// w_i' the weight after the round.
class PushSum final : public WeightedMean {
 public:
  explicit PushSum(const Shape& shape) : WeightedMean(shape), memory_(SavedValue<double>::kFloats), weight_(memory_) {
    weight_.set(1);
  }

  void write_note(Note& note) const override { note.weight = weight_.get(); }
  [[nodiscard]] double weight() const noexcept override { return weight_.get(); }
  [[nodiscard]] std::optional<double> given_to(int rank) const noexcept override { return ledger_.given_to(rank); }
  [[nodiscard]] std::vector<Memory> state() override {
    return {{"push_sum_weight", Memory::Kind::own, std::as_writable_bytes(std::span(memory_)), sizeof(double)}};
  }

 private:
  void set_weights(const Neighbourhood& around, std::span<const Note> notes) override {
    weights_.clear();
    for (const Edge& edge : around.out) ledger_.gave(edge.rank, edge.weight * weight_.get());
    self_weight_ = around.self_weight * weight_.get();
    double sum = self_weight_;
    for (std::size_t j = 0; j < notes.size(); ++j) {
      weights_.push_back(around.in[j].weight * notes[j].weight);
      ledger_.got(around.in[j].rank, weights_.back());
      sum += weights_.back();
    }
    for (double& weight : weights_) weight /= sum;
    self_weight_ /= sum;
    weight_.set(sum);
  }

  std::vector<float> memory_;
  SavedValue<double> weight_;
  WeightLedger ledger_;
};

template <typename Method>
std::unique_ptr<Mixer> make(const Options&, const MixerSetup& setup) {
  return std::make_unique<Method>(setup.shape);
}

}  // namespace

GossipMethod average_method() noexcept {
  return {.name = "average",
          .summary = "weighted mean with the neighbours, uncompressed (D-PSGD)",
          .keys = {},
          .graph = {.sums = Stochastic::both},
          .kind = NeighbourRounds{.make = make<AveragingMixer>, .own_type = true, .survives = true}};
}

GossipMethod push_sum_method() noexcept {
  return {.name = "push-sum",
          .summary = "the uncompressed mean on directed graphs, by push-sum weights that travel with the models (SGP)",
          .keys = {},
          .graph = {.sums = Stochastic::columns},
          .kind = NeighbourRounds{.make = make<PushSum>, .own_type = true, .survives = true, .wants_even_hosts = true}};
}

}  // namespace gossamer
