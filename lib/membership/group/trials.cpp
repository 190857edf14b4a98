#include "lib/membership/group/trials.hpp"

#include <cerrno>

namespace gossamer::group {
namespace {

Frame trial_answer(const Contact& listener) {
  constexpr std::uint32_t kKind = 201;
  return {kKind, pack(listener.token)};
}

}  // namespace

Trials::Listener::Listener(Fd listening, std::string_view interface)
    : acceptor(std::move(listening), {kMostMembers, 0}),
      guard(acceptor.fd()),
      contact(Contact::of_listener(acceptor.port(), interface)) {}

Blob Trials::contact(const PortRange& ports, std::string_view interface) {
  if (!listener_) {
    Fd socket = listen_within(ports);
    if (!socket.valid()) {
      fail(Status::system, "cannot listen on a port from ", ports.first, " to ", ports.second, ": ", errno_text(errno));
    }
    listener_.emplace(std::move(socket), interface);
  }
  return listener_->contact.blob();
}

void Trials::begin(Name other, Bytes contact) {
  Contact theirs = Contact::from_blob(contact);
  Trial& trial = trials_[other];
  if (!trial.has_passed && trial.contact.token != theirs.token) trial = {.contact = std::move(theirs)};
}

void Trials::close_if_idle() noexcept {
  if (trials_.empty()) listener_.reset();
}

void Trials::close() noexcept {
  trials_.clear();
  listener_.reset();
}

void Trials::step() {
  const auto say_token = [this](Acceptor::Connection& connection) {
    const Frame answer = trial_answer(listener_->contact);
    connection.stream.send(answer.kind, answer.payload);
    return true;
  };
  if (listener_) listener_->acceptor.accept(say_token);
  const Clock::time_point now = Clock::now();
  for (auto& [other, trial] : trials_) trial.step(now);
}

void Trials::Trial::step(Clock::time_point now) {
  constexpr Seconds kApart{0.5};
  constexpr Seconds kLongest{4};  // This is enough to try eight addresses, or to send a lost first packet twice more.
  if (!connector && !has_passed && now - begun > kApart) {
    connector.emplace(contact.candidates(contact.host == host_name()), std::nullopt, trial_answer(contact));
    begun = now;
  }
  if (!connector) return;
  has_passed = connector->step().has_value();
  if (!has_passed && !connector->failed() && now - begun < kLongest) return;
  obstacle = has_passed ? "" : connector->report();
  connector.reset();
}

void Trials::add_to(std::vector<pollfd>& ready) const {
  if (listener_) listener_->acceptor.add_to(ready);
  for (const auto& [other, trial] : trials_) {
    if (trial.connector) trial.connector->add_to(ready);
  }
}

bool Trials::is_trying() const noexcept {
  return std::ranges::any_of(trials_, [](const auto& each) { return !each.second.has_passed; });
}

bool Trials::has_passed(Name other) const {
  const auto trial = trials_.find(other);
  return trial != trials_.end() && trial->second.has_passed;
}

std::string Trials::obstacle(Name other) const {
  const auto trial = trials_.find(other);
  return trial == trials_.end() ? "" : trial->second.obstacle;
}

}  // namespace gossamer::group
