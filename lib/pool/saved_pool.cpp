#include "lib/pool/saved_pool.hpp"

#include "base/checksum.hpp"
#include "base/error.hpp"
#include "lib/pool/counter_random.hpp"

namespace gossamer {
namespace {

SavedPool first_pool_in(Bytes bytes) {
  using Header = SavedPool::Header;
  if (bytes.size() < Header().bytes() || ByteReader(bytes).get<std::uint64_t>() != Header::kMagic) {
    fail(Status::corrupt, bytes.size(), " bytes are not the saved state of a pool");
  }
  const auto expect_whole = [&](bool is_whole) {
    if (!is_whole) fail(Status::corrupt, "the saved state of a pool, in ", bytes.size(), " bytes, is not whole");
  };
  ByteReader reader(bytes);
  const auto header = reader.get<Header>();
  const auto take = [&](std::uint64_t rows) {
    expect_whole(header.row_bytes > 0 && rows <= reader.remaining() / header.row_bytes);
    return reader.take(rows * header.row_bytes);
  };
  const SavedPool state{header, take(header.kept), take(header.waiting)};
  expect_whole(reader.remaining() >= sizeof(std::uint64_t));
  const Bytes summed = bytes.first(bytes.size() - reader.remaining());
  expect_whole(reader.get<std::uint64_t>() == checksum_of(summed));
  expect_whole(header.rank < header.ranks && header.kept <= std::min(header.capacity, header.got));
  return state;
}

std::uint64_t hash_of_saver(std::uint64_t rank) noexcept {
  return CounterRandom({}, 0).below(UINT64_MAX, rank);
}

}  // namespace

std::vector<SavedPool> SavedPool::all_in(Bytes bytes) {
  std::vector<SavedPool> states;
  for (; !bytes.empty(); bytes = bytes.subspan(states.back().header.bytes())) states.push_back(first_pool_in(bytes));
  return states;
}

void SavedPool::write(MutableBytes out, const Header& header, FunctionRef<void(ByteWriter&)> put_rows) {
  ByteWriter writer(out);
  writer.put(header);
  put_rows(writer);
  writer.put(checksum_of(writer.written()));
}

void LoadedPools::add(const LoadedPools& more) {
  if (more.states == 0) return;
  if (states > 0 && (more.ranks != ranks || more.deals != deals)) {
    fail(Status::mismatch, "one state of the pool is of ", ranks, " ranks after ", deals, " deals, and another of ",
         more.ranks, " ranks after ", more.deals, ": load the states of one checkpoint");
  }
  states += more.states;
  savers += more.savers;
  ranks = more.ranks;
  deals = more.deals;
  got += more.got;
  kept += more.kept;
  unchanged += more.unchanged;
}

LoadedPools LoadedPools::of(std::span<const SavedPool> states) {
  LoadedPools sum;
  for (const SavedPool& state : states) {
    const SavedPool::Header& header = state.header;
    sum.add({1, hash_of_saver(header.rank), header.ranks, header.deals, header.got, header.kept});
  }
  return sum;
}

LoadedPools LoadedPools::of_all(std::span<const LoadedPools> all) {
  constexpr const char* kCure = ": give the state of each rank that has saved to exactly one rank";
  LoadedPools sum;
  for (const LoadedPools& each : all) sum.add(each);
  if (sum.states == 0) fail(Status::mismatch, "no rank has a state of the pool", kCure);
  if (sum.states != sum.ranks) {
    fail(Status::mismatch, sum.ranks, " ranks have saved the pool, but ", sum.states, " states are loaded", kCure);
  }
  std::uint64_t savers = 0;
  for (std::uint64_t rank = 0; rank < sum.ranks; ++rank) savers += hash_of_saver(rank);
  if (savers != sum.savers) {
    fail(Status::mismatch, "a state of the pool is loaded twice, and another is missing", kCure);
  }
  return sum;
}

}  // namespace gossamer
