// The spare blocks of a stream.
#include "lib/pool/stream/block_cache.hpp"

#include <doctest/doctest.h>

#include <algorithm>
#include <map>
#include <random>
#include <vector>

namespace gossamer::test::block_cache_test {

TEST_CASE("block cache: messages of ever changing sizes keep about the memory that was once in use") {
  constexpr std::size_t kUnderWay = 4;
  constexpr std::size_t kMostBytes = std::size_t{1} << 20;
  const auto cache = std::make_shared<streams::BlockCache>(nullptr, false);
  std::mt19937 random(1);
  std::vector<streams::Batch> under_way(kUnderWay);
  std::map<const MessageBuffer*, std::weak_ptr<const MessageBuffer>> slabs;
  std::size_t most_kept = 0;
  for (int message = 0; message < 2000; ++message) {
    streams::Batch& batch = under_way[random() % kUnderWay];
    batch = {};
    batch = cache->allocate(1 + random() % kMostBytes);
    slabs[batch.block->slab.get()] = batch.block->slab;
    std::size_t kept = 0;
    for (const auto& [address, weak] : slabs) {
      if (const auto slab = weak.lock()) kept += slab->bytes().size();
    }
    most_kept = std::max(most_kept, kept);
  }
  CHECK(most_kept <= kUnderWay * kMostBytes);
}

}  // namespace gossamer::test::block_cache_test
