#include "lib/team/link_probe.hpp"

#include <algorithm>
#include <deque>
#include <iterator>
#include <limits>
#include <map>
#include <utility>

#include "lib/bootstrap/all_or_none.hpp"
#include "lib/engine/call.hpp"
#include "lib/team/connections.hpp"
#include "transport/transport.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kMostRounds = 64;  // of a tournament
// Every rank gets every measurement. So more than kMostSurveyed hosts, or ranks, measure only a sample of their links.
constexpr std::size_t kMostSurveyed = 256;
constexpr std::size_t kSampleRounds = 2;

constexpr std::size_t kPingBytes = 8;
constexpr int kMostPings = 20;
constexpr int kLeastPings = 5;
constexpr double kPingSeconds = 10e-3;

constexpr std::size_t kSmallestBytes = 4 * 1024;
constexpr std::size_t kLargestBytes = 1024 * 1024;
constexpr std::size_t kGrowth = 4;
constexpr double kLongTripSeconds = 10e-3;
constexpr double kGrowingSeconds = 60e-3;
constexpr int kTrips = 4;  // of each size; the median counts, since a traffic shaper may let the first ones through

// Over far links.
constexpr std::size_t kStreamBytes = 32 * 1024;  // of a message
constexpr std::size_t kFirstWindow = 8;          // messages under way
constexpr double kIntervalTrips = 3;             // over which a rate is taken
constexpr double kShortestInterval = 0.1;        // seconds

// The first byte of every message.
constexpr std::byte kMore{1};
constexpr std::byte kLast{0};

/// The link of a pair, measured by its lower rank.
struct Measurement {
  int rank;
  int peer;
  Link link;
};

double median(std::vector<double> values) {
  const auto middle = values.begin() + static_cast<std::ptrdiff_t>(values.size() / 2);
  std::nth_element(values.begin(), middle, values.end());
  return *middle;
}

/// Finds the rate at which a stream settles, once congestion control has found the link's.
class SettledRate {
 public:
  explicit SettledRate(double interval_seconds) noexcept : interval_seconds_(interval_seconds) {}

  /// Bytes have arrived.
  void add(std::size_t bytes) {
    constexpr double kGrown = 1.15;
    bytes_ += static_cast<double>(bytes);
    const double seconds = seconds_since(begun_);
    if (seconds < interval_seconds_) return;
    // Of two intervals, since what has waited behind a lost packet in one arrives in the next.
    const double rate = (last_bytes_ + bytes_) / (last_seconds_ + seconds);
    steady_ = !settled() && rate > kGrown * best_ ? 0 : steady_ + 1;
    best_ = std::max(best_, rate);
    last_bytes_ = std::exchange(bytes_, 0);
    last_seconds_ = seconds;
    begun_ = Clock::now();
  }
  [[nodiscard]] bool settled() const noexcept { return steady_ >= 2; }
  [[nodiscard]] double bytes_per_second() const noexcept { return best_; }

 private:
  double interval_seconds_;
  Clock::time_point begun_ = Clock::now();  // the present interval
  double bytes_ = 0;                        // in it
  double last_bytes_ = 0;                   // of the interval before
  double last_seconds_ = 0;
  double best_ = 0;  // bytes a second
  int steady_ = 0;   // intervals since the rate has last grown
};

/// Measures the links from this rank to its partners, one after the other. The tag of a message is its sender's rank.
class Prober {
 public:
  Prober(Call& call, int rank, std::vector<Measurement>& found)
      : call_(call), rank_(rank), found_(found), sending_(call.engine), receiving_(call.engine) {}
  CoroutineHome& home() noexcept { return call_; }

  Task run(const std::vector<int>& partners) {
    for (std::size_t i = 0; i < partners.size(); ++i) {
      const int peer = partners[i];
      call_.at("pair", i, partners.size());
      if (rank_ < peer) {
        found_.push_back({rank_, peer, {}});
        co_await measure(peer, found_.back().link);
      } else {
        co_await echo(peer);
      }
    }
  }

 private:
  Task measure(int peer, Link& link) {
    out_[0] = kMore;
    co_await round_trip(peer, kPingBytes);  // makes the connection
    double shortest = std::numeric_limits<double>::infinity();
    double spent = 0;
    for (int ping = 0; ping < kMostPings && (ping < kLeastPings || spent < kPingSeconds); ++ping) {
      co_await round_trip(peer, kPingBytes);
      shortest = std::min(shortest, trip_seconds_);
      spent += trip_seconds_;
    }
    link.latency_seconds = shortest / 2;
    Task rate = Seconds(shortest) > limits::kFar ? rate_of_stream(peer, link) : rate_of_trips(peer, link);
    co_await rate;
    out_[0] = kLast;
    co_await round_trip(peer, kPingBytes);
  }

  Task rate_of_trips(int peer, Link& link) {
    std::size_t bytes = kSmallestBytes;
    double long_trip = 0;
    double spent = 0;
    while (true) {
      std::vector<double> trips;
      for (int trip = 0; trip < kTrips && spent < kGrowingSeconds; ++trip) {
        co_await round_trip(peer, bytes);
        trips.push_back(trip_seconds_);
        spent += trip_seconds_;
      }
      long_trip = median(std::move(trips));
      if (bytes == kLargestBytes || long_trip >= kLongTripSeconds || spent >= kGrowingSeconds) break;
      bytes *= kGrowth;
    }
    // Where a long message seems to take little longer than a ping, something else has delayed the pings.
    const double transfer = std::max(long_trip - 2 * link.latency_seconds, long_trip / 2);
    link.bytes_per_second = 2 * static_cast<double>(bytes) / transfer;
  }

  /// Keeps more and more messages under way, until they wait for each other longer than for the trip.
  Task rate_of_stream(int peer, Link& link) {
    struct Sent {
      explicit Sent(Engine& engine) : flight(engine) {}
      Flight flight;
      Clock::time_point time = Clock::now();
    };
    const double interval = std::max(kIntervalTrips * 2 * link.latency_seconds, kShortestInterval);
    SettledRate rate(interval);
    std::deque<Sent> under_way;
    std::size_t window = kFirstWindow;
    while (!rate.settled() || !under_way.empty()) {
      receiving_.receive(peer, static_cast<std::uint64_t>(peer), in_);
      while (!rate.settled() && under_way.size() < window) {
        Flight& flight = under_way.emplace_back(call_.engine).flight;
        flight.send(peer, static_cast<std::uint64_t>(rank_), Bytes(out_).first(kStreamBytes), call_.traffic);
      }
      const std::size_t bytes = co_await receiving_.done(call_);
      co_await under_way.front().flight.done(call_);
      rate.add(bytes);
      const bool is_short = static_cast<double>(window * kStreamBytes) < 2 * interval * rate.bytes_per_second();
      if (is_short || seconds_since(under_way.front().time) < interval) ++window;
      under_way.pop_front();
    }
    link.bytes_per_second = rate.bytes_per_second();
  }

  Task round_trip(int peer, std::size_t bytes) {
    const Clock::time_point start = Clock::now();
    receiving_.receive(peer, static_cast<std::uint64_t>(peer), MutableBytes(in_).first(bytes));
    sending_.send(peer, static_cast<std::uint64_t>(rank_), Bytes(out_).first(bytes), call_.traffic);
    co_await sending_.done(call_);
    co_await receiving_.done(call_);
    trip_seconds_ = seconds_since(start);
  }

  /// The other end of measure().
  Task echo(int peer) {
    do {
      receiving_.receive(peer, static_cast<std::uint64_t>(peer), in_);
      const std::size_t bytes = co_await receiving_.done(call_);
      if (bytes < kPingBytes) fail(Status::corrupt, "rank ", peer, " sent a probe of ", bytes, " bytes");
      sending_.send(peer, static_cast<std::uint64_t>(rank_), Bytes(in_).first(bytes), call_.traffic);
      co_await sending_.done(call_);
    } while (in_[0] != kLast);
  }

  Call& call_;
  int rank_;
  std::vector<Measurement>& found_;
  MessageVector<> out_{kLargestBytes, kMore, call_.engine.memory()};
  MessageVector<> in_{kLargestBytes, call_.engine.memory()};
  Flight sending_;
  Flight receiving_;
  double trip_seconds_ = 0;  // of the last round trip
};

/// How many rounds the tournaments have at most.
struct Tournaments {
  std::size_t within_hosts = kMostRounds;
  std::size_t between_hosts = kMostRounds;
};

/// If `rank` is among `members`, which are ascending: adds its partners in their tournament.
void add_partners(std::vector<int>& partners, const std::vector<int>& members, int rank, std::size_t rounds) {
  const auto place = std::lower_bound(members.begin(), members.end(), rank);
  if (place == members.end() || *place != rank) return;
  const auto member = static_cast<std::size_t>(place - members.begin());
  for (std::size_t round = 0; round < std::min(members.size(), rounds); ++round) {
    if (const auto partner = tournament_partner(member, round, members.size())) partners.push_back(members[*partner]);
  }
}

std::vector<int> first_of_each_host(const Links& hosts, std::size_t ranks) {
  std::vector<int> firsts;
  for (int rank = 0; rank < static_cast<int>(ranks); ++rank) {
    if (hosts.first_of_host(rank) == rank) firsts.push_back(rank);
  }
  return firsts;
}

/// A sample suffices for `auto`. The other topologies that measure give each link a part of its own.
Tournaments tournaments_of(const Config& config, std::span<const Place> places, Pairs pairs) {
  Tournaments rounds;
  if (pairs == Pairs::all && Spec::parse(config.topology).name != "auto") return rounds;
  if (places.size() > kMostSurveyed) rounds.within_hosts = kSampleRounds;
  if (pairs == Pairs::between_hosts) rounds.within_hosts = 0;
  const std::size_t hosts = first_of_each_host(Links::assumed(places), places.size()).size();
  if (hosts > kMostSurveyed) rounds.between_hosts = kSampleRounds;
  return rounds;
}

std::vector<int> partners_of(int rank, std::span<const Place> places, const Tournaments& rounds) {
  const Links hosts = Links::assumed(places);
  std::vector<int> on_this_host;
  for (int other = 0; other < static_cast<int>(places.size()); ++other) {
    if (hosts.first_of_host(other) == hosts.first_of_host(rank)) on_this_host.push_back(other);
  }
  std::vector<int> partners;
  add_partners(partners, on_this_host, rank, rounds.within_hosts);
  add_partners(partners, first_of_each_host(hosts, places.size()), rank, rounds.between_hosts);
  return partners;
}

Link median_link(const std::vector<Link>& links) {
  std::vector<double> latencies;
  std::vector<double> bandwidths;
  for (const Link& link : links) {
    latencies.push_back(link.latency_seconds);
    bandwidths.push_back(link.bytes_per_second);
  }
  return {median(std::move(latencies)), median(std::move(bandwidths))};
}

LinkKind kind_of(std::span<const Place> places, int rank, int peer) {
  const Place& a = places[static_cast<std::size_t>(rank)];
  const Place& b = places[static_cast<std::size_t>(peer)];
  const bool near = a.host == b.host;
  return std::minmax(std::pair(a.host, near ? a.numa : 0), std::pair(b.host, near ? b.numa : 0));
}

/// Disturbances can only make a measurement worse.
std::map<LinkKind, Link> best_of_each_kind(std::span<const Place> places, const std::vector<Measurement>& measured) {
  std::map<LinkKind, Link> best;
  for (const Measurement& each : measured) {
    Link& so_far = best.try_emplace(kind_of(places, each.rank, each.peer), each.link).first->second;
    so_far.latency_seconds = std::min(so_far.latency_seconds, each.link.latency_seconds);
    so_far.bytes_per_second = std::max(so_far.bytes_per_second, each.link.bytes_per_second);
  }
  return best;
}

/// Each link counts as the `best` of its kind. A sample of the links between hosts could not tell racks from noise, so
/// only its median counts.
Links links_of(std::span<const Place> places, const std::vector<Measurement>& measured,
               const std::map<LinkKind, Link>& best, const Tournaments& rounds) {
  const auto is_within = [&](const Measurement& each) {
    return places[static_cast<std::size_t>(each.rank)].host == places[static_cast<std::size_t>(each.peer)].host;
  };
  std::vector<Link> within;
  std::vector<Link> between;
  for (const Measurement& each : measured) (is_within(each) ? within : between).push_back(each.link);
  const Link typical = between.empty() ? kAssumedBetweenHosts : median_link(between);
  Links links(places, within.empty() ? kAssumedWithinHost : median_link(within), typical);
  for (const Measurement& each : measured) {
    const bool is_sample = !is_within(each) && rounds.between_hosts == kSampleRounds;
    links.set(each.rank, each.peer, is_sample ? typical : best.at(kind_of(places, each.rank, each.peer)));
  }
  links.find_racks();
  return links;
}

/// Returns the measurements of all ranks. Collective.
std::vector<Measurement> gather_measurements(Bootstrap& bootstrap, const std::vector<Measurement>& own) {
  const auto is_rank = [&](int number) { return number >= 0 && number < bootstrap.size(); };
  std::vector<Measurement> all;
  for (const Blob& blob : gather_blobs(bootstrap, std::as_bytes(std::span(own)))) {
    for (ByteReader reader(blob); reader.remaining() > 0;) {
      const Measurement& each = all.emplace_back(reader.get<Measurement>());
      if (!is_rank(each.rank) || !is_rank(each.peer))
        fail(Status::corrupt, "a rank tells of a link between the ranks ", each.rank, " and ", each.peer);
    }
  }
  return all;
}

/// Measures the links to the partners, and returns those of which this rank is the lower end. Collective.
std::vector<Measurement> probe(Bootstrap& bootstrap, const Config& config, std::span<const Place> places,
                               std::uint64_t tag_salt, const std::vector<int>& partners) {
  std::vector<Measurement> found;
  MessageMemory memory;
  const Connections connections = connect_ranks(bootstrap, config, places, {partners});
  bootstrap.allow_timeouts(bootstrap.size());  // A new host measures its links one after the other.
  all_or_none(bootstrap, [&] {
    const Engine::Options options{.rank = bootstrap.rank(),
                                  .timeout_seconds = config.timeout_seconds,
                                  .progress_thread = false,
                                  .tag_salt = tag_salt};
    // A view may end meanwhile, and the next view needs this member.
    Engine engine(memory, *connections.endpoint, bootstrap.is_of_view() ? connections.detector.get() : nullptr,
                  options);
    Call call(engine, "all ranks");
    call.begin("measuring the links", {});
    Prober prober(call, options.rank, found);
    engine.run(call, prober.run(partners));
  });
  return found;
}

/// What the ranks know of their links, and what this rank has yet to measure.
struct Survey {
  std::vector<Measurement> measured{};
  std::vector<int> partners;
  bool is_complete = false;  // No rank has partners.
};

/// Each rank tells what it remembers of the links to its partners. Collective.
Survey recall(Bootstrap& bootstrap, std::span<const Place> places, const std::vector<int>& partners,
              const LinkMemory& memory) {
  constexpr Link kUnknown{0, 0};
  const int rank = bootstrap.rank();
  std::vector<Measurement> own;
  for (const int peer : partners) {
    const auto found = memory.find(kind_of(places, rank, peer));
    own.push_back({rank, peer, found == memory.end() ? kUnknown : found->second});
  }
  const std::vector<Measurement> told = gather_measurements(bootstrap, own);
  Survey survey{.partners = {}, .is_complete = true};
  std::ranges::copy_if(told, std::back_inserter(survey.measured),
                       [](const Measurement& each) { return each.link.bytes_per_second > 0; });
  const std::map<LinkKind, Link> known = best_of_each_kind(places, survey.measured);
  for (const Measurement& each : told) {
    const auto found = known.find(kind_of(places, each.rank, each.peer));
    if (found == known.end()) {
      survey.is_complete = false;
      if (each.rank == rank) survey.partners.push_back(each.peer);
    } else if (each.link.bytes_per_second <= 0) {
      survey.measured.push_back({each.rank, each.peer, found->second});
    }
  }
  return survey;
}

/// Any rank of a host may become the host's first rank, so each rank keeps the links to other hosts, too.
void remember(const std::map<LinkKind, Link>& best, std::span<const Place> places, int rank, LinkMemory& memory) {
  for (int peer = 0; peer < static_cast<int>(places.size()); ++peer) {
    const auto found = best.find(kind_of(places, rank, peer));
    if (found != best.end()) memory.insert_or_assign(found->first, found->second);
  }
}

}  // namespace

// With an even number of members the last one stays outside the circle. In round r those members of the circle meet
// whose numbers add up to r, modulo its size. One of them would meet itself: it meets the last member or, if there is
// none outside the circle, sits out.
std::optional<std::size_t> tournament_partner(std::size_t member, std::size_t round, std::size_t members) {
  const std::size_t circle = members % 2 == 0 ? members - 1 : members;
  if (round >= circle) return std::nullopt;
  if (member == circle) return round * ((circle + 1) / 2) % circle;  // round / 2, modulo the size of the circle
  const std::size_t other = (round + circle - member) % circle;
  if (other != member) return other;
  return members == circle ? std::nullopt : std::optional(circle);
}

Links measure_links(Bootstrap& bootstrap, const Config& config, std::span<const Place> places, std::uint64_t tag_salt,
                    const WantedLinks& wanted) {
  const auto [pairs, memory] = wanted;
  if (pairs == Pairs::between_hosts && are_on_one_host(places)) return Links::assumed(places);
  const Tournaments rounds = tournaments_of(config, places, pairs);
  Survey survey{.partners = partners_of(bootstrap.rank(), places, rounds)};
  if (memory != nullptr && bootstrap.is_of_view()) survey = recall(bootstrap, places, survey.partners, *memory);
  if (!survey.is_complete) {
    if (bootstrap.is_of_view() && !survey.partners.empty()) {
      Log(bootstrap.rank(), config.log).info("measures its links to ", survey.partners.size(), " of the members");
    }
    const std::vector<Measurement> own = probe(bootstrap, config, places, tag_salt, survey.partners);
    std::ranges::copy(gather_measurements(bootstrap, own), std::back_inserter(survey.measured));
  }
  const std::map<LinkKind, Link> best = best_of_each_kind(places, survey.measured);
  if (memory != nullptr) remember(best, places, bootstrap.rank(), *memory);
  return links_of(places, survey.measured, best, rounds);
}

}  // namespace gossamer
