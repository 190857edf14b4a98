// outer=adaptive: each array's outer step finds its own size.
#include <doctest/doctest.h>
#include <hwy/targets.h>

#include "base/token.hpp"
#include "tests/support/newton_schulz.hpp"
#include "tests/support/outer_steps.hpp"
#include "tests/support/warnings.hpp"

namespace gossamer::test::outer_steps::adaptive_test {
namespace {

Sides vectors_only() {
  return {{1, 101}, {5, 40}, {1, 1}, {1, 1500}};
}

/// A rank's move in a period. Each rank keeps a direction of its own. The first array turns back in every period,
/// and all ranks move the last array alike. Every fourth move is short.
Floats unlike_move(const Sides& model, int rank, int period) {
  Floats move = normal_values(7, rank, 0, count_in(model));
  const Floats noise = normal_values(8, rank, period, move.size());
  for (std::size_t i = 0; i < move.size(); ++i) {
    const bool turns_back = i < model[0][0] * model[0][1] && period % 2 == 1;
    move[i] = ((turns_back ? -move[i] : move[i]) + noise[i] / 2) / 16;
  }
  const Floats shared = normal_values(9, 0, 0, model.back()[0] * model.back()[1]);
  std::ranges::transform(shared, move.rbegin(), [](float each) { return each / 64; });
  if (period % 4 == 3) std::ranges::transform(move, move.begin(), [](float each) { return each / 2; });
  return move;
}

/// Makes each period's move in the period's first step, so that all fragments find the whole move.
void train(Trainee& own, const Sides& model, int rank, std::pair<int, int> periods, int every) {
  for (int period = periods.first; period < periods.second; ++period) {
    Floats moved = own.values();
    kernels::add(moved, unlike_move(model, rank, period));
    own.set(moved);
    for (int step = 0; step < every; ++step) ok(own.mix(), "goss_mix");
  }
}

double dot(const Doubles& left, const Doubles& right) {
  return std::inner_product(left.begin(), left.end(), right.begin(), 0.0);
}

/// The formulas of docs/reference/methods/outer_steps.md, for a model whose weights all begin with the value `start`.
class Oracle {
 public:
  explicit Oracle(Sides model, std::size_t fragments = 1, double start = 0)
      : model_(std::move(model)), lengths_(fragments) {
    for (const auto& [rows, columns] : model_)
      arrays_.push_back({Doubles(rows * columns, start), Doubles(rows * columns)});
  }

  Oracle& without_blend() {
    blends_ = false;
    return flattening(1, 5);
  }
  /// Each matrix is cut into equal pieces of rows, which get so many Newton-Schulz steps.
  Oracle& flattening(std::size_t pieces, int steps) {
    pieces_ = pieces;
    steps_ = steps;
    return *this;
  }
  /// The fragments have equally many arrays.
  Oracle& train(int ranks, std::pair<int, int> periods, int every) {
    for (int period = periods.first; period < periods.second; ++period) {
      const double fade = blends_ ? std::max(1 - age_ / 180.0, 0.0) : 0;
      age_ += std::min(every, 30);
      const double largest_bound = 1 + (ranks - 1) * std::min({ranks - 1.0, every / 15.0, 2.0});
      const double share = 1.3 * fade * std::min(4.0 / ranks, 1.0);
      find_means(ranks, period, share / (exchanges_ == 0 ? 1.2 * 1.65 : 1.2 * std::min(1 / 0.35, largest_bound)));
      const std::size_t each = arrays_.size() / lengths_.size();
      for (std::size_t k = 0; k < lengths_.size(); ++k) {
        const std::span<Array> fragment = std::span(arrays_).subspan(k * each, each);
        const double length = length_of(fragment);
        const double damping = exchanges_ == 0 ? 0 : std::min(length / (0.8 * lengths_[k] / exchanges_), 1.0);
        lengths_[k] += length;
        const double momentum = fade > 0 ? 0.65 * damping : 0.65;
        const double rate = 1.2 * 1.65 / (1 + momentum);
        const double least_bound = std::min(bound_of(fragment, every), 2 * rate / (1 - momentum));
        for (Array& array : fragment)
          array.step(std::max(bound_of({&array, 1}, every), least_bound), ranks, rate, momentum);
      }
      ++exchanges_;
    }
    return *this;
  }
  [[nodiscard]] Doubles common() const {
    Doubles all;
    for (const Array& each : arrays_) all.insert(all.end(), each.common.begin(), each.common.end());
    return all;
  }

 private:
  struct Array {
    Doubles common;
    Doubles u;
    double gain = 1;
    Doubles m{};
    double own_squares = 0;

    void step(double bound, int ranks, double rate, double momentum) {
      const double beta = std::min(momentum, 1 - 1 / bound);
      double cosine = dot(u, u) > 0 ? dot(m, u) / std::sqrt(dot(m, m) * dot(u, u)) : 0;
      cosine -= std::min(0.05, 0.2 / ranks);
      gain = 0.93 * gain * (4 + cosine) / (4 - cosine) + 0.07 * std::clamp(std::sqrt(ranks) / 2, 1.0, 2.0);
      gain = std::min(std::clamp(gain, 0.25, 4 * std::sqrt(ranks)), bound * (1 - beta) / rate);
      gain = std::min(gain, std::max(std::pow(dot(common, common) / dot(m, m), 0.25) / 2, (1 - beta) / rate));
      for (std::size_t i = 0; i < m.size(); ++i) {
        u[i] = beta * u[i] + m[i];
        common[i] += rate * gain * (m[i] + beta * u[i]);
      }
    }
  };

  static double length_of(std::span<const Array> arrays) {
    double squares = 0;
    for (const Array& each : arrays) squares += each.own_squares;
    return std::sqrt(squares);
  }

  static double bound_of(std::span<const Array> arrays, int every) {
    double own = 0;
    double mean = 0;
    for (const Array& each : arrays) {
      own += each.own_squares;
      mean += dot(each.m, each.m);
    }
    const double disagreement = own > mean ? own / mean - 1 : 0;
    return 1 + disagreement * std::min({disagreement, every / 15.0, 2.0});
  }

  void find_means(int ranks, int period, double share_at_unit_gain) {
    for (std::size_t k = 0, offset = 0; k < model_.size(); offset += arrays_[k++].common.size()) {
      Array& array = arrays_[k];
      array.m.assign(array.common.size(), 0);
      array.own_squares = 0;
      for (int rank = 0; rank < ranks; ++rank) {
        const Floats move = unlike_move(model_, rank, period);
        for (std::size_t i = 0; i < array.m.size(); ++i) {
          array.m[i] += static_cast<double>(move[offset + i]) / ranks;
          array.own_squares += std::pow(static_cast<double>(move[offset + i]), 2) / ranks;
        }
      }
      if (std::min(model_[k][0], model_[k][1]) < 8) continue;
      Doubles flat = array.m;
      for (std::size_t first = 0, piece = flat.size() / pieces_; first < flat.size(); first += piece)
        flatten_plainly(std::span(flat).subspan(first, piece), model_[k][1], steps_);
      for (std::size_t i = 0; i < flat.size(); ++i)
        array.m[i] = std::lerp(flat[i], array.m[i], std::min(share_at_unit_gain / array.gain, 1.0));
    }
  }

  Sides model_;
  Doubles lengths_;  // For each fragment: the sum over the earlier exchanges.
  std::vector<Array> arrays_;
  bool blends_ = true;
  std::size_t pieces_ = 1;
  int steps_ = 2;  // Most models here have only narrow matrices.
  int age_ = 0;
  int exchanges_ = 0;
};

constexpr int kPeriods = 7;

Floats trained(int ranks, const std::string& config, const Sides& model, int every, goss_dtype dtype = GOSS_FLOAT32) {
  const char* const outer = config.find("outer=") == std::string::npos ? " outer=adaptive" : "";
  return on_ranks(ranks, sentence(config, outer, " every=", every), [&](goss_comm* comm, int rank) {
    Trainee own(make_packed(comm, model, dtype), count_in(model), rank, static_cast<DType>(dtype));
    own.flush();
    train(own, model, rank, {0, kPeriods}, every);
    own.flush();
    return own.values();
  });
}

TEST_CASE("outer=adaptive follows its formulas, by messages and in shared memory") {
  for (const auto& [ranks, every] : {std::pair(1, 30), {2, 1}, {3, 40}, {5, 6}, {8, 30}}) {
    for (const Sides& model : {small_model(), vectors_only()}) {
      const Doubles wanted = Oracle(model).train(ranks, {0, kPeriods}, every).common();
      for (const std::string config : {"node=off", "node=on", "node=3", "node=off topology=hypercube transport=tcp"}) {
        INFO(ranks, " ranks, ", model.size(), " arrays, ", config);
        CHECK(relative_error(trained(ranks, config, model, every), wanted) < 1e-4);
        CHECK(relative_error(trained(ranks, config + " codec=int8", model, every), wanted) < 0.03);
      }
    }
  }
}

TEST_CASE("the kept share fades, and only early short moves damp the momentum") {
  const Floats found = on_ranks(3, "node=off outer=adaptive every=50", [&](goss_comm* comm, int rank) {
    Trainee own(make_packed(comm, small_model()), count_in(small_model()), rank);
    own.flush();
    train(own, small_model(), rank, {0, 15}, 50);
    return own.values();
  });
  CHECK(relative_error(found, Oracle(small_model()).train(3, {0, 15}, 50).common()) < 1e-4);
}

TEST_CASE("under blend=off nothing is damped, and nothing is kept") {
  const Doubles wanted = Oracle(small_model()).without_blend().train(3, {0, kPeriods}, 30).common();
  CHECK(relative_error(trained(3, "node=off outer=adaptive:blend=off", small_model(), 30), wanted) < 1e-4);
}

TEST_CASE("the pieces of a matrix get the Newton-Schulz steps of the whole matrix") {
  const Sides model = {{128, 256}};
  const Doubles wanted = Oracle(model).flattening(2, 3).train(2, {0, kPeriods}, 30).common();
  CHECK(relative_error(trained(2, "node=off", model, 30), wanted) < 1e-4);
}

TEST_CASE("a matrix that all ranks move along one direction gets at least as far as under a plain mean") {
  // The matrix is large enough to be cut between owners and between fragments.
  const Sides model = {{1, 7}, {512, 128}};
  constexpr float kMove = 0x1p-8F;
  for (const std::string config : {"node=off", "node=2 codec=int4", "node=off fragments=2 late=1"}) {
    const Floats found = on_ranks(4, config + " outer=adaptive every=30", [&](goss_comm* comm, int) {
      Trainee own(make_packed(comm, model), count_in(model), 0);
      own.set(Floats(count_in(model), 1));
      own.flush();
      for (int period = 0; period < 2; ++period) {
        // The ranks' move has a little of all other directions, which is all that orthogonalising leaves.
        Floats moved = normal_values(3, 0, period, count_in(model));
        std::ranges::transform(moved, own.values(), moved.begin(),
                               [](float noise, float x) { return x + kMove * (1 + noise / 4); });
        own.set(moved);
        for (int step = 0; step < 30; ++step) ok(own.mix(), "goss_mix");
      }
      own.flush();
      return own.values();
    });
    const double mean = std::accumulate(found.begin(), found.end(), 0.0) / static_cast<double>(found.size());
    CHECK_MESSAGE(mean - 1 >= 2 * static_cast<double>(kMove), config);
  }
}

TEST_CASE("long weights allow larger gains than weights that begin at 0") {
  constexpr float kStart = 4;
  const Sides model = small_model();
  Floats moves = on_ranks(8, "node=off outer=adaptive every=30", [&](goss_comm* comm, int rank) {
    Trainee own(make_packed(comm, model), count_in(model), rank);
    own.set(Floats(count_in(model), kStart));
    own.flush();
    train(own, model, rank, {0, kPeriods}, 30);
    return own.values();
  });
  kernels::add(moves, Floats(moves.size(), -kStart));
  Doubles wanted = Oracle(model, 1, kStart).train(8, {0, kPeriods}, 30).common();
  for (double& each : wanted) each -= static_cast<double>(kStart);
  CHECK(relative_error(moves, wanted) < 1e-4);
  const Doubles from_zero = Oracle(model).train(8, {0, kPeriods}, 30).common();
  CHECK(dot(wanted, wanted) > 2 * dot(from_zero, from_zero));
}

TEST_CASE("outer=adaptive follows its formulas for every type, and for a model as one vector") {
  const Doubles wanted = Oracle(small_model()).train(3, {0, kPeriods}, 10).common();
  for (const auto& [dtype, tolerance] : {std::pair(GOSS_FLOAT64, 1e-4), {GOSS_FLOAT16, 0.01}, {GOSS_BFLOAT16, 0.05}})
    CHECK(relative_error(trained(3, "node=2", small_model(), 10, dtype), wanted) < tolerance);
  CHECK(relative_error(trained(3, "node=2 codec=int8 granularity=model", small_model(), 10), wanted) < 0.03);
}

TEST_CASE("fragments and late results take the same adaptive steps") {
  // The cuts fall between the arrays. Of eight fragments of the matrices, four are empty.
  for (const auto& [model, fragments] :
       {std::pair(Sides(4, {24, 37}), 2), {Sides(4, {24, 37}), 8}, {Sides(4, {1, 512}), 2}}) {
    const Doubles wanted = Oracle(model, fragments == 2 ? 2 : 4).train(3, {0, kPeriods}, 16).common();
    for (const std::string config : {"node=off late=0", "node=off late=1", "node=2 late=2"}) {
      INFO(fragments, " fragments, ", config);
      CHECK(relative_error(trained(3, sentence(config, " fragments=", fragments), model, 16), wanted) < 1e-4);
    }
  }
}

TEST_CASE("the first calls of every_from= count as periods of one step") {
  const Sides model = small_model();
  for (const std::string config : {"node=off", "node=off late=1"}) {
    const Floats found = on_ranks(4, config + " outer=adaptive every=30 every_from=3", [&](goss_comm* comm, int rank) {
      Trainee own(make_packed(comm, model), count_in(model), rank);
      own.flush();
      train(own, model, rank, {0, 3}, 1);
      train(own, model, rank, {3, 5}, 30);
      own.flush();
      return own.values();
    });
    CHECK(relative_error(found, Oracle(model).train(4, {0, 3}, 1).train(4, {3, 5}, 30).common()) < 1e-4);
  }
}

TEST_CASE("under period= the bound goes by the steps that the ranks have really made") {
  const Sides model = small_model();
  for (const std::string config : {"node=off", "node=2 codec=int8 granularity=model"}) {
    const Floats found = on_ranks(4, config + " outer=adaptive every=30 period=1e-12", [&](goss_comm* comm, int rank) {
      Trainee own(make_packed(comm, model), count_in(model), rank);
      own.flush();
      train(own, model, rank, {0, kPeriods}, 1);
      return own.values();
    });
    CHECK(relative_error(found, Oracle(model).train(4, {0, kPeriods}, 1).common()) < 0.03);
  }
}

TEST_CASE("the gains have the same bits on every instruction set") {
  const Floats wanted = trained(2, "node=off", vectors_only(), 30);
  for (const auto target : hwy::SupportedAndGeneratedTargets()) {
    hwy::SetSupportedTargetsForTest(target);
    CHECK(same_bits(trained(2, "node=off", vectors_only(), 30), wanted));
    hwy::SetSupportedTargetsForTest(0);
  }
}

TEST_CASE("ranks that move alike get their own move, and no momentum") {
  const std::size_t count = count_in(vectors_only());
  const Floats found = on_ranks(4, "node=off outer=adaptive", [&](goss_comm* comm, int) {
    Trainee own(make_packed(comm, vectors_only()), count, 0);
    own.flush();
    own.train(0, 1);
    for (int call = 0; call < 3; ++call) ok(own.mix(), "goss_mix");
    return own.values();
  });
  CHECK(relative_error(found, mean_move(1, 0, count)) < 1e-6);
}

// ---- Stability ------------------------------------------------------------------------------------------------------

/// Noisy least squares by SGD with momentum. Each rank converges by itself.
struct LeastSquares {
  float rate;
  float momentum;
  int steps;

  /// Returns the share of the first error that is left, and the warnings.
  [[nodiscard]] std::pair<double, std::string> solve(int ranks, int every) const {
    const Sides model = {{16, 16}};
    const Floats target = normal_values(3, 0, 0, count_in(model));
    Floats curvatures(target.size());
    for (std::size_t i = 0; i < target.size(); ++i) curvatures[i] = std::pow(0.1F, static_cast<float>(i % 16) / 15);
    const CapturedStderr said;
    const Floats found =
        on_ranks(ranks, sentence("log=warn node=off outer=adaptive every=", every), [&](goss_comm* comm, int rank) {
          Trainee own(make_packed(comm, model), target.size(), rank);
          own.flush();
          Floats velocity(target.size());
          for (int step = 0; step < steps; ++step) {
            Floats x = own.values();
            const Floats noise = normal_values(4, rank, step, x.size());
            for (std::size_t i = 0; i < x.size(); ++i) {
              velocity[i] = momentum * velocity[i] + curvatures[i] * (x[i] - target[i]) + 0.01F * noise[i];
              x[i] -= rate * velocity[i];
            }
            own.set(x);
            ok(own.mix(), "goss_mix");
          }
          own.flush();
          return own.values();
        });
    return {relative_error(found, {target.begin(), target.end()}), said.text()};
  }
};

TEST_CASE("least squares by SGD with momentum converge at any period, without a warning") {
  for (const LeastSquares problem : {LeastSquares{0.1F, 0.9F, 500}, {0.01F, 0.99F, 1500}}) {
    for (const int every : {1, 2, 3, 5, 10, 15, 20, 30, 50, 100}) {
      if (problem.steps / every > 500) continue;  // So many exchanges take long on a busy machine.
      const auto [error, said] = problem.solve(2, every);
      INFO("momentum ", problem.momentum, ", every=", every);
      CHECK(error < 0.1);
      CHECK(said.find("diverges") == std::string::npos);
    }
  }
}

TEST_CASE("moves that double in each exchange get a warning, and in the end no more than their mean") {
  constexpr int kRanks = 4;
  const Sides model = {{1, 1000}};
  const CapturedStderr said;
  const Floats amplifications =
      on_ranks(kRanks, "log=warn node=off outer=adaptive every=15", [&](goss_comm* comm, int rank) {
        Trainee own(make_packed(comm, model), count_in(model), rank);
        own.set(Floats(count_in(model), 1000));
        own.flush();
        Floats found;
        for (int period = 0; period < 30; ++period) {
          const Floats before = own.values();
          // Each rank moves its own quarter of the weights, so that the mean move is 2^period everywhere.
          Floats moved = before;
          for (auto i = static_cast<std::size_t>(rank); i < moved.size(); i += kRanks)
            moved[i] += std::ldexp(4.0F, period);
          own.set(moved);
          for (int step = 0; step < 15; ++step) ok(own.mix(), "goss_mix");
          found.push_back(std::ldexp(own.values()[0] - before[0], -period));
        }
        return found;
      });
  CHECK(said.text().find("gossamer[0] warn: the training of 'model' diverges") != std::string::npos);
  CHECK(amplifications[3] > 2);
  CHECK(amplifications.back() == doctest::Approx(1).epsilon(0.01));
}

TEST_CASE("a pause, a warm-up and one jump of the learning rate are no divergence") {
  const CapturedStderr said;
  on_ranks(2, "log=warn node=off outer=adaptive", [&](goss_comm* comm, int rank) {
    Trainee own(make_packed(comm, small_model()), count_in(small_model()), rank);
    own.flush();
    for (int step = -20; step < 300; ++step) {
      const float rate = step < 0 ? 0 : step < 250 ? static_cast<float>(step) + 0.5F : 25'000;
      Floats moved = move_of(rank, step + 20, count_in(small_model()));
      kernels::add_and_scale(moved, Floats(moved.size()), rate);
      kernels::add(moved, own.values());
      own.set(moved);
      ok(own.mix(), "goss_mix");
    }
    return own.values();
  });
  CHECK(said.text().find("diverges") == std::string::npos);
}

TEST_CASE("under outer=adaptive NaN on one rank fails on all ranks, and changes no gain") {
  for (const Sides& model : {small_model(), vectors_only()}) {
    const Floats found = on_ranks(3, "node=off outer=adaptive", [&](goss_comm* comm, int rank) {
      Trainee own(make_packed(comm, model), count_in(model), rank);
      own.flush();
      train(own, model, rank, {0, 2}, 1);
      const Floats healthy = own.values();
      if (rank == 1) own.set(Floats(healthy.size(), NAN));
      fails(own.mix(), GOSS_ERR_NUMERIC, {}, "NaN");
      own.set(healthy);
      train(own, model, rank, {2, kPeriods}, 1);
      own.flush();
      return own.values();
    });
    CHECK(same_bits(found, trained(3, "node=off", model, 1)));
  }
}

// ---- States and members ---------------------------------------------------------------------------------------------

TEST_CASE("a state of outer=adaptive goes on with the same bits") {
  for (const std::string codec : {"identity", "int4", "efsign", "topk:ratio=0.05", "powersgd:rank=2"}) {
    for (const std::string config : {"node=off", "node=2", "node=2 every=2 fragments=2 late=1"}) {
      INFO(codec, " ", config);
      CHECK_NOTHROW(on_ranks(3, config + " outer=adaptive codec=" + codec, rest_train_and_resume<false>));
    }
  }
}

/// A training that saves after four periods. A second communicator loads the states, and trains on.
struct Restart {
  Sides model = Sides(4, {24, 37});
  std::vector<std::vector<std::byte>> states{};
  Floats values{};

  Floats begin(int ranks, const std::string& config, goss_dtype dtype) {
    states.resize(static_cast<std::size_t>(ranks));
    return on_ranks(ranks, config + " every=10", [&](goss_comm* comm, int rank) {
      Trainee own(make_packed(comm, model, dtype), count_in(model), rank, static_cast<DType>(dtype));
      own.flush();
      train(own, model, rank, {0, 4}, 10);
      own.flush();
      states[static_cast<std::size_t>(rank)] = save(own.tensor());
      if (rank == 0) values = own.values();
      return own.values();
    });
  }
  Floats go_on(int ranks, const std::string& config, goss_dtype dtype) {
    return on_ranks(ranks, config + " every=10", [&](goss_comm* comm, int rank) {
      Trainee own(make_packed(comm, model, dtype), count_in(model), rank, static_cast<DType>(dtype));
      load(own.tensor(), states[static_cast<std::size_t>(rank) % states.size()]);
      own.set(values);
      train(own, model, rank, {4, kPeriods}, 10);
      own.flush();
      return own.values();
    });
  }
};

TEST_CASE("the gains go on among another number of ranks") {
  for (const std::string config : {"node=off outer=adaptive", "node=2 outer=adaptive fragments=2 late=1"}) {
    for (const goss_dtype dtype : {GOSS_FLOAT32, GOSS_FLOAT64}) {
      Restart restart;
      restart.begin(4, config, dtype);
      for (const int ranks : {2, 7}) {
        const Doubles wanted = Oracle(restart.model, config.ends_with("late=1") ? 2 : 1)
                                   .train(4, {0, 4}, 10)
                                   .train(ranks, {4, kPeriods}, 10)
                                   .common();
        CHECK(relative_error(restart.go_on(ranks, config, dtype), wanted) < 1e-4);
      }
    }
  }
}

TEST_CASE("members that leave do not take the gains with them") {
  const Sides model = small_model();
  for (const std::string keys : {"node=off", "node=on", "node=off codec=int8"}) {
    const std::string config = sentence("on_failure=shrink patience=20 meet=127.0.0.1 job=", random_token(),
                                        " mixing=mean min_compress=0 log=error outer=adaptive ", keys);
    ThreadGroup group(5);
    Floats last;
    run_ranks(5, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, config);
      const TensorHandle tensor = make_packed(comm.get(), model);
      Floats values(count_in(model));
      for (int step = -1; step < std::min(6 - rank, 5); ++step) {
        goss_step facts{};
        ok(goss_step_begin(comm.get(), &facts), "goss_step_begin");
        if (step >= 0) kernels::add(values, unlike_move(model, rank, step));
        ok(goss_mix(tensor.get(), values.data()), "goss_mix");
        ok(goss_step_end(comm.get()), "goss_step_end");
      }
      if (rank == 0) last = values;
    });
    Oracle oracle(model);
    for (int step = 0; step < 5; ++step) oracle.train(std::min(6 - step, 5), {step, step + 1}, 1);
    CHECK(relative_error(last, oracle.common()) < (keys.ends_with("int8") ? 0.03 : 1e-4));
  }
}

}  // namespace
}  // namespace gossamer::test::outer_steps::adaptive_test
