#pragma once

#include <string_view>
#include <vector>

#include "base/bytes.hpp"
#include "base/dtype.hpp"
#include "base/function_ref.hpp"
#include "gossamer/gossamer.h"

namespace gossamer {

/// Communicators on one ring, whose ranks are threads of this process. They make the calls that any program makes, and
/// no GOSSAMER_ variable reaches them. All functions throw the error of the rank that has failed by itself.
class ThreadRing {
 public:
  /// Registers a tensor of each shape.
  ThreadRing(int ranks, std::string_view codec, std::vector<Shape> shapes);
  ~ThreadRing();
  ThreadRing(ThreadRing&&) = delete;

  /// Averages all tensors once. fill(rank, tensor, values) writes a rank's values, on that rank's thread.
  void average(FunctionRef<void(std::size_t, std::size_t, MutableBytes)> fill);

  /// The last result, which all ranks have.
  [[nodiscard]] Bytes mean(std::size_t tensor) const noexcept { return means_[tensor]; }
  // The next two figures are means over the ranks.
  /// In all calls so far.
  [[nodiscard]] double bytes_sent(std::size_t tensor) const noexcept;
  [[nodiscard]] double squared_residual(std::size_t tensor) const noexcept;

 private:
  struct Rank {
    goss_comm* comm = nullptr;
    std::vector<goss_tensor*> tensors;
    std::vector<goss_stats> stats;
    std::vector<std::byte> values;  ///< These serve each tensor in turn.
  };

  void on_all_ranks(FunctionRef<void(std::size_t)> work) const;
  void connect(std::string_view codec);
  void disconnect() noexcept;

  std::vector<Shape> shapes_;
  std::vector<Rank> ranks_;
  std::vector<std::vector<std::byte>> means_;
};

}  // namespace gossamer
