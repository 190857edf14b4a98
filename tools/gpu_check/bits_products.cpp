#include <algorithm>
#include <cmath>
#include <random>
#include <vector>

#include "base/error.hpp"
#include "lib/device/device_memory.hpp"
#include "lib/device/device_stream.hpp"
#include "tools/gpu_check/bits.hpp"

namespace gossamer::tools {
namespace {

constexpr std::size_t kVectors = 5;  // one more than a kernel takes at a time

/// A matrix and two pairs of factors on the GPU, of whole numbers: no product, and no sum, is rounded.
class ProductCase {
 public:
  ProductCase(const Gpu& gpu, std::size_t rows, std::size_t cols)
      : kernels_(gpu.kernels()),
        rows_(rows),
        cols_(cols),
        matrix_(numbers(rows * cols)),
        left_(numbers(rows * kVectors)),
        right_(numbers(cols * kVectors)),
        stream_(gpu.place()),
        on_gpu_(matrix_.size() * sizeof(float), gpu.place()),
        residual_(matrix_.size() * sizeof(float), gpu.place()),
        factors_((left_.size() + right_.size()) * sizeof(float), gpu.place()),
        result_(std::max(left_.size(), right_.size()) * sizeof(float), gpu.place()),
        scratch_(cuda::product_scratch_floats(rows, cols) * sizeof(float), gpu.place()) {
    stream_.copy(on_gpu_.data(), matrix_.data(), matrix_.size() * sizeof(float));
    stream_.copy(factors_.data(), left_.data(), left_.size() * sizeof(float));
    stream_.copy(right(), right_.data(), right_.size() * sizeof(float));
  }

  void check() {
    check_product(false);
    check_product(true);
    check_place();
  }

 private:
  std::vector<float> numbers(std::size_t count) {
    std::vector<float> values(count);
    for (float& value : values) value = static_cast<float>(static_cast<int>(random_() % 7) - 3);
    return values;
  }
  [[nodiscard]] float* left() const noexcept { return reinterpret_cast<float*>(factors_.data()); }
  [[nodiscard]] float* right() const noexcept { return left() + left_.size(); }

  void expect(const std::byte* found, const std::vector<float>& expected, const char* what) {
    std::vector<float> values(expected.size());
    stream_.copy(values.data(), found, values.size() * sizeof(float));
    stream_.synchronise();
    for (std::size_t i = 0; i < values.size(); ++i) {
      if (values[i] == expected[i]) continue;
      fail(Status::numeric, what, ", ", rows_, " x ", cols_, ": value ", i, " is ", values[i], " on the GPU, and ",
           expected[i], " on the processor");
    }
  }

  void check_product(bool transposed) {
    const cuda::Product work = {.matrix = reinterpret_cast<float*>(on_gpu_.data()),
                                .rows = rows_,
                                .cols = cols_,
                                .factor = transposed ? left() : right(),
                                .vectors = kVectors,
                                .transposed = transposed,
                                .result = reinterpret_cast<float*>(result_.data()),
                                .scratch = reinterpret_cast<float*>(scratch_.data())};
    stream_.run([&](cuda::Stream stream) { return kernels_.multiply(stream, work); });
    std::vector<float> expected((transposed ? cols_ : rows_) * kVectors);
    for (std::size_t i = 0; i < rows_; ++i) {
      for (std::size_t j = 0; j < cols_; ++j) {
        for (std::size_t k = 0; k < kVectors; ++k) {
          const float factor = transposed ? left_[k * rows_ + i] : right_[k * cols_ + j];
          expected[(transposed ? j : i) * kVectors + k] += matrix_[i * cols_ + j] * factor;
        }
      }
    }
    expect(result_.data(), expected, transposed ? "multiply, transposed" : "multiply");
  }

  void check_place() {
    cuda::PlaceProduct work;
    work.values = {reinterpret_cast<float*>(on_gpu_.data()), reinterpret_cast<float*>(residual_.data()),
                   matrix_.size()};
    work.cols = cols_;
    work.vectors = kVectors;
    work.sum = work.own = {left(), right()};
    work.scale = 0.5F;
    stream_.run([&](cuda::Stream stream) { return kernels_.place_product(stream, work); });
    std::vector<float> sum(matrix_.size());
    for (std::size_t i = 0; i < sum.size(); ++i) {
      for (std::size_t k = 0; k < kVectors; ++k) sum[i] += left_[k * rows_ + i / cols_] * right_[k * cols_ + i % cols_];
      matrix_[i] -= sum[i];
      sum[i] /= 2;
    }
    expect(on_gpu_.data(), sum, "place_product");
    expect(residual_.data(), matrix_, "place_product, residual");
  }

  const DeviceKernels& kernels_;
  std::mt19937 random_{1};
  std::size_t rows_;
  std::size_t cols_;
  std::vector<float> matrix_;
  std::vector<float> left_;
  std::vector<float> right_;
  DeviceStream stream_;
  DeviceBuffer on_gpu_;
  DeviceBuffer residual_;
  DeviceBuffer factors_;
  DeviceBuffer result_;
  DeviceBuffer scratch_;
};

}  // namespace

std::size_t check_products(const Gpu& gpu, std::size_t longest) {
  const std::size_t side = static_cast<std::size_t>(std::sqrt(static_cast<double>(longest)));
  const std::size_t sides[][2] = {{1, 1}, {1, longest}, {longest, 1}, {side / 2, side}, {side + 1, 3}};
  for (const auto& [rows, cols] : sides) ProductCase(gpu, rows, cols).check();
  return 3 * std::size(sides);
}

}  // namespace gossamer::tools
