// mixing=mean with a codec: ranks send how far their models have moved since the last exchange.
#include <doctest/doctest.h>

#include <cmath>
#include <cstddef>
#include <limits>

#include "compress/staging.hpp"
#include "tests/compress/codec_cases.hpp"
#include "tests/lib/gossip/gossip_cases.hpp"

namespace gossamer::test::gossip::mean_test {
namespace {

constexpr double kUnit = 0x1p-24;
const std::string kMean = "transport=inproc min_compress=0 mixing=mean ";

bool sends_signs_only(const std::string& spec) {
  return spec.starts_with("signsgd") || spec.starts_with("signum");
}

/// mild(), without momentum.
std::string for_models(const CodecEntry& entry) {
  const bool momentum = std::ranges::any_of(entry.keys, [](const Key& key) { return key.name == "momentum"; });
  return momentum && !sends_signs_only(std::string(entry.name)) ? mild(entry.name) + ",momentum=0" : mild(entry.name);
}

/// Every codec with each of its options that tests know, and as users would take it.
std::vector<std::string> specs() {
  std::vector<std::string> all = law_specs();
  for (const CodecEntry& entry : codecs()) {
    if (entry.error_feedback) all.push_back(for_models(entry));  // without it nothing is conserved
  }
  std::erase_if(all, sends_signs_only);
  return all;
}

/// Ranks as threads, on one host or several.
std::string hosts_of(int ranks, std::size_t number) {
  const std::vector<std::string> topologies = topologies_of(ranks);
  if (ranks > 3 && number % 2 == 1) return sentence("node=", (ranks + 1) / 2);
  return "node=off topology=" + topologies[number % topologies.size()];
}

void move(std::vector<float>& model, int rank, int step) {
  const std::vector<float> way = normal_values(kSeed, rank, 100 + step, model.size());
  for (std::size_t i = 0; i < model.size(); ++i) model[i] += way[i];
}

std::vector<std::byte> of_type(goss_dtype type, const std::vector<float>& values) {
  std::vector<std::byte> bytes(values.size() * size_of(static_cast<DType>(type)));
  stage_out(static_cast<DType>(type), values, bytes);
  return bytes;
}

/// By rank: the model before and after each exchange, and the residual before and after it.
struct Exchange {
  Models models, results, residuals, left;
  explicit Exchange(int ranks)
      : models(static_cast<std::size_t>(ranks)), results(models), residuals(models), left(models) {}
};

void exchange(goss_tensor* tensor, std::vector<float>& model, Exchange& all, int rank) {
  const auto place = static_cast<std::size_t>(rank);
  all.models[place] = model;
  all.residuals[place] = residual_of(tensor, model.size());
  ok(goss_mix(tensor, model.data()), "mix");
  all.results[place] = model;
  all.left[place] = residual_of(tensor, model.size());
}

/// Agreement, and conservation: the mean of models and residuals stays, but for what float32 rounds in n hops.
void check_laws(const Exchange& all) {
  for (const std::vector<float>& result : all.results) REQUIRE(same_bits(result, all.results.front()));
  const auto n = static_cast<double>(all.models.size());
  double worst = 0;
  for (std::size_t i = 0; i < all.models.front().size(); ++i) {
    double lacks = 0;
    double magnitude = 1;
    for (std::size_t rank = 0; rank < all.models.size(); ++rank) {
      for (const auto& [values, sign] : {std::pair(&all.models, 1), std::pair(&all.residuals, 1),
                                         std::pair(&all.results, -1), std::pair(&all.left, -1)}) {
        const double value = (*values)[rank][i];
        lacks += sign * value;
        magnitude += std::abs(value);
      }
    }
    worst = std::max(worst, std::abs(lacks) / magnitude);
  }
  INFO("worst relative defect " << worst);
  REQUIRE(worst <= 2 * kUnit * (n + 4));
}

}  // namespace

TEST_CASE(
    "mixing=mean: ranks agree to the bit, and models and residuals keep their mean, for every codec and 1 to 8 ranks") {
  const std::vector<std::string> all = specs();
  for (int n = 1; n <= 8; ++n) {
    for (std::size_t hosts = 0; hosts < 2; ++hosts) {
      const std::string config = kMean + hosts_of(n, hosts);
      constexpr int kSteps = 3;
      std::vector<std::vector<Exchange>> exchanges(all.size(), std::vector<Exchange>(kSteps, Exchange(n)));
      ThreadGroup group(n);
      run_ranks(n, [&](int rank) {
        const CommHandle comm = make_comm(group, rank, config);
        for (std::size_t codec = hosts; codec < all.size(); codec += 2) {
          const TensorHandle tensor = make_tensor(comm.get(), "w", {kRows, kColumns}, all[codec]);
          std::vector<float> model = start_of(rank);
          for (int step = 0; step < kSteps; ++step) {
            exchange(tensor.get(), model, exchanges[codec][static_cast<std::size_t>(step)], rank);
            move(model, rank, step);
          }
        }
      });
      for (std::size_t codec = hosts; codec < all.size(); codec += 2) {
        INFO("seed " << kSeed << ", " << n << " ranks, " << config << ", " << all[codec]);
        for (const Exchange& each : exchanges[codec]) check_laws(each);
      }
    }
  }
}

TEST_CASE(
    "mixing=mean: without steps nothing moves but what residuals hold, until all ranks have the mean of their models") {
  for (const CodecEntry& entry : codecs()) {
    const std::string codec = for_models(entry);
    if (sends_signs_only(codec) || codec == "identity") continue;
    for (const int n : {2, 5}) {
      INFO("seed " << kSeed << ", " << n << " ranks, " << codec);
      Models models(static_cast<std::size_t>(n));
      Models moved(models);
      ThreadGroup group(n);
      run_ranks(n, [&](int rank) {
        const CommHandle comm = make_comm(group, rank, kMean);
        const TensorHandle tensor = make_tensor(comm.get(), "w", {kRows, kColumns}, codec);
        std::vector<float> model = start_of(rank);
        ok(goss_mix(tensor.get(), model.data()), "the first exchange");
        const std::vector<float> common = model;
        for (int i = 0; i < 2; ++i) ok(goss_mix(tensor.get(), model.data()), "nobody has moved");
        expect(same_bits(model, common), codec, ": models that were equal have changed");
        move(model, rank, 0);
        moved[static_cast<std::size_t>(rank)] = model;
        for (int i = 0; i < 100; ++i) ok(goss_mix(tensor.get(), model.data()), "exchange");
        models[static_cast<std::size_t>(rank)] = model;
      });
      for (const std::vector<float>& model : models) CHECK(same_bits(model, models.front()));
      // Threshold codecs keep what is below a threshold of 0.1 or less.
      if (entry.error_feedback) CHECK(distance(models, mean_of(moved)) < 0.1);
    }
  }
}

TEST_CASE(
    "mixing=mean: the first exchange is the plain mean, in every type and size; moves too small for the type add up") {
  for (const std::size_t count : {0UL, 1UL, 1009UL, 30011UL}) {
    ThreadGroup group(2);
    run_ranks(2, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, kMean);
      for (const goss_dtype type : {GOSS_FLOAT32, GOSS_FLOAT64, GOSS_FLOAT16, GOSS_BFLOAT16}) {
        const TensorHandle plain = make_tensor(comm.get(), "p", {count}, "identity", type);
        const TensorHandle sparse = make_tensor(comm.get(), "s", {count}, "topk:ratio=0.01", type);
        std::vector<std::byte> model = of_type(type, normal_values(kSeed, rank, 5, count));
        std::vector<std::byte> same = model;
        ok(goss_mix(plain.get(), model.data()), "identity");
        for (int i = 0; i < 2; ++i) {
          ok(goss_mix(sparse.get(), same.data()), "topk");
          expect(model == same, "not the plain mean: type ", static_cast<int>(type), ", ", count, " elements");
        }
      }
    });
  }
  ThreadGroup group(4);
  run_ranks(4, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kMean);
    const TensorHandle halves = make_tensor(comm.get(), "h", {1}, "topk:ratio=1", GOSS_BFLOAT16);
    const TensorHandle doubles = make_tensor(comm.get(), "d", {1}, "topk:ratio=1", GOSS_FLOAT64);
    std::uint16_t half = 0x3f80;  // 1
    double wide = 1;
    for (int step = 0; step <= 8; ++step) {
      ok(goss_mix(halves.get(), &half), "bfloat16");
      ok(goss_mix(doubles.get(), &wide), "float64");
      if (step == 8) break;
      if (rank == 0) ++half;  // by 2^-7, so that the mean moves by a quarter of what bfloat16 can tell
      if (rank == 0) wide += 0x1p-40;
    }
    expect(half == 0x3f82, "eight quarters of a step make ", half - 0x3f80);
    expect(wide == 1 + 0x1p-39, "float64 moves by ", wide - 1);
  });
}

TEST_CASE(
    "mixing=mean: NaN fails the call on all ranks and changes nothing; other calls and codecs for gradients are "
    "refused") {
  for (const bool first : {true, false}) {
    ThreadGroup group(3);
    run_ranks(3, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, kMean);
      const TensorHandle tensor = make_tensor(comm.get(), "w", {kRows, kColumns}, "topk:ratio=0.1");
      std::vector<float> model = start_of(rank);
      if (!first) ok(goss_mix(tensor.get(), model.data()), "the first exchange");
      move(model, rank, 0);
      const std::vector<float> sound = model;
      if (rank == 1) model[3] = std::numeric_limits<float>::quiet_NaN();
      const std::vector<float> given = model;
      const std::vector<float> residual = residual_of(tensor.get(), kCount);
      fails(goss_mix(tensor.get(), model.data()), GOSS_ERR_NUMERIC, {"'w'", "rank 1"}, "NaN");
      expect(same_bits(model, given), "the model of rank ", rank, " was touched");
      expect(same_bits(residual_of(tensor.get(), kCount), residual), "the residual of rank ", rank, " was touched");
      model = sound;
      ok(goss_mix(tensor.get(), model.data()), "a sound model");
      if (rank == 2) ok(goss_tensor_reset(tensor.get()), "reset");
      fails(goss_mix(tensor.get(), model.data()), GOSS_ERR_MISMATCH, {"'w'", "load states of one step"},
            "a reset on one rank");
    });
  }
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kMean);
    for (const auto& [codec, instead] : {std::pair("signsgd", "efsign"), std::pair("signum:momentum=0", "efsign"),
                                         std::pair("dgc:ratio=0.1", "momentum=0"), std::pair("sgc", "topk")}) {
      const TensorHandle tensor = make_tensor(comm.get(), "g", {kCount}, codec);
      std::vector<float> model = start_of(rank);
      fails(goss_mix(tensor.get(), model.data()), GOSS_ERR_UNSUPPORTED, {"'g'", codec, "mean", instead}, codec);
    }
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "int8");
    std::vector<float> model = start_of(rank);
    ok(goss_mix(tensor.get(), model.data()), "mix");
    const goss_status status =
        rank == 0 ? goss_mix(tensor.get(), model.data()) : goss_allreduce(tensor.get(), model.data(), GOSS_MEAN);
    fails(status, GOSS_ERR_MISMATCH, {"'w'", "all-reduce (mean)", "models' changes"}, "another call");
  });
}

TEST_CASE("mixing=mean: outer steps are those of an uncompressed tensor; 16-bit parts of a model are refused") {
  ThreadGroup group(3);
  run_ranks(3, [&](int rank) {
    for (const std::string outer : {"nesterov", "slowmo", "bmuf:nesterov=on"}) {
      const CommHandle comm = make_comm(group, rank, kMean + "every=3 every_from=2 outer=" + outer);
      const TensorHandle plain = make_tensor(comm.get(), "p", {kCount}, "identity");
      const TensorHandle whole = make_tensor(comm.get(), "w", {kCount}, "topk:ratio=1");  // loses nothing
      std::vector<float> wanted = start_of(rank);
      std::vector<float> model = wanted;
      for (int step = 0; step < 14; ++step) {
        move(wanted, rank, step);
        move(model, rank, step);
        ok(goss_mix(plain.get(), wanted.data()), "identity");
        ok(goss_mix(whole.get(), model.data()), "topk");
        const double off = distance(Models{model}, {wanted.begin(), wanted.end()});
        expect(off < 1e-4, outer, ", step ", step, ": off by ", off);
      }
    }
    const CommHandle comm = make_comm(group, rank, kMean + "granularity=model");
    const TensorHandle member = make_tensor(comm.get(), "w", {kCount}, "topk", GOSS_FLOAT16);
    std::vector<float> model = start_of(rank);
    fails(goss_mix(member.get(), model.data()), GOSS_ERR_UNSUPPORTED, {"'w'", "leave granularity= out"}, "a member");
  });
}

TEST_CASE("mixing=mean: when a rank is gone the others keep their models, and their states go on in a new run") {
  constexpr int kRanks = 3;
  ThreadGroup group(kRanks);
  ThreadGroup later(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const auto step = [&](goss_tensor* tensor, std::vector<float>& model, int number) {
      move(model, rank, number);
      return goss_mix(tensor, model.data());
    };
    std::vector<float> model = start_of(rank);
    std::vector<std::byte> saved;
    std::vector<float> wanted;
    {
      const CommHandle comm = make_comm(group, rank, kMean + "timeout=1");
      const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "topk:ratio=0.1");
      for (int i = 0; i < 4; ++i) ok(step(tensor.get(), model, i), "all are there");
      saved = save(tensor.get());
      wanted = model;
      ok(step(tensor.get(), wanted, 4), "all are there");
      load(tensor.get(), saved);
      group.barrier();
      if (rank != 2) {
        std::vector<float> alone = model;
        expect(goss_mix(tensor.get(), alone.data()) != GOSS_OK, "a mean without rank 2");
        expect(same_bits(alone, model), "the model of rank ", rank, " was touched");
        expect(save(tensor.get()) == saved, "the state of rank ", rank, " has changed");
      }
    }
    const CommHandle comm = make_comm(later, rank, kMean);
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "topk:ratio=0.1");
    load(tensor.get(), saved);
    ok(step(tensor.get(), model, 4), "a new run");
    expect(same_bits(model, wanted), "rank ", rank, " does not go on as before");
  });
}

TEST_CASE(
    "mixing=mean: states go on to the bit, also with outer=; those without a common model begin with a plain mean") {
  for (const std::string outer : {"none", "nesterov"}) {
    for (const std::string codec : {"topk:ratio=0.1", "powersgd:rank=2", "qsgd"}) {
      for (const goss_dtype type : {GOSS_FLOAT32, GOSS_FLOAT64, GOSS_BFLOAT16}) {
        ThreadGroup group(3);
        run_ranks(3, [&](int rank) {
          const CommHandle comm = make_comm(group, rank, kMean + "every=2 outer=" + outer);
          TensorHandle tensor = make_tensor(comm.get(), "w", {kRows, kColumns}, codec, type);
          const auto calls = [&](std::vector<std::byte> model, int first) {
            std::vector<float> values(kCount);
            for (int step = first; step < first + 5; ++step) {
              stage_in(static_cast<DType>(type), model, values);
              move(values, rank, step);
              model = of_type(type, values);
              ok(goss_mix(tensor.get(), model.data()), "mix");
            }
            return model;
          };
          const std::vector<std::byte> half_way = calls(of_type(type, start_of(rank)), 0);
          const std::vector<std::byte> saved = save(tensor.get());
          const std::vector<std::byte> uninterrupted = calls(half_way, 5);
          group.barrier();
          tensor.reset();
          tensor = make_tensor(comm.get(), "w", {kRows, kColumns}, codec, type);
          load(tensor.get(), saved);
          expect(calls(half_way, 5) == uninterrupted, codec, " outer=", outer, ": not the same after a restart");
        });
      }
    }
  }
  // What earlier versions saved under mixing=mean is what all-reduces leave today.
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kMean);
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "topk:ratio=0.1");
    std::vector<float> gradient = start_of(rank);
    ok(goss_allreduce(tensor.get(), gradient.data(), GOSS_MEAN), "all-reduce");
    const std::vector<std::byte> old = save(tensor.get());
    std::vector<float> model = start_of(rank);
    ok(goss_mix(tensor.get(), model.data()), "mix");
    load(tensor.get(), old);
    const TensorHandle plain = make_tensor(comm.get(), "p", {kCount}, "identity");
    std::vector<float> mean = start_of(rank);
    model = mean;
    ok(goss_mix(plain.get(), mean.data()), "identity");
    ok(goss_mix(tensor.get(), model.data()), "after an old state");
    expect(same_bits(model, mean), "not the plain mean");
  });
}

}  // namespace gossamer::test::gossip::mean_test
