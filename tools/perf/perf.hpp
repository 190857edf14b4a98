#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include <gossamer/gossamer.h>

namespace gossamer::tools {

/// The call that is timed: an all-reduce that sums or takes the mean, a round of gossip, a push and a pull, or a call
/// on a sharded tensor.
enum class PerfOp { sum, mean, mix, push, reduce_scatter, all_gather };

constexpr bool is_sharded(PerfOp op) noexcept {
  return op == PerfOp::reduce_scatter || op == PerfOp::all_gather;
}

/// The bytes that each of n ranks must send in an uncompressed collective, divided by the bytes of its array.
constexpr double share_on_wire(PerfOp op, double ranks) noexcept {
  return (is_sharded(op) ? 1 : 2) * (ranks - 1) / ranks;
}

/// True if only neighbours exchange messages, so that the ranks' results differ.
constexpr bool is_gossip(PerfOp op) noexcept {
  return op == PerfOp::mix || op == PerfOp::push;
}

/// The options of `gossamer perf`.
struct PerfOptions {
  static constexpr std::uint64_t kUsualBegin = 4U << 10U;
  static constexpr std::uint64_t kUsualEnd = 64U << 20U;

  std::uint64_t begin_bytes = 0;  ///< 0: kUsualBegin, or the end if that is less
  std::uint64_t end_bytes = 0;    ///< 0: kUsualEnd, or the beginning if that is more
  std::uint64_t factor = 4;
  int iterations = 20;
  int warmup = 5;
  std::string codec_option;  ///< empty: not given
  std::string codec;         ///< in force: of that option, the configuration or the environment; run_perf() fills it in
  std::string topology;      ///< empty: the default
  std::string transport;     ///< empty: auto, or inproc under --inproc
  std::string config;        ///< further key=value words
  goss_dtype dtype = GOSS_FLOAT32;
  PerfOp op = PerfOp::sum;
  std::uint64_t seed = 1;
  std::string tensors;         ///< "resnet50" instead of sizes
  int ranks = 0;               ///< number of processes to start; 0: ranks are as the environment says
  int inproc = 0;              ///< number of threads to start as ranks; 0: ranks are processes
  std::string against;         ///< "mpi" or empty
  double work_seconds = 0.01;  ///< sleep before each call in trials of a slow rank
  double slow = 0;             ///< factor by which rank 0 sleeps longer in these trials; 0: no such trials
  double step_seconds = 0;     ///< for which a training step computes; 0: no training steps
  std::string svg;             ///< file for a picture of the training steps; empty: none
  bool device = false;         ///< data are in the memory of a GPU
  bool alloc = false;          ///< data are in memory from goss_alloc
  bool check = false;
  bool explain = false;
  bool json = false;

  /// The configuration text for goss_comm_create.
  [[nodiscard]] std::string communicator_config() const;
};

/// One registered tensor of a case.
struct TensorShape {
  std::string name;
  std::vector<std::size_t> dims;

  [[nodiscard]] std::size_t count() const noexcept;
};

/// The tensors whose calls one line of the table times, all in flight at once.
using Case = std::vector<TensorShape>;

/// The cases that the options ask for, smallest first.
std::vector<Case> cases_of(const PerfOptions& options);
/// The 161 gradients of ResNet-50 (25,557,032 parameters; He et al., CVPR 2016), in the order of backpropagation.
Case resnet50();

/// The measurements of one case, over all ranks.
struct CaseResult {
  std::uint64_t bytes = 0;            ///< of input per rank
  std::vector<double> seconds;        ///< of one call on the slowest rank, ascending
  std::vector<double> rival_seconds;  ///< the same for the rival; empty without one
  double wire_bytes = 0;              ///< sent per call, mean of the ranks
  double ratio = 0;                   ///< share_on_wire() · bytes over wire_bytes; 0 for one rank
  double error = 0;                   ///< |result - exact| / |exact| in L2 against float64, see Accuracy
  double encode_seconds = 0, reduce_seconds = 0, decode_seconds = 0, wait_seconds = 0;  ///< per call, mean of the ranks
  double device_seconds = 0;                                                            ///< the same: the GPU works
  /// With --check: a sentence for every law and every bound that does not hold.
  std::vector<std::string> broken;
};

/// `gossamer perf`, as one of the ranks or as the process that starts them. Returns the exit code. `arguments` are
/// main()'s, with which `--against mpi` starts the program that is built with MPI.
int run_perf(PerfOptions options, char** arguments);

}  // namespace gossamer::tools
