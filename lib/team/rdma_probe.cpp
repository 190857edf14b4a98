#include "lib/team/rdma_probe.hpp"

#include <algorithm>
#include <deque>
#include <thread>

#include "base/deadline.hpp"
#include "lib/bootstrap/all_or_none.hpp"

namespace gossamer {
namespace {

/// A working port answers within milliseconds, unless its rank waits for a core.
double probing_seconds(double timeout_seconds) {
  constexpr double kMost = 10;
  return std::min(timeout_seconds / 4, kMost);
}

class RdmaProbe {
 public:
  RdmaProbe(Bootstrap& bootstrap, std::span<const Place> places) : bootstrap_(bootstrap), places_(places) {}

  void exchange_offers(RdmaReport own, bool shares_memory, std::size_t most_peers);
  void exchange_addresses(AddressExchange exchange);
  void choose_peers(std::span<const int> neighbours, std::span<const int> witnesses);
  void send_datagrams(double seconds);
  void await_datagrams(const Deadline& deadline);
  std::vector<RdmaReport> exchange_results();

 private:
  /// The fixed part of what a rank tells first.
  struct Head {
    bool had_rdma;
    bool copies;
    bool within_host;  // the rank has no other way to the ranks of its host
    std::uint8_t ports;
  };
  struct Result {
    std::int32_t peer;
    Rails rails;
  };
  /// The datagrams to and from a peer on one rail.
  struct Trial {
    int peer;
    std::size_t rail;
    Transfer out{};
    Transfer in{};
  };

  bool have_all_reached_all();
  [[nodiscard]] std::size_t own() const { return static_cast<std::size_t>(bootstrap_.rank()); }

  Bootstrap& bootstrap_;
  std::span<const Place> places_;
  std::vector<RdmaReport> reports_;
  std::vector<char> within_host_;                     // by rank, see Head
  std::size_t rails_ = 0;                             // as many as any rank has ports
  std::vector<Blob> told_;                            // by rank
  std::vector<std::vector<Bytes>> addresses_;         // by rank and port, within told_
  std::deque<Trial> trials_;                          // outlives the endpoints
  std::vector<std::unique_ptr<Endpoint>> endpoints_;  // by port
};

void RdmaProbe::exchange_offers(RdmaReport own, bool shares_memory, std::size_t most_peers) {
  RdmaOffer& offer = own.offer;
  const std::vector<Blob> offers = gather_blobs(bootstrap_, [&] {
    offer.ports.resize(std::min(offer.ports.size(), kMostRails));
    endpoints_ = offer.open_probes(static_cast<int>(most_peers * kMostRails));
    const bool within_host = !offer.allows_tcp && !(offer.allows_memory && shares_memory);
    std::vector<std::byte> blob;
    append(blob, Head{own.had_rdma, offer.copies, within_host, static_cast<std::uint8_t>(offer.ports.size())});
    for (const std::string& text : {offer.obstacle, offer.tls, offer.asked_for}) append_text(blob, text);
    for (const std::string& port : offer.ports) append_text(blob, port);
    return blob;
  });
  for (const Blob& blob : offers) {
    ByteReader reader(blob);
    const auto head = reader.get<Head>();
    RdmaReport& report = reports_.emplace_back();
    report.had_rdma = head.had_rdma;
    report.offer.copies = head.copies;
    within_host_.push_back(head.within_host ? 1 : 0);
    for (std::string* text : {&report.offer.obstacle, &report.offer.tls, &report.offer.asked_for}) {
      *text = take_text(reader);
    }
    const std::size_t ports = std::min<std::size_t>(head.ports, kMostRails);
    while (report.offer.ports.size() < ports) report.offer.ports.push_back(take_text(reader));
    rails_ = std::max(rails_, ports);
  }
}

void RdmaProbe::exchange_addresses(AddressExchange exchange) {
  told_ = exchange([this] {
    Blob blob;
    for (const std::unique_ptr<Endpoint>& endpoint : endpoints_) append_counted(blob, endpoint->address());
    return blob;
  });
  for (const Blob& blob : told_) {
    std::vector<Bytes>& addresses = addresses_.emplace_back();
    for (ByteReader reader(blob); reader.remaining() > 0;) addresses.push_back(take_counted(reader));
  }
}

void RdmaProbe::choose_peers(std::span<const int> neighbours, std::span<const int> witnesses) {
  for (const int peer : witnesses) reports_[own()].reached[peer] = 0;
  for (const int peer : neighbours) {
    const auto index = static_cast<std::size_t>(peer);
    const bool is_far = places_[index].host != places_[own()].host;
    if (is_far || within_host_[index] != 0 || within_host_[own()] != 0) reports_[own()].reached[peer] = 0;
  }
}

/// A tag names the sender and the rail. Each trial is a peer of its own to the endpoint. Connecting takes a second
/// where nobody answers, so each rail has its part of `seconds` for connections that fail.
void RdmaProbe::send_datagrams(double seconds) {
  if (endpoints_.empty()) return;
  const auto tag_of = [](std::size_t sender, std::size_t rail) { return sender * kMostRails + rail; };
  for (std::size_t rail = 0; rail < rails_; ++rail) {
    Endpoint& endpoint = *endpoints_[rail % endpoints_.size()];
    double seconds_left = seconds / static_cast<double>(rails_);
    for (const auto& [peer, none] : reports_[own()].reached) {
      const std::vector<Bytes>& addresses = addresses_[static_cast<std::size_t>(peer)];
      if (addresses.empty() || seconds_left <= 0) continue;
      const auto number = static_cast<int>(trials_.size());
      const Clock::time_point start = Clock::now();
      try {
        endpoint.connect(number, addresses[rail % addresses.size()], false);
      } catch (const Error&) {
        seconds_left -= seconds_since(start);
        continue;  // the port is of another kind, or no route leads there
      }
      Trial& trial = trials_.emplace_back(Trial{peer, rail});
      endpoint.receive(number, tag_of(static_cast<std::size_t>(peer), rail), {}, trial.in);
      endpoint.send(number, tag_of(own(), rail), {}, trial.out);
      for (const auto& each : endpoints_) each->progress();
    }
  }
}

/// A rank stays until its own datagrams have left, too.
void RdmaProbe::await_datagrams(const Deadline& deadline) {
  const auto is_over = [](const Trial& trial) {
    return trial.in.state == Transfer::State::done && trial.out.state == Transfer::State::done;
  };
  while (!std::ranges::all_of(trials_, is_over) && !deadline.expired()) {
    bool moved = false;
    for (const auto& endpoint : endpoints_) moved |= endpoint->progress();
    if (!moved) std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  for (const Trial& trial : trials_) {
    if (is_over(trial) && trial.in.status == Status::ok) reports_[own()].reached[trial.peer] |= Rails{1} << trial.rail;
  }
}

/// Whether every rank has peers, and has reached all of them on all rails.
bool RdmaProbe::have_all_reached_all() {
  const std::map<int, Rails>& reached = reports_[own()].reached;
  const auto all_rails = static_cast<Rails>((std::uint64_t{1} << rails_) - 1);
  const std::vector<char> all = all_or_none<char>(bootstrap_, [&](char& has_all) {
    has_all = all_rails != 0 && !reached.empty() ? 1 : 0;
    for (const auto& [peer, rails] : reached) has_all = rails == all_rails ? has_all : 0;
  });
  return std::ranges::count(all, 0) == 0;
}

/// Where everything works, the pairs of other ranks make no difference to a rank's choice.
std::vector<RdmaReport> RdmaProbe::exchange_results() {
  if (has_many_ranks(bootstrap_) && have_all_reached_all()) {
    for (const auto& [peer, rails] : reports_[own()].reached) {
      reports_[static_cast<std::size_t>(peer)].reached[bootstrap_.rank()] = rails;
    }
    return std::move(reports_);
  }
  std::vector<std::byte> blob;
  for (const auto& [peer, rails] : reports_[own()].reached) append(blob, Result{peer, rails});
  const std::vector<std::vector<std::byte>> all = gather_blobs(bootstrap_, blob);
  for (std::size_t rank = 0; rank < all.size(); ++rank) {
    for (ByteReader reader(all[rank]); reader.remaining() > 0;) {
      const auto result = reader.get<Result>();
      if (result.peer >= 0 && result.peer < bootstrap_.size()) reports_[rank].reached[result.peer] = result.rails;
    }
  }
  return std::move(reports_);
}

}  // namespace

std::vector<int> mutual_witnesses(int rank, std::span<const Place> places) {
  const std::vector<std::vector<int>> all = witnesses_of_ranks(places);
  std::vector<int> witnesses = all[static_cast<std::size_t>(rank)];
  for (int other = 0; other < std::ssize(all); ++other) {
    const bool is_witness = std::ranges::count(all[static_cast<std::size_t>(other)], rank) > 0;
    if (is_witness && std::ranges::count(witnesses, other) == 0) witnesses.push_back(other);
  }
  return witnesses;
}

std::vector<RdmaReport> probe_rdma(Bootstrap& bootstrap, RdmaReport own, const ProbedRanks& ranks,
                                   const EndpointContext& context) {
  const std::vector<int> witnesses = mutual_witnesses(bootstrap.rank(), ranks.places);
  RdmaProbe probe(bootstrap, ranks.places);
  probe.exchange_offers(std::move(own), context.shares_memory, ranks.neighbours.size() + witnesses.size());
  probe.exchange_addresses(ranks.exchange);
  probe.choose_peers(ranks.neighbours, witnesses);
  const double seconds = probing_seconds(context.timeout_seconds);
  probe.send_datagrams(seconds / 2);
  probe.await_datagrams(Deadline::in(seconds));
  return probe.exchange_results();
}

}  // namespace gossamer
