#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

#include "lib/engine/turns.hpp"
#include "lib/plan/sums/gathered_sum.hpp"
#include "lib/tensor/tensor.hpp"

namespace gossamer {

/// Serves all-reduces without a registered tensor, one after the other: all of the same shape and codec. Each is as the
/// first call on a new tensor. The ranks need not use the same object for a call, since its number tells them which
/// messages belong to it.
class UnregisteredTensor final : public Tensor {
 public:
  /// How the communicator sums. `turns`: in which calls use its board; must outlive the tensor.
  struct Summing {
    Turns& turns;
    std::size_t min_compress = 0;
    bool compresses_sums = false;  ///< the codec gets the sum of a host's ranks, not each rank's values
  };
  /// `codec`: the spec that serves() compares. Throws `argument` if it is wrong.
  UnregisteredTensor(const World& world, const Shape& shape, std::string_view codec, const Summing& summing);

  /// Of the data that come with every record, see World::shown_bytes: room for losses and metrics.
  static std::size_t shown_bytes(int ranks) noexcept {
    return std::min<std::size_t>(GatheredSum::most_bytes(ranks), 256);
  }

  [[nodiscard]] bool serves(const Shape& shape, std::string_view codec) const noexcept {
    return shape.dtype == this->shape().dtype && shape.dims == this->shape().dims && codec == codec_;
  }
  /// To be called before each call. `number`: of the call among those without a tensor, on this communicator.
  void begin(std::uint64_t number);

 private:
  UnregisteredTensor(const World& world, const Shape& shape, std::string_view codec, const Summing& summing,
                     CodecChoice choice);
  /// What is summed on the board is in host memory on all ranks.
  bool prepare_device(const DeviceAllocation& place) override {
    return !sums_on_board_ && Tensor::prepare_device(place);
  }
  Task sum_ranks(std::byte* data, Op op) override;
  void all_agreed() noexcept override;
  void pass_turn() noexcept;
  Tag next_tag() noexcept override;
  [[nodiscard]] Agreement record_of(Op op) override;

  std::string codec_;
  Turns& turns_;
  bool sums_on_board_;
  bool has_turn_ = false;
  std::uint64_t number_ = 0;
};

}  // namespace gossamer
