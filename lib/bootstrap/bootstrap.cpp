#include "lib/bootstrap/bootstrap.hpp"

#include <string_view>

#include "base/number.hpp"
#include "base/philox.hpp"
#include "lib/bootstrap/launcher_store.hpp"
#include "lib/bootstrap/reminder.hpp"
#include "lib/bootstrap/rendezvous.hpp"
#include "lib/bootstrap/secret_file.hpp"
#include "lib/bootstrap/speakers.hpp"

namespace gossamer {
namespace {

class CallbackBootstrap final : public Bootstrap {
 public:
  CallbackBootstrap(const goss_bootstrap& callback, WaitLines lines, std::function<std::string(int)> explain)
      : callback_(callback), lines_(lines), explain_(std::move(explain)) {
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
    const Reminder reminder(
        log_of_waits(Log(rank(), lines_.log), rank(), size()), lines_.timeout_seconds,
        sentence("all ", size(),
                 " ranks to make the communicator, in the program's own all-gather, such as that of MPI ",
                 "or torch.distributed. The timeout does not end this wait"));
    const int result = callback_.allgather(callback_.context, mine.data(), all.data(), mine.size());
    if (result != 0)
      fail(Status::system, "the bootstrap's allgather returned ", result, " instead of 0",
           explain_ ? ": " + explain_(result) : "");
    return all;
  }

 private:
  goss_bootstrap callback_;
  WaitLines lines_;
  std::function<std::string(int)> explain_;
};

int integer(std::string_view name, std::string_view text, int low, int high) {
  const auto value = parse_number<int>(text);
  if (!value || *value < low || *value > high) {
    fail(Status::argument, name, "=", text, " is not an integer from ", low, " to ", high);
  }
  return *value;
}

std::string_view required_value(const char* name, std::string_view meaning, int size) {
  const std::string_view value = variable_value(name);
  if (value.empty()) {
    fail(Status::argument, name, " is not set in the environment; ", size, " ranks need it to find ", meaning);
  }
  return value;
}

std::uint16_t port_in(std::string_view name, std::string_view text) {
  constexpr int kLastPort = 65535;
  return static_cast<std::uint16_t>(integer(name, text, 1, kLastPort));
}

class SingleBootstrap final : public Bootstrap {
 public:
  [[nodiscard]] int rank() const noexcept override { return 0; }
  [[nodiscard]] int size() const noexcept override { return 1; }
  std::vector<std::byte> allgather(Bytes mine) override { return {mine.begin(), mine.end()}; }
};

bool names_way(const EnvBootstrapOptions& options) {
  return options.way == "tcp" || options.way == "pmix" || options.way == "pmi";
}

/// How the ranks are to meet. Who sets RANK or MASTER_ADDR wants TCP.
std::string_view way_of(const Launcher& launcher, const EnvBootstrapOptions& options) {
  if (names_way(options)) return options.way;
  if (launcher.is_by_hand() || !variable_value("MASTER_ADDR").empty()) return "tcp";
  if (!variable_value("PMIX_NAMESPACE").empty()) return "pmix";
  return variable_value("PMI_FD").empty() ? "tcp" : "pmi";
}

/// Whether the ranks find each other though nobody says where: their launcher has started all of them on this host, and
/// has a name for what it has started, which no other job on the host has.
bool need_no_address(const Launcher& launcher, int size) {
  return variable_value("MASTER_ADDR").empty() && variable_value(launcher.here) == std::to_string(size) &&
         !variable_value(launcher.job.front()).empty();
}

/// Whether a single agent of torchrun has started all ranks. It tells them its host's name all the same.
bool has_one_torchrun(int size) {
  return !variable_value("TORCHELASTIC_RUN_ID").empty() && variable_value("LOCAL_WORLD_SIZE") == std::to_string(size);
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
  const JobIdentity job = JobIdentity::of_environment(options.job, options.port);
  rendezvous.job = job.name;
  const bool is_here = need_no_address(launcher, size);
  rendezvous.address =
      is_here || has_one_torchrun(size) ? "127.0.0.1" : required_value("MASTER_ADDR", "rank 0's host", size);
  if (!options.port.empty()) {
    rendezvous.ports = {port_in("port", options.port)};
  } else if (is_here) {
    derive_ports(rendezvous, job.launch);
  } else {
    const std::string_view port = required_value("MASTER_PORT", "rank 0's port", size);
    rendezvous.ports = {port_in("MASTER_PORT", port)};
    if (variable_value("TORCHELASTIC_USE_AGENT_STORE") == "True") {
      // torchrun's agent listens there itself, for the store of torch.distributed, and another job's on the next port.
      rendezvous.ports.clear();
      derive_ports(rendezvous, port);
    }
  }
  return rendezvous;
}

}  // namespace

std::unique_ptr<Bootstrap> callback_bootstrap(const goss_bootstrap& callback, WaitLines lines,
                                              std::function<std::string(int)> explain) {
  return std::make_unique<CallbackBootstrap>(callback, lines, std::move(explain));
}

std::string name_in_launcher_store(const EnvBootstrapOptions& options) {
  try {
    return way_of(Launcher::of_environment(), options) == "pmi" ? pmi_store_name() : "";
  } catch (const Error&) {
    return "";  // env_bootstrap() reports it, or meets without the launcher
  }
}

std::unique_ptr<Bootstrap> env_bootstrap(const EnvBootstrapOptions& options) {
  constexpr int kMostRanks = 1 << 22;
  const Launcher& launcher = Launcher::of_environment();
  const int size = integer(launcher.size, variable_value(launcher.size), 1, kMostRanks);
  const int rank = integer(launcher.rank, variable_value(launcher.rank), 0, size - 1);
  if (size == 1) return std::make_unique<SingleBootstrap>();
  const Log log(rank, options.log);
  const std::string_view way = way_of(launcher, options);
  if (way != "tcp") {
    try {
      const LongWait wait(log_of_waits(log, rank, size), options.timeout_seconds);
      return store_bootstrap((way == "pmix" ? pmix_store : pmi_store)(options.timeout_seconds, wait));
    } catch (const Error& error) {
      if (names_way(options) || error.status() != Status::unsupported || !need_no_address(launcher, size)) throw;
      log.debug("the ranks meet without their launcher: ", error.what());
    }
  }
  Rendezvous rendezvous = rendezvous_of(launcher, size, options);
  rendezvous.rank = rank;
  rendezvous.size = size;
  rendezvous.timeout_seconds = options.timeout_seconds;
  rendezvous.secret = stored_secret(options.secret_file);
  rendezvous.is_called_off = options.is_called_off;
  return rank == 0 ? root_rendezvous(rendezvous, log) : member_rendezvous(rendezvous, log);
}

}  // namespace gossamer
