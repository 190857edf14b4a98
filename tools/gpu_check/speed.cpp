#include "tools/gpu_check/speed.hpp"

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <random>
#include <span>
#include <string>
#include <vector>

#include "base/error.hpp"
#include "lib/device/device_memory.hpp"
#include "lib/device/device_stream.hpp"
#include "tools/gpu_check/median.hpp"

namespace gossamer::tools {
namespace {

using cuda::Format;

struct Matrices {
  int number;
  std::size_t rows;
  std::size_t cols;
};
constexpr Matrices kResNet50[] = {
    {1, 64, 147},   {1, 64, 64},    {3, 64, 576},   {4, 256, 64},   {2, 64, 256},    {1, 128, 256},  {4, 128, 1152},
    {4, 512, 128},  {1, 512, 256},  {3, 128, 512},  {1, 256, 512},  {6, 256, 2304},  {6, 1024, 256}, {1, 1024, 512},
    {5, 256, 1024}, {1, 512, 1024}, {3, 512, 4608}, {3, 2048, 512}, {1, 2048, 1024}, {2, 512, 2048}, {1, 1000, 2048}};

std::string size_of_bytes(std::size_t bytes) {
  constexpr std::size_t kMiB = 1 << 20;
  return bytes < kMiB ? sentence(bytes >> 10, " KiB") : sentence(bytes / kMiB, " MiB");
}

std::string rate(double bytes, double seconds) {
  const double gigabytes = bytes / seconds / 1e9;
  return fixed(gigabytes, gigabytes < 100 ? 1 : 0) + " GB/s";
}

void print_row(const std::string& what, const std::string& measured, const std::string& of_copy = "") {
  const std::string last = of_copy.empty() ? "| | |" : "| " + of_copy + " | 80 % |";
  std::printf("| %s | %s %s\n", what.c_str(), measured.c_str(), last.c_str());
}

/// What an all-reduce does with a segment that it passes on: a payload comes from the host, is added, and the sum's
/// payload goes to the host.
class Lane {
 public:
  Lane(const Gpu& gpu, std::size_t longest)
      : kernels_(gpu.kernels()),
        stream_(gpu.place()),
        incoming_(cuda::payload_bytes(Format::int8, longest), gpu.place()),
        outgoing_(cuda::payload_bytes(Format::int8, longest), gpu.place()),
        received_(cuda::payload_bytes(Format::int8, longest), gpu.place()),
        sent_(cuda::payload_bytes(Format::int8, longest), gpu.place()) {
    std::ranges::fill(received_.bytes(), std::byte{0});
  }

  void begin(const cuda::Values& values, std::uint32_t* not_finite) {
    const std::size_t bytes = cuda::payload_bytes(Format::int8, values.count);
    const cuda::Hop hop = {
        .values = values, .incoming = incoming_.data(), .outgoing = outgoing_.data(), .not_finite = not_finite};
    stream_.copy(incoming_.data(), received_.bytes().data(), bytes);
    stream_.run([&](cuda::Stream stream) { return kernels_.hop(stream, Format::int8, hop); });
    stream_.copy(sent_.bytes().data(), outgoing_.data(), bytes);
    stream_.mark();
  }
  void wait() const {
    while (!stream_.has_reached_mark()) continue;
  }

 private:
  const DeviceKernels& kernels_;
  DeviceStream stream_;
  DeviceBuffer incoming_;
  DeviceBuffer outgoing_;
  PinnedBuffer received_;
  PinnedBuffer sent_;
};

class Speeds {
 public:
  Speeds(const Gpu& gpu, bool briefly)
      : gpu_(gpu),
        kernels_(gpu.kernels()),
        briefly_(briefly),
        stream_(gpu.place()),
        data_(bytes_, gpu.place()),
        residual_(bytes_, gpu.place()),
        incoming_(bytes_, gpu.place()),
        outgoing_(bytes_, gpu.place()),
        host_(bytes_ / 4, gpu.place()) {
    // Kernels take longer for values that are not finite, and memory may hold anything.
    auto* const values = reinterpret_cast<float*>(host_.bytes().data());
    std::mt19937 random(1);
    std::normal_distribution<float> normal;
    std::generate_n(values, count_ / 4, [&] { return normal(random); });
    for (std::size_t at = 0; at < bytes_; at += host_.bytes().size()) {
      stream_.copy(data_.data() + at, values, host_.bytes().size());
      stream_.copy(residual_.data() + at, values, host_.bytes().size());
    }
    stream_.synchronise();
  }

  void print() {
    print_copies();
    for (const Format format : kFormats) print_hop_and_place(format);
    print_kernel("look", 4 * count_,
                 [&](cuda::Stream stream) { return kernels_.look(stream, values().data, count_, not_finite()); });
    print_largest();
    print_factors();
    print_latency();
    print_segments();
  }

 private:
  /// The selection that top-k of 1 % of ResNet-50's gradients takes.
  void print_largest() {
    const std::size_t count = std::min<std::size_t>(25'600'000, count_);
    const std::size_t k = count / 100;
    cuda::Largest work;
    work.values = {values().data, values().residual, count};  // which fills up what is taken
    work.scale = 0.5F;
    work.k = static_cast<std::uint32_t>(k);
    work.indices = reinterpret_cast<std::uint32_t*>(incoming_.data());
    work.chosen = reinterpret_cast<float*>(outgoing_.data());
    work.entries = not_finite();
    const DeviceBuffer scratch(cuda::largest_scratch_words(count) * sizeof(std::uint32_t), gpu_.place());
    work.scratch = reinterpret_cast<std::uint32_t*>(scratch.data());
    const double time = median([&] {
      stream_.run([&](cuda::Stream stream) { return kernels_.take_largest(stream, work); });
      stream_.synchronise();
    });
    std::printf("| take_largest, 1 %% of %zu values | %s ms | | 0.20 ms |\n", count, fixed(1e3 * time, 2).c_str());
  }

  /// What the GPU does in a call of powersgd with rank 4 on every matrix of ResNet-50.
  void print_factors() {
    constexpr std::size_t kRank = 4;
    constexpr std::size_t kLongest = 512 * 4608 * sizeof(float);
    const DeviceBuffer matrix(kLongest, gpu_.place());
    const DeviceBuffer residual(kLongest, gpu_.place());
    const DeviceBuffer factors(kLongest, gpu_.place());
    const DeviceBuffer scratch(kLongest, gpu_.place());
    for (const DeviceBuffer* buffer : {&matrix, &factors}) stream_.fill(buffer->data(), 0, kLongest);
    cuda::Product product;
    product.matrix = reinterpret_cast<float*>(matrix.data());
    product.vectors = kRank;
    product.factor = reinterpret_cast<float*>(factors.data());
    product.result = reinterpret_cast<float*>(residual.data());
    product.scratch = reinterpret_cast<float*>(scratch.data());
    cuda::PlaceProduct place;
    place.values = {reinterpret_cast<float*>(matrix.data()), reinterpret_cast<float*>(residual.data()), 0};
    place.vectors = kRank;
    place.sum = place.own = {product.factor, product.factor};
    const auto launch = [&](cuda::Stream stream) {
      int error = kernels_.multiply(stream, product);
      product.transposed = !product.transposed;
      if (error == 0) error = kernels_.multiply(stream, product);
      return error != 0 ? error : kernels_.place_product(stream, place);
    };
    const std::span<const Matrices> network = std::span(kResNet50).first(briefly_ ? 2 : std::size(kResNet50));
    const double time = median([&] {
      for (const Matrices& matrices : network) {
        product.rows = matrices.rows;
        product.cols = place.cols = matrices.cols;
        place.values.count = matrices.rows * matrices.cols;
        for (int i = 0; i < matrices.number; ++i) stream_.run(launch);
      }
      stream_.synchronise();
    });
    std::printf("| powersgd, rank 4, %s of ResNet-50 | %s ms | | 1 ms |\n", briefly_ ? "two matrices" : "all matrices",
                fixed(1e3 * time, 2).c_str());
  }

  void print_copies() {
    const std::size_t bytes = host_.bytes().size();
    const std::string length = size_of_bytes(bytes);
    const double to_gpu = seconds([&] { stream_.copy(data_.data(), host_.bytes().data(), bytes); });
    print_row("copy to the GPU from pinned memory, " + length, rate(static_cast<double>(bytes), to_gpu));
    const double to_host = seconds([&] { stream_.copy(host_.bytes().data(), data_.data(), bytes); });
    print_row("copy from the GPU to pinned memory, " + length, rate(static_cast<double>(bytes), to_host));
    copy_rate_ =
        2 * static_cast<double>(bytes_) / seconds([&] { stream_.copy(residual_.data(), data_.data(), bytes_); });
    print_row("copy within the GPU, " + size_of_bytes(bytes_), rate(copy_rate_, 1));
  }

  void print_hop_and_place(Format format) {
    const std::size_t payload = cuda::payload_bytes(format, count_);
    const auto hop = [&](const std::byte* incoming) {
      return [=, this](cuda::Stream stream) {
        return kernels_.hop(stream, format, {values(), true, 0.5F, incoming, outgoing_.data(), not_finite()});
      };
    };
    stream_.run(hop(nullptr));
    stream_.copy(incoming_.data(), outgoing_.data(), payload);
    print_kernel(sentence("hop, ", name_of(format)), 12 * count_ + 2 * payload, hop(incoming_.data()));
    print_kernel(sentence("place, ", name_of(format)), 12 * count_ + payload, [&](cuda::Stream stream) {
      return kernels_.place(stream, format, {values(), incoming_.data(), 1}, not_finite());
    });
  }

  /// `bytes`: how many the kernel reads and writes.
  template <typename Launch>
  void print_kernel(const std::string& name, std::size_t bytes, const Launch& launch) {
    const double read_and_written = static_cast<double>(bytes);
    const double time = seconds([&] { stream_.run(launch); });
    print_row(sentence(name, ", ", count_, " values"), rate(read_and_written, time),
              fixed(100 * read_and_written / time / copy_rate_, 0) + " %");
  }

  void print_latency() {
    const double time = median([&] {
      stream_.run([&](cuda::Stream stream) { return kernels_.look(stream, values().data, 1, not_finite()); });
      stream_.mark();
      while (!stream_.has_reached_mark()) continue;
    });
    print_row("look, 1 value, until the processor sees the event after it", fixed(1e6 * time, 1) + " µs");
  }

  void print_segments() {
    const std::size_t longest = count_ / 4;  // values, each of which is a byte of the payload
    Lane lanes[] = {{gpu_, longest}, {gpu_, longest}};
    std::vector<std::size_t> lengths;
    std::vector<double> times;
    for (std::size_t length = 64 << 10; length <= longest; length *= 2) {
      lengths.push_back(length);
      times.push_back(median([&] {
        for (std::size_t i = 0; i < count_ / length; ++i) {
          lanes[i % 2].wait();
          lanes[i % 2].begin({values().data + i * length, nullptr, length}, not_finite());
        }
        for (const Lane& lane : lanes) lane.wait();
      }));
    }
    const double enough = 1.05 * std::ranges::min(times);
    const auto best = std::ranges::find_if(times, [&](double time) { return time <= enough; }) - times.begin();
    for (std::size_t i = 0; i < times.size(); ++i) {
      const double each = times[i] * static_cast<double>(lengths[i]) / static_cast<double>(count_);
      print_row("segments of " + size_of_bytes(lengths[i]) + ", int8: payload to the GPU, hop, payload back",
                rate(static_cast<double>(count_), times[i]) + " each way, " + fixed(1e6 * each, 0) + " µs each" +
                    (static_cast<std::ptrdiff_t>(i) == best ? ": **best**" : ""));
    }
  }

  /// The time that work on the stream takes, which `begin()` begins.
  template <typename Begin>
  [[nodiscard]] double seconds(const Begin& begin) {
    const int together = briefly_ ? 1 : 20;  // so that waiting for the end costs little
    return median([&] {
             for (int i = 0; i < together; ++i) begin();
             stream_.synchronise();
           }) /
           together;
  }
  template <typename Work>
  [[nodiscard]] double median(const Work& work) const {
    return median_seconds(std::chrono::milliseconds(briefly_ ? 0 : 500), work);
  }

  [[nodiscard]] cuda::Values values() const noexcept {
    return {reinterpret_cast<float*>(data_.data()), reinterpret_cast<float*>(residual_.data()), count_};
  }
  /// Nothing reads what kernels write there: all values are finite.
  [[nodiscard]] std::uint32_t* not_finite() const noexcept {
    return reinterpret_cast<std::uint32_t*>(host_.bytes().data());
  }

  const Gpu& gpu_;
  const DeviceKernels& kernels_;
  bool briefly_;
  std::size_t count_ = std::size_t{1} << (briefly_ ? 18 : 26);  // of values
  std::size_t bytes_ = count_ * sizeof(float);
  double copy_rate_ = 0;  // bytes read and written in a second

  DeviceStream stream_;
  DeviceBuffer data_;
  DeviceBuffer residual_;
  DeviceBuffer incoming_;
  DeviceBuffer outgoing_;
  PinnedBuffer host_;
};

}  // namespace

void print_speeds(const Gpu& gpu, bool briefly) {
  Speeds(gpu, briefly).print();
}

}  // namespace gossamer::tools
