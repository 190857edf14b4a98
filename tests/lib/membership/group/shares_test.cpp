// The way of a member's shares to newcomers that relay parcels to each other.
#include <doctest/doctest.h>

#include "lib/membership/group/share_inbox.hpp"
#include "lib/membership/group/share_outbox.hpp"

namespace gossamer::group::shares_test {
namespace {

constexpr TransferId kTransfer{1, 5};

/// One member and its newcomers. Envelopes overtake each other at random.
class Network {
 public:
  Network(std::size_t newcomers, unsigned seed) : random(seed) {
    for (Name name = 1; name <= newcomers; ++name) audience_.newcomers.insert(name);
    for (const Name name : audience_.newcomers) {
      newcomers_[name].request.relays = audience_.newcomers - Names({name});
      outbox_.begin(name, kTransfer, newcomers_[name].request);
    }
  }

  void send(std::size_t bytes, bool is_awaited = false) {
    Share share{kTransfer, kTransfer.step + sent_.size(), 0, 1, Blob(bytes), {}};
    for (std::size_t i = 0; i < bytes; i += 101) share.bytes[i] = static_cast<std::byte>(random());
    share.forecast.number = is_awaited ? 2 : 0;
    sent_.push_back(share.bytes);
    outbox_.add({1, audience_, share});
  }
  void deliver(std::size_t most = SIZE_MAX) {
    for (take_outgoing(); most > 0 && !under_way_.empty(); --most, take_outgoing()) {
      std::swap(under_way_[random() % under_way_.size()], under_way_.back());
      const Hop hop = under_way_.back();
      under_way_.pop_back();
      if (!newcomers_.contains(hop.to) || hop.from == stalled) continue;
      if (hop.from != kMember &&
          !(newcomers_.contains(hop.from) && newcomers_[hop.to].request.relays.contains(hop.from)))
        continue;
      receive(hop);
    }
  }
  void kill(Name name) {
    newcomers_.erase(name);
    outbox_.forget(name);
  }
  void cut(Name from, Name to) {
    if (!newcomers_.contains(to)) return;
    newcomers_[to].request.relays.erase(from);
    outbox_.hear(to, newcomers_[to].request);
  }
  [[nodiscard]] bool all_have_all() const {
    return std::ranges::all_of(newcomers_,
                               [&](const auto& each) { return each.first == busy || each.second.got == sent_; });
  }

  std::minstd_rand random;
  std::size_t bytes_of_member = 0;
  Name stalled = 0;  ///< This newcomer's parcels never arrive, although its lines live.
  Name busy = 0;     ///< This newcomer's program takes no share, and makes no request.

 private:
  static constexpr Name kMember = 99;

  struct Hop {
    Name from;
    Name to;
    std::shared_ptr<const Blob> envelope;
  };
  struct Newcomer {
    ShareInbox inbox;
    JoinRequest request;
    std::vector<Blob> got;
  };

  void take_outgoing() {
    for (const auto& [to, envelope] : outbox_.take_outgoing()) {
      bytes_of_member += envelope->size();
      under_way_.push_back({kMember, to, envelope});
    }
  }
  void receive(const Hop& hop) {
    const auto parcel = std::get<Parcel>(unpack<Envelope>(*hop.envelope).content);
    for (const Name other : parcel.newcomers) {
      if (parcel.relay == hop.to && other != hop.to) under_way_.push_back({hop.to, other, hop.envelope});
    }
    if (hop.to == busy) return;
    auto& [inbox, request, got] = newcomers_.at(hop.to);
    inbox.add(parcel, 0);
    while (const auto shares = inbox.take(kTransfer.step + got.size())) {
      request.step = shares->front().step;
      got.push_back(shares->front().bytes);
    }
    request.transfer = inbox.transfer();
    request.parcels = inbox.parcels();
    outbox_.hear(hop.to, request);
  }

  Audience audience_{kTransfer, {}, std::make_shared<std::atomic<std::uint64_t>>()};
  ShareOutbox outbox_;
  std::map<Name, Newcomer> newcomers_;
  std::vector<Hop> under_way_;
  std::vector<Blob> sent_;
};

TEST_CASE("a member sends each byte once, however many newcomers get it") {
  constexpr std::size_t kBytes = 300'007;
  for (unsigned newcomers = 1; newcomers <= 8; ++newcomers) {
    Network network(newcomers, newcomers);
    network.send(kBytes);
    network.send(kBytes);
    network.deliver();
    CHECK(network.all_have_all());
    network.kill(1);  // All that it has relayed is confirmed.
    network.deliver();
    CHECK(network.bytes_of_member < 2 * kBytes * 102 / 100);
  }
}

TEST_CASE("all shares reach the newcomers that live, whichever relays and lines fail") {
  for (unsigned seed = 1; seed <= 200; ++seed) {
    const std::size_t newcomers = 2 + seed % 4;
    Network network(newcomers, seed);
    const auto anybody = [&] { return 1 + network.random() % newcomers; };
    for (const std::size_t bytes : {100'003, 0, 1, 47'999, 16'000}) {
      network.send(bytes);
      network.deliver(network.random() % 20);
      const Name victim = anybody();
      if (network.random() % 3 == 0) network.cut(victim, anybody());
      if (network.random() % 5 == 0 && victim > 1) network.kill(victim);
    }
    network.deliver();
    CHECK_MESSAGE(network.all_have_all(), "seed ", seed);
  }
}

TEST_CASE("no newcomer waits for the program of its relay") {
  Network network(2, 1);
  network.busy = 1;
  network.send(100'000);
  network.send(100'000);
  network.deliver();
  CHECK(network.all_have_all());
}

TEST_CASE("members that wait for newcomers do not wait for a slow relay") {
  Network network(3, 1);
  network.stalled = 1;
  network.send(100'000);
  network.deliver();
  REQUIRE_FALSE(network.all_have_all());
  network.send(100'000, true);
  network.deliver();
  CHECK(network.all_have_all());
}

TEST_CASE("a newcomer takes no parcels whose lengths are beyond its memory, or do not add up") {
  const auto parcel = [](std::uint64_t number, std::uint64_t rest) {
    return Parcel{kTransfer, 0, number, rest, 0, {}, Blob(10)};
  };
  for (const std::uint64_t rest : {std::uint64_t{1} << 60, ~std::uint64_t{0}}) {
    ShareInbox inbox;
    inbox.add(parcel(0, rest), 0);
    CHECK(inbox.has_overflowed());
  }
  ShareInbox inbox;
  inbox.add(parcel(0, 9), 0);
  CHECK_THROWS_AS(inbox.add(parcel(1, ~std::uint64_t{0}), 0), Error);
}

}  // namespace
}  // namespace gossamer::group::shares_test
