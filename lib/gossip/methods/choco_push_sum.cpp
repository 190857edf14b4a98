#include <numeric>

#include "lib/gossip/methods/choco.hpp"
#include "lib/gossip/weight_ledger.hpp"

namespace gossamer {
namespace {

/// CHOCO on directed graphs (Taheri, Mokhtari, Hassani, Pedarsani, "Quantized decentralized stochastic learning over
/// directed graphs", ICML 2020): what is compressed and mixed is a mass y, and the model is y / w, with a weight w that
/// is mixed in the same way, uncompressed, in the notes.
class ChocoPushSum final : public Choco {
 public:
  ChocoPushSum(const Options& options, const MixerSetup& setup)
      : Choco(options, setup), weight_(allocate_value<double>("push_sum_weight")) {
    weight_.set(1);
  }

  void write_note(Note& note) const override {
    Choco::write_note(note);
    note.weight = weight_.get();
  }
  void read_notes(std::span<const Note> notes, bool applied) override {
    Choco::read_notes(notes, applied);
    arrived_.clear();
    for (std::size_t j = 0; j < notes.size(); ++j) arrived_.push_back(round().around.in[j].weight * notes[j].weight);
  }
  void neighbour_failed(std::size_t neighbour) override {
    Choco::neighbour_failed(neighbour);
    if (neighbour < arrived_.size()) arrived_[neighbour] = 0;
  }
  void end() override {
    const auto step = static_cast<double>(gamma());
    const Neighbourhood& around = round().around;
    const double before = weight_.get();
    const double after =
        before + step * (std::accumulate(arrived_.begin(), arrived_.end(), around.self_weight * before) - before);
    move_model({before, after});
    if (!applied()) return;
    weight_.set(after);
    for (const Edge& edge : around.out) ledger_.gave(edge.rank, step * edge.weight * before);
    for (std::size_t j = 0; j < arrived_.size(); ++j) ledger_.got(around.in[j].rank, step * arrived_[j]);
  }
  [[nodiscard]] double weight() const noexcept override { return weight_.get(); }
  [[nodiscard]] std::optional<double> given_to(int rank) const noexcept override { return ledger_.given_to(rank); }

 private:
  [[nodiscard]] bool takes_over_weight() const noexcept override { return false; }

  SavedValue<double> weight_;
  std::vector<double> arrived_;  // in this round, by in-neighbour j: a_ij w_j
  WeightLedger ledger_;
};

std::unique_ptr<Mixer> make_choco_push_sum(const Options& options, const MixerSetup& setup) {
  return std::make_unique<ChocoPushSum>(options, setup);
}

}  // namespace

GossipMethod choco_push_sum_method() noexcept {
  return {.name = "choco-push-sum",
          .summary = "choco with push-sum weights, for any codec on directed graphs",
          .keys = Choco::keys(),
          .graph = {.sums = Stochastic::columns, .constant = true},
          .kind = NeighbourRounds{
              .make = make_choco_push_sum, .compresses = true, .survives = true, .wants_even_hosts = true}};
}

}  // namespace gossamer
