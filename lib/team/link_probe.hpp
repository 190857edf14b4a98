#pragma once

#include <cstddef>
#include <optional>
#include <span>

#include "lib/bootstrap/bootstrap.hpp"
#include "lib/config/config.hpp"
#include "lib/team/link_memory.hpp"

namespace gossamer {

/// The partner of `member` in round 0 … members − 1 of a round-robin tournament: each member meets every other one
/// once, and at most one in a round. Nothing: the member sits this round out.
std::optional<std::size_t> tournament_partner(std::size_t member, std::size_t round, std::size_t members);

/// Which links to measure.
enum class Pairs { all, between_hosts };

struct WantedLinks {
  Pairs pairs = Pairs::all;
  /// The members of a view measure only the links that neither end has in its memory. Each rank adds its links to
  /// its memory. Null stands for no memory, on all ranks or on none.
  LinkMemory* memory = nullptr;
};

/// Measures the links between ranks by messages that go there and back over the configured transport, through endpoints
/// that it closes again. Collective and blocking. All ranks return the same links, or all throw.
///
/// The ranks of each host play a tournament, then the first ranks of all hosts play one, so that no two pairs share the
/// network connection of a host. Latency is half of the shortest of 20 round trips of 8 bytes, or of as many as fit
/// into 10 ms but at least 5. Bandwidth comes from messages that grow fourfold from 4 KiB, until they have 1 MiB, a
/// round trip takes 10 ms or all together have taken 60 ms; of the last size the median of four trips counts. So a pair
/// takes 3 ms in shared memory and some 70 ms over a network, or more where a single trip is slower than that. A rank
/// has one pair for every other rank on its host and, if it is the first there, one for every other host. A tournament
/// ends after 64 rounds, when not all pairs may have been measured. Under topology=auto and codec=auto, tournaments
/// within hosts have two rounds if there are more than 256 ranks. So has the one between more than 256 hosts, and then
/// all links between hosts count as the median.
///
/// Over a far link a single message would show the trip, or the slow start of TCP. There the bandwidth is the rate at
/// which a stream of messages settles, there and back: a pair takes some 35 round trips, and half a second at least.
///
/// All links between two NUMA nodes of a host, and all within one node, count as the best measured there. Links of
/// which none was measured count as the median within hosts, or between hosts.
///
/// With Pairs::between_hosts the ranks of a host play no tournament, and on one host there is nothing to measure.
///
/// `tag_salt`: see Engine::Options. Throws `timeout` if a peer does not answer within the configured time.
Links measure_links(Bootstrap& bootstrap, const Config& config, std::span<const Place> places, std::uint64_t tag_salt,
                    const WantedLinks& wanted = {});

}  // namespace gossamer
