// Collectives of bytes, without a tensor: broadcast and all-gather.
#include <algorithm>
#include <cstring>
#include <numeric>

#include "lib/communicator/communicator.hpp"

namespace gossamer {
namespace {

/// Up to so many bytes an all-gather pads all ranks' parts to the longest, and takes the steps of one gather. Above,
/// each rank broadcasts its own part, so that nothing is padded or copied.
constexpr std::size_t kMostPadded = 64 * 1024;

enum class Kind : std::uint8_t { broadcast, all_gather, sizes };

std::string_view name_of(Kind kind) noexcept {
  if (kind == Kind::broadcast) return "goss_comm_broadcast";
  return kind == Kind::all_gather ? "goss_comm_allgather" : "goss_comm_allgather with all NULL";
}

}  // namespace

/// What a rank tells the others before any data travel.
struct Communicator::Intent {
  std::uint64_t bytes = 0;
  std::uint64_t capacity = 0;
  std::int32_t root = 0;
  std::int16_t refused = 0;  ///< 1: this rank's arguments are wrong
  Kind kind = Kind::broadcast;
  std::uint8_t unused = 0;
};

/// Returns all ranks' intents, by rank, if they make the same call. Otherwise all ranks throw, also if `prepare` throws
/// on one of them.
std::vector<Communicator::Intent> Communicator::agree_on_bytes(Call& call, Intent mine, FunctionRef<void()> prepare) {
  expect_working();
  std::optional<Error> refusal;
  try {
    prepare();
  } catch (const Error& error) {
    refusal = error;
    mine.refused = 1;
  }
  std::vector<Intent> records(static_cast<std::size_t>(size_));
  records[own_record(dimensions_)] = mine;
  call.begin(name_of(mine.kind), Tag::of_call(Tensor::id_of(""), nameless_calls_++));
  gather(call, records);
  if (refusal) throw Error(*refusal);
  std::vector<Intent> by_rank(records.size());
  const std::vector<int> owners = owners_of(*topology_);
  for (std::size_t i = 0; i < records.size(); ++i) by_rank[static_cast<std::size_t>(owners[i])] = records[i];
  for (std::size_t rank = 0; rank < by_rank.size(); ++rank) {
    if (by_rank[rank].refused == 0) continue;
    fail(Status::argument, "rank ", rank, " cannot make ", name_of(by_rank[rank].kind),
         "; its goss_last_error() says why");
  }
  for (std::size_t rank = 0; rank < by_rank.size(); ++rank) {
    if (by_rank[rank].kind == mine.kind) continue;
    fail(Status::mismatch, "rank ", rank, " calls ", name_of(by_rank[rank].kind), ", rank ", rank_, " ",
         name_of(mine.kind));
  }
  return by_rank;
}

void Communicator::broadcast_from(Call& call, MutableBytes data, int root) {
  if (data.empty()) return;
  std::vector<std::size_t> digits;
  for (const Dimension& dimension : topology_->dimensions()) digits.push_back(topology_->digit(root, dimension));
  call.tag = Tag::of_call(Tensor::id_of(""), nameless_calls_++);
  engine_->run(call, gossamer::broadcast(call, dimensions_, std::move(digits), data));
}

void Communicator::broadcast(void* data, std::size_t bytes, int root) {
  const std::lock_guard one_at_a_time(nameless_mutex_);
  Call call(*engine_, "");
  HostView view(config_.copies_device_memory);
  MutableBytes place;
  const std::vector<Intent> intents = agree_on_bytes(call, {.bytes = bytes, .root = root}, [&] {
    if (root < 0 || root >= size_) fail(Status::argument, "root ", root, " is not a rank from 0 to ", size_ - 1);
    if (data == nullptr && bytes > 0) fail(Status::argument, "data is NULL");
    place = {view.open(data, bytes), bytes};
  });
  for (std::size_t rank = 0; rank < intents.size(); ++rank) {
    const Intent& theirs = intents[rank];
    if (theirs.bytes == bytes && theirs.root == root) continue;
    fail(Status::mismatch, "rank ", rank, " calls goss_comm_broadcast for ", theirs.bytes, " bytes of rank ",
         theirs.root, ", rank ", rank_, " for ", bytes, " bytes of rank ", root);
  }
  broadcast_from(call, place, root);
  view.write_back();
  const std::lock_guard lock(mutex_);
  past_.traffic += call.traffic;
}

/// `all` has this rank's part in its place.
void Communicator::gather_padded(Call& call, MutableBytes all, std::span<const std::size_t> sizes) {
  const std::size_t longest = std::ranges::max(sizes);
  std::vector<std::size_t> offsets(sizes.size());
  std::exclusive_scan(sizes.begin(), sizes.end(), offsets.begin(), std::size_t{0});
  const auto part_of = [&](int rank) {
    return all.subspan(offsets[static_cast<std::size_t>(rank)], sizes[static_cast<std::size_t>(rank)]);
  };
  std::vector<std::byte> padded(sizes.size() * longest);
  std::ranges::copy(part_of(rank_), &padded[own_record(dimensions_) * longest]);
  gather(call, padded, longest);
  const std::vector<int> owners = owners_of(*topology_);
  for (std::size_t i = 0; i < owners.size(); ++i) {
    const MutableBytes part = part_of(owners[i]);
    std::copy_n(&padded[i * longest], part.size(), part.begin());
  }
}

std::vector<std::size_t> Communicator::all_gather(const void* mine, std::size_t bytes, void* all,
                                                  std::size_t capacity) {
  const std::lock_guard one_at_a_time(nameless_mutex_);
  Call call(*engine_, "");
  HostView input(config_.copies_device_memory);
  HostView output(config_.copies_device_memory);
  const std::byte* own = nullptr;
  std::byte* place = nullptr;
  const Intent intent{.bytes = bytes, .capacity = capacity, .kind = all == nullptr ? Kind::sizes : Kind::all_gather};
  const std::vector<Intent> intents = agree_on_bytes(call, intent, [&] {
    if (all == nullptr) return;
    if (mine == nullptr && bytes > 0) fail(Status::argument, "mine is NULL");
    own = input.open(const_cast<void*>(mine), bytes);
    place = output.open(all, capacity);
  });
  std::vector<std::size_t> sizes(intents.size());
  std::ranges::transform(intents, sizes.begin(), &Intent::bytes);
  if (all == nullptr) return sizes;

  std::size_t total = 0;
  for (const std::size_t size : sizes) total += std::min(size, SIZE_MAX - total);
  const auto least = std::ranges::min_element(intents, {}, &Intent::capacity);
  if (least->capacity < total) {
    fail(Status::argument, "the ranks give ", total, " bytes, and the capacity on rank ", least - intents.begin(),
         " is ", least->capacity);
  }
  if (bytes > 0) std::memmove(place + std::reduce(sizes.begin(), sizes.begin() + rank_), own, bytes);
  if (total > 0 && std::ranges::max(sizes) <= kMostPadded / sizes.size()) {
    gather_padded(call, {place, total}, sizes);
  } else {
    for (int root = 0; const std::size_t size : sizes) {
      broadcast_from(call, {place, size}, root++);
      place += size;
    }
  }
  output.write_back();
  const std::lock_guard lock(mutex_);
  past_.traffic += call.traffic;
  return sizes;
}

}  // namespace gossamer
