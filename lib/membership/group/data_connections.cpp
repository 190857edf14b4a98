#include "lib/membership/group/data_connections.hpp"

#include <algorithm>

namespace gossamer::group {

bool DataConnections::reach(NodeId other) const {
  const auto link = links_.find(other);
  return link != links_.end() && link->second.dials.has_value();
}

std::string DataConnections::obstacle(NodeId other) const {
  const auto link = links_.find(other);
  return link == links_.end() || link->second.dials.has_value() ? "" : link->second.obstacle;
}

void DataConnections::take_call(ProvenConnection connection) {
  Link& link = links_[connection.id];
  if (!link.dials.has_value()) {
    link.dials = false;
    link.calls.remove_if([](OutgoingHandshake& call) { return !call.has_said_hello(); });
  }
  pool_->add(connection.id, std::move(connection.stream));
}

void DataConnections::notice(NodeId other, Reach reach) {
  is_busy_ = true;
  if (reach == Reach::alive) return;
  links_.erase(other);
  pool_->drop(other);
}

void DataConnections::step(const std::map<NodeId, ControlLink>& controls, const std::vector<int>& ready) {
  constexpr double kCheckSeconds = 2;  // No descriptor reports that the other side has closed an idle connection.
  const bool is_due = std::exchange(is_busy_, false) || next_check_.expired();
  if (!is_due && !std::ranges::binary_search(ready, pool_->demand().fd())) return;
  next_check_ = Deadline::in(kCheckSeconds);
  pool_->demand().clear();
  for (const auto& [other, control] : controls) {
    if (control.reach() == Reach::alive) is_busy_ |= dial(other, control, links_[other]);
  }
}

/// Says whether work is left.
bool DataConnections::dial(NodeId other, const ControlLink& control, Link& link) {
  constexpr double kNoRouteSeconds = 4;    // This is enough for both sides to try eight addresses.
  constexpr double kHeadStartSeconds = 1;  // The side that dials first may not reach a named device.
  const double waited = seconds_since(link.since);
  if (link.dials.value_or(control.connections().dials_first() ||
                          (control.connections().has_data_device() && waited > kHeadStartSeconds))) {
    for (const std::size_t lacking = pool_->lacking(other); link.calls.size() < lacking;) {
      link.calls.emplace_back(self_, other, control.connections().data_addresses(), Purpose::data,
                              control.contact()->token);
      if (control.connections().has_small_packets()) link.calls.back().take_small_packets();
    }
  }
  link.calls.remove_if([&](OutgoingHandshake& call) {
    std::optional<ProvenConnection> connection = call.step();
    if (connection) {
      link.dials = true;
      pool_->add(other, std::move(connection->stream));
    } else if (!link.dials.has_value() && call.has_no_route() && !control.connections().data_addresses().empty()) {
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
  }
}

}  // namespace gossamer::group
