// How often ranks have to wait for each other while they make a communicator.
#include "lib/bootstrap/all_or_none.hpp"

#include <doctest/doctest.h>

#include "tests/support/world.hpp"

namespace gossamer::test::all_or_none_test {
namespace {

/// A bootstrap that counts its exchanges.
struct Counted {
  explicit Counted(const goss_bootstrap& from) : inner(from) {}
  Counted(const Counted&) = delete;

  [[nodiscard]] goss_bootstrap bootstrap() { return {inner.rank, inner.size, &Counted::allgather, this}; }
  static int allgather(void* context, const void* mine, void* all, size_t bytes) {
    auto* const self = static_cast<Counted*>(context);
    ++self->exchanges;
    return self->inner.allgather(self->inner.context, mine, all, bytes);
  }

  goss_bootstrap inner;
  int exchanges = 0;
};

std::vector<std::byte> blob_of(int rank, std::size_t size) {
  std::vector<std::byte> blob(size);
  for (std::size_t i = 0; i < size; ++i) blob[i] = static_cast<std::byte>(i + 31 * static_cast<std::size_t>(rank));
  return blob;
}

TEST_CASE("blobs of any sizes arrive whole, and short ones in one exchange") {
  const std::vector<std::vector<std::size_t>> cases = {
      {0, 0, 0}, {1, 0, 1024}, {1024, 1024, 1024}, {1025, 1024, 0}, {5000, 3, 1'000'000}};
  for (const std::vector<std::size_t>& sizes : cases) {
    const std::size_t longest = *std::max_element(sizes.begin(), sizes.end());
    ThreadGroup group(3);
    run_ranks(3, [&](int rank) {
      Counted counted(group.bootstrap(rank));
      const auto bootstrap = callback_bootstrap(counted.bootstrap());
      const auto blobs = gather_blobs(*bootstrap, blob_of(rank, sizes[static_cast<std::size_t>(rank)]));
      expect(blobs.size() == 3, blobs.size(), " blobs");
      for (int other = 0; other < 3; ++other) {
        const auto place = static_cast<std::size_t>(other);
        expect(blobs[place] == blob_of(other, sizes[place]), "another blob of rank ", other);
      }
      expect(counted.exchanges == (longest <= 1024 ? 1 : 2), counted.exchanges, " exchanges");
    });
  }
}

TEST_CASE("a communicator takes four exchanges, and one more for a graph that ranks might read differently") {
  for (const auto& [topology, expected] :
       {std::pair("ring", 4), {"complete", 4}, {"torus:2x2", 4}, {"exponential", 5}}) {
    ThreadGroup group(4);
    run_ranks(4, [&, topology = topology, expected = expected](int rank) {
      Counted counted(group.bootstrap(rank));
      const goss_bootstrap bootstrap = counted.bootstrap();
      goss_comm* comm = nullptr;
      const std::string config = sentence("transport=inproc node=off topology=", topology);
      ok(goss_comm_create(&bootstrap, config.c_str(), &comm), config);
      const CommHandle owned(comm);
      expect(counted.exchanges == expected, topology, ": ", counted.exchanges, " exchanges");
    });
  }
}

}  // namespace
}  // namespace gossamer::test::all_or_none_test
