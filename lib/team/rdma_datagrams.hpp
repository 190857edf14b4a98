#pragma once

#include <deque>
#include <memory>
#include <span>
#include <vector>

#include "base/blob.hpp"
#include "base/function_ref.hpp"
#include "lib/team/rdma_rails.hpp"

namespace gossamer {

/// Runs trials by the endpoints of RdmaOffer::open_probes(). The peers must run the matching trials meanwhile.
class RdmaDatagrams {
 public:
  /// The two ends of a trial.
  struct Ends {
    std::size_t probe;  ///< an index into the probes
    Bytes address;      ///< of the peer's probe; empty if there is none
  };

  RdmaDatagrams(int rank, std::vector<std::unique_ptr<Endpoint>> probes) : rank_(rank), probes_(std::move(probes)) {}

  /// The addresses of the probes, for addresses_in().
  [[nodiscard]] Blob addresses() const;
  [[nodiscard]] static std::vector<Bytes> addresses_in(Bytes blob);
  /// Returns the trials that have passed. Blocks for a part of `timeout_seconds` if a trial fails that is not doubtful.
  /// May be called once.
  std::vector<RailTrial> run(std::span<const RailTrial> trials, FunctionRef<Ends(const RailTrial&)> ends_of,
                             double timeout_seconds);

 private:
  struct Running {
    RailTrial trial;
    Transfer out{};
    Transfer in{};

    [[nodiscard]] bool is_over() const noexcept {
      return in.state == Transfer::State::done && out.state == Transfer::State::done;
    }
  };

  bool begin(const RailTrial& trial, const Ends& ends);
  [[nodiscard]] bool only_doubts_remain() const;
  bool progress();

  int rank_;
  std::deque<Running> running_;  // outlives the probes
  std::vector<std::unique_ptr<Endpoint>> probes_;
};

}  // namespace gossamer
