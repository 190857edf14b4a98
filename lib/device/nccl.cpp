#include "lib/device/nccl.hpp"

#include <dlfcn.h>

#include <utility>

#include "base/deadline.hpp"
#include "base/error.hpp"
#include "base/interruption.hpp"
#include "base/start_thread.hpp"
#include "lib/device/device_memory.hpp"

namespace gossamer {
namespace {

constexpr int kSuccess = 0;
constexpr int kInProgress = 7;
constexpr int kOldestNccl = 21400;

/// The beginning of an ncclConfig_t, as NCCL 2.14 has it; later versions take their defaults for the rest.
struct NcclConfig {
  std::size_t size = offsetof(NcclConfig, blocking) + sizeof blocking;
  unsigned magic = 0xcafebeef;
  unsigned version = kOldestNccl;
  int blocking = 0;  // calls that wait for other ranks return at once
};

int type_of(DType dtype) noexcept {
  constexpr int kTypes[] = {7, 8, 6, 9};  // ncclFloat32, ncclFloat64, ncclFloat16, ncclBfloat16
  return kTypes[static_cast<int>(dtype)];
}

}  // namespace

struct Nccl::Functions {
  using Comm = void*;
  using Result = int;
  Result (*get_version)(int*);
  Result (*get_unique_id)(Id*);
  Result (*init)(Comm*, int, Id, int, NcclConfig*);
  Result (*get_state)(Comm, Result*);
  const char* (*get_error)(Result);
  const char* (*get_last_error)(Comm);
  Result (*finalize)(Comm);
  Result (*destroy)(Comm);
  Result (*abort)(Comm);
  Result (*reduce_scatter)(const void*, void*, std::size_t, int, int, Comm, void*);
  Result (*all_gather)(const void*, void*, std::size_t, int, Comm, void*);
  Result (*reduce)(const void*, void*, std::size_t, int, int, int, Comm, void*);
  Result (*broadcast)(const void*, void*, std::size_t, int, int, Comm, void*);

  explicit Functions(void* library) {
    if (library == nullptr) {
      fail(Status::unsupported, "no libnccl.so.2 was found, by which the GPUs of a host are summed (inside=nccl)");
    }
    const auto find = [library]<typename Function>(const char* name, Function& function) {
      function = reinterpret_cast<Function>(dlsym(library, name));
      if (function == nullptr) fail(Status::unsupported, "libnccl.so.2 has no ", name, "; 2.14 or later has");
    };
    find("ncclGetVersion", get_version);
    find("ncclGetUniqueId", get_unique_id);
    find("ncclCommInitRankConfig", init);
    find("ncclCommGetAsyncError", get_state);
    find("ncclGetErrorString", get_error);
    find("ncclGetLastError", get_last_error);
    find("ncclCommFinalize", finalize);
    find("ncclCommDestroy", destroy);
    find("ncclCommAbort", abort);
    find("ncclReduceScatter", reduce_scatter);
    find("ncclAllGather", all_gather);
    find("ncclReduce", reduce);
    find("ncclBroadcast", broadcast);
  }
};

const Nccl::Functions& Nccl::functions() {
  // On the heap, as in CudaDriver::get().
  static const auto* const kFunctions = new Functions(dlopen("libnccl.so.2", RTLD_NOW | RTLD_LOCAL));
  return *kFunctions;
}

std::string Nccl::version() {
  int version = 0;
  functions().get_version(&version);
  return sentence(version / 10000, ".", version % 10000 / 100, ".", version % 100);
}

Nccl::Id Nccl::new_id() {
  Id id{};
  const int result = functions().get_unique_id(&id);
  if (result != kSuccess) fail(Status::system, "NCCL's ncclGetUniqueId failed: ", functions().get_error(result));
  return id;
}

Nccl::Nccl(const Id& id, const Member& member, double seconds)
    : member_(member), seconds_(seconds), stream_(DeviceStream::alone(member.gpu)) {
  NcclConfig config;
  const CudaDriver::InContext context(member.gpu);
  expect_done(functions().init(&comm_, member.ranks, id, member.rank, &config), "ncclCommInitRankConfig");
  try_out();
}

Nccl::~Nccl() {
  if (is_aborted_) return;
  try {
    const CudaDriver::InContext context(member_.gpu);
    expect_done(functions().finalize(comm_), "ncclCommFinalize");
    functions().destroy(comm_);
  } catch (const Error&) {
    // The device has failed, or the program has reset it; expect_done() has ended the rest.
  }
}

/// NCCL chooses an algorithm by the size, and allocates memory at the first use of each algorithm. CUDA may then wait
/// for all streams. So that is done here, where the program waits, too.
void Nccl::try_out() {
  constexpr std::size_t kMostValues = std::size_t{1} << 20;
  const auto ranks = static_cast<std::size_t>(member_.ranks);
  const DeviceBuffer all(kMostValues * sizeof(float), member_.gpu);
  const DeviceBuffer own(kMostValues / ranks * sizeof(float), member_.gpu);
  for (const std::size_t count : {ranks, kMostValues / 32, kMostValues}) {
    const Values share{own.data(), count / ranks};
    reduce_scatter(all.data(), share, Op::sum);
    all_gather(share, all.data());
  }
  const Values value{own.data(), 1};  // These two collectives have a single algorithm.
  reduce_to_last(all.data(), value, Op::sum);
  broadcast_from_last(own.data(), value);
  stream_.mark();
  const Deadline deadline = Deadline::in(seconds_);
  while (!stream_.has_reached_mark()) {
    if (!deadline.expired() && !is_interrupted()) continue;
    abort();
    expect_no_interruption();
    fail(Status::timeout, "NCCL has not summed a number over ", ranks, " GPUs within ", seconds_, " s");
  }
}

/// Waits until NCCL has given its work to the stream.
void Nccl::expect_done(int result, const char* function) {
  const Deadline deadline = Deadline::in(seconds_);
  while (result == kInProgress) {
    if (deadline.expired() || is_interrupted()) {
      abort();
      expect_no_interruption();
      fail(Status::timeout, "NCCL's ", function, " has waited ", seconds_, " s for other ranks");
    }
    std::this_thread::yield();
    if (const int asked = functions().get_state(comm_, &result); asked != kSuccess) result = asked;
  }
  if (result == kSuccess) return;
  const std::string words = functions().get_last_error(comm_);
  abort();
  fail(Status::system, "NCCL's ", function, " failed: ", functions().get_error(result), words.empty() ? "" : "; ",
       words);
}

/// Each collective of NCCL takes the communicator and the stream as its last arguments.
template <typename Function, typename... Arguments>
void Nccl::launch(const char* name, Function function, Arguments... arguments) {
  stream_.run([&](void* stream) {
    expect_done(function(arguments..., comm_, stream), name);
    return kSuccess;
  });
}

void Nccl::reduce_scatter(const void* all, const Values& own, Op op) {
  launch("ncclReduceScatter", functions().reduce_scatter, all, own.data, own.count, type_of(own.dtype),
         static_cast<int>(op));
}

void Nccl::all_gather(const Values& own, void* all) {
  launch("ncclAllGather", functions().all_gather, own.data, all, own.count, type_of(own.dtype));
}

void Nccl::reduce_to_last(const void* values, const Values& sum, Op op) {
  launch("ncclReduce", functions().reduce, values, sum.data, sum.count, type_of(sum.dtype), static_cast<int>(op),
         member_.ranks - 1);
}

void Nccl::broadcast_from_last(const void* own, const Values& values) {
  launch("ncclBroadcast", functions().broadcast, own, values.data, values.count, type_of(values.dtype),
         member_.ranks - 1);
}

/// In a thread of its own: before NCCL frees memory CUDA may wait for all streams, among them those that wait for the
/// calling thread. Only if no thread can start, the calling thread takes that risk.
void Nccl::abort() noexcept {
  if (comm_ == nullptr || std::exchange(is_aborted_, true)) return;
  const auto end_work = [this] {
    try {
      const CudaDriver::InContext context(member_.gpu);
      functions().abort(comm_);
    } catch (const std::exception&) {
      // The device has failed, or the program has reset the device. NCCL's work has then ended, too.
    }
  };
  try {
    aborting_ = start_thread("to abort NCCL", end_work);
  } catch (const std::exception&) {
    end_work();  // Without an abort the stream would wait for ever.
  }
}

}  // namespace gossamer
