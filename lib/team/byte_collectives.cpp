#include "lib/team/byte_collectives.hpp"

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/philox.hpp"
#include "lib/device/host_view.hpp"
#include "lib/team/team_call.hpp"

namespace gossamer {
namespace {

/// Up to so many bytes an all-gather pads all ranks' parts to the longest part, and takes the steps of one gather.
/// Above this size each rank broadcasts its own part, so that nothing is padded or copied.
constexpr std::size_t kMostPadded = 64 * 1024;

struct BroadcastArguments {
  std::uint64_t bytes = 0;
  std::int64_t root = 0;
};

struct GatherArguments {
  enum class Wants : std::uint64_t { bytes, sizes, sizes_first, parts };
  std::uint64_t bytes = 0;
  std::uint64_t room = 0;  ///< The capacity, or for `parts` the hash of their sizes.
  Wants wants = Wants::bytes;

  [[nodiscard]] bool has_memory() const { return wants == Wants::bytes || wants == Wants::parts; }
};

std::uint64_t hash_of(std::span<const std::size_t> sizes) {
  return fnv1a(reinterpret_cast<const char*>(sizes.data()), sizes.size_bytes());
}

/// Returns whether a rank asks for the sizes, and will then call again.
bool has_second_call(const std::vector<GatherArguments>& all) {
  using enum GatherArguments::Wants;
  const auto without = std::ranges::find(all, sizes, &GatherArguments::wants);
  const auto with = std::ranges::find_if(all, &GatherArguments::has_memory);
  if (without != all.end() && with != all.end()) {
    fail(Status::mismatch, "rank ", without - all.begin(), " calls goss_comm_allgather with all NULL, rank ",
         with - all.begin(), " with memory: pass NULL on all ranks, or on none");
  }
  return std::ranges::find(all, sizes_first, &GatherArguments::wants) != all.end();
}

/// Throws `argument` if some rank's memory does not fit the bytes of all ranks.
void expect_room(const std::vector<GatherArguments>& all, std::span<const std::size_t> sizes) {
  std::size_t total = 0;
  for (const std::size_t size : sizes) total += std::min(size, SIZE_MAX - total);
  const std::uint64_t hash = hash_of(sizes);
  for (std::size_t rank = 0; rank < all.size(); ++rank) {
    if (all[rank].wants == GatherArguments::Wants::parts) {
      if (all[rank].room == hash) continue;
      fail(Status::argument, "the parts on rank ", rank,
           " have other sizes than the ranks give: ask goss_comm_allgather for the sizes");
    }
    if (all[rank].room >= total) continue;
    fail(Status::argument, "the ranks give ", total, " bytes, and the capacity on rank ", rank, " is ", all[rank].room);
  }
}

/// Compares the ranks' calls in `call`, and returns the number of bytes that each rank gives. A rank with memory
/// answers twice if another rank first asks for the sizes.
std::vector<std::size_t> agree_on_sizes(const Team& team, std::optional<TeamCall>& call, const GatherArguments& mine,
                                        const std::optional<Error>& refusal) {
  std::vector<GatherArguments> all;
  do {
    all = call.emplace(team, CallHeader::Kind::all_gather_of_bytes).compare(mine, refusal);
  } while (has_second_call(all) && mine.has_memory());
  std::vector<std::size_t> sizes(all.size());
  std::ranges::transform(all, sizes.begin(), &GatherArguments::bytes);
  if (mine.has_memory()) expect_room(all, sizes);
  return sizes;
}

/// Fills the parts of the other ranks.
void gather_parts(TeamCall& call, std::span<const MutableBytes> parts) {
  const auto own = static_cast<std::size_t>(call.team().rank);
  const std::size_t longest = std::ranges::max(parts, {}, &MutableBytes::size).size();
  if (longest > 0 && longest <= kMostPadded / parts.size()) {
    return call.gather(parts[own], longest, [&](std::size_t rank, Bytes padded) {
      if (rank != own) std::ranges::copy(padded.first(parts[rank].size()), parts[rank].begin());
    });
  }
  for (std::size_t root = 0; root < parts.size(); ++root) call.broadcast(parts[root], static_cast<int>(root));
}

}  // namespace

Traffic barrier(const Team& team) {
  TeamCall call(team, CallHeader::Kind::barrier);
  call.wait_for_all();
  return call.traffic();
}

Traffic broadcast_bytes(const Team& team, void* data, std::size_t bytes, int root) {
  TeamCall call(team, CallHeader::Kind::broadcast_of_bytes);
  HostView view(team.config.copies_device_memory);
  MutableBytes place;
  const std::optional<Error> refusal = error_of([&] {
    if (root < 0 || root >= team.size)
      fail(Status::argument, "root ", root, " is not a rank from 0 to ", team.size - 1);
    if (data == nullptr && bytes > 0) fail(Status::argument, "data is NULL");
    place = {view.open(data, bytes), bytes};
  });
  const std::vector<BroadcastArguments> all = call.differences(BroadcastArguments{bytes, root}, refusal);
  for (std::size_t rank = 0; rank < all.size(); ++rank) {
    if (all[rank].bytes == bytes && all[rank].root == root) continue;
    fail(Status::mismatch, "rank ", rank, " calls goss_comm_broadcast for ", all[rank].bytes, " bytes of rank ",
         all[rank].root, ", rank ", team.rank, " for ", bytes, " bytes of rank ", root);
  }
  call.broadcast(place, root);
  view.write_back();
  return call.traffic();
}

Traffic all_gather_bytes(const Team& team, const ByteGather& given, std::vector<std::size_t>& sizes) {
  const bool only_sizes = given.all == nullptr;
  using Wants = GatherArguments::Wants;
  const Wants wants = !only_sizes ? Wants::bytes : given.capacity == SIZE_MAX ? Wants::sizes_first : Wants::sizes;
  HostView input(team.config.copies_device_memory);
  HostView output(team.config.copies_device_memory);
  const std::byte* mine = nullptr;
  std::byte* place = nullptr;
  const std::optional<Error> refusal = error_of([&] {
    if (only_sizes) return;
    if (given.mine == nullptr && given.bytes > 0) fail(Status::argument, "mine is NULL");
    mine = input.open(const_cast<void*>(given.mine), given.bytes);
    place = output.open(given.all, given.capacity);
  });
  std::optional<TeamCall> call;
  sizes = agree_on_sizes(team, call, {given.bytes, given.capacity, wants}, refusal);
  if (only_sizes) return {};
  std::vector<MutableBytes> parts;
  parts.reserve(sizes.size());
  for (const std::size_t size : sizes) parts.emplace_back(std::exchange(place, place + size), size);
  if (given.bytes > 0) std::memmove(parts[static_cast<std::size_t>(team.rank)].data(), mine, given.bytes);
  gather_parts(*call, parts);
  output.write_back();
  return call->traffic();
}

Traffic all_gather_parts(const Team& team, void* const* parts, const std::size_t* sizes) {
  const auto ranks = static_cast<std::size_t>(team.size);
  const auto own = static_cast<std::size_t>(team.rank);
  GatherArguments mine{.wants = GatherArguments::Wants::parts};
  std::vector<HostView> views;
  std::vector<MutableBytes> places;
  const std::optional<Error> refusal = error_of([&] {
    if (parts == nullptr || sizes == nullptr) fail(Status::argument, parts == nullptr ? "parts" : "sizes", " is NULL");
    mine.bytes = sizes[own];
    mine.room = hash_of({sizes, ranks});
    views.reserve(ranks);
    for (std::size_t rank = 0; rank < ranks; ++rank) {
      if (parts[rank] == nullptr && sizes[rank] > 0) fail(Status::argument, "parts[", rank, "] is NULL");
      HostView& view = views.emplace_back(team.config.copies_device_memory);
      places.emplace_back(view.open(parts[rank], sizes[rank]), sizes[rank]);
    }
  });
  std::optional<TeamCall> call;
  agree_on_sizes(team, call, mine, refusal);
  gather_parts(*call, places);
  for (std::size_t rank = 0; rank < ranks; ++rank)
    if (rank != own) views[rank].write_back();
  return call->traffic();
}

}  // namespace gossamer
