// How a goss_comm begins and ends.
#include "lib/api/guard.hpp"
#include "lib/communicator/steps/steps.hpp"
#include "lib/membership/all_or_none.hpp"

using namespace gossamer;

namespace {

/// Also works for an invalid configuration: its rank must still meet the others, so that all ranks report the mistake.
EnvBootstrapOptions bootstrap_options(std::string_view config) {
  EnvBootstrapOptions options;
  options.job = Config::value_of("job", config);
  options.port = Config::value_of("port", config);
  options.way = Config::value_of("bootstrap", config);
  options.secret = Secret::read(Config::value_of("secret_file", config));
  try {
    const Config whole = Config::parse(config);
    options.timeout_seconds = whole.timeout_seconds;
    options.log = whole.log;
  } catch (const Error&) {
    // Communicator::create() throws it again on all ranks. The defaults do until then.
  }
  return options;
}

bool shrinks(std::string_view config) {
  return Config::value_of("on_failure", config) == "shrink";
}

void add_steps(goss_comm& comm, std::string_view text) {
  const Config config = Config::parse(text);
  Steps::expect_changeable(config);
  comm.steps = std::make_unique<Steps>(comm.communicator, config, Config::value_of("job", text));
}

/// With all ranks of the bootstrap.
void create(goss_comm& comm, Bootstrap& bootstrap, std::string_view config) {
  if (shrinks(config)) bootstrap.alarm = std::make_shared<Alarm>();
  comm.communicator = Communicator::create(bootstrap, config);
  if (!bootstrap.alarm) return;
  all_or_none(bootstrap, [&] {
    if (!comm.steps) add_steps(comm, config);
  });
  comm.steps->found(bootstrap);
}

/// A process that is started again has the environment of a founder. So all look for the group first, and once more if
/// the other founders do not come.
void join_or_found(goss_comm& comm, std::string_view config) {
  add_steps(comm, config);
  if (comm.steps->finds_group(!is_founder_by_environment())) return;
  std::unique_ptr<Bootstrap> founders;
  try {
    founders = env_bootstrap(bootstrap_options(config));
  } catch (const Error& error) {
    if (error.status() == Status::timeout && comm.steps->finds_group(false)) return;
    throw;
  }
  create(comm, *founders, config);
  comm.communicator->check_launcher(false);
}

}  // namespace

goss_comm::goss_comm() = default;
goss_comm::~goss_comm() = default;

goss_status goss_comm_create(const goss_bootstrap* bootstrap, const char* config, goss_comm** comm) {
  return guard([&] {
    required(comm, "comm");
    auto made = std::make_unique<goss_comm>();
    create(*made, *callback_bootstrap(required(bootstrap, "bootstrap")), text_of(config));
    *comm = made.release();
  });
}

goss_status goss_comm_create_env(const char* config, goss_comm** comm) {
  return guard([&] {
    required(comm, "comm");
    auto made = std::make_unique<goss_comm>();
    if (shrinks(text_of(config))) {
      join_or_found(*made, text_of(config));
    } else {
      create(*made, *env_bootstrap(bootstrap_options(text_of(config))), text_of(config));
      made->communicator->check_launcher(false);
    }
    *comm = made.release();
  });
}

void goss_comm_destroy(goss_comm* comm) {
  if (comm != nullptr && !comm->communicator->is_of_parent()) delete comm;
}
