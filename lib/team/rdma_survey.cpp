#include "lib/team/rdma_survey.hpp"

#include <algorithm>

#include "lib/bootstrap/all_or_none.hpp"
#include "lib/team/rdma_datagrams.hpp"

namespace gossamer {
namespace {

/// A scout tries each rail three times at most with each of two peers.
constexpr int kMostTrials = 6 * kMostRails;

struct PassedTrial {
  std::int32_t peer;
  std::uint16_t own_rail;
  std::uint16_t peer_rail;
};

std::size_t index_of_port(const RdmaOffer& offer, const std::string& port) {
  return static_cast<std::size_t>(std::ranges::find(offer.ports, port) - offer.ports.begin());
}

/// Opens a scout's probes. Takes the ports that UCX cannot use out of the offers of all ranks on their host.
std::vector<std::unique_ptr<Endpoint>> open_all_ports(Bootstrap& bootstrap, std::span<RdmaOffer> offers,
                                                      std::span<const Place> places, bool is_scout) {
  std::vector<std::unique_ptr<Endpoint>> probes;
  const std::vector<Blob> told = gather_blobs(bootstrap, [&] {
    Blob blob;
    if (!is_scout) return blob;
    const RdmaOffer& own = offers[static_cast<std::size_t>(bootstrap.rank())];
    RdmaOffer usable = own;
    probes = usable.open_probes(kMostTrials);
    for (const std::string& port : own.ports) {
      if (std::ranges::count(usable.ports, port) == 0) append_text(blob, port);
    }
    return blob;
  });
  std::multimap<std::uint64_t, std::string> unusable;  // by host
  for (std::size_t rank = 0; rank < told.size(); ++rank) {
    for (ByteReader reader(told[rank]); reader.remaining() > 0;) unusable.emplace(places[rank].host, take_text(reader));
  }
  for (std::size_t rank = 0; rank < offers.size(); ++rank) {
    const auto [first, last] = unusable.equal_range(places[rank].host);
    for (auto each = first; each != last; ++each) std::erase(offers[rank].ports, each->second);
  }
  return probes;
}

/// Whether each scout is a witness of the next scout, as in a large job whose hosts are alike.
bool are_witnesses(std::span<const int> scouts, std::span<const Place> places) {
  const std::vector<std::vector<int>> witnesses = witnesses_of_ranks(places);
  for (std::size_t index = 0; index < scouts.size(); ++index) {
    const auto next = static_cast<std::size_t>(scouts[(index + 1) % scouts.size()]);
    if (std::ranges::count(witnesses[next], scouts[index]) == 0) return false;
  }
  return true;
}

std::map<int, std::vector<RailTrial>> exchange_passed(Bootstrap& bootstrap, std::span<const RailTrial> own) {
  Blob blob;
  for (const RailTrial& trial : own) {
    append(blob, PassedTrial{trial.peer, static_cast<std::uint16_t>(trial.own_rail),
                             static_cast<std::uint16_t>(trial.peer_rail)});
  }
  const std::vector<Blob> told = gather_blobs(bootstrap, blob);
  std::map<int, std::vector<RailTrial>> passed;
  for (int rank = 0; rank < std::ssize(told); ++rank) {
    for (ByteReader reader(told[static_cast<std::size_t>(rank)]); reader.remaining() > 0;) {
      const auto trial = reader.get<PassedTrial>();
      passed[rank].push_back({trial.peer, trial.own_rail % kMostRails, trial.peer_rail % kMostRails});
    }
  }
  return passed;
}

}  // namespace

RdmaRails::Choice survey_rails(Bootstrap& bootstrap, std::vector<RdmaOffer> offers, const ProbedRanks& ranks,
                               double timeout_seconds) {
  const int rank = bootstrap.rank();
  const std::vector<int> scouts = scouts_of(offers, ranks.places);
  RdmaDatagrams datagrams(rank, open_all_ports(bootstrap, offers, ranks.places, std::ranges::count(scouts, rank) > 0));
  const RdmaRails rails(offers, ranks.places, scouts);
  const auto addresses = [&] { return datagrams.addresses(); };
  const std::vector<Blob> told =
      are_witnesses(rails.scouts(), ranks.places) ? ranks.exchange(addresses) : gather_blobs(bootstrap, addresses);
  const auto ends_of = [&](const RailTrial& trial) {
    const auto peer = static_cast<std::size_t>(trial.peer);
    const std::vector<Bytes> theirs = RdmaDatagrams::addresses_in(told[peer]);
    const std::size_t index = index_of_port(offers[peer], rails.port_on(trial.peer_rail, trial.peer));
    return RdmaDatagrams::Ends{
        index_of_port(offers[static_cast<std::size_t>(rank)], rails.port_on(trial.own_rail, rank)),
        index < theirs.size() ? theirs[index] : Bytes()};
  };
  return rails.choose(rank, exchange_passed(bootstrap, datagrams.run(rails.trials_of(rank), ends_of, timeout_seconds)));
}

}  // namespace gossamer
