#include "lib/pool/pool_spec.hpp"

#include <algorithm>

#include "lib/team/team_call.hpp"

namespace gossamer {
namespace {

struct SpecRecord {
  std::uint64_t row_bytes = 0;
  std::uint64_t capacity = 0;
  std::uint64_t row_type_bytes = 0;
  std::uint64_t is_stream = 0;
  std::uint64_t queue_bound = 0;
  std::uint64_t model_bytes = 0;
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

void compare_streams(std::span<const SpecRecord> all, PoolRanks& ranks) {
  const auto stream = std::ranges::find(all, 1, &SpecRecord::is_stream);
  if (stream == all.end()) return;
  if (const auto other = std::ranges::find(all, 0, &SpecRecord::is_stream); other != all.end()) {
    fail(Status::mismatch, "the pool is a stream on rank ", stream - all.begin(), ", but not on rank ",
         other - all.begin(), ": set the option stream on all ranks");
  }
  if (std::ranges::min(ranks.capacities) > 0) {
    fail(Status::argument, "the stream has no giver: pass the capacity 0 on the ranks that add rows");
  }
  const auto trainer = std::ranges::find_if(all, [](const SpecRecord& each) { return each.capacity > 0; });
  ranks.first_trainer = static_cast<int>(trainer - all.begin());
  ranks.model_bytes = trainer->model_bytes;
  for (std::size_t rank = 0; rank < all.size(); ++rank) {
    const SpecRecord& each = all[rank];
    if (each.model_bytes > 0 && each.model_bytes != ranks.model_bytes) {
      fail(Status::mismatch, "the model has ", each.model_bytes, " bytes on rank ", rank, ", and ", ranks.model_bytes,
           " bytes on rank ", ranks.first_trainer, ", which publishes it: pass the same model_bytes");
    }
    if (each.capacity > 0) continue;
    ranks.min_queue_rows = std::min<std::size_t>(ranks.min_queue_rows, each.queue_bound);
    if (each.model_bytes > 0) ranks.fetchers.push_back(static_cast<int>(rank));
  }
}

}  // namespace

void PoolSpec::expect_valid() const {
  if (row_bytes == 0 || row_bytes > kMaxRowBytes) {
    fail(Status::argument, "a row of ", row_bytes, " bytes is outside 1 to ", kMaxRowBytes,
         ": a pool is for samples, so cut a larger field into patches");
  }
  if (!is_stream && (drops || queue_rows > 0 || min_rows > 0 || model_bytes > 0)) {
    fail(Status::argument, "when_full, queue_rows, min_rows and a model are for streams: set the option stream");
  }
  if (capacity > 0 && min_rows > capacity) {
    fail(Status::argument, "min_rows is ", min_rows, ", and this rank keeps at most ", capacity,
         " rows: lower min_rows");
  }
  if (model_bytes > SIZE_MAX / 2) fail(Status::argument, "model_bytes is ", model_bytes, ": pass the model's size");
}

PoolRanks compare_specs(TeamCall& call, const PoolSpec& mine) {
  const std::vector<SpecRecord> all =
      call.gather(SpecRecord{mine.row_bytes, mine.capacity, mine.row_type.size(), mine.is_stream ? 1U : 0U,
                             mine.queue_bound(), mine.model_bytes});
  expect_same_row_types(call, all, mine.row_type);
  expect_same_row_bytes(all, call.team().rank);
  PoolRanks ranks;
  for (const SpecRecord& each : all) ranks.capacities.push_back(each.capacity);
  if (std::ranges::max(ranks.capacities) == 0) {
    fail(Status::argument, "the pool has the capacity 0 on all ranks: give a capacity to the ranks that train");
  }
  compare_streams(all, ranks);
  return ranks;
}

}  // namespace gossamer
