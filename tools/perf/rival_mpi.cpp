#include <gossamer/gossamer_mpi.h>

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <climits>
#include <cstdio>
#include <numeric>
#include <thread>

#include "base/error.hpp"
#include "tools/perf/rival.hpp"
#include "tools/perf/session.hpp"

namespace gossamer::tools {
namespace {

MPI_Datatype mpi_type(goss_dtype dtype) {
  if (dtype == GOSS_FLOAT32) return MPI_FLOAT;
  if (dtype == GOSS_FLOAT64) return MPI_DOUBLE;
  fail(Status::unsupported, "MPI has no 16-bit floating-point types: --against mpi takes --dtype float32 or float64");
}

class Mpi final : public MpiRival {
 public:
  Mpi(char** arguments, PerfOp op, bool sends_by_mpi) : op_(op) {
    int count = 0;
    while (arguments[count] != nullptr) ++count;
    int provided = 0;
    // MPI's locks would slow down the rival, so they are asked for only if the progress thread needs them.
    MPI_Init_thread(&count, &arguments, sends_by_mpi ? MPI_THREAD_MULTIPLE : MPI_THREAD_FUNNELED, &provided);
  }
  Mpi(const Mpi&) = delete;
  Mpi& operator=(const Mpi&) = delete;

  goss_comm* communicator(const std::string& config) override {
    goss_comm* comm = nullptr;
    expect_ok(goss_comm_create_mpi(MPI_COMM_WORLD, config.c_str(), &comm), "making the communicator");
    return comm;
  }

  void call(std::byte* data, CaseTensors& tensors, goss_dtype dtype) override {
    const std::size_t count = tensors.count();
    if (count > INT_MAX) fail(Status::unsupported, function(), " takes at most 2147483647 elements, not ", count);
    if (is_sharded(op_)) return call_sharded(data, *tensors.shards(), mpi_type(dtype));
    MPI_Allreduce(MPI_IN_PLACE, data, static_cast<int>(count), mpi_type(dtype), MPI_SUM, MPI_COMM_WORLD);
  }

  [[nodiscard]] std::string name() const override {
    char text[MPI_MAX_LIBRARY_VERSION_STRING];
    int length = 0;
    MPI_Get_library_version(text, &length);
    std::string name(text, static_cast<std::size_t>(length));
    name.resize(std::min(name.size(), name.find_first_of(",\n")));
    std::replace(name.begin(), name.end(), '\t', ' ');
    return sentence(function(), " of ", name);
  }

  // MPICH 4.0.2 over UCX's tcp may never return from MPI_Finalize. All results are out by then: leave anyway.
  void finish(int exit_code) override {
    std::fflush(nullptr);
    std::thread([exit_code] {
      std::this_thread::sleep_for(std::chrono::seconds(10));
      _exit(exit_code);
    }).detach();
    MPI_Finalize();
  }

 private:
  [[nodiscard]] const char* function() const noexcept {
    if (op_ == PerfOp::all_gather) return "MPI_Allgather";
    return op_ == PerfOp::reduce_scatter ? "MPI_Reduce_scatter" : "MPI_Allreduce";
  }

  /// For equal shards MPI has functions of their own.
  void call_sharded(std::byte* data, CaseShards& shards, MPI_Datatype type) {
    counts_.assign(shards.counts().begin(), shards.counts().end());
    const bool are_equal = counts_.front() == counts_.back();
    if (op_ == PerfOp::reduce_scatter && are_equal) {
      MPI_Reduce_scatter_block(data, shards.next(false), counts_.front(), type, MPI_SUM, MPI_COMM_WORLD);
    } else if (op_ == PerfOp::reduce_scatter) {
      MPI_Reduce_scatter(data, shards.next(false), counts_.data(), type, MPI_SUM, MPI_COMM_WORLD);
    } else if (are_equal) {
      MPI_Allgather(shards.next(false), counts_.front(), type, data, counts_.front(), type, MPI_COMM_WORLD);
    } else {
      int rank = 0;
      MPI_Comm_rank(MPI_COMM_WORLD, &rank);
      offsets_.resize(counts_.size());
      std::exclusive_scan(counts_.begin(), counts_.end(), offsets_.begin(), 0);
      MPI_Allgatherv(shards.next(false), counts_[static_cast<std::size_t>(rank)], type, data, counts_.data(),
                     offsets_.data(), type, MPI_COMM_WORLD);
    }
  }

  PerfOp op_;
  std::vector<int> counts_;
  std::vector<int> offsets_;
};

}  // namespace

std::unique_ptr<MpiRival> start_mpi(char** arguments, PerfOp op, bool sends_by_mpi) {
  return std::make_unique<Mpi>(arguments, op, sends_by_mpi);
}

}  // namespace gossamer::tools
