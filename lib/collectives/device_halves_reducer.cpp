#include <utility>

#include "base/error.hpp"
#include "lib/collectives/device_reducer.hpp"
#include "lib/device/device_memory.hpp"

namespace gossamer {
namespace {

/// Payloads are the 16-bit floats themselves. Each sum is rounded to 16 bits, as on the processor.
class DeviceHalvesReducer final : public Reducer {
 public:
  DeviceHalvesReducer(const DeviceWork& work, const InPlaceCodec& codec, DType dtype, std::size_t longest)
      : kernels_(work.kernels),
        codec_(codec),
        dtype_(dtype),
        stream_(work.place),
        incoming_(longest * kBytes, work.place),
        not_finite_(sizeof(std::uint32_t), work.place),
        work_(work.engine, stream_, work.clock) {}

  void begin(const Operands& operands) override {
    operands_ = operands;
    finished_.reset();
    not_finite_.flag() = 0;
    finite_ = true;
  }
  Bytes partial_sum(Chunk chunk, bool fresh, MutableBytes slot) override { return pass(chunk, fresh, {}, slot); }
  Bytes pass(Chunk chunk, bool fresh, Bytes incoming, MutableBytes slot) override {
    add(chunk, fresh, incoming, nullptr);
    return to_host(chunk, slot);
  }
  void keep(Chunk chunk, bool fresh, Bytes incoming) override {
    add(chunk, fresh, incoming, nullptr);
    work_.expect();
  }
  Bytes finish(Chunk chunk, bool fresh, MutableBytes slot) override {
    finished_ = chunk;
    add(chunk, fresh, {}, &not_finite_.flag());
    return to_host(chunk, slot);
  }
  /// Marks a sum that is not finite, in the payload and in the tensor.
  Bytes checked(Bytes payload) override {
    const std::optional<Chunk> finished = std::exchange(finished_, std::nullopt);
    if (!finished || std::exchange(not_finite_.flag(), 0) == 0 || !operands_.check_finite) return payload;
    finite_ = false;
    codec_.mark_nonfinite(in(payload));
    stream_.copy(halves(*finished).data, payload.data(), kBytes);
    work_.expect();
    return payload;
  }
  void place(Chunk chunk, Bytes payload) override {
    expect_size(chunk, payload);
    if (operands_.check_finite && codec_.marked_nonfinite(in(payload))) finite_ = false;
    stream_.copy(halves(chunk).data, payload.data(), payload.size());
    work_.expect();
  }
  [[nodiscard]] bool finite() const noexcept override { return finite_; }
  [[nodiscard]] Signal* under_way() noexcept override { return &work_.ended(); }
  void abandon() noexcept override { work_.synchronise(); }

 private:
  static constexpr std::size_t kBytes = sizeof(std::uint16_t);

  static Chunk in(Bytes payload) noexcept { return {const_cast<std::byte*>(payload.data()), payload.size() / kBytes}; }
  [[nodiscard]] cuda::Halves halves(Chunk chunk) const noexcept {
    return device_halves(dtype_, operands_.data + chunk.offset * kBytes, chunk.count);
  }
  void expect_size(Chunk chunk, Bytes payload) const {
    if (payload.size() == chunk.count * kBytes) return;
    fail(Status::corrupt, "a chunk of ", chunk.count, " ", name_of(dtype_), " values arrived as ", payload.size(),
         " bytes");
  }

  void add(Chunk chunk, bool fresh, Bytes incoming, std::uint32_t* not_finite) {
    cuda::AddHalves work{.values = halves(chunk), .scale = fresh ? operands_.input_scale : 1, .not_finite = not_finite};
    if (!incoming.empty()) {
      expect_size(chunk, incoming);
      stream_.copy(incoming_.data(), incoming.data(), incoming.size());
      work.incoming = reinterpret_cast<const std::uint16_t*>(incoming_.data());
    }
    stream_.run([&](cuda::Stream stream) { return kernels_.add_halves(stream, work); });
  }
  Bytes to_host(Chunk chunk, MutableBytes slot) {
    const MutableBytes payload = slot.first(chunk.count * kBytes);
    stream_.copy(payload.data(), halves(chunk).data, payload.size());
    work_.expect();
    return payload;
  }

  const DeviceKernels& kernels_;
  const InPlaceCodec& codec_;
  DType dtype_;
  DeviceStream stream_;
  DeviceBuffer incoming_;
  PinnedBuffer not_finite_;        // A kernel sets it to 1.
  bool finite_ = true;             // The sums of all finished chunks are finite.
  std::optional<Chunk> finished_;  // checked() gets the payload of this chunk next.
  Operands operands_;
  StreamSignal work_;
};

}  // namespace

std::unique_ptr<Reducer> make_device_halves_reducer(const DeviceWork& work, const InPlaceCodec& codec, DType dtype,
                                                    std::size_t longest) {
  return std::make_unique<DeviceHalvesReducer>(work, codec, dtype, longest);
}

}  // namespace gossamer
