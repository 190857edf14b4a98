#include "lib/communicator/steps/news.hpp"

#include <algorithm>

#include "lib/bootstrap/speakers.hpp"

namespace gossamer {
namespace {

using Persons = GroupNews::Persons;

constexpr std::size_t kMostPersonsNamed = 8;

/// Returns words like "rank 1 (host a), rank 2 (host b) have died", and an empty text for nobody.
std::string clause_about(const Persons& persons, std::string_view of_one, std::string_view of_several) {
  const std::string text = join_some(persons, kMostPersonsNamed, ", ", [](const auto& each) {
    return sentence("rank ", each.rank, each.host.empty() ? "" : " (host " + each.host + ")");
  });
  return text.empty() ? text : sentence(text, " ", persons.size() == 1 ? of_one : of_several);
}

std::string joined_clauses(std::initializer_list<std::string> clauses) {
  std::string text;
  for (const std::string& each : clauses) text += (text.empty() || each.empty() ? "" : "; ") + each;
  return text;
}

bool has_person(const Persons& persons, group::NodeId id) {
  return std::ranges::find(persons, id, &GroupNews::Person::id) != persons.end();
}

std::string count_of_members(std::size_t count) {
  return sentence(count, count == 1 ? " member" : " members");
}

}  // namespace

Persons GroupNews::members_of(group::LocalNode& node, const group::View& view) {
  Persons members;
  for (const group::NodeId id : view.members) {
    members.push_back({id, static_cast<int>(members.size()), node.member().host_of(id), node.absence_of(id)});
  }
  return members;
}

std::string GroupNews::absences_of(const Persons& missing) {
  const auto about = [&](group::Absence absence, std::string_view of_one, std::string_view of_several) {
    Persons some = missing;
    std::erase_if(some, [&](const Person& each) { return each.absence != absence; });
    return clause_about(some, of_one, of_several);
  };
  return joined_clauses({about(group::Absence::died, "has died", "have died"),
                         about(group::Absence::left, "has left", "have left"),
                         about(group::Absence::silent, "is out of reach", "are out of reach")});
}

std::string GroupNews::step(std::uint64_t of_group) const {
  return sentence("step ", program_step_.value_or(of_group));
}

/// Good news are no warnings, but the default level shows them, too.
Log GroupNews::log_of(int rank, bool is_speaker, std::size_t size) const {
  const Log log(rank, level_ == LogLevel::warn ? LogLevel::info : level_, fd_);
  return speakers_log(log, is_speaker, static_cast<int>(size));
}

void GroupNews::found(Persons members, int rank, const std::string& meeting) {
  members_ = std::move(members);
  rank_ = rank;
  was_member_ = true;
  log_of(rank, rank == 0, members_.size())
      .info("has founded a group of ", count_of_members(members_.size()), ", with rank 0 on host ",
            members_.front().host, meeting.empty() ? "" : "; newcomers look for it at ", meeting);
}

void GroupNews::note_absences(const group::LocalNode& node) {
  for (Person& each : members_) each.absence = node.absence_of(each.id);
}

void GroupNews::enter(Persons members, int rank, const group::View& view) {
  if (members_.empty()) {
    log_of(rank, false, members.size())
        .info(was_member_ ? "is back in" : "has joined", " the running group in ", step(view.step), ", as rank ", rank,
              " of ", members.size(), ", with rank 0 on host ", members.front().host);
  } else {
    tell_change(members, rank, view);
  }
  members_ = std::move(members);
  rank_ = rank;
  was_member_ = true;
  lacks_quorum_ = false;
}

/// The line has this process's old rank, as the members that are lost have.
void GroupNews::tell_change(const Persons& members, int rank, const group::View& view) {
  Persons lost = members_;
  std::erase_if(lost,
                [&](const Person& each) { return has_person(members, each.id) || view.dropped.contains(each.id); });
  Persons returned;
  Persons joined;
  for (const Person& each : members) {
    if (has_person(members_, each.id)) continue;
    (hosts_of_lost_.extract(each.host).empty() ? joined : returned).push_back(each);
  }
  for (const Person& each : lost) hosts_of_lost_.insert(each.host);
  const std::string events = joined_clauses({absences_of(lost), clause_about(returned, "has returned", "have returned"),
                                             clause_about(joined, "has joined", "have joined"),
                                             lacks_quorum_ ? "enough members are in touch again" : ""});
  if (events.empty()) return;
  const bool is_smaller = members.size() < members_.size();
  const std::string line = sentence(
      step(view.step), " goes on with ",
      is_smaller ? sentence(members.size(), " of ", members_.size(), " members") : count_of_members(members.size()),
      ": ", events, rank == rank_ ? "" : sentence("; this process is now rank ", rank));
  const Log log = log_of(rank_, rank == 0, std::min(members.size(), members_.size()));
  lost.empty() ? log.info(line) : log.warn(line);
}

void GroupNews::lack_quorum(const Log& log, const Persons& missing, int size, std::uint64_t of_group,
                            double timeout_seconds) {
  if (std::exchange(lacks_quorum_, true)) return;
  const int left = size - static_cast<int>(missing.size());
  const auto is_silent = [](const Person& each) { return each.absence == group::Absence::silent; };
  const bool may_return = std::ranges::any_of(missing, is_silent);
  const bool is_cut_off = left == 1 && std::ranges::all_of(missing, is_silent);
  log.warn(step(of_group), " cannot go on with ", left, " of ", size, " members",
           is_cut_off ? ", and this process may be cut off" : "", ": ", absences_of(missing), ". ",
           may_return ? sentence("Mend the network within ", timeout_seconds, " s") : "Start all processes again");
}

void GroupNews::leave() noexcept {
  members_.clear();
  lacks_quorum_ = false;
}

}  // namespace gossamer
