// Processes with Ballots, their links and faults, in virtual time and from one seed. The unit of time is what a message
// usually takes.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <random>
#include <stdexcept>

#include "base/sentence.hpp"
#include "lib/membership/group/ballots.hpp"

namespace gossamer::group::test {

/// A law does not hold.
struct Broken : std::runtime_error {
  using std::runtime_error::runtime_error;
};

class RandomSchedule {
 public:
  enum class End { at_work, no_majority };

  /// Two to six founders, and one to five faults.
  explicit RandomSchedule(std::uint64_t seed) : random_(seed), faults_(1 + seed / 5 % 5) {
    View first{.number = 1, .members = {}};
    for (std::size_t i = 0; i < 2 + seed % 5; ++i) first.members.push_back(add_process());
    for (const NodeId id : first.members) {
      act(id, [first](Process& founder) {
        founder.ballots.hold(0);
        founder.ballots.receive(founder.id, Decided{first});
      });
    }
  }

  /// Lets the faults happen, and waits for what becomes of the group. Throws Broken.
  End run() {
    double last = uniform(0, 20);
    for (std::size_t i = 0; i < faults_; ++i, last += exponential(8)) after(last, [this] { fault(); });
    run_until(last);
    while (passing_ > 0) run_until(now_ + kPatience);
    run_until(now_ + 3 * kPatience);  // until all have noticed
    for (const double end = now_ + kLongest; !is_at_work(); run_until(now_ + 2)) {
      if (now_ < end) continue;
      if (could_work()) throw Broken("members that could work hang");
      return End::no_majority;
    }
    slowness_ = 8;                     // of steps: only to save time
    run_until(now_ + 50 * kPatience);  // who was left out may come back yet
    const std::size_t views = views_.size();
    run_until(now_ + 10 * kPatience);
    if (views_.size() > views) throw Broken("views change without a reason");
    return End::at_work;
  }

 private:
  static constexpr double kPatience = 10;
  static constexpr double kLongest = 600;  // in which all must be at work after the last fault

  using Place = std::pair<std::uint64_t, std::uint64_t>;  // a view's number, and a step
  struct Process {
    NodeId id;
    Ballots ballots{id};
    std::vector<std::function<void()>> postponed{};  // while it is stopped
    Place place{};
    std::uint64_t model = 0;
    std::optional<std::uint64_t> sum{};  // the model after this step, once all gradients are here
    std::map<Place, NodeIds> gradients{};
    std::map<Place, NodeIds> parts{};  // of the state, for a newcomer
    std::optional<std::uint64_t> holds{};
    std::optional<double> tick{};
    NodeIds dead{};  // as it has seen itself
  };
  using Action = std::function<void(Process&)>;

  double uniform(double low, double high) { return std::uniform_real_distribution(low, high)(random_); }
  double exponential(double mean) { return std::exponential_distribution(1 / mean)(random_); }
  NodeId any_of(const NodeIds& ids) { return *(ids.begin() + static_cast<std::ptrdiff_t>(random_() % ids.size())); }
  Process& process(NodeId id) { return processes_[id - 1]; }

  // ---- Time and messages -------------------------------------------------------------------------------------------

  void after(double delay, std::function<void()> event) { events_.emplace(now_ + delay, std::move(event)); }
  /// The end of a fault.
  void passes(double delay, std::function<void()> event) {
    ++passing_;
    after(delay, [this, event = std::move(event)] {
      --passing_;
      event();
    });
  }
  void run_until(double end) {
    while (!events_.empty() && events_.begin()->first <= end) {
      auto event = events_.extract(events_.begin());
      now_ = event.key();
      event.mapped()();
    }
    now_ = std::max(now_, end);
  }
  /// Unless the process has ended; later if it is stopped.
  void act(NodeId id, const Action& action) {
    if (!alive_.contains(id)) return;
    if (stopped_.contains(id)) return process(id).postponed.push_back([=, this] { act(id, action); });
    action(process(id));
    settle(process(id));
  }
  void post(NodeId from, NodeId to, Action arrival) {
    const double delay = uniform(0, 1) < 0.9 ? exponential(1) : uniform(1, 2 * kPatience);
    after(delay, [this, from, to, arrival = std::move(arrival)] {
      if (!is_cut(from, to)) act(to, arrival);
    });
  }

  // ---- What the library does around its Ballots --------------------------------------------------------------------

  NodeId add_process() {
    alive_.insert(processes_.emplace_back(Process{processes_.size() + 1}).id);
    return processes_.size();
  }
  void add_newcomer(double delay) {
    passes(delay, [this] { ask_until_in(add_process()); });
  }
  void ask_until_in(NodeId id) {
    if (!alive_.contains(id) || process(id).place.first > 0) return;
    act(id, [this](Process& newcomer) { ask_to_join(newcomer); });
    after(kPatience, [=, this] { ask_until_in(id); });
  }
  void ask_to_join(const Process& newcomer) {
    for (const NodeId other : alive_ - NodeIds({newcomer.id})) {
      post(newcomer.id, other,
           [id = newcomer.id, holds = newcomer.holds](Process& member) { member.ballots.add_pending(id, holds); });
    }
  }

  void settle(Process& one) {
    const std::optional<double> due = one.ballots.tick(now_, kPatience, alive_);
    if (due && due != one.tick) after(*due - now_ + 1e-9, [this, id = one.id] { act(id, [](Process&) {}); });
    one.tick = due;
    for (Ballots::Outgoing& each : one.ballots.take_outgoing()) {
      post(one.id, each.to, [from = one.id, message = std::move(each.message)](Process& other) {
        other.ballots.receive(from, message);
      });
    }
    if (one.ballots.is_out()) {
      kill(one.id);
      return add_newcomer(uniform(1, kPatience));
    }
    const Place place(one.ballots.view().number, one.ballots.step());
    if (place != one.place) begin_step(one, place);
  }

  void begin_step(Process& one, Place place) {
    if (one.place.first == 0) {
      if (place.first > 1 && one.holds != place.second) throw Broken("a newcomer has no state");
    } else if (place.second != one.place.second) {
      if (place.second != one.place.second + 1 || !one.sum) throw Broken("a member lacks a sum");
      one.model = *one.sum;
    }
    one.sum.reset();
    one.gradients.erase(one.gradients.begin(), one.gradients.lower_bound(place));
    one.place = place;
    const View& view = one.ballots.view();
    if (views_.emplace(view.number, view).first->second != view) throw Broken("two views have one number");
    if (models_.emplace(place.second, one.model).first->second != one.model) throw Broken("members have other bits");
    const std::uint64_t batch = view.first_batch(place.second) + static_cast<std::uint64_t>(view.rank_of(one.id));
    if (!batches_.emplace(batch, one.id).second) throw Broken("a batch is given out twice");
    for (const NodeId newcomer : one.ballots.admitted()) send_chunk(one, newcomer);
    if (!one.ballots.admitted().empty()) return;
    after(slowness_ * uniform(2, 6),
          [this, id = one.id, place] { act(id, [this, place](Process& member) { contribute(member, place); }); });
  }

  void send_chunk(const Process& member, NodeId to) {
    const std::size_t feeders = member.ballots.view().members.size();
    post(member.id, to, [this, from = member.id, place = member.place, model = member.model, feeders](Process& one) {
      one.parts[place].insert(from);
      if (one.place.first > 0 || one.parts[place].size() < feeders || place != one.parts.rbegin()->first) return;
      one.model = model;
      one.ballots.hold(one.holds = place.second);
      ask_to_join(one);
    });
  }

  void contribute(Process& member, Place place) {
    if (member.place != place || member.ballots.is_ending()) return;
    const auto add = [this, from = member.id, place](Process& other) {
      if (other.ballots.is_behind(from, place.first)) return;
      other.gradients[place].insert(from);
      if (other.place != place || other.gradients[place].size() < other.ballots.view().members.size()) return;
      other.sum = (other.model * 31 + place.first) * 31 + place.second + 1;
      other.ballots.vote_to_commit(alive_);
    };
    for (const NodeId other : NodeIds(member.ballots.view().members) - NodeIds({member.id}))
      post(member.id, other, add);
    add(member);
  }

  // ---- Faults ------------------------------------------------------------------------------------------------------

  [[nodiscard]] bool is_cut(NodeId one, NodeId other) const {
    const auto count = cuts_.find(std::minmax(one, other));
    return count != cuts_.end() && count->second > 0;
  }
  [[nodiscard]] bool reaches(NodeId one, NodeId other) const {
    return alive_.contains(other) && !stopped_.contains(other) && !is_cut(one, other);
  }
  /// `one` notices that its control link to `other` has broken, and dials until it gets through or `other` is dead.
  void lose(double delay, NodeId one, NodeId other, Reach reach = Reach::lost) {
    after(delay, [=, this] {
      act(one, [=, this](Process& noticing) {
        noticing.ballots.notice(other, reach);
        if (reach == Reach::dead) noticing.dead.insert(other);
        after(0, [=, this] { find(one, other); });
      });
    });
  }
  void find(NodeId one, NodeId other) {
    if (!alive_.contains(one) || !alive_.contains(other)) return;
    if (!reaches(one, other)) return after(kPatience, [=, this] { find(one, other); });
    act(one, [=, this](Process& noticing) {
      if (alive_.contains(other)) noticing.ballots.notice(other, Reach::alive);
    });
  }

  void kill(NodeId victim) {
    alive_.erase(victim);
    for (const NodeId other : alive_) {
      const bool sees = !is_cut(victim, other);
      lose(sees ? exponential(1) : uniform(0.3, 1) * kPatience, other, victim, sees ? Reach::dead : Reach::lost);
    }
  }
  /// Unlike the library, the process does not wait for the end of a vote. Its farewell may be lost.
  void leave(NodeId leaver) {
    if (stopped_.contains(leaver)) return;
    const std::uint64_t view = process(leaver).ballots.first_view_without_vote();
    for (const NodeId other : alive_ - NodeIds({leaver})) {
      post(leaver, other, [=](Process& member) { member.ballots.excuse(leaver, view); });
    }
    kill(leaver);
  }
  void stop(NodeId victim, double duration) {
    if (stopped_.contains(victim)) return;
    stopped_.insert(victim);
    for (const NodeId other : alive_ - NodeIds({victim})) {
      if (duration > kPatience) lose(kPatience + uniform(0, 1), other, victim);
    }
    passes(duration, [=, this] {
      stopped_.erase(victim);
      for (auto& event : std::exchange(process(victim).postponed, {})) after(0, std::move(event));
    });
  }
  /// Without a duration: for good.
  void cut(NodeId one, NodeId other, std::optional<double> duration) {
    if (one == other) return;
    ++cuts_[std::minmax(one, other)];
    lose(uniform(0.3, 1) * kPatience, one, other);
    lose(uniform(0.3, 1) * kPatience, other, one);
    if (duration) passes(*duration, [=, this] { --cuts_[std::minmax(one, other)]; });
  }
  void split(double duration) {
    NodeIds side;
    for (const NodeId id : alive_) {
      if (uniform(0, 1) < 0.4) side.insert(id);
    }
    for (const NodeId one : side) {
      for (const NodeId other : alive_ - side) cut(one, other, duration);
    }
  }

  void fault() {
    if (alive_.empty()) return;
    const NodeId victim = any_of(alive_);
    const NodeId other = any_of(alive_);
    const double kind = uniform(0, 1);
    const double duration = exponential(30);
    if (kind < 0.35) {
      kind < 0.22 ? kill(victim) : leave(victim);
      if (uniform(0, 1) < 0.6) add_newcomer(duration);
    } else if (kind < 0.5) {
      stop(victim, duration);
    } else if (kind < 0.65) {
      cut(victim, other, uniform(0, 1) < 0.8 ? std::optional(duration) : std::nullopt);
    } else if (kind < 0.8) {
      split(duration);
    } else if (kind < 0.9) {
      add_newcomer(0);
    } else if (other != victim) {
      lose(0, victim, other);  // a false alarm
    } else {
      act(victim, [](Process& one) { one.ballots.give_up_view(); });  // its connections for data fail
    }
  }

  // ---- What has become of the group --------------------------------------------------------------------------------

  [[nodiscard]] View newest() {
    View found;
    for (const NodeId id : alive_) {
      if (process(id).place.first > found.number) found = process(id).ballots.view();
    }
    return found;
  }
  [[nodiscard]] bool reaches_all(NodeId one, const NodeIds& others) const {
    return std::ranges::all_of(others, [&](NodeId other) { return other == one || reaches(one, other); });
  }
  /// The newest view has made a step, and nobody is outside who could be in.
  [[nodiscard]] bool is_at_work() {
    const View view = newest();
    const NodeIds members(view.members);
    const auto works = [&](NodeId id) {
      const Process& member = process(id);
      return alive_.contains(id) && member.place.first == view.number && member.place.second > view.step &&
             !member.ballots.wants_change() && reaches_all(id, members);
    };
    return !members.empty() && std::ranges::all_of(members, works) &&
           std::ranges::none_of(alive_ - members, [&](NodeId id) { return reaches_all(id, members); });
  }
  /// Whether a quorum of the newest view lives, of which all reach each other.
  [[nodiscard]] bool could_work() {
    const NodeIds members(newest().members);
    const NodeIds there = members & alive_;
    for (unsigned choice = 1; choice < 1U << there.size(); ++choice) {
      NodeIds some;
      NodeIds dead;
      for (unsigned i = 0; i < there.size(); ++i) {
        if ((choice >> i & 1) == 0) continue;
        some.insert(*(there.begin() + i));
        dead = dead | process(*(there.begin() + i)).dead;
      }
      const std::size_t twice = 2 * some.size();
      if (twice < members.size() || (twice == members.size() && !(members - some - dead).empty())) continue;
      if (std::ranges::all_of(some, [&](NodeId id) { return reaches_all(id, some); })) return true;
    }
    return false;
  }

  std::mt19937_64 random_;
  std::size_t faults_;
  double now_ = 0;
  double slowness_ = 1;
  std::multimap<double, std::function<void()>> events_;
  int passing_ = 0;  // faults that have yet to end
  std::deque<Process> processes_;
  NodeIds alive_;
  NodeIds stopped_;
  std::map<std::pair<NodeId, NodeId>, int> cuts_;
  // What any process has had:
  std::map<std::uint64_t, View> views_;
  std::map<std::uint64_t, std::uint64_t> models_;  // by step
  std::map<std::uint64_t, NodeId> batches_;
};

/// Runs the schedules of `count` seeds. Returns how many end at work; throws Broken with the seed.
inline std::uint64_t explore(std::uint64_t first, std::uint64_t count) {
  std::uint64_t at_work = 0;
  for (std::uint64_t seed = first; seed < first + count; ++seed) {
    try {
      at_work += RandomSchedule(seed).run() == RandomSchedule::End::at_work ? 1 : 0;
    } catch (const Broken& broken) {
      throw Broken(sentence("seed ", seed, ": ", broken.what()));
    }
  }
  return at_work;
}

}  // namespace gossamer::group::test
