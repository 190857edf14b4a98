#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/long_wait.hpp"
#include "lib/bootstrap/bootstrap.hpp"

namespace gossamer {

/// The store that a launcher keeps for the processes of a job: each puts blobs there, and after a fence all can read
/// them. Functions throw `system` with the launcher's words, and `timeout`.
class LauncherStore {
 public:
  virtual ~LauncherStore() = default;
  [[nodiscard]] virtual int rank() const noexcept = 0;
  [[nodiscard]] virtual int size() const noexcept = 0;
  virtual void put(const std::string& key, Bytes blob) = 0;
  /// Returns when all processes have called it.
  virtual void fence() = 0;
  /// The blob of `bytes` bytes that a process has put before the last fence.
  virtual std::vector<std::byte> get(int rank, const std::string& key, std::size_t bytes) = 0;
  /// So many bytes get() reads by one request to the launcher; the same on all ranks. 0 if the fence has brought all
  /// blobs to this host, so that get() asks nobody.
  [[nodiscard]] virtual std::size_t bytes_per_request() const noexcept = 0;
};

/// Exchanges blobs by a store. Among many ranks short blobs are read in bundles, which spares the launcher requests.
std::unique_ptr<Bootstrap> store_bootstrap(std::unique_ptr<LauncherStore> store);

/// By PMIx: mpirun of Open MPI, srun --mpi=pmix. The process opens libpmix.so.2 at run time. Throws `unsupported` if
/// the library has been built without PMIx' header, or libpmix cannot be opened.
std::unique_ptr<LauncherStore> pmix_store(double timeout_seconds, const LongWait& wait = {});
/// By PMI-1, a protocol of text lines over the descriptor in PMI_FD: MPICH and its relatives, srun --mpi=pmi1. Throws
/// `unsupported` if the program has MPI, which uses the descriptor itself.
std::unique_ptr<LauncherStore> pmi_store(double timeout_seconds, const LongWait& wait = {});
/// The name of that store, which no other run has. Throws as pmi_store() does.
std::string pmi_store_name();

}  // namespace gossamer
