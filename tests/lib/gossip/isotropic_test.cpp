// outer=iso: the owners flatten the matrices of the mean change.
#include <doctest/doctest.h>

#include <array>
#include <set>
#include <utility>

#include "base/token.hpp"
#include "compress/codec.hpp"
#include "compress/low_rank/flat_spectrum.hpp"
#include "lib/state/matrices.hpp"
#include "tests/support/newton_schulz.hpp"
#include "tests/support/outer_steps.hpp"

namespace gossamer::test::outer_steps::isotropic_test {
namespace {

/// The formulas of docs/reference/methods/outer_steps.md, for a model that begins with zeros.
struct Oracle {
  Sides model;
  double rate = 1.5;
  double beta = 0.5;
  Doubles common = Doubles(count_in(model));
  Doubles momentum = common;

  void step(Doubles change) {
    std::size_t offset = 0;
    for (const auto& [rows, columns] : model) {
      if (std::min(rows, columns) >= 8) flatten_plainly(std::span(change).subspan(offset, rows * columns), columns);
      offset += rows * columns;
    }
    for (std::size_t i = 0; i < common.size(); ++i) {
      momentum[i] = beta * momentum[i] + change[i];
      common[i] += rate * (change[i] + beta * momentum[i]);
    }
  }
  Doubles after(int ranks, int steps) {
    for (int each = 0; each < steps; ++each) step(mean_move(ranks, each, common.size()));
    return common;
  }
};

Floats trained(int ranks, const std::string& config, const Sides& model, goss_dtype dtype = GOSS_FLOAT32) {
  return on_ranks(ranks, config, [&](goss_comm* comm, int rank) {
    Trainee own(make_packed(comm, model, dtype), count_in(model), rank, static_cast<DType>(dtype));
    own.flush();
    own.train(0, 3);
    return own.values();
  });
}

TEST_CASE("outer=iso follows its formulas on 1 to 8 ranks, by messages and in shared memory") {
  for (int ranks = 1; ranks <= 8; ++ranks) {
    const Doubles wanted = Oracle{small_model()}.after(ranks, 3);
    for (const std::string config : {"node=off", "node=on", "node=3", "node=off topology=hypercube transport=tcp"}) {
      INFO(ranks, " ranks, ", config);
      CHECK(relative_error(trained(ranks, config, small_model()), wanted) < 1e-4);
      CHECK(relative_error(trained(ranks, config + " codec=int8", small_model()), wanted) < 0.03);
    }
  }
}

TEST_CASE("under a low-rank codec the mean is not flattened, so that no rank's own change prevails") {
  constexpr std::size_t kSide = 16;
  // Each rank moves one element of the diagonal, which the codec carries whole.
  const Floats model = on_ranks(4, "node=off", [&](goss_comm* comm, int rank) {
    const TensorHandle tensor = make_tensor(comm, "w", {kSide, kSide}, "powersgd:rank=4");
    Floats values(kSide * kSide);
    ok(goss_mix_flush(tensor.get()), "goss_mix_flush");
    ok(goss_mix(tensor.get(), values.data()), "the first exchange");
    values[static_cast<std::size_t>(rank) * (kSide + 1)] = static_cast<float>(1 << rank);
    ok(goss_mix(tensor.get(), values.data()), "goss_mix");
    return values;
  });
  for (std::size_t rank = 0; rank < 4; ++rank)  // The rate is 1.5, and the momentum 0.5.
    CHECK(model[rank * (kSide + 1)] == doctest::Approx(1.5 * 1.5 * (1 << rank) / 4).epsilon(1e-3));
}

TEST_CASE("the ranks of a single host send compressed changes, as in all-reduces") {
  constexpr std::size_t kCount = 65536;
  on_ranks(4, "transport=auto codec=int4", [&](goss_comm* comm, int rank) {
    Trainee own(make_packed(comm, {{1024, 64}}), kCount, rank);
    own.flush();
    const std::uint64_t before = stats_of(own.tensor()).bytes_sent;
    own.train(0, 1);
    const std::uint64_t sent = stats_of(own.tensor()).bytes_sent - before;
    expect(sent > 3 * kCount / 4 && sent < kCount, sent, " bytes for 1.5 times ", kCount, " values of four bits");
    return own.values();
  });
}

TEST_CASE("outer=iso follows its formulas for every type") {
  const Doubles wanted = Oracle{small_model()}.after(3, 3);
  for (const auto& [dtype, tolerance] : {std::pair(GOSS_FLOAT64, 1e-4), {GOSS_FLOAT16, 0.01}, {GOSS_BFLOAT16, 0.05}}) {
    for (const std::string config : {"node=off", "node=2"}) {
      CHECK(relative_error(trained(3, config, small_model(), dtype), wanted) < tolerance);
      CHECK(relative_error(trained(3, config + " codec=int8", small_model(), dtype), wanted) < tolerance + 0.03);
    }
  }
}

TEST_CASE("tensors with dims are the matrices of a model, alone and as one vector") {
  const std::vector<Dims> shapes = {{101}, {1, 24, 37}, {16, 3, 3, 3}};
  const Sides model = {{1, 101}, {24, 37}, {16, 27}};
  for (const std::string config : {"", "granularity=bundle", "codec=int8", "codec=int8 granularity=model"}) {
    const Floats found = on_ranks(4, config + " node=2", [&](goss_comm* comm, int rank) {
      std::vector<TensorHandle> tensors;
      for (const Dims& dims : shapes) tensors.push_back(make_tensor(comm, sentence(tensors.size()), dims, ""));
      Floats values(count_in(model));
      for (int step = -1; step < 3; ++step) {
        if (step >= 0) kernels::add(values, move_of(rank, step, values.size()));
        std::array<goss_request*, 3> requests{};
        for (std::size_t i = 0, offset = 0; i < tensors.size(); offset += count_of(shapes[i++]))
          ok(goss_imix(tensors[i].get(), &values[offset], &requests[i]), "goss_imix");
        ok(goss_wait_all(3, requests.data()), "goss_wait_all");
      }
      return values;
    });
    CHECK(relative_error(found, Oracle{model}.after(4, 3)) < (config.starts_with("codec") ? 0.03 : 1e-4));
  }
}

TEST_CASE("cuts and blocks cover each matrix once, with whole rows and bounded work") {
  std::mt19937_64 random(3);
  for (int trial = 0; trial < 200; ++trial) {
    Matrices model;
    std::size_t in_matrices = 0;
    for (std::size_t left = 1 + random() % 6; left > 0; --left) {
      const std::size_t rows = random() % (std::size_t{2} << random() % 16);
      const std::size_t columns = random() % (std::size_t{2} << random() % 14);
      model.append(rows, columns);
      in_matrices += std::min(rows, columns) >= 8 ? rows * columns : 0;
    }
    std::size_t end = 0;
    for (const ElementRange& part : model.cut(1 + random() % 40)) {
      CHECK(std::exchange(end, part.end()) == part.offset);
      for (const Matrices::Matrix& block : model.within(part).blocks()) {
        CHECK((block.end() <= part.count && block.rows >= 8));
        CHECK(flattening_operations(block.rows, block.columns) <= 3000);
        in_matrices -= block.count();
      }
    }
    CHECK((end == model.count() && in_matrices == 0));
  }
}

TEST_CASE("owners share a large matrix by rows") {
  constexpr std::size_t kRows = 4096;
  constexpr std::size_t kColumns = 16;
  const Doubles wanted = Oracle{Sides(4, {kRows / 4, kColumns})}.after(4, 3);
  for (const std::string config : {"node=off message_kib=16", "node=3 codec=int8", "node=on threads=2"}) {
    CHECK(relative_error(trained(4, config, {{kRows, kColumns}}), wanted) < (config.ends_with("int8") ? 0.03 : 1e-4));
  }
}

TEST_CASE("an owner flattens a large matrix in blocks of rows") {
  CHECK(relative_error(trained(1, "threads=2", {{200, 160}}), Oracle{Sides(1, {200, 160})}.after(1, 3)) < 1e-4);
  CHECK(relative_error(trained(1, "threads=2", {{200, 200}}), Oracle{Sides(2, {100, 200})}.after(1, 3)) < 1e-4);
}

TEST_CASE("fragments end between matrices, and late results keep the steps in between") {
  const Sides model(4, {24, 37});
  const std::size_t count = count_in(model);
  for (const int late : {0, 1}) {
    // Fragment 0 is exchanged in the steps 0 and 2, and fragment 1 in the steps 1 and 3.
    Doubles wanted;
    for (int fragment = 0; fragment < 2; ++fragment) {
      Oracle half{Sides(2, {24, 37})};
      Doubles change(count / 2);
      for (int step = 0; step < 4; ++step) {
        const Doubles move = mean_move(3, step, count);
        for (std::size_t i = 0; i < change.size(); ++i) change[i] += move[wanted.size() + i];
        if (step % 2 == fragment) half.step(std::exchange(change, Doubles(count / 2)));
      }
      for (std::size_t i = 0; i < change.size(); ++i) wanted.push_back(half.common[i] + change[i]);
    }
    for (const std::string config : {"node=off", "node=2", "node=2 codec=int8"}) {
      const Floats found =
          on_ranks(3, sentence(config, " every=2 fragments=2 late=", late), [&](goss_comm* comm, int rank) {
            Trainee own(make_packed(comm, model), count, rank);
            own.flush();
            own.train(0, 4);
            own.flush();
            return own.values();
          });
      CHECK(relative_error(found, wanted) < (config.ends_with("int8") ? 0.03 : 1e-4));
    }
  }
}

TEST_CASE("every codec keeps the ranks alike and finite, and goes on from a saved state with the same bits") {
  std::vector<std::string> codecs = every_codec();
  std::ranges::replace(codecs, std::string("dgc:ratio=0.05"), std::string("dgc:ratio=0.05,momentum=0"));
  codecs.insert(codecs.end(), {"int4", "efsign", "qsgd", "randomk", "int8:dense_calls=5"});
  for (const std::string& codec : codecs) {
    for (const std::string config : {"node=off", "node=2", "node=2 every=2 fragments=2 late=1"}) {
      if (codec.ends_with("dense_calls=5") && config.ends_with("late=1")) continue;  // A rule refuses that.
      INFO(codec, " ", config);
      CHECK_NOTHROW(on_ranks(3, config + " codec=" + codec, rest_train_and_resume<false>));
    }
    CHECK_NOTHROW(on_ranks(3, "node=2 codec=" + codec, rest_train_and_resume<true>));
  }
}

TEST_CASE("each codec of the registry does the same with its defaults, unless outer steps refuse the codec") {
  const std::set<std::string_view> with_momentum_or_votes = {"signsgd", "signum", "dgc", "sgc"};
  for (const CodecEntry& entry : codecs()) {
    if (with_momentum_or_votes.contains(entry.name)) continue;
    const std::string config = sentence("node=off codec=", entry.name);
    INFO(config);
    CHECK_NOTHROW(on_ranks(3, config, rest_train_and_resume<false>));
  }
}

TEST_CASE("what a codec drops of the elements outside of matrices is in the residuals") {
  const std::size_t count = count_in(small_model());
  for (const std::string config : {"codec=int4 node=off", "codec=topk:ratio=0.05 node=2", "codec=efsign node=3"}) {
    const Floats found = on_ranks(5, config + " outer=iso:rate=1,momentum=0", [&](goss_comm* comm, int rank) {
      Trainee own(make_packed(comm, small_model()), count, rank);
      own.flush();
      own.train(0, 2);
      own.flush();
      own.train(2, 4);
      Floats owed = residual_of(own.tensor(), count);
      ok(goss_allreduce(make_tensor(comm, "owed", {count}, "identity").get(), owed.data(), GOSS_MEAN), "a mean");
      expect(kernels::max_abs(owed) > 1e-3F, "nothing was dropped");
      kernels::add(owed, own.values());
      return owed;
    });
    Doubles bias = Oracle{small_model(), 1, 0}.after(5, 4);
    bias.resize(101);
    CHECK(relative_error(found, bias) < 1e-5);
  }
}

TEST_CASE("what a codec drops of a flattened matrix arrives later, and is not flattened again") {
  const Sides model(3, {32, 32});
  // int4 holds these changes exactly, since each of its groups has the level −12. So only the way back from the owners
  // loses anything.
  Floats change(count_in(model));
  std::mt19937_64 random(1);
  for (std::size_t i = 0; i < change.size(); ++i)
    change[i] = i % 256 < 8 ? -12 : 2 * static_cast<float>(random() % 11) - 10;
  Oracle oracle{model, 1, 0};
  oracle.step({change.begin(), change.end()});
  for (const std::string config : {"node=off", "node=2", "node=off every=1 late=1"}) {
    const Floats found =
        on_ranks(4, config + " codec=int4 outer=iso:rate=1,momentum=0", [&](goss_comm* comm, int rank) {
          Trainee own(make_packed(comm, model), change.size(), rank);
          own.flush();
          own.set(change);
          for (int call = 0; call < 8; ++call) ok(own.mix(), "goss_mix");
          own.flush();
          return own.values();
        });
    INFO(config);
    CHECK(relative_error(found, oracle.common) < 1e-4);
  }
}

TEST_CASE("NaN or a huge change on one rank fails on all ranks, and changes nothing") {
  for (const std::string config : {"node=off", "node=off codec=int4", "node=2 codec=int4"}) {
    const Floats found = on_ranks(3, config, [&](goss_comm* comm, int rank) {
      Trainee own(make_packed(comm, small_model()), count_in(small_model()), rank);
      own.flush();
      own.train(0, 2);
      const Floats healthy = own.values();
      for (const float bad : {NAN, config.ends_with("int4") ? 1e35F : INFINITY}) {
        Floats sick = healthy;
        if (rank == 1) sick[200] = bad;
        own.set(sick);
        fails(own.mix(), GOSS_ERR_NUMERIC, {"rank 1"}, config);
        expect(same_bits(own.values(), sick), "a refused call has changed the model");
      }
      own.set(healthy);
      own.train(2, 3);
      return own.values();
    });
    CHECK(same_bits(found, trained(3, config, small_model())));
  }
}

TEST_CASE("a state of outer steps that is refused changes nothing") {
  std::array<std::vector<std::byte>, 3> states;
  const auto run = [&](const std::string& outer, const std::function<void(goss_tensor*, std::size_t)>& midway) {
    return on_ranks(3, "node=off every=2 fragments=2 outer=" + outer, [&](goss_comm* comm, int rank) {
      Trainee own(make_packed(comm, small_model()), count_in(small_model()), rank);
      own.flush();
      own.train(0, 3);
      midway(own.tensor(), static_cast<std::size_t>(rank));
      own.train(3, 6);
      own.flush();
      return own.values();
    });
  };
  const std::string former = "nesterov:rate=1,momentum=0.75 late=1";
  run(former, [&](goss_tensor* tensor, std::size_t rank) { states[rank] = save(tensor); });
  const Floats found = run("iso", [&](goss_tensor* tensor, std::size_t rank) {
    const std::vector<std::byte>& own = states[rank];
    fails(goss_tensor_load(tensor, own.data(), own.size()), GOSS_ERR_MISMATCH, {"with late="}, "a load");
  });
  CHECK(same_bits(found, run("iso", [](goss_tensor*, std::size_t) {})));
}

TEST_CASE("members that leave take neither the matrices nor the momentum with them") {
  for (const std::string keys : {"node=off", "node=on", "node=off codec=int8"}) {
    const std::string config = sentence("on_failure=shrink patience=20 meet=127.0.0.1 job=", random_token(),
                                        " mixing=mean min_compress=0 log=error outer=iso:rate=1.5,momentum=0.5 ", keys);
    const std::size_t count = count_in(small_model());
    ThreadGroup group(4);
    Floats last;
    run_ranks(4, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, config);
      const TensorHandle tensor = make_packed(comm.get(), small_model());
      Floats values(count);
      for (int step = -1; step < 4 - rank; ++step) {
        goss_step facts{};
        ok(goss_step_begin(comm.get(), &facts), "goss_step_begin");
        if (step >= 0) kernels::add(values, move_of(rank, step, count));
        ok(goss_mix(tensor.get(), values.data()), "goss_mix");
        ok(goss_step_end(comm.get()), "goss_step_end");
      }
      if (rank == 0) last = values;
    });
    Oracle oracle{small_model()};
    for (int step = 0; step < 4; ++step) oracle.step(mean_move(4 - step, step, count));
    CHECK(relative_error(last, oracle.common) < (keys.ends_with("int8") ? 0.03 : 1e-4));
  }
}

TEST_CASE("ranks that pack other matrices hear of it when they register") {
  on_ranks(2, "node=off", [](goss_comm* comm, int rank) {
    const std::array<std::size_t, 2> sides = {rank == 0 ? 8U : 16U, rank == 0 ? 16U : 8U};
    goss_tensor* tensor = nullptr;
    const auto create = [&](int count, const std::size_t* given) {
      return goss_tensor_create_packed(comm, "model", GOSS_FLOAT32, count, given, "", &tensor);
    };
    const std::array<std::size_t, 2> huge = {SIZE_MAX / 2, 4};
    fails(create(-1, sides.data()), GOSS_ERR_ARGUMENT, {"count is -1"}, "a negative count");
    fails(create(1, nullptr), GOSS_ERR_ARGUMENT, {"sides"}, "no sides");
    fails(create(1, huge.data()), GOSS_ERR_ARGUMENT, {"too large"}, "huge sides");
    fails(create(1, sides.data()), GOSS_ERR_MISMATCH, {"other dims"}, "other sides");
    return Floats();
  });
}

}  // namespace
}  // namespace gossamer::test::outer_steps::isotropic_test
