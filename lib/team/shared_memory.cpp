#include "lib/team/shared_memory.hpp"

namespace gossamer {
namespace {

/// The first rank of each host makes the region, and the others open it. Without a `host` each rank makes its own.
std::unique_ptr<SharedRegion> open_region(TeamCall& call, const std::string& purpose, std::size_t bytes) {
  const Team& team = call.team();
  const int first = team.host ? team.host->group().ranks.peers.front() : team.rank;
  const std::string trouble = "has no shared memory for " + purpose;
  std::unique_ptr<SharedRegion> region;
  std::optional<Error> error = error_of([&] {
    if (team.rank == first) region = std::make_unique<SharedRegion>(bytes);
  });
  const OpenFile file =
      call.compare(region ? region->file() : OpenFile(), error, trouble)[static_cast<std::size_t>(first)];
  error = error_of([&] {
    if (team.rank == first) return;
    try {
      region = std::make_unique<SharedRegion>(file, bytes);
    } catch (const Error& failure) {
      // The ranks have shared memory before. So a file that has vanished is that of a rank that has died or given up.
      if (failure.status() != Status::unsupported || file.descriptor < 0 || file.is_visible()) throw;
      fail(Status::peer, "rank ", first, " has withdrawn the shared memory for ", purpose);
    }
  });
  call.differences(char{0}, error, trouble);
  region->hide();
  return region;
}

}  // namespace

std::vector<std::shared_ptr<HostBoard>> open_boards(TeamCall& call, const std::string& purpose,
                                                    const std::vector<HostBoard::Layout>& layouts,
                                                    const std::shared_ptr<CommonSlots>& common) {
  const Team& team = call.team();
  const std::size_t ranks = team.host->group().ranks.size;
  std::size_t bytes = 0;
  for (const HostBoard::Layout& layout : layouts) bytes += layout.region_bytes(ranks);
  const std::shared_ptr<SharedRegion> region = open_region(call, purpose, bytes);
  std::vector<std::shared_ptr<HostBoard>> boards;
  std::size_t offset = 0;
  for (const HostBoard::Layout& layout : layouts) {
    HostBoard::Memory memory{region, offset, layout.takes_common_slots ? common : nullptr};
    boards.push_back(std::make_shared<HostBoard>(*team.engine, *team.host, layout, std::move(memory)));
    offset += layout.region_bytes(ranks);
  }
  return boards;
}

std::byte* allocate_shared(const Team& team, std::size_t bytes) {
  TeamCall call(team, CallHeader::Kind::allocation);
  const std::vector<std::size_t> asked = call.differences(bytes);
  for (std::size_t rank = 0; rank < asked.size(); ++rank) {
    if (asked[rank] == bytes) continue;
    fail(Status::mismatch, "rank ", rank, " calls goss_alloc for ", asked[rank], " bytes, rank ", team.rank, " for ",
         bytes);
  }
  const std::size_t ranks = team.host ? team.host->group().ranks.size : 1;
  const std::size_t place = team.host ? team.host->group().ranks.digit : 0;
  return team.arrays.add(open_region(call, "goss_alloc", SharedArrays::region_bytes(ranks, bytes)), place, bytes);
}

void free_shared(const Team& team, const std::byte* memory) {
  team.arrays.remove(memory, team.engine->has_failed());
}

}  // namespace gossamer
