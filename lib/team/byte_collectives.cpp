#include "lib/team/byte_collectives.hpp"

#include <algorithm>
#include <cstring>
#include <numeric>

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
  enum class Wants : std::uint64_t { bytes, sizes, sizes_first };
  std::uint64_t bytes = 0;
  std::uint64_t capacity = 0;
  Wants wants = Wants::bytes;
};

/// Returns whether a rank asks for the sizes, and will then call again.
bool has_second_call(const std::vector<GatherArguments>& all) {
  using enum GatherArguments::Wants;
  const auto first_that = [&](auto wants) { return std::ranges::find(all, wants, &GatherArguments::wants); };
  if (first_that(sizes) != all.end() && first_that(bytes) != all.end()) {
    fail(Status::mismatch, "rank ", first_that(sizes) - all.begin(), " calls goss_comm_allgather with all NULL, rank ",
         first_that(bytes) - all.begin(), " with memory: pass NULL on all ranks, or on none");
  }
  return first_that(sizes_first) != all.end();
}

/// Throws `argument` if some rank has too little room for the bytes of all ranks.
void expect_capacity(const std::vector<GatherArguments>& all) {
  std::size_t total = 0;
  for (const GatherArguments& each : all) total += std::min(each.bytes, SIZE_MAX - total);
  const auto least = std::ranges::min_element(all, {}, &GatherArguments::capacity);
  if (least->capacity >= total) return;
  fail(Status::argument, "the ranks give ", total, " bytes, and the capacity on rank ", least - all.begin(), " is ",
       least->capacity);
}

void gather_parts(TeamCall& call, const std::byte* mine, std::byte* all, const std::vector<std::size_t>& sizes) {
  std::vector<std::size_t> offsets(sizes.size());
  std::exclusive_scan(sizes.begin(), sizes.end(), offsets.begin(), std::size_t{0});
  const auto part_of = [&](std::size_t rank) { return MutableBytes(all + offsets[rank], sizes[rank]); };
  const MutableBytes own = part_of(static_cast<std::size_t>(call.team().rank));
  if (!own.empty()) std::memmove(own.data(), mine, own.size());
  const std::size_t longest = std::ranges::max(sizes);
  if (longest > 0 && longest <= kMostPadded / sizes.size()) {
    return call.gather(own, longest, [&](std::size_t rank, Bytes padded) {
      std::ranges::copy(padded.first(sizes[rank]), part_of(rank).begin());
    });
  }
  for (std::size_t root = 0; root < sizes.size(); ++root) call.broadcast(part_of(root), static_cast<int>(root));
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
  for (;;) {
    TeamCall call(team, CallHeader::Kind::all_gather_of_bytes);
    const std::vector<GatherArguments> all = call.compare(GatherArguments{given.bytes, given.capacity, wants}, refusal);
    if (has_second_call(all) && !only_sizes) continue;
    sizes.resize(all.size());
    std::ranges::transform(all, sizes.begin(), &GatherArguments::bytes);
    if (only_sizes) return {};
    expect_capacity(all);
    gather_parts(call, mine, place, sizes);
    output.write_back();
    return call.traffic();
  }
}

}  // namespace gossamer
