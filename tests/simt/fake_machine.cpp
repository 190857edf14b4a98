#include "tests/simt/fake_machine.hpp"

#include <sys/mman.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <utility>

namespace fake_cuda {
namespace {

constexpr std::size_t kRoom = std::size_t{1} << 35;  // of address space, reserved only
constexpr std::size_t kGap = 4096;                   // between allocations; kernels that write there crash

// Where device memory begins. Kernels' arguments are searched for device addresses, so these must not look like other
// arguments, nor like the halves of host addresses that structs have in their padding. The sanitizers allow them.
constexpr std::uintptr_t kDeviceAddresses = 0x5671'5a00'0000;

char* reserve(std::uintptr_t at) {
  const int fixed = at == 0 ? 0 : MAP_FIXED_NOREPLACE;
  void* memory =  // NOLINTNEXTLINE(performance-no-int-to-ptr): the place has a number
      mmap(reinterpret_cast<void*>(at), kRoom, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | fixed, -1, 0);
  if (memory == MAP_FAILED) std::abort();
  return static_cast<char*>(memory);
}

/// The entry whose bytes contain an address; null if there is none.
template <typename Map, typename Size>
auto containing(const Map& blocks, const void* address, Size size) -> decltype(&*blocks.begin()) {
  auto after = blocks.upper_bound(static_cast<const char*>(address));
  if (after == blocks.begin()) return nullptr;
  --after;
  return address < after->first + size(after->second) ? &*after : nullptr;
}

}  // namespace

long setting(const char* name, long otherwise) {
  const char* const text = std::getenv(name);
  return text == nullptr ? otherwise : std::strtol(text, nullptr, 10);
}

// Threads may use the GPUs while the process ends.
Machine& machine() {
  static auto* const kMachine = new Machine;
  return *kMachine;
}

// ---- Streams --------------------------------------------------------------------------------------------------------

void Stream::give(Operation operation) {
  operation.number = machine().operations++;
  queue.push_back(std::move(operation));
  if (queue.back().step) last_opaque = given();
}

bool Stream::carry_out_one() {
  for (Stream& other : machine().streams) {
    if (&other == this || other.hardware_queue != hardware_queue || other.gpu != gpu || other.destroyed) continue;
    while (!other.queue.empty() && other.queue.front().number < queue.front().number) {
      if (!other.carry_out_one()) return false;
    }
  }
  const Operation& next = queue.front();
  if (next.step && !next.step()) return false;
  std::ranges::copy(next.bytes, next.target);
  queue.pop_front();
  ++done;
  return true;
}

bool Stream::carry_out(std::size_t count) {
  while (done < count) {
    if (!carry_out_one()) return false;
  }
  return true;
}

std::size_t Machine::emptiest_hardware_queue(int gpu) const {
  std::vector<std::size_t> users(hardware_queues);
  for (const Stream& stream : streams) {
    if (!stream.destroyed && stream.gpu == gpu && stream.hardware_queue < users.size()) ++users[stream.hardware_queue];
  }
  return static_cast<std::size_t>(std::ranges::min_element(users) - users.begin());
}

// ---- Memory ---------------------------------------------------------------------------------------------------------

Machine::Machine() : addresses_(reserve(kDeviceAddresses)), storage_(reserve(0)), next_(kGap) {
  const char* const loading = std::getenv("CUDA_MODULE_LOADING");
  loads_lazily = loading == nullptr || std::strcmp(loading, "EAGER") != 0;
  for (std::size_t gpu = 0; gpu < kMostGpus; ++gpu) streams.push_back({.gpu = static_cast<int>(gpu)});
}

void* Machine::allocate(std::size_t bytes, int gpu) {
  Gpu& its = gpus.at(static_cast<std::size_t>(gpu));
  const auto more = static_cast<long>(bytes);
  if (next_ + bytes > kRoom || its.used_bytes + more > setting("FAKE_CUDA_BYTES", 1L << 33)) return nullptr;
  const std::size_t place = std::exchange(next_, next_ + (bytes + kGap - 1) / kGap * kGap + kGap);
  mprotect(storage_ + place, bytes, PROT_READ | PROT_WRITE);
  std::memset(storage_ + place, 0xCD, bytes);  // Nothing is zero by chance.
  allocations[addresses_ + place] = {bytes, gpu};
  its.has_context = true;
  its.used_bytes += more;
  counts["device bytes"] += more;
  return addresses_ + place;
}

void Machine::free(void* memory) {
  const auto* const found = find(memory);
  if (found == nullptr) return;
  const auto [begin, allocation] = *found;
  gpus.at(static_cast<std::size_t>(allocation.gpu)).used_bytes -= static_cast<long>(allocation.bytes);
  counts["device bytes"] -= static_cast<long>(allocation.bytes);
  madvise(reach(begin), allocation.bytes, MADV_DONTNEED);
  allocations.erase(begin);
}

const std::pair<const char* const, Allocation>* Machine::find(const void* address) const {
  return containing(allocations, address, [](const Allocation& each) { return each.bytes; });
}

bool Machine::is_pinned(const void* address) const {
  return containing(pinned, address, std::identity()) != nullptr;
}

bool Machine::is_on_device(const void* address) const {
  return address >= addresses_ && address < addresses_ + kRoom;
}

char* Machine::reach(const void* address) const {
  const auto* const at = static_cast<const char*>(address);
  return is_on_device(address) ? storage_ + (at - addresses_) : const_cast<char*>(at);
}

void Machine::count_copy(const void* host, std::size_t bytes, bool to_host) {
  const std::string way = to_host ? " to host" : " to device";
  ++counts["copies" + way];
  counts[(is_pinned(host) ? "pinned bytes" : "pageable bytes") + way] += static_cast<long>(bytes);
}

void Machine::finish_copies() {
  for (const auto& copy : std::exchange(late_copies, {})) copy();
}

}  // namespace fake_cuda
