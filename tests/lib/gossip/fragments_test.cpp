// Outer steps in fragments, with late results, and of many tensors as one vector.
#include <doctest/doctest.h>

#include <cmath>

#include "compress/kernels/half.hpp"
#include "tests/support/library_cases.hpp"

namespace gossamer::test::fragments_test {
namespace {

using Values = std::vector<float>;
using States = std::vector<std::vector<std::byte>>;
const std::string kMean = "transport=inproc mixing=mean min_compress=0 ";

Values move_of(int rank, int step, std::size_t count) {
  return normal_values(26, rank, step, count);
}

/// The formulas of this file are those of a plain, exact mean, unless a case names more.
std::string with_plain_defaults(const std::string& config) {
  const auto lacks = [&](const char* key) { return config.find(key) == std::string::npos; };
  return config + (lacks("outer=") ? " outer=none" : "") + (lacks("codec=") ? " codec=identity" : "");
}

/// A rank's model, in one or more tensors of equal size. All ranks begin at zero.
struct Model {
  Model(ThreadGroup& group, int own_rank, const std::string& config, std::size_t count, std::size_t parts = 1)
      : comm(make_comm(group, own_rank, kMean + with_plain_defaults(config))), rank(own_rank), x(count) {
    for (std::size_t i = 0; i < parts; ++i)
      tensors.push_back(make_tensor(comm.get(), sentence("w", i), {count / parts}, ""));
  }
  goss_status mix() {
    std::vector<goss_request*> requests(tensors.size());
    for (std::size_t i = 0; i < tensors.size(); ++i) {
      ok(goss_imix(tensors[i].get(), x.data() + i * x.size() / tensors.size(), &requests[i]), "goss_imix");
    }
    return goss_wait_all(static_cast<int>(requests.size()), requests.data());
  }
  void flush() {
    for (const TensorHandle& tensor : tensors) ok(goss_mix_flush(tensor.get()), "goss_mix_flush");
    ok(mix(), "a flush");
  }
  void move(int step) { std::ranges::transform(x, move_of(rank, step, x.size()), x.begin(), std::plus<>()); }
  /// Steps from `first` to before `end`.
  void train(int first, int end) {
    for (int step = first; step < end; ++step) {
      move(step);
      int due = 0;
      ok(goss_mix_due(tensors.front().get(), &due), "goss_mix_due");
      const Values before = x;
      ok(mix(), sentence("step ", step));
      expect(due == 1 || same_bits(x, before), "step ", step, " was not due, and has changed the model");
    }
  }
  [[nodiscard]] Values residual() const {
    Values all;
    for (const TensorHandle& each : tensors)
      std::ranges::copy(residual_of(each.get(), x.size() / tensors.size()), std::back_inserter(all));
    return all;
  }
  [[nodiscard]] States states() const {
    States all;
    for (const TensorHandle& tensor : tensors) all.push_back(save(tensor.get()));
    return all;
  }
  /// After a flush without an outer optimiser: all ranks have the same bits, and what they lack of the mean of all
  /// moves is in their residuals.
  void expect_laws(ThreadGroup& group, int steps) const {
    const auto ranks = static_cast<std::size_t>(group.size());
    Values models(ranks * x.size());
    Values residuals(models.size());
    group.all_gather(rank, x.data(), models.data(), x.size() * sizeof(float));
    group.all_gather(rank, residual().data(), residuals.data(), x.size() * sizeof(float));
    Values lost(x.size());
    for (std::size_t other = 0; other < ranks; ++other) {
      for (int step = 0; step < steps; ++step) {
        std::ranges::transform(lost, move_of(static_cast<int>(other), step, x.size()), lost.begin(), std::plus<>());
      }
      for (std::size_t i = 0; i < x.size(); ++i) {
        expect(models[other * x.size() + i] == x[i], "rank ", other, " has another element ", i);
        lost[i] -= x[i] + residuals[other * x.size() + i];
      }
    }
    for (const float each : lost) expect(std::abs(each) < 1e-3F, each, " is lost");
  }

  CommHandle comm;
  int rank;
  Values x;
  std::vector<TensorHandle> tensors;
};

/// Element `i` of 6 on three ranks, by the formulas of docs/reference/methods/outer_steps.md: every=6 fragments=3, rate
/// 0.8, momentum 0.5.
std::array<double, 3> by_the_page(std::size_t i, int late, int steps) {
  std::array<double, 3> x{};
  std::array<double, 3> sent{};
  double a = 0;
  double u = 0;
  const int turn = 2 * static_cast<int>(i / 2) + 1;
  for (int step = 0; step < steps; ++step) {
    for (std::size_t r = 0; r < 3; ++r) x[r] += static_cast<double>(move_of(static_cast<int>(r), step, 6)[i]);
    if (step % 6 == turn) {
      sent = x;
      const double m = (x[0] + x[1] + x[2]) / 3 - a;
      u = 0.5 * u + m;
      a += 0.8 * (m + 0.5 * u);
    }
    if ((step - late) % 6 != turn) continue;
    for (std::size_t r = 0; r < 3; ++r) x[r] += a - sent[r];
  }
  return x;
}

}  // namespace

TEST_CASE("fragments take turns, and late results keep what ranks have learnt meanwhile") {
  for (const int late : {0, 1, 2}) {
    CAPTURE(late);
    ThreadGroup group(3);
    CHECK_NOTHROW(run_ranks(3, [&](int rank) {
      Model model(group, rank, sentence("every=6 fragments=3 outer=nesterov:rate=0.8,momentum=0.5 late=", late), 6);
      model.flush();
      for (int step = 0; step < 20; ++step) {
        model.train(step, step + 1);
        for (std::size_t i = 0; i < 6; ++i) {
          const double expected = by_the_page(i, late, step + 1)[static_cast<std::size_t>(rank)];
          expect(std::abs(static_cast<double>(model.x[i]) - expected) < 1e-4, "step ", step, ": ", model.x[i], " for ",
                 expected);
        }
      }
    }));
  }
}

TEST_CASE("after a flush all ranks have the same bits, and no move is lost") {
  for (const int ranks : {1, 2, 3, 4, 8}) {
    for (const std::string config :
         {"node=off codec=int4 fragments=3 late=2", "node=2 codec=int4 late=7", "codec=identity fragments=2 late=1",
          "node=off codec=topk:ratio=0.1 fragments=7 every_from=2 progress=polling", "granularity=model codec=int4",
          "granularity=model node=2 codec=efsign fragments=2 late=3"}) {
      for (const std::size_t count : {0, 3, 3 * 337}) {
        INFO(ranks << " ranks, " << config << ", " << count << " values");
        ThreadGroup group(ranks);
        CHECK_NOTHROW(run_ranks(ranks, [&](int rank) {
          Model model(group, rank, "every=7 " + config, count, 3);
          model.train(0, 22);
          model.flush();
          model.expect_laws(group, 22);
        }));
      }
    }
  }
}

TEST_CASE("a rank goes on with its steps while another has not begun the exchange") {
  ThreadGroup group(2);
  CHECK_NOTHROW(run_ranks(2, [&](int rank) {
    Model model(group, rank, "every=4 late=3 codec=int4", 1000);
    model.flush();
    if (rank == 1) group.barrier();
    model.train(0, 6);
    if (rank == 0) group.barrier();
    Values other(1000, 1);  // a call of another kind waits for the exchange
    ok(goss_broadcast(model.tensors.front().get(), other.data(), 0), "goss_broadcast");
    model.train(6, 8);  // and so does the tensor's end
  }));
}

TEST_CASE("a training goes on to the bit from states that were saved in any step") {
  for (const std::string config :
       {"codec=int4 fragments=2 late=2", "codec=qsgd late=3 node=2", "codec=int4 granularity=model",
        "codec=topk:ratio=0.1,reduce=auto granularity=model fragments=2 late=1"}) {
    for (const int stop : {1, 8, 9, 10, 11}) {
      INFO(config << ", saved before step " << stop);
      ThreadGroup group(4);
      CHECK_NOTHROW(run_ranks(4, [&](int rank) {
        Model first(group, rank, "every=4 outer=nesterov " + config, 600, 2);
        Model second(group, rank, "every=4 outer=nesterov " + config, 600, 2);
        first.train(0, stop);
        const States states = first.states();
        second.x = first.x;
        for (std::size_t i = 0; i < states.size(); ++i) load(second.tensors[i].get(), states[i]);
        first.train(stop, 20);
        second.train(stop, 20);
        expect(same_bits(first.x, second.x), "the models differ");
      }));
    }
  }
}

TEST_CASE("on another number of ranks the common model, its momentum and a late result go on") {
  const std::string config = "every=2 late=1 outer=slowmo:alpha=2,beta=0.5";
  States saved;
  ThreadGroup two(2);
  run_ranks(2, [&](int rank) {
    Model model(two, rank, config, 2);
    model.flush();
    model.x = {7, 7};
    for (int step = 0; step < 2; ++step) ok(model.mix(), "goss_mix");
    if (rank == 0) saved = model.states();
  });
  ThreadGroup three(3);
  CHECK_NOTHROW(run_ranks(3, [&](int rank) {
    Model model(three, rank, config, 2);
    load(model.tensors.front().get(), saved.front());
    model.x = {7, 7};
    for (int step = 0; step < 3; ++step) ok(model.mix(), "goss_mix");
    expect(model.x == Values(2, 2 * 7 + 2 * 3.5F), "the model is at ", model.x[0]);
  }));
}

TEST_CASE("NaN on one rank is an error of all in the call that would apply the result, and nothing is lost") {
  ThreadGroup group(3);
  CHECK_NOTHROW(run_ranks(3, [&](int rank) {
    Model model(group, rank, "every=4 late=2 codec=int4", 1000);
    model.train(0, 7);
    model.move(7);
    const float sound = model.x[5];
    if (rank == 1) model.x[5] = std::nanf("");
    ok(model.mix(), "the call that begins the exchange");
    model.x[5] = sound;
    model.train(8, 9);
    model.move(9);
    fails(model.mix(), GOSS_ERR_NUMERIC, {"rank 1", "'w0, fragment 0'", "NaN"}, "the call that applies it");
    model.train(10, 15);
    model.flush();
    model.expect_laws(group, 15);
  }));
}

TEST_CASE("moves of a bfloat16 model add up in the common model, although their mean is too small for the type") {
  ThreadGroup group(4);
  CHECK_NOTHROW(run_ranks(4, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kMean + with_plain_defaults("every=2 fragments=2"));
    const TensorHandle tensor = make_tensor(comm.get(), "w", {2}, "", GOSS_BFLOAT16);
    std::array<std::uint16_t, 2> x{float_to_bfloat16(1), float_to_bfloat16(1)};
    for (int step = 0; step < 18; ++step) {
      if (rank == 0 && step >= 2 && step % 2 == 0) ++x[0];  // the least move, eight times
      ok(goss_mix(tensor.get(), x.data()), "goss_mix");
    }
    expect(x[0] == float_to_bfloat16(1) + 2, "the model is at ", bfloat16_to_float(x[0]));
  }));
}

TEST_CASE("a rank that flushes while another makes an outer step is a mismatch") {
  for (const std::string config :
       {"codec=identity", "codec=int4", "codec=int4 late=1", "codec=int4 granularity=model"}) {
    CAPTURE(config);
    ThreadGroup group(2);
    CHECK_NOTHROW(run_ranks(2, [&](int rank) {
      Model model(group, rank, "every=1 outer=nesterov " + config, 1000);
      model.flush();
      if (rank == 0) ok(goss_mix_flush(model.tensors.front().get()), "goss_mix_flush");
      goss_status status = model.mix();
      if (rank == 1 && config.ends_with("late=1")) status = goss_mix(model.tensors.front().get(), model.x.data());
      fails(status, GOSS_ERR_MISMATCH, {"in a flush"}, config);
    }));
  }
}

TEST_CASE("mistakes about outer steps are told in words") {
  ThreadGroup group(2);
  CHECK_NOTHROW(run_ranks(2, [&](int rank) {
    const auto refused = [&](const std::string& config, goss_status status, const std::vector<std::string>& words) {
      fails(try_comm(group, rank, config), status, words, config);
    };
    refused(sentence(kMean, "every=", 30 + rank), GOSS_ERR_MISMATCH, {"every=30", "every=31"});
    refused(sentence(kMean, "every=30 late=", 1 + rank), GOSS_ERR_MISMATCH, {"late=1", "late=2"});
    refused(kMean + "every=30 fragments=3 late=11", GOSS_ERR_ARGUMENT, {"late", "11", "0 to 10"});
    refused(kMean + "every=2 fragments=3", GOSS_ERR_ARGUMENT, {"fragments", "every=2"});
    refused("transport=inproc mixing=average every=4 fragments=2", GOSS_ERR_ARGUMENT,
            {"mixing=mean", "mixing=average"});
    refused("transport=inproc mixing=choco late=1", GOSS_ERR_ARGUMENT, {"mixing=mean", "mixing=choco"});
    refused("transport=inproc outer=slowmo late=1", GOSS_ERR_ARGUMENT, {"late=", "outer=slowmo"});
    refused("transport=tcp on_failure=shrink late=1", GOSS_ERR_ARGUMENT, {"late=", "on_failure=shrink"});

    Model model(group, rank, "every=2 late=1 codec=int4", 1000);
    goss_tensor* const tensor = model.tensors.front().get();
    model.train(0, 3);
    goss_request* request = nullptr;
    ok(goss_imix(tensor, model.x.data(), &request), "goss_imix");
    fails(goss_mix(tensor, model.x.data()), GOSS_ERR_ARGUMENT, {"under way"}, "a second mix");
    fails(goss_mix_flush(tensor), GOSS_ERR_ARGUMENT, {"under way"}, "a flush");
    ok(goss_wait(&request), "goss_wait");
    const std::vector<std::byte> state = save(tensor);
    const Model other(group, rank, "every=2 fragments=2 codec=int4", 1000);
    fails(goss_tensor_load(other.tensors.front().get(), state.data(), state.size()), GOSS_ERR_MISMATCH,
          {"fragments=1 with late=", "fragments=2"}, "other fragments");
    model.flush();
    model.expect_laws(group, 3);
  }));
}

}  // namespace gossamer::test::fragments_test
