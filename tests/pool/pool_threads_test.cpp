// Several threads of a rank use one pool.
#include <doctest/doctest.h>

#include <atomic>

#include "tests/pool/id_pool.hpp"

namespace gossamer::test::pools {

TEST_CASE("threads add and draw beside the deals, and no row is lost or torn") {
  constexpr std::size_t kAdders = 3;
  constexpr std::size_t kRows = 6000;
  constexpr std::size_t kTotal = 2 * kAdders * kRows;
  for (const bool is_stream : {false, true}) {
    const std::vector<Ids> kept = on_ranks(4, "", [&](goss_comm* comm, std::size_t rank) {
      const std::size_t capacity = rank == 0 || (rank == 1 && is_stream) ? 0 : kTotal;
      const IdPool pool = is_stream ? IdPool(comm, capacity, goss_pool_options{}) : IdPool(comm, capacity);
      std::atomic<bool> has_dealt = false;
      run_ranks(kAdders + 1, [&](int number) {
        const auto thread = static_cast<std::size_t>(number);
        for (int deal = 0; thread == kAdders && deal < 50; ++deal) pool.deal();
        if (thread == kAdders) return has_dealt.store(true);
        for (std::size_t row = 0; rank < 2 && row < kRows; row += 2)
          pool.add((rank * kAdders + thread) * kRows + row, 2);
        for (; capacity > 0 && !has_dealt; std::this_thread::yield()) {
          if (goss_pool_count(pool.get()) > 0) static_cast<void>(pool.draw(20));
        }
      });
      is_stream ? pool.finish() : pool.deal();
      return pool.kept();
    });
    CHECK(sorted_union(kept) == first_ids(kTotal));
  }
}

TEST_CASE("a deal that waits for rows holds up no other thread") {
  ThreadGroup program(2);
  on_ranks(2, "", [&](goss_comm* comm, std::size_t rank) {
    goss_pool_options options{};
    options.min_rows = 2;
    const IdPool pool(comm, 2 * rank, options);
    pool.add(0, 1 - rank);
    run_ranks(2, [&](int thread) {
      if (thread == 0) return pool.deal();
      while (rank == 1 && goss_pool_count(pool.get()) == 0) std::this_thread::yield();
      expect(rank == 0 || pool.draw(1) == Ids{0}, "another row");
      program.barrier();
      if (rank == 0) pool.finish();
    });
    return 0;
  });
}

}  // namespace gossamer::test::pools
