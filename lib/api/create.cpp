// How a goss_comm begins and ends.
#include <algorithm>
#include <cstdlib>
#include <cstring>

#include "base/descriptors.hpp"
#include "base/text.hpp"
#include "lib/api/guard.hpp"
#include "lib/bootstrap/all_or_none.hpp"
#include "lib/collectives/record_merge.hpp"
#include "lib/communicator/report/final_report.hpp"
#include "lib/communicator/steps/steps.hpp"
#include "lib/config/slips.hpp"
#include "lib/team/mpi_choice.hpp"
#include "lib/team/team_builder.hpp"
#include "transport/mpi/packets.hpp"

using namespace gossamer;

namespace {

WaitLines wait_lines(std::string_view config) {
  try {
    const Config whole = Config::parse(config);
    return {whole.log, whole.timeout_seconds};
  } catch (const Error&) {
    const EnvBootstrapOptions defaults;  // They do until build_team() throws the error again, on all ranks.
    return {defaults.log, defaults.timeout_seconds};
  }
}

/// Also works for an invalid configuration: its rank must still meet the others, so that all ranks report the mistake.
EnvBootstrapOptions bootstrap_options(std::string_view config) {
  EnvBootstrapOptions options;
  options.job = Config::value_of("job", config);
  options.port = Config::value_of("port", config);
  options.way = Config::value_of("bootstrap", config);
  options.secret_file = Config::value_of("secret_file", config);
  const WaitLines lines = wait_lines(config);
  options.timeout_seconds = lines.timeout_seconds;
  options.log = lines.log;
  return options;
}

std::unique_ptr<Communicator> make_communicator(Bootstrap& bootstrap, std::string_view config,
                                                const MpiChoice& mpi = {}) {
  return std::make_unique<Communicator>(
      build_team(bootstrap, [&] { return mpi.configuration(config, bootstrap.rank()); }));
}

bool shrinks(std::string_view config) {
  return Config::value_of("on_failure", config) == "shrink";
}

JobIdentity job_of(std::string_view config) {
  return JobIdentity::of_environment(Config::value_of("job", config), Config::value_of("port", config));
}

void add_steps(goss_comm& comm, std::string_view text, const JobIdentity& job,
               std::unique_ptr<group::Attendance> attendance, const MpiChoice& mpi = {}) {
  const Config config = mpi.configuration(text, -1);
  expect_allowed(Refused::communicator, {config});
  comm.steps = std::make_unique<Steps>(comm.communicator, comm.array_lists, config, job, std::move(attendance));
}

/// With all ranks of the bootstrap. `comm` has steps if the ranks have looked for a living group already.
void found_group(goss_comm& comm, Bootstrap& bootstrap, std::string_view config, const JobIdentity& job,
                 const MpiChoice& mpi = {}) {
  expect_same_configuration(bootstrap, [&] { return mpi.configuration(config, bootstrap.rank()); });
  const bool has_looked = comm.steps != nullptr;
  // Some ranks may be in more groups than others.
  const std::size_t number = std::ranges::max(all_or_none<std::size_t>(bootstrap, [&](std::size_t& mine) {
    mine = has_looked ? comm.steps->group_number() : group::Attendance(job.family, false).number();
  }));
  all_or_none(bootstrap, [&] {
    if (has_looked && comm.steps->group_number() == number) return;
    add_steps(comm, config, job, std::make_unique<group::Attendance>(job.family, has_looked, number), mpi);
    if (!has_looked && bootstrap.rank() == 0) comm.steps->discovery().expect_no_group(bootstrap.size());
  });
  bootstrap.revocation = std::make_shared<Revocation>();
  bootstrap.listener = comm.steps->listener();
  comm.communicator = make_communicator(bootstrap, config, mpi);
  comm.steps->found(bootstrap);
}

/// The other ranks of this process's run; null if a living group has been found instead. A process that is started
/// again has the environment of a founder. So all ranks look for their group before they meet, and while they wait.
std::unique_ptr<Bootstrap> meet_founders(group::Discovery& discovery, EnvBootstrapOptions options, int ranks) {
  if (discovery.finds_group() || (ranks == 1 && discovery.finds_finished_group())) return nullptr;
  options.is_called_off = [&discovery] { return discovery.has_found_group(); };
  try {
    return env_bootstrap(options);
  } catch (const Error& error) {
    if (error.status() != Status::timeout) throw;
    if (discovery.finds_group_at_last()) return nullptr;
    fail(Status::timeout, error.what(), discovery.remark());
  }
}

void join_or_found(goss_comm& comm, std::string_view config) {
  const EnvBootstrapOptions options = bootstrap_options(config);
  const bool is_rank = is_founder_by_environment();
  JobIdentity job = job_of(config);
  if (is_rank && !job.is_named) job.narrow_run(name_in_launcher_store(options));
  add_steps(comm, config, job, std::make_unique<group::Attendance>(job.family, is_rank));
  group::Discovery discovery = comm.steps->discovery();
  if (!is_rank) discovery.await_group();
  const std::unique_ptr<Bootstrap> founders = is_rank ? meet_founders(discovery, options, job.ranks) : nullptr;
  if (!founders) return comm.steps->join();
  found_group(comm, *founders, config, job);
  check_launcher(comm.communicator->team(), false);
}

/// The ranks' descriptions are much alike, so only that of rank 0 counts as information.
void log_description(const goss_comm& comm) {
  const Team& team = comm.communicator->team();
  if (!team.log.on(goss_comm_rank(&comm) == 0 ? LogLevel::info : LogLevel::debug)) return;
  const std::string text = team.describe();
  for (const std::string_view line : split(text, '\n')) team.log.info(line);
}

/// Only rank 0 warns of commas and idle keys, since the ranks have the same keys and make the same calls.
void complete(goss_comm& comm, std::string_view text, bool by_environment) {
  comm.communicator->log_in(comm.steps.get());
  log_description(comm);
  Config config = comm.communicator->team().config;
  // Many ranks take shortcuts even if they are threads, and so do coarse codecs.
  if (merges_records(comm.communicator->team().owners.size()) || config.wants_few_hops())
    config.changed.erase("shortcuts");
  const int rank = comm.communicator->team().rank;
  const Log log(rank, rank == 0 ? config.log : LogLevel::error);
  warn_of_commas(config, text, log);
  check_place_of_report(config.report, log);
  comm.idle_keys = std::make_unique<IdleKeys>(config, by_environment, log);
}

/// Ranks that have met agree on who warns of misspelt variables. But such a variable may keep them from meeting. So a
/// process that no launcher has started, and that has a terminal of its own, warns at once, and others when they fail.
void meet_by_environment(goss_comm& comm, std::string_view config) {
  const Log log(-1, Config::value_of("log", config) == "error" ? LogLevel::error : LogLevel::warn);
  const auto of_launchers = {"LOCAL_RANK", "OMPI_COMM_WORLD_RANK", "PMI_RANK", "PMIX_RANK", "SLURM_PROCID"};
  if (std::ranges::none_of(of_launchers, [](const char* name) { return std::getenv(name) != nullptr; }))
    warn_of_misspelt_variables(log);
  try {
    if (shrinks(config)) return join_or_found(comm, config);
    comm.communicator = make_communicator(*env_bootstrap(bootstrap_options(config)), config);
  } catch (const Error&) {
    warn_of_misspelt_variables(log);
    throw;
  }
  check_launcher(comm.communicator->team(), false);
}

goss_comm* create_among(Bootstrap& ranks, std::string_view config, const MpiChoice& mpi) {
  auto made = std::make_unique<goss_comm>();
  if (shrinks(config)) {
    found_group(*made, ranks, config, job_of(config), mpi);
  } else {
    made->communicator = make_communicator(ranks, config, mpi);
  }
  complete(*made, config, false);
  return made.release();
}

/// The fields beyond `struct_size` count as zeros.
goss_messages checked_table(const goss_messages& given) {
  if (given.struct_size < offsetof(goss_messages, progress)) {
    fail(Status::argument, "messages has struct_size ", given.struct_size, ": set it to sizeof(goss_messages)");
  }
  goss_messages messages{};
  std::memcpy(&messages, &given, std::min(given.struct_size, sizeof messages));
  if (messages.request_bytes == 0) fail(Status::argument, "messages has request_bytes 0: set it to a request's size");
  if (messages.open == nullptr || messages.isend == nullptr || messages.irecv == nullptr || messages.any == nullptr ||
      messages.cancel == nullptr || messages.close == nullptr) {
    fail(Status::argument, "a function of messages is NULL: set open, isend, irecv, any, cancel and close");
  }
  return messages;
}

}  // namespace

goss_comm::goss_comm() = default;
goss_comm::~goss_comm() = default;

goss_status goss_comm_create(const goss_bootstrap* bootstrap, const char* config, goss_comm** comm) {
  return guard([&] {
    required(comm, "comm");
    reserve_standard_descriptors();
    const std::unique_ptr<Bootstrap> ranks =
        callback_bootstrap(required(bootstrap, "bootstrap"), wait_lines(text_of(config)));
    *comm = create_among(*ranks, text_of(config), MpiChoice(*ranks));
  });
}

goss_status goss_comm_create_over(const goss_bootstrap* bootstrap, const goss_messages* messages, const char* config,
                                  goss_comm** comm) {
  return guard([&] {
    required(comm, "comm");
    reserve_standard_descriptors();
    const goss_messages table = checked_table(required(messages, "messages"));
    const std::unique_ptr<Bootstrap> ranks =
        callback_bootstrap(required(bootstrap, "bootstrap"), wait_lines(text_of(config)),
                           [&table](int code) { return mpi::error_text(table, code); });
    const MpiChoice mpi(*ranks, table, text_of(config), [] { return mpi_reason_of_host(); });
    *comm = create_among(*ranks, text_of(config), mpi);
  });
}

goss_status goss_comm_create_env(const char* config, goss_comm** comm) {
  return guard([&] {
    required(comm, "comm");
    reserve_standard_descriptors();
    auto made = std::make_unique<goss_comm>();
    meet_by_environment(*made, text_of(config));
    complete(*made, text_of(config), true);
    *comm = made.release();
  });
}

void goss_comm_destroy(goss_comm* comm) {
  if (comm == nullptr || comm->communicator->is_of_parent()) return;
  while (!comm->pools.empty()) comm->pools.pop_back();
  comm->streams.release_all();
  const bool is_member = goss_comm_rank(comm) >= 0;
  if (comm->steps) comm->steps->leave();  // The other members must not wait while this member waits for their figures.
  if (is_member) write_final_report(*comm->communicator);
  delete comm;
}
