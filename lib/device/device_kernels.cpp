#include "lib/device/device_kernels.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <mutex>
#include <type_traits>

#include "base/error.hpp"
#include "compress/cuda/entries.hpp"

namespace gossamer {
namespace {

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Woverlength-strings"
// NOLINTNEXTLINE(modernize-avoid-c-arrays): the literal gives the length.
constexpr char kPtx[] =
#include "compress/cuda/kernels.ptx.inc"
    ;
#pragma GCC diagnostic pop

// scripts/ptx.sh compiles for these.
constexpr int kOldestDriverOfPtx = 12000;
constexpr int kOldestCapability = 70;

/// The functions of the driver that only the kernels need. A driver without them still copies.
struct ModuleDriver {
  template <typename... Parameters>
  using Function = CudaDriver::Function<Parameters...>;

  static const ModuleDriver& get() {
    static const auto* const kDriver = new ModuleDriver;  // on the heap, as in CudaDriver::get()
    return *kDriver;
  }

  Function<void*, unsigned long long*> get_context_id{"cuCtxGetId"};
  Function<int*, int, int> get_attribute{"cuDeviceGetAttribute"};
  Function<void**, const void*, unsigned, int*, void**> load_module{"cuModuleLoadDataEx"};
  Function<void*> unload_module{"cuModuleUnload"};
  Function<void**, void*, const char*> get_function{"cuModuleGetFunction"};
  Function<void*, unsigned, unsigned, unsigned, unsigned, unsigned, unsigned, unsigned, void*, void**, void**> launch{
      "cuLaunchKernel"};
};

void expect_recent(const DeviceAllocation& place) {
  if (const int version = CudaDriver::version(); version < kOldestDriverOfPtx) {
    fail(Status::unsupported, "the driver is for CUDA ", version / 1000, ".", version % 1000 / 10,
         ", and the kernels need 12.0: install NVIDIA's driver 525 or later");
  }
  constexpr int kMajor = 75;  // CU_DEVICE_ATTRIBUTE_COMPUTE_CAPABILITY_MAJOR. The minor number follows.
  int major = 0;
  int minor = 0;
  ModuleDriver::get().get_attribute.call_in(place, &major, kMajor, place.device);
  ModuleDriver::get().get_attribute.call_in(place, &minor, kMajor + 1, place.device);
  if (10 * major + minor >= kOldestCapability) return;
  fail(Status::unsupported, "device ", place.device, " has compute capability ", major, ".", minor,
       ", and the kernels need 7.0: take a V100, a T4 or a later GPU");
}

/// The blocks that `count` values need if each works on `each`.
unsigned blocks_for(std::size_t count, std::size_t each = cuda::kPerBlock) noexcept {
  return static_cast<unsigned>((count + each - 1) / each);
}

}  // namespace

// ---- Loading --------------------------------------------------------------------------------------------------------

std::string_view DeviceKernels::ptx() noexcept {
  return {kPtx, sizeof kPtx - 1};
}

// A context that the program has reset has the same address, but another id, and has lost its modules.
const DeviceKernels& DeviceKernels::in(const DeviceAllocation& place) {
  struct Outcome {
    DeviceKernels kernels;
    std::string refusal;
  };
  static std::mutex mutex;
  static auto* const kOutcomes = new std::map<unsigned long long, Outcome>;  // by the id of the context
  expect_recent(place);
  unsigned long long id = 0;
  ModuleDriver::get().get_context_id.call_in(place, place.context, &id);
  const std::lock_guard lock(mutex);
  if (!kOutcomes->contains(id)) {
    Outcome outcome;
    std::array<char, 400> log{};
    const CudaDriver::InContext context(place);
    const int result = outcome.kernels.load(log);
    CudaDriver::get().expect_memory(result, "cuModuleLoadDataEx");  // A later call may have more luck.
    if (result != 0) {
      std::ranges::replace(log, '\n', ' ');
      outcome.refusal = sentence("the driver cannot compile the kernels (", CudaDriver::get().explain(result),
                                 log[0] == '\0' ? "" : "; ", log.data(),
                                 "): install the driver's libnvidia-ptxjitcompiler, and unset CUDA_DISABLE_PTX_JIT");
    }
    kOutcomes->emplace(id, std::move(outcome));
  }
  const Outcome& known = kOutcomes->at(id);
  if (!known.refusal.empty()) fail(Status::unsupported, known.refusal);
  return known.kernels;
}

// The driver would load a kernel at its first launch, and might then wait for a stream that waits for that kernel.
int DeviceKernels::load(std::span<char> log) {
  const ModuleDriver& driver = ModuleDriver::get();
  std::array<int, 2> options = {5, 6};  // CU_JIT_ERROR_LOG_BUFFER, and its size
  // NOLINTNEXTLINE(performance-no-int-to-ptr): the driver takes numbers as pointers.
  std::array<void*, 2> values = {log.data(), reinterpret_cast<void*>(log.size() - 1)};
  void* module = nullptr;
  if (const int result = driver.load_module(&module, kPtx, 2, options.data(), values.data()); result != 0)
    return result;
  constexpr std::string_view kEntry = ".entry ";
  for (std::size_t at = ptx().find(kEntry); at != std::string_view::npos; at = ptx().find(kEntry, at)) {
    at += kEntry.size();
    const std::string_view name = ptx().substr(at, ptx().find('(', at) - at);
    if (const int result = driver.get_function(&functions_[name], module, std::string(name).c_str()); result != 0) {
      driver.unload_module(module);
      return result;
    }
  }
  return 0;
}

// ---- Launching ------------------------------------------------------------------------------------------------------

/// Kernels that follow each other on a stream. None starts after a failure.
class DeviceKernels::Launches {
 public:
  Launches(const DeviceKernels& kernels, cuda::Stream stream) noexcept : kernels_(kernels), stream_(stream) {}

  /// The arguments get the types of the kernel's parameters.
  template <typename... Parameters>
  int add(std::type_identity<void(Parameters...)> /*kernel*/, std::string_view name, unsigned blocks,
          std::type_identity_t<Parameters>... arguments) {
    if (result_ != 0 || blocks == 0) return result_;
    std::array<void*, sizeof...(arguments)> addresses = {static_cast<void*>(&arguments)...};
    result_ = ModuleDriver::get().launch(kernels_.functions_.at(name), blocks, 1, 1, cuda::kThreads, 1, 1, 0, stream_,
                                         addresses.data(), nullptr);
    return result_;
  }
  [[nodiscard]] int result() const noexcept { return result_; }

 private:
  const DeviceKernels& kernels_;
  cuda::Stream stream_;
  int result_ = 0;
};

// The first two arguments of Launches::add().
#define GOSSAMER_ENTRY(name) std::type_identity<decltype(cuda::gossamer_##name)>(), "gossamer_" #name

int DeviceKernels::hop(cuda::Stream stream, cuda::Format format, const cuda::Hop& work) const {
  return Launches(*this, stream).add(GOSSAMER_ENTRY(hop), blocks_for(work.values.count), format, work);
}

int DeviceKernels::place(cuda::Stream stream, cuda::Format format, const cuda::Place& work,
                         std::uint32_t* not_finite) const {
  return Launches(*this, stream).add(GOSSAMER_ENTRY(place), blocks_for(work.values.count), format, work, not_finite);
}

int DeviceKernels::look(cuda::Stream stream, const float* values, std::size_t count, std::uint32_t* not_finite) const {
  return Launches(*this, stream).add(GOSSAMER_ENTRY(look), blocks_for(count), values, count, not_finite);
}

int DeviceKernels::largest_heads(cuda::Stream stream, std::span<const std::uint16_t> words, std::size_t stride,
                                 std::span<std::uint16_t> largest) const {
  return Launches(*this, stream)
      .add(GOSSAMER_ENTRY(largest_heads), blocks_for(largest.size(), 1), words.data(), words.size(), stride,
           largest.data());
}

int DeviceKernels::widen(cuda::Stream stream, const cuda::Halves& from, float* to, std::uint32_t* not_finite) const {
  return Launches(*this, stream).add(GOSSAMER_ENTRY(widen), blocks_for(from.count), from, to, not_finite);
}

int DeviceKernels::narrow(cuda::Stream stream, const float* from, const cuda::Halves& to) const {
  return Launches(*this, stream).add(GOSSAMER_ENTRY(narrow), blocks_for(to.count), from, to);
}

int DeviceKernels::add_halves(cuda::Stream stream, const cuda::AddHalves& work) const {
  return Launches(*this, stream).add(GOSSAMER_ENTRY(add_halves), blocks_for(work.values.count), work);
}

int DeviceKernels::take_largest(cuda::Stream stream, const cuda::Largest& work) const {
  constexpr unsigned kMostBlocks = 1024;  // that count digits: more would only add up more histograms
  const cuda::Values& tensor = work.values;
  const unsigned tiles = blocks_for(tensor.count, cuda::kLargestTile);
  if (tiles == 0) return 0;
  Launches launches(*this, stream);
  launches.add(GOSSAMER_ENTRY(clear_counts), 1, work.scratch);
  launches.add(GOSSAMER_ENTRY(add_residual), blocks_for(tensor.count, cuda::kThreads), tensor, work.scale);
  for (const unsigned shift : {20U, 10U, 0U}) {
    const unsigned digits = shift == 20 ? cuda::kDigits : cuda::kDigits / 2;
    launches.add(GOSSAMER_ENTRY(count_digits), std::min(tiles, kMostBlocks), tensor, shift, digits, work.scratch);
    launches.add(GOSSAMER_ENTRY(find_digit), 1, work.k, shift, digits, work.scratch);
  }
  launches.add(GOSSAMER_ENTRY(count_found), tiles, tensor, work.scratch);
  launches.add(GOSSAMER_ENTRY(add_up), 2, work.scratch + cuda::largest_scratch_words(0), tiles);
  return launches.add(GOSSAMER_ENTRY(take_found), tiles, work, work.scratch);
}

int DeviceKernels::scatter(cuda::Stream stream, const cuda::Scatter& work) const {
  Launches launches(*this, stream);
  launches.add(GOSSAMER_ENTRY(keep_rest), blocks_for(work.values.count, cuda::kThreads), work.values, work.back);
  return launches.add(GOSSAMER_ENTRY(put_entries), blocks_for(work.entries, cuda::kThreads), work);
}

int DeviceKernels::survey(cuda::Stream stream, std::span<const float> values, std::size_t tile, bool centred,
                          cuda::TileSums* sums) const {
  const unsigned blocks = blocks_for(values.size(), tile * cuda::kWarps);
  return Launches(*this, stream)
      .add(GOSSAMER_ENTRY(survey_tiles), blocks, values.data(), values.size(), tile, centred, sums);
}

int DeviceKernels::round(cuda::Stream stream, const cuda::Digits& work) const {
  return Launches(*this, stream).add(GOSSAMER_ENTRY(round_values), blocks_for(work.values.count), work);
}

int DeviceKernels::place_planes(cuda::Stream stream, const cuda::PlacePlanes& work, std::uint32_t* not_finite) const {
  return Launches(*this, stream).add(GOSSAMER_ENTRY(place_sums), blocks_for(work.values.count), work, not_finite);
}

int DeviceKernels::multiply(cuda::Stream stream, const cuda::Product& work) const {
  if (work.rows == 0 || work.cols == 0) return 0;
  const cuda::Slices slices = cuda::product_slices(work.transposed ? work.rows : work.cols, work.transposed);
  const std::size_t sums = (work.transposed ? work.cols : work.rows) * cuda::kProductVectors;
  Launches launches(*this, stream);
  for (std::size_t first = 0; first < work.vectors; first += cuda::kProductVectors) {
    if (work.transposed) {
      const auto blocks = static_cast<unsigned>(blocks_for(work.cols, cuda::kThreads) * slices.number);
      launches.add(GOSSAMER_ENTRY(multiply_columns), blocks, work, first, slices);
    } else {
      launches.add(GOSSAMER_ENTRY(multiply_rows), blocks_for(work.rows * slices.number, cuda::kWarps), work, first,
                   slices);
    }
    launches.add(GOSSAMER_ENTRY(add_slices), blocks_for(sums, cuda::kThreads), work, first, slices.number);
  }
  return launches.result();
}

int DeviceKernels::place_product(cuda::Stream stream, const cuda::PlaceProduct& work) const {
  return Launches(*this, stream).add(GOSSAMER_ENTRY(place_values), blocks_for(work.values.count), work);
}

#undef GOSSAMER_ENTRY

}  // namespace gossamer
