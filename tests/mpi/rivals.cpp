// Times sums of float32 in place by the MPI that the program is compiled with, and by Gossamer. With -DWITH_CCL oneCCL
// takes the place of MPI. The rivals take turns, and every rank writes new values before each call, as a training does.
// Prints a line for each size: the bytes, and the seconds of the rival and of Gossamer. Each figure is the median of
// the slowest rank's times. scripts/figures/rivals.py starts the program.
//
//   rivals CONFIG [socket]
//
// With `socket`, for two ranks, a BareSocket takes turns too, and its seconds end the line.
#include <gossamer/gossamer_mpi.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <optional>
#include <span>
#include <vector>
#ifdef WITH_CCL
#include <oneapi/ccl.hpp>
#endif

#include "tests/mpi/bare_socket.hpp"

namespace {

using Sum = std::function<void(std::span<float>)>;

void check(goss_status status) {
  if (status == GOSS_OK) return;
  std::fprintf(stderr, "%s\n", goss_last_error());
  MPI_Abort(MPI_COMM_WORLD, 1);
}

/// Returns this rank's seconds.
double timed_call(goss_comm* comm, const Sum& sum, std::span<float> values, int call) {
  const int rank = goss_comm_rank(comm);
  const int ranks = goss_comm_size(comm);
  const auto value = [call](std::size_t i) { return 1 + call + static_cast<int>(i % 256); };
  for (std::size_t i = 0; i < values.size(); ++i) values[i] = static_cast<float>(value(i) + rank);
  MPI_Barrier(MPI_COMM_WORLD);
  const double start = MPI_Wtime();
  sum(values);
  const double seconds = MPI_Wtime() - start;
  const int of_ranks = ranks * (ranks - 1) / 2;
  for (std::size_t i = 0; call == 0 && i < values.size(); ++i) {
    if (values[i] != static_cast<float>(ranks * value(i) + of_ranks)) check(goss_refuse("a sum is wrong"));
  }
  return seconds;
}

double median_of_slowest(std::vector<double> seconds) {
  MPI_Allreduce(MPI_IN_PLACE, seconds.data(), static_cast<int>(seconds.size()), MPI_DOUBLE, MPI_MAX, MPI_COMM_WORLD);
  std::ranges::sort(seconds);
  return seconds[seconds.size() / 2];
}

/// The first call of a turn is checked, and not timed.
void race(goss_comm* comm, const Sum& rival, std::optional<BareSocket>& socket, std::size_t bytes) {
  constexpr std::size_t kTurns = 11;
  const int calls = bytes <= 1 << 16 ? 40 : bytes <= 1 << 20 ? 8 : 2;
  std::vector<float> values(bytes / sizeof(float));
  const std::size_t count = values.size();
  goss_tensor* tensor = nullptr;
  check(goss_tensor_create(comm, "values", GOSS_FLOAT32, 1, &count, nullptr, &tensor));
  const Sum own = [tensor](std::span<float> data) { check(goss_allreduce(tensor, data.data(), GOSS_SUM)); };
  std::vector<Sum> sums = {rival, own};
  if (socket) sums.emplace_back([&](std::span<float> data) { socket->sum(data); });
  std::vector<std::vector<double>> seconds(sums.size());
  for (std::size_t turn = 0; turn < sums.size() * kTurns; ++turn) {
    for (int call = 0; call < calls; ++call) {
      const double time = timed_call(comm, sums[turn % sums.size()], values, call);
      if (call > 0) seconds[turn % sums.size()].push_back(time);
    }
  }
  goss_tensor_destroy(tensor);
  std::vector<double> medians(seconds.size());
  std::ranges::transform(seconds, medians.begin(), median_of_slowest);
  if (goss_comm_rank(comm) != 0) return;
  std::printf("%zu", bytes);
  for (const double median : medians) std::printf(" %g", median);
  std::printf("\n");
}

void race_all(const char* config, bool has_socket) {
  goss_comm* comm = nullptr;
  check(goss_comm_create_mpi(MPI_COMM_WORLD, config, &comm));
#ifdef WITH_CCL
  const bool is_first = goss_comm_rank(comm) == 0;
  auto store = is_first ? ccl::create_main_kvs() : nullptr;
  auto address = is_first ? store->get_address() : ccl::kvs::address_type();
  MPI_Bcast(address.data(), static_cast<int>(address.size()), MPI_BYTE, 0, MPI_COMM_WORLD);
  if (!is_first) store = ccl::create_kvs(address);
  const auto team = ccl::create_communicator(goss_comm_size(comm), goss_comm_rank(comm), store);
  const Sum rival = [&](std::span<float> data) {
    ccl::allreduce(data.data(), data.data(), data.size(), ccl::reduction::sum, team).wait();
  };
#else
  const Sum rival = [](std::span<float> data) {
    MPI_Allreduce(MPI_IN_PLACE, data.data(), static_cast<int>(data.size()), MPI_FLOAT, MPI_SUM, MPI_COMM_WORLD);
  };
#endif
  std::optional<BareSocket> socket;
  if (has_socket) socket.emplace(goss_comm_rank(comm));
  for (std::size_t bytes = 64; bytes <= 1 << 24; bytes *= 4) race(comm, rival, socket, bytes);
  goss_comm_destroy(comm);
}

}  // namespace

int main(int argc, char** argv) {
#ifdef WITH_CCL
  ccl::init();
  int level = 0;
  MPI_Init_thread(&argc, &argv, MPI_THREAD_MULTIPLE, &level);
#else
  MPI_Init(&argc, &argv);
#endif
  std::atexit([] { MPI_Finalize(); });  // oneCCL's objects end before.
  race_all(argc > 1 ? argv[1] : "", argc > 2);
}
