#include "lib/membership/group/data_connections.hpp"

#include <algorithm>

namespace gossamer::group {

bool DataConnections::reach(Name other) const {
  const auto link = links_.find(other);
  return link != links_.end() && link->second.dials.has_value() && link->second.warm_ups.empty();
}

std::string DataConnections::obstacle(Name other) const {
  const auto link = links_.find(other);
  return link == links_.end() || link->second.dials.has_value() ? "" : link->second.obstacle;
}

void DataConnections::take_call(ProvenConnection connection) {
  Link& link = links_[connection.name];
  if (!link.dials.has_value()) {
    link.dials = false;
    link.calls.remove_if([](OutgoingHandshake& call) { return !call.has_said_hello(); });
  }
  add(std::move(connection), link);
}

void DataConnections::add(ProvenConnection connection, Link& link) {
  if (connection.purpose == Purpose::data) return pool_->add(connection.name, std::move(connection.stream));
  if (link.warm_ups.size() < 2) link.warm_ups.emplace_back(std::move(connection.stream));  // Both sides may dial.
  is_busy_ = true;
}

/// A newcomer warms few connections at a time. TCP would take the queues of many connections for a long round trip.
void DataConnections::warm_up(const std::map<Name, Line>& lines) {
  constexpr int kAtOnce = 2;
  std::ptrdiff_t begun = 0;
  for (auto& [other, link] : links_) {
    is_busy_ |= !link.warm_ups.empty();
    link.warm_ups.remove_if([this, name = other](WarmUp& each) {
      const WarmUp::State state = each.step();
      if (state == WarmUp::State::done) pool_->add(name, each.release());
      return state != WarmUp::State::under_way;
    });
    begun += std::ranges::count_if(link.warm_ups, &WarmUp::has_begun);
  }
  for (auto& [other, link] : links_) {
    for (WarmUp& each : link.warm_ups) {
      const bool awaits_pause = !self_.is_member && lines.at(other).leads_to_member() && !each.is_overdue();
      if (each.has_begun() || awaits_pause) continue;
      if (self_.is_member ? lines.at(other).of_member : begun++ < kAtOnce) each.begin();
    }
  }
}

/// A pause is too short for all connections, so the members take turns.
void DataConnections::use_pause(std::uint64_t turn) {
  for (auto& [other, link] : links_) {
    if ((turn + other / 2) % 2 == 0) std::ranges::for_each(link.warm_ups, &WarmUp::begin);
  }
}

void DataConnections::notice(Name other, Reach reach) {
  is_busy_ = true;
  if (reach == Reach::alive) return;
  links_.erase(other);
  pool_->drop(other);
}

void DataConnections::step(const std::map<Name, Line>& lines, const std::vector<int>& ready) {
  constexpr double kCheckSeconds = 2;  // No descriptor reports that the other side has closed an idle connection.
  const bool is_due = std::exchange(is_busy_, false) || next_check_.expired();
  if (!is_due && !std::ranges::binary_search(ready, pool_->demand().fd())) return;
  next_check_ = Deadline::in(kCheckSeconds);
  pool_->demand().clear();
  constexpr int kFew = 16;  // In a larger group most connections never carry a sum.
  const auto is_there = [](const auto& each) { return each.second.reach().value_or(Reach::alive) == Reach::alive; };
  const bool are_few = std::ranges::count_if(lines, is_there) <= kFew;
  for (const auto& [other, line] : lines) {
    if (line.reach() == Reach::alive) is_busy_ |= dial(other, line, links_[other], are_few);
  }
  warm_up(lines);
}

/// Only BBR keeps its window while the connection is idle.
bool DataConnections::needs_warm_up(const Line& line) const noexcept {
  const bool has_newcomer = self_.is_member ? !line.of_member : line.leads_to_member() || self_.affiliation.group != 0;
  return has_newcomer && line.is_far() && line.may_choose_bbr();
}

/// Says whether work is left.
bool DataConnections::dial(Name other, const Line& line, Link& link, bool are_few) {
  constexpr double kNoRouteSeconds = 4;    // This is enough for both sides to try eight addresses.
  constexpr double kHeadStartSeconds = 1;  // The side that dials first may not reach a named device.
  const double waited = seconds_since(link.since);
  if (link.dials.value_or(line.dials_first() || (line.has_data_device() && waited > kHeadStartSeconds))) {
    for (const std::size_t lacking = pool_->lacking(other); link.calls.size() + link.warm_ups.size() < lacking;) {
      const bool is_first = !link.dials.has_value() && link.calls.empty();
      const Purpose purpose = is_first && are_few && needs_warm_up(line) ? Purpose::warm_data : Purpose::data;
      link.calls.emplace_back(self_, other, line.data_addresses(), purpose, line.contact()->token);
    }
  }
  link.calls.remove_if([&](OutgoingHandshake& call) {
    std::optional<ProvenConnection> connection = call.step();
    if (connection) {
      link.dials = true;
      add(std::move(*connection), link);
    } else if (!link.dials.has_value() && call.has_no_route() && !line.data_addresses().empty()) {
      link.obstacle = call.report();
      if (waited > kNoRouteSeconds) pool_->note_no_route(other, link.obstacle);
    }
    return connection.has_value();
  });
  return !link.dials.has_value() || !link.calls.empty();
}

void DataConnections::add_to(std::vector<pollfd>& ready) const {
  ready.push_back({pool_->demand().fd(), POLLIN, 0});
  for (const auto& [other, link] : links_) {
    for (const OutgoingHandshake& call : link.calls) call.add_to(ready);
    for (const WarmUp& each : link.warm_ups) ready.push_back(each.waits_for());
  }
}

}  // namespace gossamer::group
