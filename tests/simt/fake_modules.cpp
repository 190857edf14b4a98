// The part of the simulated driver that loads and launches kernels. It reads from the PTX which GPUs it suits, and
// which parameters its kernels have. What runs is the same source, compiled for the processor.
#include <cuda_runtime.h>

#include <cstdio>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "compress/cuda/entries.hpp"
#include "tests/simt/fake_machine.hpp"

using namespace fake_cuda;

namespace {

struct Kernel {
  int (*launch)(unsigned blocks, unsigned threads, void* stream, void** arguments);
  std::vector<std::size_t> parameter_bytes;
};

template <auto kKernel, typename... Parameters>
Kernel simulated(void (* /*kernel*/)(Parameters...)) {
  const auto launch = [](unsigned blocks, unsigned threads, void* stream, void** arguments) {
    [&]<std::size_t... kIndices>(std::index_sequence<kIndices...>) {
      simt::launch<kKernel>(blocks, threads, stream, *static_cast<Parameters*>(arguments[kIndices])...);
    }
    (std::index_sequence_for<Parameters...>());
    return cudaGetLastError();
  };
  return {launch, {sizeof(Parameters)...}};
}

#define KERNEL(name) \
  { "gossamer_" #name, simulated<gossamer::cuda::gossamer_##name>(gossamer::cuda::gossamer_##name) }
std::map<std::string, Kernel>& kernels() {
  // clang-format off
  static std::map<std::string, Kernel> all = {
      KERNEL(hop), KERNEL(place), KERNEL(look), KERNEL(widen), KERNEL(narrow), KERNEL(add_halves),
      KERNEL(largest_heads), KERNEL(survey_tiles), KERNEL(round_values), KERNEL(place_sums),
      KERNEL(clear_counts), KERNEL(add_residual), KERNEL(count_digits), KERNEL(find_digit), KERNEL(count_found),
      KERNEL(add_up), KERNEL(take_found), KERNEL(keep_rest), KERNEL(put_entries),
      KERNEL(multiply_rows), KERNEL(multiply_columns), KERNEL(add_slices), KERNEL(place_values)};
  // clang-format on
  return all;
}
#undef KERNEL

double number_after(std::string_view text, std::string_view mark) {
  return std::stod(std::string(text.substr(text.find(mark) + mark.size(), 8)));
}

/// A line for each parameter has ".u64 name", or ".align 8 .b8 name[40]".
std::vector<std::size_t> parameter_bytes(std::string_view list) {
  std::vector<std::size_t> bytes;
  for (std::size_t at = list.find(".param ."); at != std::string_view::npos; at = list.find(".param .", at + 1)) {
    const std::string_view line = list.substr(at, list.find('\n', at) - at);
    const bool is_array = line.find('[') != std::string_view::npos;
    bytes.push_back(
        static_cast<std::size_t>(is_array ? number_after(line, "[") : number_after(line.substr(9), "") / 8));
  }
  return bytes;
}

/// Empty if the driver can compile the PTX.
std::string complaint_about(std::string_view ptx) {
#ifdef __SANITIZE_THREAD__
  return "the thread sanitizer cannot follow the threads of a block";
#endif
  if (setting("CUDA_DISABLE_PTX_JIT", 0) != 0) return "PTX JIT compilation was disabled";
  const int major = machine().version / 1000;  // CUDA 12 knows PTX 8.
  if (number_after(ptx, ".version ") > major - 4 + machine().version % 1000 / 100.0) return "Unsupported .version";
  const auto capability = static_cast<double>(setting("FAKE_CUDA_CAPABILITY", 90));
  return number_after(ptx, ".target sm_") > capability ? "SM version specified by .target is higher" : "";
}

}  // namespace

// NOLINTBEGIN(readability-identifier-naming,readability-function-size): the names and parameters are the driver's.
extern "C" {

/// The module is its text. The first option is the buffer for errors, and the second is its size.
int cuModuleLoadDataEx(const char** module, const char* ptx, unsigned, int*, void** values) {
  if (contexts.empty()) return kNoContext;
  const std::string complaint = complaint_about(ptx);
  std::snprintf(static_cast<char*>(values[0]), reinterpret_cast<std::uintptr_t>(values[1]), "%s", complaint.c_str());
  *module = ptx;
  return complaint.empty() ? kSuccess : kInvalidPtx;
}
int cuModuleUnload(const char*) {
  return kSuccess;
}
int cuModuleGetFunction(const Kernel** function, const char* module, const char* name) {
  const std::string_view ptx = module;
  const std::size_t entry = ptx.find(".entry " + std::string(name) + "(");
  if (entry == std::string_view::npos || !kernels().contains(name)) return kNotFound;
  *function = &kernels().at(name);
  const bool is_same = parameter_bytes(ptx.substr(entry, ptx.find(')', entry) - entry)) == (*function)->parameter_bytes;
  return is_same ? kSuccess : kInvalidPtx;
}
int cuLaunchKernel(const Kernel* function, unsigned blocks, unsigned, unsigned, unsigned threads, unsigned, unsigned,
                   unsigned, void* stream, void** arguments, void**) {
  if (blocks == 0 || threads == 0 || threads > 1024) return kInvalid;
  {
    const std::lock_guard lock(machine().mutex);
    ++machine().counts["kernels"];
  }
  return function->launch(blocks, threads, stream, arguments);
}
}
// NOLINTEND(readability-identifier-naming,readability-function-size)
