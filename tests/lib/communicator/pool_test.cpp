// The laws of a pool, through the C API.
#include <doctest/doctest.h>

#include <algorithm>
#include <fstream>
#include <set>
#include <span>

#include "tests/pool/id_pool.hpp"
#include "tests/support/paths.hpp"

namespace gossamer::test::pools {
namespace {

/// Three ranks with 1,000 dealt and 10 waiting rows each.
std::vector<State> some_states() {
  return on_ranks(3, "", [](goss_comm* comm, std::size_t rank) {
    const IdPool pool(comm, rank == 1 ? 0 : 5000);
    pool.add(1000 * rank, 1000);
    pool.deal();
    pool.add(3000 + 10 * rank, 10);
    return pool.save();
  });
}

}  // namespace

TEST_CASE("a dealt row arrives whole on exactly one rank, by chances that follow the capacities") {
  const auto check = [](int ranks, const std::string& config, std::size_t row_bytes, std::size_t rows) {
    const std::size_t total = rows * static_cast<std::size_t>(ranks);
    const auto share_of = [](std::size_t rank) { return (rank + 1) % 3; };
    const std::vector<Ids> kept = on_ranks(ranks, config, [&](goss_comm* comm, std::size_t rank) {
      const IdPool pool(comm, share_of(rank) * total, GOSS_KEEP_UNIFORM, row_bytes);
      pool.deal();
      pool.add(rank * rows, rows / 2);
      pool.deal();
      if (rank == 0) {
        for (std::size_t first = 0; first < total; first += rows) pool.add(first + rows / 2, rows - rows / 2);
      }
      pool.deal();
      return pool.kept();
    });
    INFO(ranks, " ranks, ", config, ", rows of ", row_bytes, " bytes");
    CHECK(sorted_union(kept) == first_ids(total));
    double shares = 0;
    for (std::size_t rank = 0; rank < kept.size(); ++rank) shares += static_cast<double>(share_of(rank));
    for (std::size_t rank = 0; rank < kept.size(); ++rank) {
      CHECK(is_likely(kept[rank].size(), total, static_cast<double>(share_of(rank)) / shares));
    }
  };
  for (const int ranks : {1, 2, 3, 4, 5, 6, 7, 8, 23}) check(ranks, "", 13, 3001);
  for (const char* config : {"transport=tcp", "transport=tcp node=off", "transport=ucx", "progress=polling"}) {
    check(5, config, 4096, 701);
  }
  check(4, "", 4, 1);
  check(2, "", 262'144, 9);
  check(4, "transport=tcp", 300'007, 7);
}

TEST_CASE("a full pool keeps a uniform sample of all rows, and draws all kept rows alike") {
  for (const Ids& kept : on_ranks(3, "", [](goss_comm*comm, std::size_t rank) {
         const IdPool pool(comm, 2000);
         for (std::size_t deal = 0; deal < 40; ++deal) {
           pool.add(3000 * deal + 1000 * rank, 1000);
           pool.deal();
         }
         Ids own = pool.kept();
         Ids places = pool.draw(40'000);
         for (std::uint32_t& id : places) id = static_cast<std::uint32_t>(std::ranges::find(own, id) - own.begin());
         expect(is_uniform(places, 2000) && std::set(places.begin(), places.end()).size() == 2000, "uneven draws");
         return own;
       })) {
    CHECK(kept.size() == 2000);
    CHECK(is_uniform(kept, 120'000));
  }
}

TEST_CASE("a pool of the newest rows keeps the last rows of all ranks alike") {
  const std::vector<Ids> kept = on_ranks(4, "", [](goss_comm* comm, std::size_t rank) {
    const IdPool pool(comm, rank == 2 ? 400 : 0, GOSS_KEEP_NEWEST);
    pool.add(5000, 333);
    pool.deal();
    pool.add(1000 * rank, 1000);
    pool.deal();
    return pool.kept();
  });
  CHECK(is_uniform(kept[2], 4000));
  CHECK(std::ranges::count_if(kept[2], [](std::uint32_t id) { return id % 1000 >= 900; }) == 400);
}

TEST_CASE("the same seed gives the same batches, under any transport and beside a deal") {
  const auto batches = [](const std::string& config) {
    return on_ranks(4, config, [](goss_comm* comm, std::size_t rank) {
      const IdPool pool(comm, 50);
      Ids drawn;
      for (std::size_t deal = 0; deal < 6; ++deal) {
        pool.add(400 * deal + 100 * rank, 100);
        goss_request* request = nullptr;
        ok(goss_pool_ideal(pool.get(), &request), "goss_pool_ideal");
        ok(goss_barrier(comm), "goss_barrier");
        for (const std::uint32_t id : pool.draw(deal > 0 ? 20 : 0)) drawn.push_back(id);
        expect(deal == 0 || std::ranges::max(drawn) < 400 * deal, "a row was drawn before its request has ended");
        ok(goss_wait(&request), "goss_wait");
      }
      return drawn;
    });
  };
  CHECK(batches("seed=5") == batches("seed=5 transport=tcp progress=polling"));
  CHECK(batches("seed=5") != batches("seed=6"));
}

TEST_CASE("a rank that only gives does not wait for the trainers, and gets the model by a request") {
  for (const int ranks : {2, 21}) {
    ThreadGroup program(ranks);
    const std::vector<Ids> kept = on_ranks(ranks, "transport=tcp", [&](goss_comm* comm, std::size_t rank) {
      const bool trains = rank % 7 == 0;
      const IdPool pool(comm, trains ? 2000 : 0, GOSS_KEEP_UNIFORM, 4096);
      const TensorHandle model = make_tensor(comm, "model", {100'000}, "");
      std::vector<float> weights(100'000, static_cast<float>(rank + 1));
      if (trains) program.barrier();  // The trainers begin only when the other ranks have made all calls.
      for (std::size_t deal = 0; deal < 70; ++deal) {
        pool.add(70 * rank + deal, 1);
        pool.deal();
      }
      goss_request* request = nullptr;
      ok(goss_ibroadcast(model.get(), weights.data(), 0, &request), "goss_ibroadcast");
      if (!trains) program.barrier();
      ok(goss_wait(&request), "goss_wait");
      expect(weights == std::vector<float>(100'000, 1), "not the model of rank 0");
      return trains ? pool.kept() : Ids();
    });
    CHECK(sorted_union(kept) == first_ids(70 * kept.size()));
  }
}

TEST_CASE("pools and sharded tensors share their further connections, in any order") {
  for (const bool is_pool_first : {true, false}) {
    const std::vector<Ids> kept = on_ranks(22, "transport=tcp node=off", [&](goss_comm* comm, std::size_t rank) {
      TensorHandle sharded;
      if (!is_pool_first) sharded = make_sharded(comm, "w", {{22}, 1}, "");
      const IdPool first(comm, rank == 0 ? 100 : 0);
      if (is_pool_first) sharded = make_sharded(comm, "w", {{22}, 1}, "");
      const IdPool second(comm, 100);
      std::vector<float> ones(22, 1);
      float sum = 0;
      ok(goss_reduce_scatter(sharded.get(), ones.data(), 0, &sum, GOSS_SUM), "goss_reduce_scatter");
      expect(sum == 22, "a wrong sum");
      first.add(rank, 1);
      second.add(22 + rank, 1);
      first.deal();
      second.deal();
      return sorted_union({first.kept(), second.kept()});
    });
    CHECK(sorted_union(kept) == first_ids(44));
  }
}

TEST_CASE("a saved pool goes on with the same batches") {
  for (const goss_keep keep : {GOSS_KEEP_UNIFORM, GOSS_KEEP_NEWEST}) {
    std::vector<State> states(3);
    const auto train = [&](bool resumes) {
      return on_ranks(3, "", [&](goss_comm* comm, std::size_t rank) {
        const IdPool pool(comm, 101 * rank, keep);
        for (std::size_t deal = 0; deal < (resumes ? 1 : 5); ++deal) {
          pool.add(300 * deal + 100 * rank, 100);
          if (deal < 4) pool.deal();
          if (rank > 0) static_cast<void>(pool.draw(7));
        }
        if (resumes) ok(pool.load(states[rank]), "goss_pool_load");
        states[rank] = pool.save();
        pool.add(9000 + 10 * rank, 10);
        pool.deal();
        return pool.draw(50 * rank);
      });
    };
    const std::vector<Ids> unbroken = train(false);
    CHECK(train(true) == unbroken);
  }
}

TEST_CASE("a saved pool resumes on other numbers of ranks, and loses no row") {
  const std::vector<State> states = some_states();
  for (const int ranks : {1, 2, 3, 7}) {
    const std::vector<Ids> kept = on_ranks(ranks, "", [&](goss_comm* comm, std::size_t rank) {
      const IdPool pool(comm, 4000);
      ok(pool.load(joined(states, rank, static_cast<std::size_t>(ranks))), "goss_pool_load");
      expect(is_likely(goss_pool_count(pool.get()), 3000, 1.0 / ranks), "the rows are not spread over the ranks");
      pool.deal();
      return pool.kept();
    });
    CHECK(sorted_union(kept) == first_ids(3030));
  }
}

TEST_CASE("on other numbers of ranks a pool stays uniform over all times, or keeps the newest rows") {
  for (const goss_keep keep : {GOSS_KEEP_UNIFORM, GOSS_KEEP_NEWEST}) {
    const std::vector<State> states = on_ranks(2, "", [&](goss_comm* comm, std::size_t rank) {
      const IdPool pool(comm, 3000, keep);
      pool.add(0, rank == 0 ? 60'000 : 0);
      pool.deal();
      return pool.save();
    });
    const Ids kept = sorted_union(on_ranks(3, "", [&](goss_comm* comm, std::size_t rank) {
      const IdPool pool(comm, 1000, keep);
      ok(pool.load(joined(states, rank, 3)), "goss_pool_load");
      pool.add(60'000, rank == 0 && keep == GOSS_KEEP_UNIFORM ? 20'000 : 0);
      pool.deal();
      return pool.kept();
    }));
    CHECK((keep == GOSS_KEEP_UNIFORM ? is_uniform(kept, 80'000) : kept.front() > 56'000));
  }
}

TEST_CASE("a pool that resumes with more capacity stays uniform over all times") {
  const std::vector<State> states = on_ranks(2, "", [&](goss_comm* comm, std::size_t rank) {
    const IdPool pool(comm, 1500);
    pool.add(0, rank == 0 ? 60'000 : 0);
    pool.deal();
    return pool.save();
  });
  for (const std::size_t later : {std::size_t{20'000}, std::size_t{180'000}}) {
    const Ids kept = sorted_union(on_ranks(4, "", [&](goss_comm* comm, std::size_t rank) {
      const IdPool pool(comm, 1500);
      ok(pool.load(joined(states, rank, 4)), "goss_pool_load");
      pool.add(60'000, rank == 0 ? later : 0);
      pool.deal();
      return pool.kept();
    }));
    CHECK(is_uniform(kept, 60'000 + later));
  }
}

TEST_CASE("the states in the format GOSSPOL1 open") {
  std::ifstream file(source_path("tests/compat/pool-GOSSPOL1.bin"), std::ios::binary);
  const std::string bytes(std::istreambuf_iterator<char>(file), {});
  const std::span<const std::byte> states = std::as_bytes(std::span(bytes));
  CHECK(sorted_union(on_ranks(2, "", [&](goss_comm* comm, std::size_t rank) {
          const IdPool pool(comm, 100);
          ok(pool.load(rank == 0 ? State(states.begin(), states.end()) : State()), "goss_pool_load");
          pool.deal();
          return pool.kept();
        })) == first_ids(30));
}

TEST_CASE("a pool that cannot be made is refused on all ranks, and the communicator goes on") {
  on_ranks(3, "", [](goss_comm* comm, std::size_t rank) {
    goss_pool* pool = nullptr;
    const auto make = [&](std::size_t row_bytes, std::size_t capacity) {
      return goss_pool_create(comm, row_bytes, capacity, GOSS_KEEP_UNIFORM, &pool);
    };
    fails(make(rank == 1 ? 12 : 8, 5), GOSS_ERR_MISMATCH, {" 12 bytes", " 8 bytes"}, "unequal rows");
    fails(make(rank == 1 ? 0 : 8, 5), GOSS_ERR_ARGUMENT, {rank == 1 ? "0 bytes" : "rank 1"}, "empty rows");
    fails(make((1U << 26) + 1, 5), GOSS_ERR_ARGUMENT, {"patches"}, "long rows");
    fails(make(8, 0), GOSS_ERR_ARGUMENT, {"capacity 0"}, "no capacity");
    fails(make(1000, rank == 2 ? SIZE_MAX : 1), GOSS_ERR_MEMORY, {"smaller capacity"}, "a capacity that overflows");
    fails(make(1000, std::size_t{1} << 40), GOSS_ERR_MEMORY, {"GB"}, "a capacity beyond the memory");
    ok(make(8, 5), "goss_pool_create");
    goss_pool_destroy(pool);
    return 0;
  });
  for (const std::string fate : {"continue", "shrink"}) {
    on_ranks(2, "transport=tcp on_failure=" + fate, [](goss_comm* comm, std::size_t) {
      goss_pool* pool = nullptr;
      fails(goss_pool_create(comm, 8, 5, GOSS_KEEP_UNIFORM, &pool), GOSS_ERR_UNSUPPORTED, {"on_failure="}, "a pool");
      return 0;
    });
  }
}

TEST_CASE("the types of a row are compared among the ranks that name them") {
  on_ranks(3, "", [](goss_comm* comm, std::size_t rank) {
    const auto make = [&](const char* last) {
      goss_pool_options options{};
      options.struct_size = sizeof options;
      options.row_type = std::array<const char*, 3>{nullptr, "int32 [2]", last}.at(rank);
      goss_pool* pool = nullptr;
      return goss_pool_create_with(comm, 8, 5, &options, &pool);
    };
    fails(make("float64 []"), GOSS_ERR_MISMATCH, {"int32 [2] on rank 1", "float64 [] on rank 2"}, "other types");
    ok(make("int32 [2]"), "the same types");
    return 0;
  });
}

TEST_CASE("wrong calls on a pool lose no row") {
  const std::vector<State> states = some_states();
  const std::vector<Ids> kept = on_ranks(3, "", [&](goss_comm* comm, std::size_t rank) {
    const IdPool pool(comm, 100);
    char row[13] = {};
    pool.add(rank, 1);
    fails(goss_pool_draw(pool.get(), row, 1), GOSS_ERR_ARGUMENT, {"empty after 0 deals"}, "a draw");
    fails(goss_pool_add(pool.get(), row, (1U << 30) / 13), GOSS_ERR_ARGUMENT, {"1 GiB"}, "too many rows");
    fails(goss_pool_add(pool.get(), nullptr, 1), GOSS_ERR_ARGUMENT, {"NULL"}, "no rows");
    goss_request* request = nullptr;
    ok(goss_pool_ideal(pool.get(), &request), "goss_pool_ideal");
    pool.add(3 + rank, 1);
    fails(goss_pool_deal(pool.get()), GOSS_ERR_ARGUMENT, {"under way"}, "a second deal");
    ok(goss_wait(&request), "goss_wait");

    State damaged = states[rank];
    if (rank == 2) damaged[damaged.size() / 2] ^= std::byte{1};
    fails(pool.load(damaged), GOSS_ERR_CORRUPT, {rank == 2 ? "not whole" : "rank 2"}, "a damaged state");
    fails(pool.load(states[rank / 2]), GOSS_ERR_MISMATCH, {"twice"}, "a state on two ranks");
    fails(pool.load(rank == 0 ? State() : states[rank]), GOSS_ERR_MISMATCH, {"2 states"}, "a missing state");
    fails(pool.load({}), GOSS_ERR_MISMATCH, {"no rank"}, "no state");
    pool.deal();
    fails(pool.load(rank == 0 ? pool.save() : states[rank]), GOSS_ERR_MISMATCH, {"deals"}, "states of two moments");
    fails(IdPool(comm, 1, GOSS_KEEP_UNIFORM, 8).load(states[rank]), GOSS_ERR_MISMATCH, {"13 bytes"}, "other rows");
    return pool.kept();
  });
  CHECK(sorted_union(kept) == first_ids(6));
}

}  // namespace gossamer::test::pools
