#pragma once

#include <cstddef>
#include <memory>
#include <string>

#include "tools/perf/session.hpp"

namespace gossamer::tools {

/// Another way to exchange the same bytes, timed in the same run for comparison.
class Rival {
 public:
  virtual ~Rival() = default;
  /// Blocking, collective.
  virtual void call(std::byte* data, CaseTensors& tensors, goss_dtype dtype) = 0;
  [[nodiscard]] virtual std::string name() const = 0;
};

/// MPI's own collective for the call that is timed. An all-reduce sums in place.
class MpiRival : public Rival {
 public:
  /// Makes a Gossamer communicator over MPI's ranks, which the caller owns. Collective.
  virtual goss_comm* communicator(const std::string& config) = 0;
  /// Ends MPI after the last call. `exit_code` is for the case that MPI_Finalize hangs and the process has to leave.
  virtual void finish(int exit_code) = 0;
};

/// Starts MPI. The program `gossamer`, which is built without MPI, replaces itself by the program that is built with
/// the MPI whose mpirun has started it; throws `unsupported` if that program is missing, or no mpirun has started this
/// one. `sends_by_mpi`: the progress thread will call MPI.
std::unique_ptr<MpiRival> start_mpi(char** arguments, PerfOp op, bool sends_by_mpi);

}  // namespace gossamer::tools
