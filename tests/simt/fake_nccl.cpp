// NCCL over the simulated driver, for ranks that are threads or processes: the same order of streams, and the same
// results up to the order of additions. A collective that not all ranks call waits until the rank aborts, as NCCL's
// does.
#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <deque>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <type_traits>
#include <utility>
#include <vector>

#include "compress/kernels/half.hpp"
#include "tests/support/fake_cuda.hpp"

// NOLINTBEGIN(readability-identifier-naming): the driver names them.
extern "C" int cuCtxGetDevice(int* number);
extern "C" int cuStreamCreate(void** stream, unsigned flags);
extern "C" int cuStreamSynchronize(void* stream);
// NOLINTEND(readability-identifier-naming)

namespace {

constexpr int kSuccess = 0;
constexpr int kInvalidArgument = 4;
constexpr int kInvalidUsage = 5;
enum Type { int8, uint8, int32, uint32, int64, uint64, float16, float32, float64, bfloat16 };
enum Op { sum, product, maximum, minimum, mean };

constexpr std::size_t kMostRanks = 16;
constexpr std::size_t kMostBytes = std::size_t{64} << 20;  // that a rank sends at once
constexpr std::size_t kLargeBytes = std::size_t{1} << 20;  // From here on NCCL takes another algorithm.

std::size_t size_of(int type) {
  return std::array<std::size_t, 10>{1, 1, 4, 4, 8, 8, 2, 4, 8, 2}.at(static_cast<std::size_t>(type));
}

/// One rank's place in the memory that the ranks share. The numbers count collectives.
struct Seat {
  std::atomic<int> process, gpu;
  std::atomic<std::uint64_t> begun, posted, read;
  alignas(8) std::array<char, kMostBytes> sent;
};
struct Clique {
  std::atomic<std::size_t> arrivals;
  std::array<Seat, kMostRanks> seats;
};

/// Folds `count` values of all ranks, from number `first` on. Values are stored as `Stored`, and added as `Value`.
template <typename Stored, typename Value = Stored, Value (*kWiden)(Stored) noexcept = nullptr,
          Stored (*kNarrow)(Value) noexcept = nullptr>
void fold(const Clique& clique, std::size_t ranks, int op, std::pair<std::size_t, std::size_t> range, void* out) {
  constexpr bool kIsHalf = std::is_same_v<Stored, std::uint16_t>;
  const auto value = [&](std::size_t rank, std::size_t i) -> Value {
    const Stored stored = reinterpret_cast<const Stored*>(clique.seats[rank].sent.data())[range.first + i];
    if constexpr (kIsHalf) return kWiden(stored);
    return static_cast<Value>(stored);
  };
  for (std::size_t i = 0; i < range.second; ++i) {
    Value all = value(0, i);
    for (std::size_t rank = 1; rank < ranks; ++rank) {
      const Value next = value(rank, i);
      all = op == maximum ? std::max(all, next) : op == minimum ? std::min(all, next) : static_cast<Value>(all + next);
    }
    if (op == mean) all = static_cast<Value>(all / static_cast<Value>(ranks));
    if constexpr (kIsHalf) {
      static_cast<Stored*>(out)[i] = kNarrow(all);
    } else {
      static_cast<Stored*>(out)[i] = static_cast<Stored>(all);
    }
  }
}

/// What a rank receives.
enum class Kind { reduced, reduced_part, reduced_at_root, all_parts, copy_of_root };

struct Collective {
  Kind kind;
  const void* send;
  void* receive;
  std::size_t count;  ///< of the values that go from one rank to another
  int type;
  int op = sum;
  std::size_t root = 0;
  std::uint64_t number = 0;  ///< Collectives run in the order of their launches, even on different streams.
};

std::atomic<std::size_t> failing_rank = SIZE_MAX;
std::atomic<long> connections = 0;
std::mutex mutex;  // It guards the next two.
std::string launches;
char next_letter = 'a';

/// One rank of a clique.
class Member {
 public:
  Member(const char* name, std::size_t ranks, std::size_t rank) : ranks_(ranks), rank_(rank) {
    const int file = shm_open(name, O_RDWR | O_CREAT, 0600);
    if (ranks > kMostRanks || file < 0 || ftruncate(file, sizeof(Clique)) != 0) std::abort();
    clique_ = static_cast<Clique*>(mmap(nullptr, sizeof(Clique), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0));
    close(file);
    int gpu = 0;
    cuCtxGetDevice(&gpu);
    own().gpu = gpu;
    own().process = getpid();
    if (++clique_->arrivals == ranks) shm_unlink(name);
  }
  ~Member() { munmap(clique_, sizeof(Clique)); }
  Member(const Member&) = delete;
  Member& operator=(const Member&) = delete;

  [[nodiscard]] std::size_t ranks() const { return ranks_; }
  [[nodiscard]] std::size_t rank() const { return rank_; }
  /// Threads stand in for processes with a GPU each.
  [[nodiscard]] bool shares_gpu() const {
    return any(
        [&](const Seat& seat) { return seat.process != 0 && seat.process != getpid() && seat.gpu == own().gpu; });
  }
  /// Whether any rank has begun the collective with this number, or a later one.
  [[nodiscard]] bool is_awaited(std::uint64_t number) const {
    return any([&](const Seat& seat) { return seat.begun >= number; });
  }
  [[nodiscard]] std::uint64_t ended() const { return own().read; }

  /// Returns whether this rank's part of a collective has ended.
  bool step(const Collective& work) {
    if (is_aborted) return true;
    const std::uint64_t number = ranks_ > 1 ? work.number : own().read + 1;
    own().begun = std::max(own().begun.load(), number);
    if (own().posted < number) {
      if (any([&](const Seat& seat) { return seat.read + 1 < number; })) return false;
      const std::size_t bytes = work.count * size_of(work.type) * (work.kind == Kind::reduced_part ? ranks_ : 1);
      if (bytes > kMostBytes) std::abort();
      if (work.kind != Kind::copy_of_root || rank_ == work.root) fake_cuda_copy(own().sent.data(), work.send, bytes);
      own().posted = number;
    }
    if (any([&](const Seat& seat) { return seat.posted < number; })) return false;
    receive(work, static_cast<char*>(fake_cuda_reach(work.receive)));
    own().read = number;
    return true;
  }

  std::atomic<bool> is_aborted = false;

 private:
  [[nodiscard]] Seat& own() const { return clique_->seats[rank_]; }
  template <typename Test>
  [[nodiscard]] bool any(const Test& test) const {
    return std::any_of(clique_->seats.begin(), clique_->seats.begin() + ranks_, test);
  }

  void receive(const Collective& work, char* out) const {
    const std::size_t bytes = work.count * size_of(work.type);
    if (work.kind == Kind::copy_of_root) return fake_cuda_copy(out, clique_->seats[work.root].sent.data(), bytes);
    if (work.kind == Kind::all_parts) {
      for (std::size_t rank = 0; rank < ranks_; ++rank)
        fake_cuda_copy(out + rank * bytes, clique_->seats[rank].sent.data(), bytes);
      return;
    }
    if (work.kind == Kind::reduced_at_root && rank_ != work.root) return;
    using namespace gossamer;
    constexpr std::array kFolds = {fold<std::int8_t>,
                                   fold<std::uint8_t>,
                                   fold<std::int32_t>,
                                   fold<std::uint32_t>,
                                   fold<std::int64_t>,
                                   fold<std::uint64_t>,
                                   fold<std::uint16_t, float, float16_to_float, float_to_float16>,
                                   fold<float, double>,
                                   fold<double>,
                                   fold<std::uint16_t, float, bfloat16_to_float, float_to_bfloat16>};
    const std::size_t first = work.kind == Kind::reduced_part ? rank_ * work.count : 0;
    kFolds.at(static_cast<std::size_t>(work.type))(*clique_, ranks_, work.op, {first, work.count}, out);
  }

  std::size_t ranks_;
  std::size_t rank_;
  Clique* clique_;
};

/// Streams do nothing by themselves. So a thread lets a stream catch up when another rank waits for its collective.
class Comm {
 public:
  Comm(const char* name, std::size_t ranks, std::size_t rank) : member(std::make_shared<Member>(name, ranks, rank)) {
    const std::lock_guard lock(mutex);
    letter_ = next_letter++;
    if (ranks > 1) hurrying_ = std::jthread([this](const std::stop_token& stop) { hurry(stop); });
  }

  int post(Collective work, void* stream) {
    if (member->rank() == failing_rank || work.op == product || work.op > mean) return kInvalidArgument;
    using Part = std::pair<std::shared_ptr<Member>, Collective>;
    const auto step = [](void* state) {
      auto* const part = static_cast<Part*>(state);
      const bool has_ended = part->first->step(part->second);
      if (has_ended) delete part;
      return has_ended;
    };
    const std::lock_guard lock(mutex);
    work.number = ++posted_;
    fake_cuda_place place{};
    const int result = fake_cuda_enqueue_steps(stream, step, new Part(member, work), &place);
    const bool is_large = work.count * size_of(work.type) * member->ranks() >= kLargeBytes;
    if (!std::exchange(is_connected_.at(is_large ? 1 : 0), true)) ++connections;
    launches += letter_;
    if (result == kSuccess) places_.emplace_back(work.number, place);
    return result;
  }

  const std::shared_ptr<Member> member;

 private:
  void hurry(const std::stop_token& stop) {
    for (; !stop.stop_requested(); std::this_thread::sleep_for(std::chrono::milliseconds(1))) {
      std::unique_lock lock(mutex);
      while (!places_.empty() && places_.front().first <= member->ended()) places_.pop_front();
      if (places_.empty() || !member->is_awaited(places_.front().first)) continue;
      const fake_cuda_place place = places_.front().second;
      lock.unlock();
      fake_cuda_hurry(place);
    }
  }

  char letter_ = 0;
  std::array<bool, 2> is_connected_{};
  std::uint64_t posted_ = 0;
  std::deque<std::pair<std::uint64_t, fake_cuda_place>> places_;  // These are of collectives that have not ended.
  std::jthread hurrying_;
};

using UniqueId = std::array<char, 128>;

}  // namespace

// NOLINTBEGIN(readability-identifier-naming,readability-function-size): names, types and parameters are NCCL's.
extern "C" {

/// From now on NCCL refuses all collectives on this rank of every clique; none if there is no such rank.
void fake_nccl_fail(std::size_t rank) {
  failing_rank = rank;
}
/// How often a communicator has used an algorithm for the first time. The real NCCL then allocates memory.
long fake_nccl_connections() {
  return connections;
}
/// A letter for the communicator of each collective that this process has launched.
const char* fake_nccl_launches() {
  thread_local std::string copy;
  const std::lock_guard lock(mutex);
  return (copy = launches).c_str();
}

int ncclGetVersion(int* version) {
  *version = 23203;
  return kSuccess;
}
const char* ncclGetErrorString(int result) {
  return result == kSuccess ? "no error" : result == kInvalidUsage ? "two ranks have the same GPU" : "invalid argument";
}
const char* ncclGetLastError(Comm*) {
  return "";
}
int ncclGetUniqueId(UniqueId* id) {
  static std::atomic<int> made = 0;
  const auto now = static_cast<long>(std::chrono::steady_clock::now().time_since_epoch().count());
  *id = {};
  std::snprintf(id->data(), id->size(), "/fake-nccl-%d-%d-%ld", getpid(), ++made, now);
  return kSuccess;
}
int ncclCommInitRank(Comm** comm, int ranks, UniqueId id, int rank) {
  *comm = new Comm(id.data(), static_cast<std::size_t>(ranks), static_cast<std::size_t>(rank));
  return (*comm)->member->shares_gpu() ? kInvalidUsage : kSuccess;
}
int ncclCommInitRankConfig(Comm** comm, int ranks, UniqueId id, int rank, void*) {
  return ncclCommInitRank(comm, ranks, id, rank);
}
/// Blocks until all ranks have called.
int ncclCommSplit(Comm* comm, int colour, int key, Comm** part, void*) {
  struct Wish {
    int colour, key;
    std::size_t rank;
    UniqueId id;
  } mine{colour, key, comm->member->rank(), {}};
  ncclGetUniqueId(&mine.id);
  std::vector<Wish> all(comm->member->ranks());
  void* stream = nullptr;
  cuStreamCreate(&stream, 1);
  fake_cuda_give_own_queue(stream);
  comm->post({Kind::all_parts, &mine, all.data(), sizeof mine, uint8}, stream);
  cuStreamSynchronize(stream);
  std::erase_if(all, [&](const Wish& each) { return each.colour != colour; });
  std::ranges::stable_sort(all, {}, &Wish::key);
  const auto rank = static_cast<int>(std::ranges::find(all, mine.rank, &Wish::rank) - all.begin());
  *part = nullptr;
  return colour < 0 ? kSuccess : ncclCommInitRank(part, static_cast<int>(all.size()), all.front().id, rank);
}
int ncclCommCount(Comm* comm, int* ranks) {
  *ranks = static_cast<int>(comm->member->ranks());
  return kSuccess;
}
int ncclCommUserRank(Comm* comm, int* rank) {
  *rank = static_cast<int>(comm->member->rank());
  return kSuccess;
}
int ncclCommGetAsyncError(Comm*, int* result) {
  *result = kSuccess;
  return kSuccess;
}
int ncclGroupStart() {
  return kSuccess;
}
int ncclGroupEnd() {
  return kSuccess;
}
int ncclCommFinalize(Comm*) {
  return kSuccess;
}
int ncclCommDestroy(Comm* comm) {
  delete comm;
  return kSuccess;
}
int ncclCommAbort(Comm* comm) {
  comm->member->is_aborted = true;
  return ncclCommDestroy(comm);
}
int ncclAllReduce(const void* send, void* receive, std::size_t count, int type, int op, Comm* comm, void* stream) {
  return comm->post({Kind::reduced, send, receive, count, type, op}, stream);
}
int ncclReduceScatter(const void* send, void* receive, std::size_t count, int type, int op, Comm* comm, void* stream) {
  return comm->post({Kind::reduced_part, send, receive, count, type, op}, stream);
}
int ncclAllGather(const void* send, void* receive, std::size_t count, int type, Comm* comm, void* stream) {
  return comm->post({Kind::all_parts, send, receive, count, type}, stream);
}
int ncclReduce(const void* send, void* receive, std::size_t count, int type, int op, int root, Comm* comm,
               void* stream) {
  return comm->post({Kind::reduced_at_root, send, receive, count, type, op, static_cast<std::size_t>(root)}, stream);
}
int ncclBroadcast(const void* send, void* receive, std::size_t count, int type, int root, Comm* comm, void* stream) {
  return comm->post({Kind::copy_of_root, send, receive, count, type, sum, static_cast<std::size_t>(root)}, stream);
}
int ncclBcast(void* data, std::size_t count, int type, int root, Comm* comm, void* stream) {
  return ncclBroadcast(data, data, count, type, root, comm, stream);
}
}
// NOLINTEND(readability-identifier-naming,readability-function-size)
