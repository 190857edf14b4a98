#pragma once

#include <map>
#include <vector>

#include "lib/plan/levels/memory_sum.hpp"
#include "lib/tensor/neighbour_exchange.hpp"

namespace gossamer {

/// Gossip rounds between hosts: the ranks of a host take the mean of their models in shared memory, those with a share
/// of the mean mix it with the ranks of their place on the neighbouring hosts, and all ranks of the host get the
/// result.
class HostExchange final : public ModelExchange {
 public:
  /// See NeighbourExchange.
  HostExchange(Plan& plan, const GossipMethod& method, std::uint32_t fingerprint);

  Task run(Call& call, const CallData& model, MixStep step) override;
  [[nodiscard]] Mixer* mixer() const noexcept override { return exchange_.mixer(); }
  [[nodiscard]] GossipState state() override;
  void hold(ElementRange elements) override;
  [[nodiscard]] std::size_t memory_bytes() const noexcept override;

 private:
  using Culprit = NeighbourExchange::Culprit;

  /// Compares the calls of the host's ranks. Returns by `culprit` a rank whose model cannot be used, if there is one.
  /// `any_holds` says whether a rank has the memory of other elements than it mixes.
  Task agree(Call& call, const CallData& model, MixStep step, std::optional<Culprit>& culprit, bool& any_holds);
  Task hand_over_memory(Call& call);
  void take_part_of_mixed() noexcept;

  Plan& plan_;
  std::shared_ptr<HostBoard> board_;
  MemorySum sum_;
  NeighbourExchange exchange_;
  ElementRange elements_;                                  // of this rank's share
  ElementRange held_;                                      // See hold().
  std::map<std::string, std::vector<float>> held_memory_;  // It is empty if held_ is elements_.
  std::vector<std::byte> share_;
  std::vector<std::byte> before_;   // the share before the hosts mix; empty if all ranks of this host mix
  std::vector<std::byte> records_;  // of the host's ranks
};

}  // namespace gossamer
