#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

/// Which processes belong together, for the rendezvous and for the members of a group alike.
namespace gossamer {

/// The variables by which a launcher tells a process its rank and its job.
struct Launcher {
  const char* rank = nullptr;
  const char* size = nullptr;
  std::array<const char*, 3> job = {};  ///< the first of them that is set is the job's name
  const char* step = nullptr;           ///< tells apart the programs that one job starts
  const char* here = nullptr;           ///< equal to the number of ranks if all of them are on this host

  /// The first launcher whose variables for rank and size are both set. Throws `argument` if there is none.
  static const Launcher& of_environment();
  /// Whether this is RANK, which users and torchrun set.
  [[nodiscard]] bool is_by_hand() const noexcept { return std::string_view(rank) == "RANK"; }
};

/// The value of an environment variable; empty if it is not set, or `name` is null.
std::string_view variable_value(const char* name);

/// Whether the environment says which rank this is. A single rank counts only if RANK says so: srun and mpirun give one
/// to every process that they add to a job.
bool is_founder_by_environment();

/// What the ranks at a rendezvous compare.
struct JobName {
  std::uint64_t id = 0;  ///< equal on all ranks of a job; another one in other jobs, as far as the launcher names them
  std::string words;     ///< "job 4711 of user 1000 (SLURM_JOB_ID)"
};

/// Where this process belongs. A *run* is a set of ranks that meet at one rendezvous. A *family* is wider: all
/// processes that may come to be members of one group, such as the steps of a Slurm job.
struct JobIdentity {
  /// `name`, `port`: the keys job= and port=, which may be empty. Never throws for what the environment lacks.
  static JobIdentity of_environment(const std::string& name, const std::string& port);
  /// Makes `run` differ from that of processes which say another `part`.
  void narrow_run(std::string_view part);

  JobName name;
  std::string launch;        ///< what the launcher calls the run; empty if it has no name for it
  std::uint64_t run = 0;     ///< of user, `launch`, and the host and port of the rendezvous
  std::uint64_t family = 0;  ///< of job=; without that key of user, port, and the launcher's widest name
  bool is_named = false;     ///< by job=
  int ranks = 0;             ///< of the run; 0 if the environment does not say
  int port = 0;              ///< of the rendezvous: port=, or MASTER_PORT; 0 if neither is set
};

}  // namespace gossamer
