// The laws of every call over UCX, for the ranks of an MPI program.
//
//   laws_mpi               all laws for one transport and topology, and some for the others
//   laws_mpi whole         all laws for all transports and topologies
//   laws_mpi topologies    a few laws for every topology there is
//   laws_mpi LEVEL [whole] the laws under transport=mpi, at the thread level single, funneled, serialized or multiple
#include <gossamer/gossamer_mpi.h>

#include <cstdio>
#include <string_view>
#include <thread>

#include "tests/mpi/team.hpp"
#include "tests/mpi/thread_levels.h"

namespace gossamer::laws {
namespace {

class MpiTeam final : public ForkedRanks {
 public:
  explicit MpiTeam(MPI_Comm comm) : comm_(comm) {
    MPI_Comm_rank(comm_, &rank_);
    MPI_Comm_size(comm_, &size_);
  }
  [[nodiscard]] int rank() const noexcept override { return rank_; }
  [[nodiscard]] int size() const noexcept override { return size_; }
  void all_gather(std::span<const std::byte> mine, std::span<std::byte> all) override {
    const int bytes = static_cast<int>(mine.size());
    MPI_Request request = MPI_REQUEST_NULL;
    MPI_Iallgather(mine.data(), bytes, MPI_BYTE, all.data(), bytes, MPI_BYTE, comm_, &request);
    finish(request);
  }
  void sum(std::span<double> values) override {
    MPI_Request request = MPI_REQUEST_NULL;
    MPI_Iallreduce(MPI_IN_PLACE, values.data(), static_cast<int>(values.size()), MPI_DOUBLE, MPI_SUM, comm_, &request);
    finish(request);
  }
  goss_status connect(const char* config, goss_comm** comm) override {
    return goss_comm_create_mpi(comm_, config, comm);
  }

 private:
  /// Yields while it waits: MPICH's blocking calls spin, which takes the cores from ranks that still have work to do.
  static void finish(MPI_Request& request) {
    for (int done = 0; done == 0;) {
      MPI_Test(&request, &done, MPI_STATUS_IGNORE);
      if (done == 0) std::this_thread::yield();
    }
  }

  MPI_Comm comm_;
  int rank_ = -1;
  int size_ = 0;
};

/// The ranks are those of MPI_COMM_WORLD in reverse order. A receive of the program waits there for any message all the
/// time, and must get the program's own message in the end.
int run_beside_own_messages(Extent extent) {
  int world_rank = 0;
  MPI_Comm_rank(MPI_COMM_WORLD, &world_rank);
  MPI_Comm reversed = MPI_COMM_NULL;
  MPI_Comm_split(MPI_COMM_WORLD, 0, -world_rank, &reversed);
  MpiTeam team(reversed);
  int received = -1;
  MPI_Request request = MPI_REQUEST_NULL;
  MPI_Irecv(&received, 1, MPI_INT, MPI_ANY_SOURCE, MPI_ANY_TAG, reversed, &request);
  if (const int code = run_over_mpi(team, extent); code != 0) return code;
  const int next = (team.rank() + 1) % team.size();
  MPI_Send(&next, 1, MPI_INT, next, 0, reversed);
  MPI_Wait(&request, MPI_STATUS_IGNORE);
  MPI_Comm_free(&reversed);
  if (received == team.rank()) return 0;
  std::fprintf(stderr, "rank %d: the program's receive has got %d\n", team.rank(), received);
  return 1;
}

int run(std::string_view wish, Extent extent) {
  MpiTeam team(MPI_COMM_WORLD);
  if (wish == "topologies") return run_every_topology(team);
  return wish.empty() || wish == "whole" ? run_all(team, extent) : run_beside_own_messages(extent);
}

}  // namespace
}  // namespace gossamer::laws

int main(int argc, char** argv) {
  using gossamer::laws::Extent;
  const char* const wish = argc > 1 ? argv[1] : "";
  init_mpi_at(wish);
  const int code =
      gossamer::laws::run(wish, std::string_view(argv[argc - 1]) == "whole" ? Extent::whole : Extent::reduced);
  if (code != 0) MPI_Abort(MPI_COMM_WORLD, code);
  MPI_Finalize();
  return 0;
}
