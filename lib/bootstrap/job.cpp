#include "lib/bootstrap/job.hpp"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>

#include "base/error.hpp"
#include "base/host_name.hpp"
#include "base/number.hpp"
#include "base/philox.hpp"

namespace gossamer {
namespace {

// RANK comes first, since users set it by hand to overrule the launcher. Ranks numbered by RANK may come from several
// Slurm steps or mpiruns, one for each node. So of its job variables the first is the one that spans most processes.
constexpr std::array<Launcher, 4> kLaunchers = {
    {{"RANK", "WORLD_SIZE", {"TORCHELASTIC_RUN_ID", "SLURM_JOB_ID", "PMIX_NAMESPACE"}},
     {"PMI_RANK", "PMI_SIZE", {"PMI_JOBID", "SLURM_JOB_ID", "PMIX_NAMESPACE"}, nullptr, "MPI_LOCALNRANKS"},
     {"OMPI_COMM_WORLD_RANK",
      "OMPI_COMM_WORLD_SIZE",
      {"PMIX_NAMESPACE", "SLURM_JOB_ID"},
      nullptr,
      "OMPI_COMM_WORLD_LOCAL_SIZE"},
     {"SLURM_PROCID", "SLURM_NTASKS", {"SLURM_JOB_ID"}, "SLURM_STEP_ID", "SLURM_STEP_TASKS_PER_NODE"}}};

bool is_in_environment(const char* name) {
  return std::getenv(name) != nullptr;
}

/// Null if no launcher has numbered this process.
const Launcher* numbering_launcher() {
  const auto* const found = std::ranges::find_if(
      kLaunchers, [](const Launcher& each) { return is_in_environment(each.rank) && is_in_environment(each.size); });
  return found == kLaunchers.end() ? nullptr : found;
}

/// The first of a launcher's variables that names a job; null if none does.
const char* naming_variable(const Launcher& launcher) {
  const auto* const found = std::ranges::find_if(launcher.job, [](const char* variable) {
    return !variable_value(variable).empty() && variable_value(variable) != "none";  // "none" is torchrun's default
  });
  return found == launcher.job.end() ? nullptr : *found;
}

/// The name that spans most processes, whichever launcher has numbered this one.
std::string_view widest_job_name() {
  for (const Launcher& each : kLaunchers) {
    if (const char* const variable = naming_variable(each)) return variable_value(variable);
  }
  return "";
}

std::uint64_t hash_of_name(std::string_view name) {
  return fnv1a(name.data(), name.size());
}

JobName name_of_launch(const std::string& launch, const char* variable) {
  const std::uint32_t user = getuid();
  const std::uint64_t id = fnv1a(reinterpret_cast<const char*>(&user), sizeof user, hash_of_name(launch));
  if (variable == nullptr) return {id, sentence("a job of user ", user, " without a name (GOSSAMER_JOB is not set)")};
  return {id, sentence("job ", launch, " of user ", user, " (", variable, ")")};
}

/// Runs on two hosts are two runs, even if both say "localhost", or are single ranks that need no address.
std::string rendezvous_host(const Launcher& launcher) {
  const std::string_view address = variable_value("MASTER_ADDR");
  const bool is_own = address == "localhost" || address.starts_with("127.") || address == "::1" ||
                      address == "0.0.0.0" || (address.empty() && launcher.is_by_hand());
  return is_own ? host_name() : std::string(address);
}

}  // namespace

std::string_view variable_value(const char* name) {
  const char* const value = name == nullptr ? nullptr : std::getenv(name);
  return value == nullptr ? "" : value;
}

const Launcher& Launcher::of_environment() {
  if (const Launcher* const launcher = numbering_launcher()) return *launcher;
  for (const Launcher& each : kLaunchers) {
    if (is_in_environment(each.rank)) {
      fail(Status::argument, each.rank, " is set in the environment, but not ", each.size);
    }
    if (is_in_environment(each.size)) {
      fail(Status::argument, each.size, " is set in the environment, but not ", each.rank);
    }
  }
  fail(Status::argument,
       "the environment does not say which rank this is: set RANK, WORLD_SIZE, MASTER_ADDR and MASTER_PORT, or start "
       "with a launcher that sets PMI_*, OMPI_COMM_WORLD_* or SLURM_*");
}

bool is_founder_by_environment() {
  const auto* const launcher =
      std::ranges::find_if(kLaunchers, [](const Launcher& each) { return is_in_environment(each.rank); });
  return launcher != kLaunchers.end() && (launcher->is_by_hand() || variable_value(launcher->size) != "1");
}

JobIdentity JobIdentity::of_environment(const std::string& name, const std::string& port) {
  const Launcher* const numbering = numbering_launcher();
  const Launcher& launcher = numbering != nullptr ? *numbering : kLaunchers.front();
  const char* const variable = naming_variable(launcher);
  const std::string_view step = variable == nullptr ? "" : variable_value(launcher.step);
  const std::string_view port_in_force = port.empty() ? variable_value("MASTER_PORT") : port;
  JobIdentity job;
  job.launch = sentence(variable_value(variable), step.empty() ? "" : ".", step);
  job.name = name_of_launch(job.launch, variable);
  job.run = job.name.id;
  job.narrow_run(sentence(numbering != nullptr ? rendezvous_host(launcher) : "", " ", port_in_force));
  job.family = hash_of_name(sentence(getuid(), " ", port_in_force, " ", widest_job_name()));
  job.ranks = numbering != nullptr ? parse_number<int>(variable_value(launcher.size)).value_or(0) : 0;
  job.port = parse_number<int>(port_in_force).value_or(0);
  job.is_named = !name.empty();
  if (job.is_named) {  // a name that the user chose holds for ranks under several user ids
    job.family = hash_of_name(name);
    job.name = {job.family, sentence("job ", name, " (GOSSAMER_JOB or job=)")};
  }
  return job;
}

void JobIdentity::narrow_run(std::string_view part) {
  run = fnv1a(part.data(), part.size(), run);
}

}  // namespace gossamer
