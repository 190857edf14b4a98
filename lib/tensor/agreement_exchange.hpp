#pragma once

#include <memory>
#include <vector>

#include "lib/collectives/dimension.hpp"
#include "lib/engine/agreement.hpp"
#include "lib/engine/call.hpp"
#include "lib/host/host_board.hpp"
#include "lib/tensor/memory.hpp"
#include "lib/tensor/world.hpp"

namespace gossamer {

/// Compares the calls that the ranks are about to make on a tensor.
class AgreementExchange {
 public:
  /// What comes with a rank's Agreement.
  struct Extras {
    bool measures = false;        ///< the densities that the rank has measured
    std::size_t shown_bytes = 0;  ///< of the rank's data
  };
  /// Between the ranks of `dimensions`, which must outlive this object, by messages.
  AgreementExchange(const std::vector<RankDimension>& dimensions, Extras extras)
      : AgreementExchange(dimensions, extras, nullptr) {}
  /// Between all ranks of the communicator.
  AgreementExchange(const World& world, Extras extras);
  /// Bytes on the board that the ranks of a host need for this rank's record, if there are so many hosts.
  static std::size_t board_bytes(std::size_t hosts, std::size_t shown_bytes) noexcept {
    return hosts * (sizeof(Agreement) + sizeof(Measured) + shown_bytes);
  }

  /// Returns if all ranks make the same call, with states of the same step, finite inputs and data that can be used.
  /// Otherwise all ranks throw, and no data have changed. `data`: to show, `shown_bytes` at most.
  Task run(Call& call, Agreement mine, Measured measured = {}, Bytes data = {});
  /// After run(): the mean of the ranks' Measured::own, as far as measured, and the largest `sum` and `age` of any
  /// rank.
  [[nodiscard]] const Measured& all_measured() const noexcept { return all_measured_; }
  /// After run(): whether all ranks are to forget their codec's memory of the tensor; see Agreement::kBeginsAnew.
  [[nodiscard]] bool begins_anew() const noexcept { return begins_anew_; }
  /// After run(), also if it has refused the call: whether a rank has begun its sum; see Agreement::kEarly.
  [[nodiscard]] bool any_early() const;
  /// After run(): the data that the ranks have shown, in the same order on all ranks.
  [[nodiscard]] std::span<const std::byte* const> shown() const noexcept { return shown_; }

 private:
  AgreementExchange(const std::vector<RankDimension>& dimensions, Extras extras, std::shared_ptr<HostBoard> board);
  Task gather(Call& call);
  Task gather_between_hosts(Call& call);
  [[nodiscard]] Agreement record(int number) const;
  void compare(std::string_view tensor, const Agreement& mine);
  void expect_each_residual_once(std::string_view tensor) const;

  const std::vector<RankDimension>& dimensions_;  // along which messages go: with a board, between the hosts
  int ranks_;
  Extras extras_;
  std::shared_ptr<HostBoard> board_;  // null if the records go by messages
  std::vector<std::byte> mine_;       // this rank's record
  std::vector<std::byte> records_;    // one for each rank; messages may still arrive here after a failure
  std::vector<const std::byte*> shown_;
  Measured all_measured_;
  bool begins_anew_ = false;
};

}  // namespace gossamer
