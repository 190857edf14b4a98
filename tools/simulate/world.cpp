#include "tools/simulate/world.hpp"

#include <exception>

#include "lib/api/guard.hpp"
#include "lib/team/team_builder.hpp"
#include "tools/simulate/meeting.hpp"

namespace gossamer::simulation {

struct World::Parts {
  explicit Parts(const Cluster& machine) : cluster(machine) {}

  const Cluster cluster;
  Scheduler scheduler{cluster};
  Fabric fabric{scheduler, cluster};
  Meeting meeting{fabric};
};

World::World(const Cluster& cluster) {
  if (VirtualTime::active() != nullptr) fail(Status::internal, "another simulated world exists");
  parts_ = std::make_unique<Parts>(cluster);
}

World::~World() = default;

void World::run(FunctionRef<void(Rank&)> program, FunctionRef<void()> watch) {
  std::exception_ptr first_error;
  const auto on_each_rank = [&](int number) {
    try {
      Rank rank(*this, number);
      program(rank);
    } catch (...) {
      if (!first_error) first_error = std::current_exception();
    }
    parts_->meeting.leave(number);
  };
  parts_->scheduler.run(on_each_rank, watch);
  if (first_error) std::rethrow_exception(first_error);
}

const Counts& World::counts(int rank) const noexcept {
  return parts_->fabric.station(rank).counts;
}

void check(goss_status status) {
  if (status != GOSS_OK) throw Error(static_cast<Status>(status), goss_last_error());
}

Rank::Rank(World& world, int number)
    : world_(*world.parts_), number_(number), bootstrap_(world_.meeting.make_bootstrap(number)) {}

Rank::~Rank() = default;

Comm Rank::connect(std::string_view config) {
  const auto without_threads = [config] {
    Config parsed = Config::parse(config);
    if (parsed.shrinks) fail(Status::unsupported, "on_failure=shrink cannot be simulated; leave the key out");
    parsed.progress_thread = false;
    parsed.threads = 1;
    return parsed;
  };
  auto comm = std::make_unique<goss_comm>();
  comm->communicator = std::make_unique<Communicator>(build_team(*bootstrap_, without_threads));
  const Config& made = comm->communicator->team().config;
  comm->idle_keys = std::make_unique<IdleKeys>(made, false, Log(number_, number_ == 0 ? made.log : LogLevel::error));
  return Comm(comm.release());
}

double Rank::now() const noexcept {
  return world_.scheduler.seconds();
}

void Rank::compute(double seconds) {
  world_.scheduler.suspend_until(now() + seconds);
}

void Rank::barrier() {
  world_.meeting.gather(number_, {}, 0);
}

void Rank::set_link_rate(double bytes_per_second) noexcept {
  world_.fabric.network.set_rate(number_, bytes_per_second);
}

Station& Rank::station() noexcept {
  return world_.fabric.station(number_);
}

}  // namespace gossamer::simulation
