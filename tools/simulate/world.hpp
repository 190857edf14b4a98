#pragma once

#include <memory>
#include <string_view>

#include "base/function_ref.hpp"
#include "gossamer/gossamer.h"
#include "tools/simulate/cluster.hpp"
#include "tools/simulate/station.hpp"

namespace gossamer {
class Bootstrap;
}

/// Runs the library's real calls on thousands of simulated ranks, in one thread and in virtual time:
///
///     World world({.ranks = 256});
///     world.run([](Rank& rank) {
///       const Comm comm = rank.connect("topology=hypercube");
///       check(goss_barrier(comm.get()));
///     });
namespace gossamer::simulation {

class Rank;

/// The ranks of a simulated cluster. Only one world may exist at a time, and no other thread may use the library
/// meanwhile. See VirtualTime.
class World {
 public:
  explicit World(const Cluster& cluster);
  ~World();
  World(World&&) = delete;

  /// Runs `program` on each rank, and may be called once. When all ranks have ended, throws the first exception of any
  /// rank. Ranks take turns only where they wait. So a rank must not poll, and must not wait with a lock that other
  /// ranks need.
  ///
  /// `watch` is called about ten times in a real second. If it throws, so does run(), and the ranks' memory is leaked.
  void run(FunctionRef<void(Rank&)> program, FunctionRef<void()> watch = {});
  [[nodiscard]] const Counts& counts(int rank) const noexcept;

 private:
  friend class Rank;
  struct Parts;

  std::unique_ptr<Parts> parts_;
};

struct DestroyComm {
  void operator()(goss_comm* comm) const noexcept { goss_comm_destroy(comm); }
};
using Comm = std::unique_ptr<goss_comm, DestroyComm>;

/// Throws the error of the last call of the C API, unless that call has succeeded.
void check(goss_status status);

/// One rank of a world. Only that rank's program may use it.
class Rank {
 public:
  Rank(World& world, int number);
  ~Rank();
  Rank(Rank&&) = delete;

  [[nodiscard]] int number() const noexcept { return number_; }
  /// Makes a communicator as goss_comm_create does, but with progress=polling and threads=1. Collective.
  [[nodiscard]] Comm connect(std::string_view config);
  /// The bootstrap has the carrier of the simulated network.
  [[nodiscard]] Bootstrap& bootstrap() noexcept { return *bootstrap_; }

  /// The virtual seconds since the start.
  [[nodiscard]] double now() const noexcept;
  /// Lets virtual time pass. The rank's calls make no progress meanwhile.
  void compute(double seconds);
  /// All ranks return at the instant in which the last rank has come.
  void barrier();
  /// See Network::set_rate().
  void set_link_rate(double bytes_per_second) noexcept;

  [[nodiscard]] Station& station() noexcept;
  [[nodiscard]] const Counts& counts() noexcept { return station().counts; }

 private:
  World::Parts& world_;
  int number_;
  std::unique_ptr<Bootstrap> bootstrap_;
};

}  // namespace gossamer::simulation
