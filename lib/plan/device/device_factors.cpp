#include <algorithm>

#include "lib/device/device_memory.hpp"
#include "lib/plan/device/device_method.hpp"
#include "lib/plan/sums/vector_exchange.hpp"

namespace gossamer {
namespace {

/// The device multiplies the tensor by factors. The processor sums these over the ranks and makes them orthonormal,
/// with the bits of ranks without a device. If the device made them orthonormal, no copy and no wait would be saved:
/// they are summed in host memory, and go to the device afterwards either way.
class DeviceFactors final : public DeviceMethod, private TensorProducts {
 public:
  DeviceFactors(const SumRanks& ranks, const Shape& shape, FactorCodec& codec, bool keeps_residual,
                const DeviceWork& work)
      : kernels_(work.kernels),
        codec_(codec),
        rows_(codec.sides().rows),
        cols_(codec.sides().cols),
        vectors_(ranks, shape, codec, keeps_residual),
        stream_(work.place),
        pinned_(2 * factor_floats() * sizeof(float), work.place),
        on_device_(pinned_.bytes().size(), work.place),
        scratch_(cuda::product_scratch_floats(rows_, cols_) * sizeof(float), work.place),
        work_(work.engine, stream_, work.clock) {}

  Task run(Call& call, cuda::Values values, float mean, StepContext context) override {
    call_ = &call;
    values_ = values;
    if (values.residual != nullptr) {
      const cuda::Hop add_residual{.values = values, .fresh = true};
      stream_.run([&](cuda::Stream stream) { return kernels_.hop(stream, cuda::Format::float32, add_residual); });
    }
    vectors_.begin(call, {}, this);
    co_await codec_.run(vectors_, {reinterpret_cast<std::byte*>(values.data), values.count}, context);
    cuda::PlaceProduct place;
    place.values = values;
    place.cols = cols_;
    place.vectors = codec_.rank();
    place.scale = mean;
    place.sum = put(codec_.sum(), 0);
    if (values.residual != nullptr) place.own = put(codec_.own_part(), factor_floats());
    copy_to_device((values.residual != nullptr ? 2 : 1) * factor_floats());
    stream_.run([&](cuda::Stream stream) { return kernels_.place_product(stream, place); });
    co_await work_.wait(call);
    vectors_.end();
  }
  [[nodiscard]] std::size_t memory_bytes() const noexcept override {
    return pinned_.bytes().size() + vectors_.memory_bytes();
  }

 private:
  /// Of the two factors of one matrix.
  [[nodiscard]] std::size_t factor_floats() const noexcept { return codec_.rank() * (rows_ + cols_); }
  [[nodiscard]] float* pinned(std::size_t at) const noexcept {
    return reinterpret_cast<float*>(pinned_.bytes().data()) + at;
  }
  [[nodiscard]] float* on_device(std::size_t at) const noexcept {
    return reinterpret_cast<float*>(on_device_.data()) + at;
  }
  /// Returns where the floats will be after copy_to_device(): `at` in the buffers, which the stream does not use now.
  const float* put(std::span<const float> floats, std::size_t at) {
    std::ranges::copy(floats, pinned(at));
    return on_device(at);
  }
  cuda::Factors put(const FactorCodec::Factors& factors, std::size_t at) {
    return {put(factors.left, at), put(factors.right, at + factors.left.size())};
  }
  /// The first floats of the buffer. One copy costs less than several.
  void copy_to_device(std::size_t floats) { stream_.copy(on_device(0), pinned(0), floats * sizeof(float)); }

  Task multiply(CoroutineHome& /*home*/, std::span<const float> factor, bool transposed) override {
    const std::size_t result = factor_floats();  // where it is in the buffers
    const cuda::Product product{.matrix = values_.data,
                                .rows = rows_,
                                .cols = cols_,
                                .factor = put(factor, 0),
                                .vectors = codec_.rank(),
                                .transposed = transposed,
                                .result = on_device(result),
                                .scratch = reinterpret_cast<float*>(scratch_.data())};
    copy_to_device(factor.size());
    stream_.run([&](cuda::Stream stream) { return kernels_.multiply(stream, product); });
    stream_.copy(pinned(result), on_device(result), codec_.rank() * (transposed ? cols_ : rows_) * sizeof(float));
    co_await work_.wait(*call_);
  }
  void read(std::size_t offset, std::span<float> out) const noexcept override {
    std::copy_n(pinned(factor_floats() + offset), out.size(), out.begin());
  }

  const DeviceKernels& kernels_;
  FactorCodec& codec_;
  std::size_t rows_;
  std::size_t cols_;
  VectorExchange vectors_;
  DeviceStream stream_;
  PinnedBuffer pinned_;     // two pairs of factors, or a factor and a product
  DeviceBuffer on_device_;  // the same
  DeviceBuffer scratch_;
  StreamSignal work_;

  // Of the call under way.
  Call* call_ = nullptr;
  cuda::Values values_;
};

}  // namespace

std::unique_ptr<DeviceMethod> make_device_factors(const SumRanks& ranks, const Shape& shape, FactorCodec& codec,
                                                  bool keeps_residual, const DeviceWork& work) {
  return std::make_unique<DeviceFactors>(ranks, shape, codec, keeps_residual, work);
}

}  // namespace gossamer
