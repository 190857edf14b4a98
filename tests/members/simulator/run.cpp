#include "tests/members/simulator/run.hpp"

#include <cstdio>

#include "base/sentence.hpp"
#include "tests/members/simulator/socket.hpp"

namespace gossamer::faults {
namespace {

constexpr Time kLongestRecovery = 4 * Plan::kTimeout;

/// So many members of its view has a process reached, before it gave the vote up.
struct Votes {
  std::size_t left = 0;
  std::size_t all = 0;
};

std::optional<Votes> votes_in(const std::string& error) {
  Votes votes;
  if (std::sscanf(error.c_str(), "%zu of %zu ranks are left", &votes.left, &votes.all) != 2) return std::nullopt;
  return votes;
}

bool says(const FailedCall& failure, std::string_view words) {
  return failure.error.find(words) != std::string::npos;
}

}  // namespace

Run::Run(std::uint64_t seed)
    : plan_(seed),
      timeline_(~seed),
      config_(sentence("on_failure=shrink transport=tcp secret_file=none log=debug job=run meet=10.0.0.[1-",
                       plan_.hosts, "]:29600 timeout=", seconds_of(Plan::kTimeout), " ", plan_.job.keys)) {
  network_.buffer_bytes = plan_.buffer_bytes;
}

Run::Outcome Run::play() {
  for (std::size_t host = 0; host < plan_.founders; ++host) start(host, true);
  if (plan_.hits_founding)
    timeline_.after(timeline_.random.one_of<Time>({0ms, 620ms, 620ms}), [this] { plan_next_fault(); });
  std::function<void()> tick = [&] { timeline_.after(1s, [&] { tick(); }); };  // Time passes even if all threads hang.
  tick();
  while (!outcome_ && !broken_) {
    if (timeline_.now() > last_fault_ + kLongestRecovery) {
      throw BrokenPromise(
          sentence(is_ending_ ? "the processes have not ended " : "the processes do not train together ",
                   seconds_of(kLongestRecovery), " s after the last fault"));
    }
    timeline_.advance();
  }
  if (broken_) std::rethrow_exception(broken_);
  return *outcome_;
}

// ---- Processes -----------------------------------------------------------------------------------------------------

void Run::start(std::size_t host, bool has_rank) {
  if (places_[host].program != nullptr || !places_[host].has_power || is_ending_) return;
  Process& process = processes_.emplace_back(timeline_, network_.hosts[host], static_cast<int>(processes_.size()));
  Program& program = programs_.emplace_back(process, plan_.job, oracle_);
  places_[host].program = &program;
  places_[host].full_steps = 0;
  places_[host].step_ends.fill(Time::max());
  const std::string name = sentence("p", process.number, " on h", host);
  if (timeline_.now() > 0s) story_.tell(name + (has_rank ? " starts with the founder's variables" : " starts"));
  process.longest_wake = plan_.longest_wake;
  process.environment = {{"MASTER_ADDR", "10.0.0.1"}, {"MASTER_PORT", "29500"}};
  if (has_rank) process.environment.insert({{"RANK", sentence(host)}, {"WORLD_SIZE", sentence(plan_.founders)}});
  process.on_stderr = [this, name](std::string_view line) {
    if (line.find("the others go on without this rank") != std::string_view::npos) losses_.push_back(timeline_.now());
    std::string text = sentence(name, ": ", line.substr(0, line.size() - 1));
    if (line.find("] warn: ") != std::string_view::npos || line.find(" goes on with ") != std::string_view::npos)
      return story_.tell(std::move(text));
    story_.add_detail(std::move(text));
  };
  program.on_commit = [this, &program](std::uint64_t step, const Oracle::Result& result) {
    note_commit(program, step, result);
  };
  process.start_thread([this, &program] {
    try {
      note_end(program, program.run(config_));
    } catch (const BrokenPromise&) {
      broken_ = std::current_exception();
    }
  });
}

void Run::note_commit(const Program& program, std::uint64_t step, const Oracle::Result& result) {
  story_.add_detail(
      sentence("p", program.process.number, " ends step ", step, " as rank ", result.rank, " of ", result.size));
  Place& own = places_[program.process.host.number];
  own.step_ends = {timeline_.now(), own.step_ends.front()};
  if (!own.is_half_broken) last_commit_ = timeline_.now();
  if (step >= steps_) {
    if (declared_ended_) throw BrokenPromise("a process has been told that all members have ended, but they go on");
    steps_ = step + 1;
    step_before_ended_ = std::exchange(last_step_ended_, timeline_.now());
  }
  if (planned_ == 0 && !plan_.hits_founding) plan_next_fault();
  own.full_steps = is_calm() && result.size >= healthy_processes() ? own.full_steps + 1 : 0;
  const auto has_recovered = [](const Place& each) {
    return each.program == nullptr || each.is_half_broken || (each.full_steps >= 2 && !each.program->is_leaving);
  };
  if (!is_ending_ && own.full_steps > 0 && std::ranges::all_of(places_, has_recovered)) end_training(step);
}

/// No member is more than a step ahead. Only a flush shows whether models in fragments agree.
void Run::end_training(std::uint64_t step) {
  constexpr std::uint64_t kFlush = Program::kStepsPerFlush;
  const bool needs_flush = plan_.job.fragments > 1 || plan_.job.late > 0;
  is_ending_ = true;
  for (Program& program : programs_) program.last_step = needs_flush ? (step + 1 + kFlush) / kFlush * kFlush : step + 2;
}

void Run::note_end(Program& program, const std::optional<FailedCall>& failure) {
  Process& process = program.process;
  story_.tell(
      sentence("p", process.number, failure ? sentence(" fails in ", failure->name, ": ", failure->error) : " ends"));
  places_[process.host.number].program = nullptr;
  if (failure) judge(program, *failure);
  if (!failure && program.is_leaving) losses_.push_back(timeline_.now());
  timeline_.after(0s, [&process] { process.kill(); });
  if (outcome_ || healthy_processes() > 0) return;
  if (!is_ending_ && recent_losses() == 0) throw BrokenPromise("no process is left");
  outcome_ = is_ending_ ? Outcome::recovered : last_commit_ > 0s ? Outcome::too_few : Outcome::unfounded;
}

/// Throws unless the manual allows the failure.
void Run::judge(const Program& program, const FailedCall& failure) {
  const std::size_t host = program.process.host.number;
  const bool is_founder = std::cmp_less(program.process.number, plan_.founders);
  const bool is_of_network =
      failure.status == GOSS_ERR_PEER || failure.status == GOSS_ERR_TIMEOUT || failure.status == GOSS_ERR_SYSTEM;
  if (is_of_network && places_[host].is_half_broken) return;
  if (is_of_network && is_founder && has_hit_founding_ && !program.has_begun) {
    losses_.push_back(timeline_.now());
  } else if (says(failure, "all members have ended")) {
    declared_ended_ = true;
  } else if (lacks_quorum(places_[host], failure)) {
    outcome_ = Outcome::too_few;
  } else if (may_try_again(failure)) {
    timeline_.after(0s, [this, host] { start(host, false); });
  } else if (!cannot_join(failure)) {
    throw BrokenPromise(sentence("p", program.process.number, " has failed, although it could have gone on"));
  }
}

bool Run::stands_still() const noexcept {
  return timeline_.now() - last_commit_ > Plan::kTimeout / 2;
}

/// Earlier losses concern no view that still matters, unless a process has been left behind `since` then. A half-broken
/// host may have been a member all along.
std::size_t Run::recent_losses(Time since) const noexcept {
  const auto is_recent = [&](Time loss) { return loss >= std::min(since, step_before_ended_); };
  return static_cast<std::size_t>(std::ranges::count_if(losses_, is_recent) +
                                  std::ranges::count(places_, true, &Place::is_half_broken));
}

bool Run::has_only(std::initializer_list<Fault::Kind> kinds) const {
  return std::ranges::all_of(plan_.faults, [&](const Fault& each) { return std::ranges::count(kinds, each.kind) > 0; });
}

/// Departures alone end no group, and half of the members go on if kernels have proven the other deaths.
bool Run::lacks_quorum(const Place& place, const FailedCall& failure) const {
  using enum Fault::Kind;
  const std::optional<Votes> votes = votes_in(failure.error);
  if (!votes || !stands_still() || has_only({leave, join})) return false;
  const bool half_will_do = has_only({kill, leave}) && !plan_.hits_founding && !says(failure, "quorum=majority");
  return 2 * votes->left + (half_will_do ? 1 : 0) <= votes->all &&
         votes->all - votes->left <= recent_losses(std::ranges::min(place.step_ends));
}

/// A process that is not in a group yet gives a silent connection ten seconds, which is longer than Plan::kTimeout.
bool Run::may_try_again(const FailedCall& failure) const {
  const auto silences_connection = [](const Fault& each) {
    return each.kind == Fault::Kind::new_address || each.kind == Fault::Kind::forgotten_connection;
  };
  if (says(failure, "the members have let it in 2 times")) return true;
  return failure.name == "goss_comm_create_env" && failure.status == GOSS_ERR_TIMEOUT && !stands_still() &&
         timeline_.now() - last_fault_ < Plan::kTimeout + 3s && std::ranges::any_of(plan_.faults, silences_connection);
}

/// Whether the failure is that of a process outside the group, which no group can take.
bool Run::cannot_join(const FailedCall& failure) const {
  const auto is_hidden = [](const Fault& each) {
    return each.kind == Fault::Kind::forgotten_connection || (each.kind == Fault::Kind::hole && !each.duration);
  };
  const auto is_half_member = [](const Place& each) { return each.is_half_broken && each.program != nullptr; };
  const bool is_left_out = votes_in(failure.error) || says(failure, "has not been let in");
  if (is_ending_ && is_left_out && std::ranges::any_of(plan_.faults, is_hidden)) return true;  // It has struck last.
  // A half-broken member stays while its sums are small, and no newcomer reaches that member.
  if (std::ranges::any_of(places_, is_half_member) && failure.status == GOSS_ERR_TIMEOUT &&
      says(failure, "only small packets pass"))
    return true;
  const bool is_outside = says(failure, "has not been let in") || failure.name == "goss_comm_create_env";
  const bool lacks_members = recent_losses() > 0 || (has_hit_founding_ && steps_ == 0);
  return is_outside && failure.status == GOSS_ERR_TIMEOUT && stands_still() && lacks_members;
}

int Run::healthy_processes() const noexcept {
  const auto is_healthy = [](const Place& each) { return each.program != nullptr && !each.is_half_broken; };
  return static_cast<int>(std::ranges::count_if(places_, is_healthy));
}

// ---- Faults --------------------------------------------------------------------------------------------------------

bool Run::is_calm() const noexcept {
  return begun_ == plan_.faults.size() && unmended_ == 0;
}

void Run::plan_next_fault() {
  if (planned_ == plan_.faults.size()) return;
  const Fault& fault = plan_.faults[planned_++];
  const auto begin_once = [this, &fault, number = planned_] {
    if (begun_ >= number) return;
    ++begun_;
    begin(fault);
    plan_next_fault();
  };
  timeline_.after(fault.delay, [this, &fault, begin_once] {
    network_.after_packets(fault.packets, begin_once);
    timeline_.after(fault.packets > 0 ? 300ms : 0ms, begin_once);
  });
}

void Run::begin(const Fault& fault) {
  using enum Fault::Kind;
  const auto is_founding = [this](const Program& each) {
    return std::cmp_less(each.process.number, plan_.founders) && !each.has_begun;
  };
  has_hit_founding_ |= fault.kind != join && std::ranges::any_of(programs_, is_founding);
  last_fault_ = timeline_.now();
  if (fault.kind == join) {
    const auto free = std::ranges::find(places_, nullptr, &Place::program);
    if (free != places_.end()) start(static_cast<std::size_t>(free - places_.begin()), false);
    return;
  }
  if (fault.kind == new_address && !keeps_a_seed(fault.host)) return;
  const Damage damage = fault.kind <= stop ? harm_process(fault) : damage_network(network_, fault);
  if (damage.words.empty()) return;
  ++struck_;
  story_.tell("FAULT: " + damage.words);
  places_[fault.host].is_half_broken |= fault.kind == hole && !fault.duration;
  if (!damage.mend || !fault.duration) return;
  ++unmended_;
  timeline_.after(*fault.duration, [this, damage] {
    story_.tell("no longer: " + damage.words);
    --unmended_;
    last_fault_ = timeline_.now();
    damage.mend();
  });
}

/// Rank 0 returns without its rank, since founders that all start again may found a second group.
Damage Run::harm_process(const Fault& fault) {
  using enum Fault::Kind;
  Program* const program = places_[fault.host].program;
  const bool is_last = healthy_processes() == (places_[fault.host].is_half_broken ? 0 : 1);
  if (program == nullptr || (fault.kind != stop && is_last)) return {};
  Process& process = program->process;
  const std::string name = sentence("p", process.number, " on h", fault.host);
  if (fault.kind == stop) {
    process.stop();
    return {name + " is stopped", [&process] { process.resume(); }};
  }
  const auto restart = [this, host = fault.host] {
    start(host, host > 0 && host < plan_.founders && last_commit_ > 0s && timeline_.random.chance(0.5));
  };
  if (fault.kind == leave) {
    program->is_leaving = true;
    return {name + " is told to leave", restart};
  }
  losses_.push_back(timeline_.now());
  places_[fault.host].program = nullptr;
  if (fault.kind == kill) {
    process.kill();
    return {name + " is killed", restart};
  }
  const Damage outage = damage_network(network_, {cut, Fault::Reach::whole_host, fault.host, fault.other, {}, 0, {}});
  process.kill();
  for (const std::shared_ptr<Socket>& socket : process.host.sockets) socket->erase();
  places_[fault.host].has_power = fault.duration.has_value();
  return {name + " loses its power", [outage, restart] {
            outage.mend();
            restart();
          }};
}

/// A host with a new address is no meeting place. The manual asks for one that has a member.
bool Run::keeps_a_seed(std::size_t host) const {
  return host > 0 && std::ranges::all_of(plan_.faults, [&](const Fault& each) {
           const bool ends_member = each.kind < Fault::Kind::join || !each.duration;
           return each.kind == Fault::Kind::new_address ? each.host == host : !ends_member || each.host != 0;
         });
}

}  // namespace gossamer::faults
