#include <algorithm>
#include <cmath>

#include "lib/collectives/device_reducer.hpp"
#include "lib/collectives/lossy_reducer.hpp"
#include "lib/device/device_memory.hpp"

namespace gossamer {
namespace {

/// The processor merges payloads. Kernels put a sum in the place of the tensor's values, which they move to the
/// residual.
class DeviceMergeReducer : public MergeReducer {
 public:
  DeviceMergeReducer(const DeviceWork& work, MergeableCodec& codec, const ReducerSize& size, Slots& slots)
      : MergeReducer(codec, size, slots),
        kernels_(work.kernels),
        stream_(work.place),
        work_(work.engine, stream_, work.clock) {}

  void place(Chunk chunk, Bytes payload) final {
    if (is_not_finite(payload)) {
      finite_ = false;
      return;
    }
    if (work_.under_way()) work_.synchronise();  // it may still read the memory of the last payload
    place_sum(chunk, payload);
    work_.expect();
  }
  [[nodiscard]] Signal* under_way() noexcept final { return &work_.ended(); }
  void abandon() noexcept final { work_.synchronise(); }

 protected:
  /// Gives the stream its work. The payload is of a finite sum.
  virtual void place_sum(Chunk chunk, Bytes payload) = 0;

  const DeviceKernels& kernels_;
  DeviceStream stream_;

 private:
  StreamSignal work_;
};

/// For codecs that send the largest values.
class LargestReducer final : public DeviceMergeReducer {
 public:
  LargestReducer(const DeviceWork& work, MergeableCodec& codec, const ReducerSize& size, Slots& slots)
      : DeviceMergeReducer(work, codec, size, slots),
        longest_(size.chunk_count),
        entries_(2 * longest_ * sizeof(float), work.place),
        on_device_(2 * longest_ * sizeof(float), work.place) {}

 private:
  /// The device has taken the entries out of the tensor, and the codec knows them.
  Bytes encode(Chunk chunk, MutableBytes slot) override { return codec_.encode(chunk, slot); }

  void place_sum(Chunk chunk, Bytes payload) override {
    auto* const indices = reinterpret_cast<std::uint32_t*>(entries_.bytes().data());
    auto* const sums = reinterpret_cast<float*>(indices + longest_);
    const std::size_t entries = sparse_->read(payload, chunk.count, indices, sums);
    const auto is_finite = [](float value) { return std::isfinite(value); };
    if (!std::all_of(sums, sums + entries, is_finite)) finite_ = false;

    cuda::Scatter work;
    work.values = device_values(operands_, chunk);
    work.back = 1 / operands_.input_scale;
    work.indices = reinterpret_cast<std::uint32_t*>(on_device_.data());
    work.sums = reinterpret_cast<float*>(on_device_.data()) + longest_;
    work.entries = entries;
    stream_.copy(on_device_.data(), indices, entries * sizeof(std::uint32_t));
    stream_.copy(on_device_.data() + longest_ * sizeof(float), sums, entries * sizeof(float));
    stream_.run([&](cuda::Stream stream) { return kernels_.scatter(stream, work); });
  }

  std::size_t longest_;     // elements of a chunk
  PinnedBuffer entries_;    // indices and sums of a payload
  DeviceBuffer on_device_;  // the same
};

/// For codecs that send digits, whose sums travel as bit planes.
class DigitReducer final : public DeviceMergeReducer {
 public:
  DigitReducer(const DeviceWork& work, IntegerSum& codec, std::span<const std::uint8_t> digits, const ReducerSize& size,
               Slots& slots)
      : DeviceMergeReducer(work, codec, size, slots),
        digits_codec_(codec),
        digits_(digits),
        body_(codec.max_payload(size.chunk_count), work.place),
        on_device_(body_.bytes().size(), work.place),
        not_finite_(sizeof(std::uint32_t), work.place) {}

  void begin(const Operands& operands) override {
    MergeReducer::begin(operands);
    not_finite_.flag() = 0;
  }
  [[nodiscard]] bool finite() const noexcept override { return finite_ && not_finite_.flag() == 0; }

 private:
  Bytes encode(Chunk chunk, MutableBytes slot) override {
    return digits_codec_.encode_digits(chunk, digits_.subspan(chunk.offset, chunk.count), slot);
  }

  void place_sum(Chunk chunk, Bytes payload) override {
    const integer::Format& format = digits_codec_.format();
    const integer::Payload sum = integer::Payload::parse(format, payload, chunk.count);
    integer::PlaneReader planes(format, sum);
    ByteWriter body(body_.bytes());
    for (std::size_t group = planes.group(); group > 0; group = planes.group()) {
      const std::size_t bytes = planes::bytes_of(group, planes.width());
      body.put_bytes({planes.next(), bytes});
    }
    const std::size_t units = body.written().size();
    body.put_bytes(sum.units);

    cuda::PlacePlanes work;
    work.values = device_values(operands_, chunk);
    work.back = 1 / operands_.input_scale;
    work.planes = reinterpret_cast<const std::uint64_t*>(on_device_.data());
    work.width = planes.width();
    work.step = format.lattice.step;
    work.bias = sum.contributions * format.lattice.bias;
    work.largest = sum.contributions * format.lattice.top;
    work.units = reinterpret_cast<const float*>(on_device_.data() + units);
    work.block = format.block;
    work.first = sum.offset;
    stream_.copy(on_device_.data(), body_.bytes().data(), body.written().size());
    stream_.run([&](cuda::Stream stream) { return kernels_.place_planes(stream, work, &not_finite_.flag()); });
  }

  IntegerSum& digits_codec_;
  std::span<const std::uint8_t> digits_;  // of the whole tensor
  PinnedBuffer body_;                     // planes and units of a payload
  DeviceBuffer on_device_;                // the same
  PinnedBuffer not_finite_;               // a kernel sets it to 1
};

}  // namespace

std::unique_ptr<Reducer> make_device_merge_reducer(const DeviceWork& work, MergeableCodec& codec,
                                                   const ReducerSize& size, Slots& slots) {
  return std::make_unique<LargestReducer>(work, codec, size, slots);
}

std::unique_ptr<Reducer> make_device_digit_reducer(const DeviceWork& work, IntegerSum& codec,
                                                   std::span<const std::uint8_t> digits, const ReducerSize& size,
                                                   Slots& slots) {
  return std::make_unique<DigitReducer>(work, codec, digits, size, slots);
}

}  // namespace gossamer
