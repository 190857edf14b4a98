#include "lib/team/rdma_probe.hpp"

#include <algorithm>
#include <functional>
#include <optional>

#include "lib/bootstrap/all_or_none.hpp"
#include "lib/team/rdma_datagrams.hpp"
#include "lib/team/rdma_survey.hpp"

namespace gossamer {
namespace {

class RdmaProbe {
 public:
  RdmaProbe(Bootstrap& bootstrap, std::span<const Place> places) : bootstrap_(bootstrap), places_(places) {}

  void exchange_offers(RdmaReport own, bool shares_memory, std::size_t most_peers);
  /// Empty unless some rank offers several ports.
  [[nodiscard]] std::vector<RdmaOffer> offers_to_survey() const;
  void choose_peers(std::span<const int> neighbours, std::span<const int> witnesses);
  void try_peers(AddressExchange exchange, double timeout_seconds);
  std::vector<RdmaReport> exchange_results();

 private:
  /// The fixed part of what a rank tells first.
  struct Head {
    bool had_rdma;
    bool copies;
    bool within_host;  // the rank has no other way to the ranks of its host
    std::uint8_t slots;
  };
  struct Slot {
    std::uint16_t gigabits;
    std::uint16_t is_usable;
  };
  struct Result {
    std::int32_t peer;
    std::uint32_t is_reached;
  };

  bool have_all_reached_all();
  [[nodiscard]] std::size_t own() const { return static_cast<std::size_t>(bootstrap_.rank()); }

  Bootstrap& bootstrap_;
  std::span<const Place> places_;
  std::vector<RdmaReport> reports_;
  std::vector<char> within_host_;  // by rank, see Head
  std::optional<RdmaDatagrams> datagrams_;
};

/// A rank with a single port opens that port at once, which spares the ranks an exchange.
void RdmaProbe::exchange_offers(RdmaReport own, bool shares_memory, std::size_t most_peers) {
  RdmaOffer& offer = own.offer;
  const std::vector<Blob> offers = gather_blobs(bootstrap_, [&] {
    if (offer.ports.size() <= 1) datagrams_.emplace(bootstrap_.rank(), offer.open_probes(static_cast<int>(most_peers)));
    const auto is_usable = [&](const RdmaSlot& slot) { return std::ranges::count(offer.ports, slot.port) > 0; };
    if (offer.slots.size() > kMostRails) std::erase_if(offer.slots, std::not_fn(is_usable));
    offer.slots.resize(std::min(offer.slots.size(), kMostRails));
    const bool within_host = !offer.allows_tcp && !(offer.allows_memory && shares_memory);
    std::vector<std::byte> blob;
    append(blob, Head{own.had_rdma, offer.copies, within_host, static_cast<std::uint8_t>(offer.slots.size())});
    for (const std::string& text : {offer.obstacle, offer.tls, offer.asked_for}) append_text(blob, text);
    for (const RdmaSlot& slot : offer.slots) {
      append(blob, Slot{static_cast<std::uint16_t>(slot.gigabits), static_cast<std::uint16_t>(is_usable(slot))});
      append_text(blob, slot.port);
    }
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
    while (report.offer.slots.size() < std::min<std::size_t>(head.slots, kMostRails)) {
      const auto slot = reader.get<Slot>();
      report.offer.slots.push_back({std::string(take_text(reader)), slot.gigabits});
      if (slot.is_usable != 0) report.offer.ports.push_back(report.offer.slots.back().port);
    }
  }
}

std::vector<RdmaOffer> RdmaProbe::offers_to_survey() const {
  std::vector<RdmaOffer> offers;
  if (std::ranges::none_of(reports_, [](const RdmaReport& each) { return each.offer.ports.size() > 1; })) return offers;
  for (const RdmaReport& report : reports_) offers.push_back(report.offer);
  return offers;
}

void RdmaProbe::choose_peers(std::span<const int> neighbours, std::span<const int> witnesses) {
  std::map<int, bool>& reached = reports_[own()].reached;
  for (const int peer : witnesses) reached[peer] = false;
  for (const int peer : neighbours) {
    const auto index = static_cast<std::size_t>(peer);
    const bool is_far = places_[index].host != places_[own()].host;
    if (is_far || within_host_[index] != 0 || within_host_[own()] != 0) reached[peer] = false;
  }
}

void RdmaProbe::try_peers(AddressExchange exchange, double timeout_seconds) {
  RdmaDatagrams& datagrams = datagrams_.value();
  const std::vector<Blob> told = exchange([&] { return datagrams.addresses(); });
  std::map<int, bool>& reached = reports_[own()].reached;
  std::vector<RailTrial> trials;
  trials.reserve(reached.size());
  for (const auto& [peer, none] : reached) trials.push_back({.peer = peer});
  const auto ends_of = [&](const RailTrial& trial) {
    const std::vector<Bytes> theirs = RdmaDatagrams::addresses_in(told[static_cast<std::size_t>(trial.peer)]);
    return RdmaDatagrams::Ends{0, theirs.empty() ? Bytes() : theirs.front()};
  };
  for (const RailTrial& trial : datagrams.run(trials, ends_of, timeout_seconds)) reached[trial.peer] = true;
}

/// Whether every rank has peers, and has reached all of them.
bool RdmaProbe::have_all_reached_all() {
  const std::map<int, bool>& reached = reports_[own()].reached;
  const std::vector<char> all = all_or_none<char>(bootstrap_, [&](char& has_all) {
    has_all = !reached.empty() && std::ranges::all_of(reached, [](const auto& each) { return each.second; }) ? 1 : 0;
  });
  return std::ranges::count(all, 0) == 0;
}

/// Where everything works, the pairs of other ranks make no difference to a rank's choice.
std::vector<RdmaReport> RdmaProbe::exchange_results() {
  if (has_many_ranks(bootstrap_) && have_all_reached_all()) {
    for (const auto& [peer, is_reached] : reports_[own()].reached) {
      reports_[static_cast<std::size_t>(peer)].reached[bootstrap_.rank()] = is_reached;
    }
    return std::move(reports_);
  }
  std::vector<std::byte> blob;
  for (const auto& [peer, is_reached] : reports_[own()].reached) append(blob, Result{peer, is_reached ? 1U : 0U});
  const std::vector<std::vector<std::byte>> all = gather_blobs(bootstrap_, blob);
  for (std::size_t rank = 0; rank < all.size(); ++rank) {
    for (ByteReader reader(all[rank]); reader.remaining() > 0;) {
      const auto [peer, is_reached] = reader.get<Result>();
      if (peer >= 0 && peer < bootstrap_.size()) reports_[rank].reached[peer] = is_reached != 0;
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

RdmaChoice probe_rdma(Bootstrap& bootstrap, RdmaReport own, const ProbedRanks& ranks, const EndpointContext& context) {
  const std::vector<int> witnesses = mutual_witnesses(bootstrap.rank(), ranks.places);
  const std::size_t most_peers = ranks.neighbours.size() + witnesses.size();
  std::optional<RdmaProbe> probe(std::in_place, bootstrap, ranks.places);
  probe->exchange_offers(own, context.shares_memory, most_peers);
  RdmaRails::Choice rail;
  if (std::vector<RdmaOffer> offers = probe->offers_to_survey(); !offers.empty()) {
    probe.emplace(bootstrap, ranks.places);
    rail = survey_rails(bootstrap, std::move(offers), ranks, context.timeout_seconds);
    // If UCX can use none of the ports, opening the first port finds the obstacle.
    own.offer.keep_one_port(rail.port);
    probe->exchange_offers(std::move(own), context.shares_memory, most_peers);
  }
  probe->choose_peers(ranks.neighbours, witnesses);
  probe->try_peers(ranks.exchange, context.timeout_seconds);
  RdmaChoice choice = RdmaChoice::of(bootstrap.rank(), probe->exchange_results(), ranks.places);
  if (choice.warning.empty()) choice.warning = rail.warning;
  return choice;
}

}  // namespace gossamer
