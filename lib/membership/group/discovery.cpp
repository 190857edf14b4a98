#include "lib/membership/group/discovery.hpp"

namespace gossamer::group {
namespace {

constexpr Seconds kBetweenSurveys{0.25};
// Without its seeds a rank would found a second group. So it waits for as long as any name service takes.
constexpr double kLongestLookUpSeconds = 3600;

}  // namespace

// ---- One look ------------------------------------------------------------------------------------------------------

/// Waits until each seed has answered. Once a member has, the seeds that swallow packets get little more time.
void Discovery::survey() {
  constexpr double kOthersSeconds = 0.3;
  node_.search(kLongestLookUpSeconds);
  const auto is_over = [](LocalNode& node) { return !node.links().prober().is_searching(); };
  const auto has_wanted = [this](LocalNode& node) {
    return std::ranges::any_of(node.links().prober().members(),
                               [this](const auto& each) { return is_wanted(each.second); });
  };
  node_.wait(options_.timeout_seconds, [&](LocalNode& node) { return is_over(node) || has_wanted(node); });
  node_.wait(kOthersSeconds, is_over);
  const std::string refusal = node_.look([](LocalNode& node) { return node.links().prober().refusal(); });
  if (!refusal.empty()) refusal_ = refusal;
}

std::map<std::uint64_t, Discovery::Members> Discovery::groups_seen() const {
  return node_.look([](LocalNode& node) {
    std::map<std::uint64_t, Members> groups;
    for (const auto& [id, member] : node.links().prober().members()) {
      groups[member.affiliation.group].push_back(member);
    }
    return groups;
  });
}

bool Discovery::is_wanted(const Sighting& member) {
  const Affiliation& theirs = member.affiliation;
  if (attendance_.has_finished(theirs.group) && !is_last_look_) return false;
  if (!is_rank_ || job_.is_named || options_.seeds.is_chosen() || theirs.has_run(job_.run)) return true;
  remark_ = sentence("; the group at ", member.address.text(),
                     " is of another run: to join it, start this process as its founders were started, or with meet=");
  return false;
}

/// The wanted groups that have been seen. For a rank, those of its own run exclude all others.
std::vector<Discovery::Members> Discovery::candidates() {
  std::vector<Members> groups;
  for (auto& [group, members] : groups_seen()) {
    if (is_wanted(members.front())) groups.push_back(std::move(members));
  }
  const auto is_of_other_run = [this](const Members& each) { return !each.front().affiliation.has_run(job_.run); };
  if (is_rank_ && !std::ranges::all_of(groups, is_of_other_run)) std::erase_if(groups, is_of_other_run);
  return groups;
}

/// A group counts only when a control link to one of its members works.
Discovery::Answer Discovery::approach(const Members& members) {
  node_.with([&](LocalNode& node) {
    for (const Sighting& each : members) node.links().to(each.id).connections().prefer(each.address);
  });
  Answer answer = Answer::none;
  node_.wait(options_.timeout_seconds, [&](LocalNode& node) {
    bool is_settled = true;
    for (const Sighting& each : members) {
      const ControlLink& link = node.links().to(each.id);
      const bool is_member = link.reach() == Reach::alive && link.liveness().last_heartbeat().is_member;
      if (link.can_send()) answer = std::max(answer, is_member ? Answer::member : Answer::one_way);
      is_settled &= link.reach().has_value();
    }
    return answer == Answer::member || is_settled;
  });
  return answer;
}

Discovery::Outcome Discovery::choose() {
  Members reached;  // one of each group
  unreached_.clear();
  for (const Members& members : candidates()) {
    const Answer answer = approach(members);
    if (answer == Answer::member) reached.push_back(members.front());
    if (answer == Answer::one_way) unreached_ = members.front().address.text();
  }
  if (!unreached_.empty()) return Outcome::no_link;
  if (reached.empty()) return Outcome::no_group;
  if (reached.size() > 1) {
    fail(Status::mismatch, "this process could join the group at ", reached[0].address.text(), " as well as that at ",
         reached[1].address.text(), ": give each group a job= of its own, and its newcomers the same");
  }
  if (is_rank_ && !reached.front().affiliation.has_run(job_.run)) {
    log_.warn("this rank joins the group at ", reached.front().address.text(), ", which another run has founded, and ",
              "takes its model; separate runs need a job= each");
  }
  node_.with([&](LocalNode& node) { node.links().affiliate(reached.front().affiliation); });
  has_found_ = true;
  return Outcome::found;
}

/// A member that answers, but to which no control link comes about, may just be ending. As long as it answers, its
/// group lives.
bool Discovery::look() {
  const Deadline deadline = Deadline::in(options_.timeout_seconds);
  for (;; std::this_thread::sleep_for(kBetweenSurveys)) {
    survey();
    const Outcome outcome = choose();
    if (outcome != Outcome::no_link) return outcome == Outcome::found;
    if (deadline.expired()) give_up();
    wait_.mind([&] { return "the member at " + unreached_ + " to call back. Check the firewalls"; });
  }
}

void Discovery::give_up() const {
  const std::uint16_t port = node_.look([](LocalNode& node) { return node.links().self().contact.port; });
  fail(Status::timeout, "a member answers at ", unreached_, ", but has not called back within ",
       options_.timeout_seconds, " s, neither at port ", port, " of this host nor by a connection of this process");
}

// ---- Newcomers and ranks -------------------------------------------------------------------------------------------

void Discovery::await_group() {
  is_rank_ = false;
  const Deadline deadline = Deadline::in(options_.timeout_seconds);
  for (; !look(); std::this_thread::sleep_for(kBetweenSurveys)) {
    if (!refusal_.empty()) fail(Status::mismatch, refusal_);
    wait_.mind([&] {
      return sentence("a member of this job to answer at ", node_.where_it_looks(),
                      ". A process without RANK and WORLD_SIZE only joins, and founds no group");
    });
    if (!is_last_look_) {
      is_last_look_ = deadline.expired();
      continue;
    }
    fail(Status::timeout, "no member of this job has answered within ", options_.timeout_seconds, " s at ",
         node_.where_it_looks(), ". Newcomers need the founders' job=, or their MASTER_PORT and port=; to found a ",
         "group, start ranks with RANK and WORLD_SIZE");
  }
}

bool Discovery::finds_group() {
  if (look()) return true;
  // A group that has no member at the seeds calls there. It gets the time for two calls.
  const Seconds left = 2.5 * SeedProber::kTouchInterval - Seconds(Clock::now() - begun_);
  if (node_.look([](LocalNode& node) { return node.links().prober().may_be_called(); })) {
    node_.wait(left.count(), [](LocalNode&) { return false; });
    const Outcome outcome = choose();
    if (outcome == Outcome::found || (outcome == Outcome::no_link && look())) return true;
  }
  if (!refusal_.empty()) log_.warn(refusal_, ". This rank goes on to found a group without that process");
  return false;
}

bool Discovery::has_found_group() {
  if (has_found_ || choose() == Outcome::found) return true;
  if (Clock::now() - begun_ > next_search_) {
    next_search_ *= 2;
    node_.with([](LocalNode& node) { node.links().prober().search(); });
  }
  return false;
}

bool Discovery::finds_group_at_last() {
  is_last_look_ = true;
  if (has_found_ || look()) return true;
  if (!refusal_.empty()) remark_ += "; " + refusal_;
  return false;
}

bool Discovery::finds_finished_group() {
  const auto is_finished = [this](const auto& group) { return attendance_.has_finished(group.first); };
  const Deadline deadline = Deadline::in(options_.timeout_seconds);
  if (std::ranges::none_of(groups_seen(), is_finished)) return false;
  for (bool has_said = false; std::ranges::any_of(groups_seen(), is_finished); survey()) {
    if (deadline.expired()) return finds_group_at_last();
    if (Clock::now() - begun_ > Seconds(2) && !std::exchange(has_said, true)) {
      log_.warn("the group that this process has left still has members. If it has not ended within ",
                options_.timeout_seconds, " s, this process joins it again; a group beside it needs another job=");
    }
    wait_.mind([] { return "the group that this process has left to end"; });
    std::this_thread::sleep_for(kBetweenSurveys);
  }
  // The member that has left last may be a single rank, too. That member founds the next group without waiting.
  std::this_thread::sleep_for(kBetweenSurveys);
  return look();
}

void Discovery::expect_no_group(int founders) {
  if (!job_.is_named) return;
  survey();
  for (const auto& [group, members] : groups_seen()) {
    const bool may_be_sibling = founders != job_.ranks && members.front().affiliation.has_run(job_.run);
    if (may_be_sibling || attendance_.has_finished(group) || approach(members) < Answer::one_way) continue;
    fail(Status::mismatch, "a group of ", job_.name.words, " lives at ", members.front().address.text(),
         ": join it by goss_comm_create_env, or give this run another job=");
  }
}

}  // namespace gossamer::group
