#include "lib/membership/bootstrap.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdlib>
#include <optional>
#include <string>
#include <string_view>

#include "base/number.hpp"
#include "base/philox.hpp"
#include "lib/membership/launcher_store.hpp"
#include "lib/membership/rendezvous.hpp"

namespace gossamer {
namespace {

class CallbackBootstrap final : public Bootstrap {
 public:
  explicit CallbackBootstrap(const goss_bootstrap& callback) : callback_(callback) {
    if (callback.size < 1 || callback.rank < 0 || callback.rank >= callback.size) {
      fail(Status::argument, "bootstrap says rank ", callback.rank, " of ", callback.size,
           "; size is at least 1 and rank is from 0 to size - 1");
    }
    if (callback.allgather == nullptr) fail(Status::argument, "bootstrap has no allgather function (it is NULL)");
  }
  [[nodiscard]] int rank() const noexcept override { return callback_.rank; }
  [[nodiscard]] int size() const noexcept override { return callback_.size; }

  std::vector<std::byte> allgather(Bytes mine) override {
    std::vector<std::byte> all(mine.size() * static_cast<std::size_t>(callback_.size));
    const int result = callback_.allgather(callback_.context, mine.data(), all.data(), mine.size());
    if (result != 0) fail(Status::system, "the bootstrap's allgather returned ", result, " instead of 0");
    return all;
  }

 private:
  goss_bootstrap callback_;
};

/// The variables by which a launcher tells a process its rank and its job.
struct Launcher {
  const char* rank = nullptr;
  const char* size = nullptr;
  std::array<const char*, 3> job = {};  ///< the first of them that is set is the job's name
  const char* step = nullptr;           ///< tells apart the programs that one job starts
  const char* here = nullptr;           ///< equal to the number of ranks if all of them are on this host
};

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

/// Empty if the variable is not set.
std::string_view value_of(const char* variable) {
  const char* value = variable == nullptr ? nullptr : std::getenv(variable);
  return value == nullptr ? "" : value;
}

int integer(std::string_view name, std::string_view text, int low, int high) {
  const auto value = parse_number<int>(text);
  if (!value || *value < low || *value > high) {
    fail(Status::argument, name, "=", text, " is not an integer from ", low, " to ", high);
  }
  return *value;
}

const Launcher& find_launcher() {
  const auto is_set = [](const char* name) { return std::getenv(name) != nullptr; };
  for (const Launcher& each : kLaunchers) {
    if (is_set(each.rank) && is_set(each.size)) return each;
  }
  for (const Launcher& each : kLaunchers) {
    if (is_set(each.rank)) fail(Status::argument, each.rank, " is set in the environment, but not ", each.size);
    if (is_set(each.size)) fail(Status::argument, each.size, " is set in the environment, but not ", each.rank);
  }
  fail(Status::argument,
       "the environment does not say which rank this is: set RANK, WORLD_SIZE, MASTER_ADDR and MASTER_PORT, or start "
       "with a launcher that sets PMI_*, OMPI_COMM_WORLD_* or SLURM_*");
}

std::string_view required_value(const char* name, std::string_view meaning, int size) {
  const std::string_view value = value_of(name);
  if (value.empty()) {
    fail(Status::argument, name, " is not set in the environment; ", size, " ranks need it to find ", meaning);
  }
  return value;
}

std::uint16_t port_in(std::string_view name, std::string_view text) {
  constexpr int kLastPort = 65535;
  return static_cast<std::uint16_t>(integer(name, text, 1, kLastPort));
}

/// `user`: whose job it is; nothing: a name that the user chose holds for ranks under several user ids.
JobIdentity identity_of(const std::string& name, std::optional<std::uint32_t> user, std::string_view source) {
  std::uint64_t id = fnv1a(name.data(), name.size());
  if (!user) return {id, sentence("job ", name, " (", source, ")")};
  id = fnv1a(reinterpret_cast<const char*>(&*user), sizeof *user, id);
  if (name.empty()) return {id, sentence("a job of user ", *user, " without a name (GOSSAMER_JOB is not set)")};
  return {id, sentence("job ", name, " of user ", *user, " (", source, ")")};
}

/// What the launcher calls the job; empty if it has no name. `source`: the variable that says so.
std::string name_of_job(const Launcher& launcher, std::string_view& source) {
  for (const char* variable : launcher.job) {
    const std::string_view name = value_of(variable);
    if (name.empty() || name == "none") continue;  // "none" is torchrun's default
    const std::string_view step = value_of(launcher.step);
    source = variable;
    return sentence(name, step.empty() ? "" : ".", step);
  }
  return "";
}

class SingleBootstrap final : public Bootstrap {
 public:
  [[nodiscard]] int rank() const noexcept override { return 0; }
  [[nodiscard]] int size() const noexcept override { return 1; }
  std::vector<std::byte> allgather(Bytes mine) override { return {mine.begin(), mine.end()}; }
};

class StoreBootstrap final : public Bootstrap {
 public:
  explicit StoreBootstrap(std::unique_ptr<LauncherStore> store) : store_(std::move(store)) {}
  [[nodiscard]] int rank() const noexcept override { return store_->rank(); }
  [[nodiscard]] int size() const noexcept override { return store_->size(); }

  std::vector<std::byte> allgather(Bytes mine) override {
    static std::atomic<unsigned> gathered{0};  // by this process: a key can be used only once
    const std::string key = sentence("gossamer.", gathered++);
    store_->put(key, mine);
    store_->fence();
    std::vector<std::byte> all;
    for (int other = 0; other < size(); ++other) {
      const std::vector<std::byte> theirs = store_->get(other, key, mine.size());
      all.insert(all.end(), theirs.begin(), theirs.end());
    }
    return all;
  }

 private:
  std::unique_ptr<LauncherStore> store_;
};

/// How the ranks of this environment are to meet. Who sets RANK or MASTER_ADDR wants TCP.
std::string_view way_of_environment(const Launcher& launcher) {
  if (launcher.rank == kLaunchers.front().rank || !value_of("MASTER_ADDR").empty()) return "tcp";
  if (!value_of("PMIX_NAMESPACE").empty()) return "pmix";
  return value_of("PMI_FD").empty() ? "tcp" : "pmi";
}

/// Whether the ranks find each other though nobody says where: their launcher has started all of them on this host, and
/// has a name for what it has started, which no other job on the host has.
bool need_no_address(const Launcher& launcher, int size) {
  return value_of("MASTER_ADDR").empty() && value_of(launcher.here) == std::to_string(size) &&
         !value_of(launcher.job.front()).empty();
}

/// Lets rank 0 choose its port where nobody has named one. `seed` differs between the jobs of a host, which so have
/// other ports. Linux gives ports of this range to all programs: nobody counts on one of them, but any may be taken.
void derive_ports(Rendezvous& rendezvous, std::string_view seed) {
  constexpr std::uint64_t kFirst = 32768;
  constexpr std::uint64_t kLast = 60999;
  constexpr std::size_t kMost = 4;
  std::uint64_t hash = 0;
  while (rendezvous.ports.size() < kMost) {
    hash = fnv1a(seed.data(), seed.size(), hash + 1);
    rendezvous.ports.push_back(static_cast<std::uint16_t>(kFirst + hash % (kLast - kFirst + 1)));
  }
  rendezvous.job.id = fnv1a(seed.data(), seed.size(), rendezvous.job.id);
}

Rendezvous rendezvous_of(const Launcher& launcher, int size, const EnvBootstrapOptions& options) {
  Rendezvous rendezvous;
  std::string_view source;
  const std::string name = name_of_job(launcher, source);
  rendezvous.job = options.job.empty() ? identity_of(name, getuid(), source)
                                       : identity_of(options.job, std::nullopt, "GOSSAMER_JOB or job=");
  const bool is_here = need_no_address(launcher, size);
  rendezvous.address = is_here ? "127.0.0.1" : required_value("MASTER_ADDR", "rank 0's host", size);
  if (!options.port.empty()) {
    rendezvous.ports = {port_in("port", options.port)};
  } else if (is_here) {
    derive_ports(rendezvous, name);
  } else {
    const std::string_view port = required_value("MASTER_PORT", "rank 0's port", size);
    rendezvous.ports = {port_in("MASTER_PORT", port)};
    if (value_of("TORCHELASTIC_USE_AGENT_STORE") == "True") {
      // torchrun's agent listens there itself, for the store of torch.distributed, and another job's on the next port.
      rendezvous.ports.clear();
      derive_ports(rendezvous, port);
    }
  }
  return rendezvous;
}

}  // namespace

std::unique_ptr<Bootstrap> callback_bootstrap(const goss_bootstrap& callback) {
  return std::make_unique<CallbackBootstrap>(callback);
}

bool is_founder_by_environment() {
  const auto* const launcher =
      std::ranges::find_if(kLaunchers, [](const Launcher& each) { return std::getenv(each.rank) != nullptr; });
  return launcher != kLaunchers.end() && (launcher == kLaunchers.begin() || value_of(launcher->size) != "1");
}

std::unique_ptr<Bootstrap> env_bootstrap(const EnvBootstrapOptions& options) {
  constexpr int kMostRanks = 1 << 24;
  const Launcher& launcher = find_launcher();
  const int size = integer(launcher.size, value_of(launcher.size), 1, kMostRanks);
  const int rank = integer(launcher.rank, value_of(launcher.rank), 0, size - 1);
  if (size == 1) return std::make_unique<SingleBootstrap>();
  const Log log(rank, options.log);
  const bool is_chosen = options.way == "tcp" || options.way == "pmix" || options.way == "pmi";
  const std::string_view way = is_chosen ? options.way : way_of_environment(launcher);
  if (way != "tcp") {
    try {
      return std::make_unique<StoreBootstrap>(way == "pmix" ? pmix_store(options.timeout_seconds)
                                                            : pmi_store(options.timeout_seconds));
    } catch (const Error& error) {
      if (is_chosen || error.status() != Status::unsupported || !need_no_address(launcher, size)) throw;
      log.debug("the ranks meet without their launcher: ", error.what());
    }
  }
  Rendezvous rendezvous = rendezvous_of(launcher, size, options);
  rendezvous.rank = rank;
  rendezvous.size = size;
  rendezvous.timeout_seconds = options.timeout_seconds;
  rendezvous.secret = options.secret;
  return rank == 0 ? root_rendezvous(rendezvous, log) : member_rendezvous(rendezvous, log);
}

}  // namespace gossamer
