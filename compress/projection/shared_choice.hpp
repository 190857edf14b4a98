#pragma once

#include <string_view>
#include <vector>

#include "compress/linear_codec.hpp"
#include "compress/projection/positions.hpp"

namespace gossamer {

/// Sends the values at random positions. All ranks choose the same positions from the stream that they share, anew for
/// each call, so that only values travel, in one sum. If `scaled`, values are multiplied by the number of elements per
/// chosen element, which makes the sum unbiased.
template <class Positions>
class SharedChoice final : public LinearCodec {
 public:
  struct Setup {
    std::string_view name;
    std::string_view wire;
    bool scaled = false;
  };

  SharedChoice(const Setup& setup, std::size_t count, std::size_t chosen)
      : setup_(setup),
        scale_(setup.scaled && chosen > 0 ? static_cast<float>(static_cast<double>(count) / static_cast<double>(chosen))
                                          : 1.0F),
        positions_(count, chosen),
        sum_(chosen) {}

  [[nodiscard]] std::string_view name() const noexcept override { return setup_.name; }
  [[nodiscard]] std::vector<std::size_t> vectors() const override { return {sum_.size()}; }
  [[nodiscard]] std::string_view wire() const noexcept override { return setup_.wire; }

  Task run(VectorSums& ranks, Chunk tensor, StepContext context) override {
    positions_.choose(context.shared);
    const auto fill = [&](std::size_t offset, std::span<float> out) {
      gather(positions_, tensor.floats(), scale_, offset, out);
    };
    co_await ranks.sum(0, fill);
    std::ranges::copy(ranks.result(), sum_.begin());
    const std::span<const float> own = ranks.own_part();
    own_.assign(own.begin(), own.end());
  }
  void reconstruct(std::size_t offset, std::span<float> out) const override { scatter(positions_, sum_, offset, out); }
  void subtract_own_part(std::size_t offset, std::span<float> values) const override {
    subtract(positions_, own_, offset, values);
  }

 private:
  Setup setup_;
  float scale_;
  Positions positions_;
  std::vector<float> sum_;
  std::vector<float> own_;  ///< this rank's part of the sum
};

}  // namespace gossamer
