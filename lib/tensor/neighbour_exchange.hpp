#pragma once

#include <map>
#include <memory>
#include <vector>

#include "lib/gossip/registry.hpp"
#include "lib/tensor/gossip.hpp"

namespace gossamer {

/// Gossip rounds in which neighbours exchange messages. A rank waits for its neighbours only. Their notes say whether
/// they make the same call.
class NeighbourExchange final : public ModelExchange {
 public:
  /// What is exchanged: the tensor, or this rank's share of it.
  struct Values {
    Shape shape;
    std::string codec;
    const std::vector<RankDimension>& dimensions;  ///< along which a rank reaches all that exchange the same
  };
  /// A rank whose model cannot be used.
  using Culprit = MessageSlots::Culprit;

  /// `method` is of the kind NeighbourRounds. `fingerprint`: Gossip::fingerprint(), which neighbours must have in
  /// common.
  NeighbourExchange(Plan& plan, const GossipMethod& method, std::uint32_t fingerprint, Values values);

  Task run(Call& call, const CallData& model, MixStep step) override;
  /// The same, for a share of what several ranks have. `culprit`: one of them whose model keeps `data` from being used.
  Task run(Call& call, std::byte* data, std::optional<Culprit> culprit, MixStep step);
  /// Whether a model may have NaN or Inf.
  [[nodiscard]] bool takes_nonfinite() const noexcept { return nonfinite_may_pass_; }
  [[nodiscard]] Mixer* mixer() const noexcept override { return mixer_.get(); }
  [[nodiscard]] GossipState state() override;
  [[nodiscard]] std::optional<std::uint64_t> missing_since(int rank) const override;
  [[nodiscard]] std::size_t memory_bytes() const noexcept override;

 private:
  /// This rank's neighbours in a round that have not failed.
  [[nodiscard]] const Neighbourhood& neighbours(std::uint64_t round);
  /// If the mixer needs a number that all ranks agree on, lets them agree on it.
  Task settle_proposals(Call& call);
  void expect_finite(Bytes model, const std::optional<Culprit>& own) const;

  Plan& plan_;
  Values values_;
  std::optional<Neighbourhood> around_;  // The last round has had these neighbours.
  MixingGraph graph_;
  Stochastic sums_;
  std::uint32_t fingerprint_;
  std::unique_ptr<Mixer> mixer_;
  MessageSlots slots_;
  DType dtype_;                // the type in which models are mixed
  bool nonfinite_may_pass_;    // nonfinite=pass, and the method sends values uncompressed
  std::vector<float> staged_;  // float32 copy of a tensor of another type, if models are mixed in float32
  MessageVector<float> proposals_{plan_.team().engine->memory()};
  std::map<int, std::uint64_t> missing_since_;  // failed neighbours, and the first round that began without them
};

}  // namespace gossamer
