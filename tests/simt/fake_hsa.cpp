// The two functions by which AMD's runtime tells its GPUs' memory from the host's.
#include <cstdint>

namespace {
const void* on_gpu = nullptr;
struct PointerInfo {
  std::uint32_t size, type;
  std::uint64_t addresses[4];  // NOLINT(modernize-avoid-c-arrays)
  std::uint64_t owner;
};
}  // namespace

extern "C" {
/// Says that a GPU has the memory at this address, although the processor can read it, as with a large BAR.
void fake_hsa_give_to_gpu(const void* address) {
  on_gpu = address;
}

/// All other memory is pinned memory of the agent 1, a processor.
int hsa_amd_pointer_info(const void* address, PointerInfo* info, void*, void*, void*) {
  *info = {sizeof *info, 1, {}, address == on_gpu ? 2U : 1U};
  return 0;
}
int hsa_agent_get_info(std::uint64_t agent, int attribute, int* kind) {
  *kind = agent == 2 ? 1 : 0;
  return attribute == 17 ? 0 : 1;
}
}
