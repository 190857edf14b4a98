#include "lib/pool/pool_spec.hpp"

#include <algorithm>

#include "lib/team/team_call.hpp"

namespace gossamer {
namespace {

struct SpecRecord {
  std::uint64_t row_bytes = 0;
  std::uint64_t capacity = 0;
  std::uint64_t row_type_bytes = 0;
};

void expect_same_row_types(TeamCall& call, std::span<const SpecRecord> all, const std::string& mine) {
  const std::size_t longest = std::ranges::max(all, {}, &SpecRecord::row_type_bytes).row_type_bytes;
  if (longest == 0) return;
  std::vector<std::string> types(all.size());
  call.gather(std::as_bytes(std::span(mine)), longest, [&](std::size_t rank, Bytes padded) {
    types[rank].assign(reinterpret_cast<const char*>(padded.data()), all[rank].row_type_bytes);
  });
  const auto first = std::ranges::find_if_not(types, &std::string::empty);
  const auto other =
      std::find_if(first, types.end(), [&](const auto& type) { return !type.empty() && type != *first; });
  if (other == types.end()) return;
  fail(Status::mismatch, "a row of the pool is ", *first, " on rank ", first - types.begin(), ", and ", *other,
       " on rank ", other - types.begin(), ": all ranks need the same types and shapes");
}

void expect_same_row_bytes(std::span<const SpecRecord> all, int rank) {
  const std::uint64_t mine = all[static_cast<std::size_t>(rank)].row_bytes;
  const auto other = std::ranges::find_if(all, [&](const SpecRecord& theirs) { return theirs.row_bytes != mine; });
  if (other == all.end()) return;
  fail(Status::mismatch, "the pool has rows of ", other->row_bytes, " bytes on rank ", other - all.begin(), ", and of ",
       mine, " bytes on rank ", rank, ": all ranks need one size");
}

}  // namespace

void PoolSpec::expect_valid() const {
  if (row_bytes == 0 || row_bytes > kMaxRowBytes) {
    fail(Status::argument, "a row of ", row_bytes, " bytes is outside 1 to ", kMaxRowBytes,
         ": a pool is for samples, so cut a larger field into patches");
  }
}

PoolRanks compare_specs(TeamCall& call, const PoolSpec& mine) {
  const std::vector<SpecRecord> all = call.gather(SpecRecord{mine.row_bytes, mine.capacity, mine.row_type.size()});
  expect_same_row_types(call, all, mine.row_type);
  expect_same_row_bytes(all, call.team().rank);
  PoolRanks ranks;
  for (const SpecRecord& each : all) ranks.capacities.push_back(each.capacity);
  if (std::ranges::max(ranks.capacities) == 0) {
    fail(Status::argument, "the pool has the capacity 0 on all ranks: give a capacity to the ranks that train");
  }
  return ranks;
}

}  // namespace gossamer
