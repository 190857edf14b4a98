#pragma once

#include <atomic>
#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "base/deadline.hpp"
#include "base/log.hpp"
#include "base/secret.hpp"
#include "gossamer/gossamer.h"
#include "lib/bootstrap/job.hpp"
#include "lib/bootstrap/revocation.hpp"
#include "net/socket.hpp"

namespace gossamer {

class Carrier;

namespace group {
class NodeListener;
}

/// Lets ranks exchange small blobs while they make a communicator. Not used afterwards. For one thread at a time.
class Bootstrap {
 public:
  virtual ~Bootstrap() = default;
  [[nodiscard]] virtual int rank() const noexcept = 0;
  [[nodiscard]] virtual int size() const noexcept = 0;
  /// Collective and blocking. The blobs of all ranks have the same size; returns them joined in rank order.
  virtual std::vector<std::byte> allgather(Bytes mine) = 0;
  /// The network device by which this rank has met others, see local_device(). Empty if it has met them by other means.
  [[nodiscard]] virtual std::string device() const { return {}; }
  /// The address at which other ranks have seen this rank through NAT. Its length is 0 if there is no such address.
  [[nodiscard]] virtual SocketAddress outer_address() const { return {}; }
  /// The secret that the ranks have proved to each other. None if they have met by other means than a rendezvous.
  [[nodiscard]] virtual Secret secret() const { return {}; }
  /// Whether the ranks are the members of a view. They are in touch already, and tell each other when one fails.
  [[nodiscard]] virtual bool is_of_view() const noexcept { return false; }
  /// The members of a view wait so many timeouts for each other in the next allgather(). Other ranks cannot wait
  /// longer, since only the timeout shows them a host that has vanished.
  virtual void allow_timeouts(int /*count*/) noexcept {}

  /// Ends the communicator that is made by this bootstrap; null: nothing does.
  std::shared_ptr<Revocation> revocation;
  /// Carries the communicator's messages in place of the configured transport. Null on all ranks or on none.
  std::shared_ptr<Carrier> carrier;
  /// Unless this is null, all connections by Gossamer's own TCP go by this listener. Null on all ranks or on none.
  std::shared_ptr<group::NodeListener> listener;
  /// Those connections add the time that they spend on encryption, unless this is null.
  std::shared_ptr<std::atomic<double>> tls_seconds;
};

/// The keys of a configuration that shape the lines about a long wait. By default there are no lines.
struct WaitLines {
  LogLevel log = LogLevel::error;
  double timeout_seconds = 0;
};

/// Exchanges blobs by the caller's function, which must stay callable as long as the Bootstrap lives.
/// Throws `argument` for a rank outside 0 … size − 1 or a NULL function; allgather() throws `system` with the value
/// that the function returned, and with the meaning that `explain` gives for that value.
std::unique_ptr<Bootstrap> callback_bootstrap(const goss_bootstrap& callback, WaitLines lines = {},
                                              std::function<std::string(int)> explain = {});

/// The keys of a configuration that env_bootstrap() heeds.
struct EnvBootstrapOptions {
  double timeout_seconds = 30;
  LogLevel log = LogLevel::warn;
  std::string job;          ///< name of the job; empty: as the launcher calls it
  std::string port;         ///< on which rank 0 listens; empty: MASTER_PORT
  std::string way;          ///< the key `bootstrap`: "pmix", "pmi", "tcp"; others: what the environment has
  std::string secret_file;  ///< see stored_secret(), which only ranks that meet over TCP need
  /// Asked several times a second while ranks are missing at a rendezvous over TCP. True ends the wait as `timeout`
  /// does. May be empty.
  std::function<bool()> is_called_off;
};

/// What tells this run from others where only the launcher's store knows it, as under MPICH's mpirun; else empty.
std::string name_in_launcher_store(const EnvBootstrapOptions& options);

/// Exchanges blobs by the launcher's store (PMIx or PMI) if the environment has one, but no MASTER_ADDR; otherwise over
/// TCP, with rank and size from the environment: from the first of these pairs of which both are
/// set: RANK and WORLD_SIZE, PMI_RANK and PMI_SIZE, OMPI_COMM_WORLD_RANK and OMPI_COMM_WORLD_SIZE, SLURM_PROCID and
/// SLURM_NTASKS. With more than one rank, MASTER_ADDR and MASTER_PORT say where rank 0 listens until all ranks have
/// arrived. Under torchrun, which listens on MASTER_PORT itself, ranks derive other ports from it; and where a launcher
/// has started all ranks on one host, they need neither variable. A single rank opens no socket. Among more than 48
/// ranks the others listen on a free port as long, and form a tree: see root_rendezvous().
///
/// Blocking and collective. Ranks may start in any order, and the name in MASTER_ADDR may become known only while they
/// wait. The wait for them, and every later allgather(), ends after `timeout_seconds` without an answer. Rank 0 turns
/// away ranks with another secret, of other jobs, with another WORLD_SIZE, and those whose number is taken: only they
/// throw, at once (with derived ports all but the first kind throw at the end).
/// When a rank fails after all have arrived, the others hear why, so that all throw the same.
/// Throws `argument` (a variable that is missing or no number; a rank given twice), `mismatch` (another
/// secret; the port of another job; another WORLD_SIZE), `system` (the port is taken; the name does not resolve;
/// `ulimit -n` is too low), `timeout` (names the ranks that did not come, and those turned away), `peer` (a rank died).
std::unique_ptr<Bootstrap> env_bootstrap(const EnvBootstrapOptions& options);

}  // namespace gossamer
