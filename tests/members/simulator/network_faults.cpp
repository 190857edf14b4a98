#include "tests/members/simulator/network_faults.hpp"

#include "base/sentence.hpp"
#include "tests/members/simulator/socket.hpp"

namespace gossamer::faults {
namespace {

struct Paths {
  std::vector<Path*> all;
  std::string words;
};

template <typename Predicate>
Paths paths_where(Network& network, std::string words, const Predicate& is_among) {
  Paths paths{{}, std::move(words)};
  for (const Host& from : network.hosts) {
    for (const Host& to : network.hosts) {
      if (&from != &to && is_among(from.number, to.number)) paths.all.push_back(&network.path(from, to));
    }
  }
  return paths;
}

Paths paths_of(Network& network, const Fault& fault) {
  using enum Fault::Reach;
  const std::size_t one = fault.host;
  const std::size_t other = fault.other;
  const std::array words = {sentence("from h", one, " to h", other), sentence("between h", one, " and h", other),
                            sentence("to h", one), sentence("from h", one), sentence("to and from h", one)};
  return paths_where(network, words.at(static_cast<std::size_t>(fault.reach)), [&](std::size_t from, std::size_t to) {
    const std::array is_among = {from == one && to == other,
                                 (from == one && to == other) || (from == other && to == one), to == one, from == one,
                                 from == one || to == one};
    return is_among.at(static_cast<std::size_t>(fault.reach));
  });
}

Paths paths_between_halves(Network& network, const Fault& fault) {
  std::vector<bool> is_left;
  std::string left;
  for (const Host& host : network.hosts) {
    is_left.push_back(host.number == fault.host || (host.number != fault.other && network.timeline.random.chance(0.5)));
    if (is_left.back()) left += host.name() + " ";
  }
  return paths_where(network, sentence("between ", left, "and the rest"),
                     [&](std::size_t from, std::size_t to) { return is_left[from] != is_left[to]; });
}

Damage count_up(Paths paths, int Path::*count, const char* what) {
  for (Path* const path : paths.all) ++(path->*count);
  return {sentence(what, paths.words), [all = std::move(paths.all), count] {
            for (Path* const path : all) --(path->*count);
          }};
}

/// Each path is freed at a time of its own.
Damage hold_packets(Timeline& timeline, const Paths& paths) {
  const auto free = [&timeline, all = paths.all] {
    for (Path* const path : all) {
      timeline.after(timeline.random.between(10us, 50ms), [path] {
        if (--path->holds > 0) return;
        for (const std::function<void()>& arrive : std::exchange(path->held, {})) arrive();
      });
    }
  };
  return {count_up(paths, &Path::holds, "packets wait ").words, free};
}

Damage slow_down(Random& random, const Paths& paths) {
  constexpr double kSlowdown = 2048;  // to 4 Mbit/s
  const Time delay = random.between(5ms, 200ms);
  const auto change = [all = paths.all](Time more, double factor) {
    for (Path* const path : all) {
      path->latency += more;
      path->bytes_per_second = std::clamp(path->bytes_per_second * factor, 1e9 / kSlowdown, 1e9);
    }
  };
  change(delay, 1 / kSlowdown);
  return {sentence("packets take ", delay / 1ms, " ms more ", paths.words), [=] { change(-delay, kSlowdown); }};
}

Damage break_connection(Host& host, bool is_forgotten) {
  std::vector<std::shared_ptr<Socket>> open;
  std::ranges::copy_if(host.sockets, std::back_inserter(open), &Socket::is_in_use);
  if (open.empty()) return {};
  Socket& socket = *open[host.network.timeline.random.below(open.size())];
  if (is_forgotten) {
    socket.forget();
  } else {
    socket.cut();
  }
  return {sentence("a firewall ", is_forgotten ? "forgets" : "resets", " a connection between ", host.name(), " and h",
                   socket.remote_host().number)};
}

}  // namespace

Damage damage_network(Network& network, const Fault& fault) {
  using enum Fault::Kind;
  constexpr std::uint32_t kNextSubnet = 256;
  Host& host = network.hosts[fault.host];
  switch (fault.kind) {
    case split:
      return count_up(paths_between_halves(network, fault), &Path::cuts, "no packets pass ");
    case cut:
      return count_up(paths_of(network, fault), &Path::cuts, "no packets pass ");
    case hole:
      return count_up(paths_of(network, fault), &Path::holes, "only small packets pass ");
    case hold:
      return hold_packets(network.timeline, paths_of(network, fault));
    case slow:
      return slow_down(network.timeline.random, paths_of(network, fault));
    case new_address:
      host.address += kNextSubnet;
      return {host.name() + " gets a new address"};
    default:
      return break_connection(host, fault.kind == forgotten_connection);
  }
}

}  // namespace gossamer::faults
