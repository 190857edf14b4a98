#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/function_ref.hpp"
#include "gossamer/gossamer.h"
#include "lib/bootstrap/bootstrap.hpp"
#include "lib/config/config.hpp"

namespace gossamer {

/// Why a rank wants its messages to go by the caller's MPI. Of the ranks' reasons the last in this list is named.
enum class MpiReason : std::uint8_t { none, no_ucx, omni_path, efa, slingshot, named };

/// The reason that this process and its host give `transport=auto`. `system` is where the kernel shows its devices.
MpiReason mpi_reason_of_host(const std::string& system = "/sys");

/// Whether the messages of a communicator go by the caller's MPI, and what follows for the configuration.
class MpiChoice {
 public:
  /// The choice of ranks that have met by the environment, and so offer no MPI.
  MpiChoice() = default;
  /// The choice of a rank that offers no MPI, while other ranks of its job may. Collective and blocking.
  explicit MpiChoice(Bootstrap& bootstrap);
  /// Lets the ranks agree, and sets the bootstrap's carrier if they take MPI. Collective and blocking. Throws on
  /// all ranks or on none: `argument` for a mistake in `config`, and `system` if MPI fails. `of_host` may load UCX, and
  /// is called only if its answer matters.
  MpiChoice(Bootstrap& bootstrap, const goss_messages& messages, std::string_view config,
            FunctionRef<MpiReason()> of_host);

  /// Parses the configuration, and leaves out the threads that MPI does not allow.
  /// Throws `argument` as Config::parse() does, and for transport=mpi if the caller offers no MPI.
  [[nodiscard]] Config configuration(std::string_view text, int rank) const;

 private:
  bool is_offered_ = false;
  bool forbids_own_threads_ = false;  // on this rank
  std::optional<int> first_without_threads_;
  std::string_view way_to_mpi_;  // It is empty unless a rank that offers MPI has refused it.
  IdleHook idle_hook_;
};

}  // namespace gossamer
