// Gossip methods: the mean over the ranks stays, the ranks come to agree, and their state can be saved.
#include <doctest/doctest.h>

#include <cmath>
#include <cstddef>

#include "tests/lib/gossip/gossip_cases.hpp"

namespace gossamer::test::gossip::gossip_test {

TEST_CASE("every method keeps the mean and brings the ranks together, on every topology") {
  for (Setting setting : every_method()) {
    for (const int ranks : {1, 2, 3, 5, 8}) {
      for (const std::string& topology : topologies_of(ranks)) {
        setting.topology = topology;
        INFO(described(setting, ranks));
        const Models before = starts(ranks);
        const Models after = mixed(setting, ranks, 60);
        const std::vector<double> mean = mean_of(before);
        CHECK(shift_of_mean(after, mean) < drift(setting.mixing));
        CHECK(distance(after, mean_of(after)) <= 0.05 * distance(before, mean));
      }
    }
  }
}

TEST_CASE("choco takes every codec, with gamma=auto, on a ring, a torus and a random graph") {
  for (const CodecEntry& entry : codecs()) {
    for (const std::string topology : {"ring", "torus:2x2", "erdos-renyi:p=0.6"}) {
      const Setting setting{"choco", mild(entry.name), topology};
      INFO(described(setting, 4));
      const Models before = starts(4);
      const std::vector<double> mean = mean_of(before);
      const Models after = mixed(setting, 4, 400);
      CHECK(shift_of_mean(after, mean) < drift(setting.mixing));
      CHECK(distance(after, mean) < 0.1 * distance(before, mean));
    }
  }
}

TEST_CASE("models that are equal keep their mean under every method and codec, unless the method refuses the codec") {
  std::vector<std::string> specs;
  for (const CodecEntry& entry : codecs()) specs.insert(specs.end(), {std::string(entry.name), mild(entry.name)});
  const std::vector<float> start = start_of(0);
  const double length = distance(Models{start}, std::vector<double>(kCount));
  for (const std::string mixing : {"choco", "deepsqueeze", "dcd", "ecd"}) {
    std::vector<Models> models(specs.size(), Models(2, start));
    ThreadGroup group(2);
    run_ranks(2, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0 mixing=" + mixing);
      for (std::size_t i = 0; i < specs.size(); ++i) {
        const TensorHandle tensor = make_tensor(comm.get(), "w", {kRows, kColumns}, specs[i]);
        std::vector<float>& model = models[i][static_cast<std::size_t>(rank)];
        goss_status status = GOSS_OK;
        for (int round = 0; round < 30 && status == GOSS_OK; ++round) status = goss_mix(tensor.get(), model.data());
        if (status != GOSS_OK) fails(status, GOSS_ERR_UNSUPPORTED, {mixing, specs[i], "int8", "choco"}, specs[i]);
      }
    });
    for (std::size_t i = 0; i < specs.size(); ++i) {
      INFO("seed " << kSeed << ", mixing=" << mixing << ", " << specs[i]);
      CHECK(shift_of_mean(models[i], {start.begin(), start.end()}) < 0.15 * length);
    }
  }
}

TEST_CASE("dcd takes codecs whose errors are about as long as what they send, and matrices with a long side") {
  for (const std::string codec : {"terngrad", "atomo:budget=0.3"}) {
    INFO("seed " << kSeed << ", " << codec);
    const Models models = mixed({"dcd", codec}, 8, 150);
    CHECK(distance(models, mean_of(models)) < 0.01);
  }
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc mixing=dcd");
    const TensorHandle tensor = make_tensor(comm.get(), "w", {8, 1 << 18}, "powersgd:rank=8");
    std::vector<float> model(8 << 18, 1.0F);
    ok(goss_mix(tensor.get(), model.data()), "a matrix of 8 rows");
  });
}

TEST_CASE("choco diverges if the step size is too large, as theory has it, and not with gamma=auto") {
  INFO("seed " << kSeed);
  const Models before = starts(8);
  const std::vector<double> mean = mean_of(before);
  const auto left = [&](const std::string& mixing) {
    return distance(mixed({mixing, "topk:ratio=0.01"}, 8, 300), mean) / distance(before, mean);
  };
  CHECK(left("choco:gamma=0.5") > 10);
  CHECK(left("choco:gamma=0.01") < 1);
  CHECK(left("choco:gamma=auto") < 0.5);
}

TEST_CASE("moniqua's error is at most delta·B if neighbours differ by less than theta") {
  constexpr double kTheta = 2;
  for (const int bits : {1, 2, 4, 8, 16}) {
    const double circle = 2 * kTheta / (1 - std::ldexp(1.0, -bits));
    const double error = circle * std::ldexp(1.0, -bits - 1);
    ThreadGroup group(2);
    run_ranks(2, [&](int rank) {
      const CommHandle comm = make_comm(
          group, rank, sentence("transport=inproc topology=ring weights=auto mixing=moniqua:theta=2,bits=", bits));
      const TensorHandle tensor = make_tensor(comm.get(), "w", {1000}, "identity");
      const std::vector<float> base = normal_values(kSeed, -1, 3, 1000);
      std::vector<float> model(1000);
      std::vector<double> middle(1000);
      for (std::size_t i = 0; i < 1000; ++i) {
        const double apart = 0.999 * std::sin(static_cast<double>(i)) * kTheta;
        const double centre = 100 * static_cast<double>(base[i]);
        model[i] = static_cast<float>(centre + (rank == 0 ? -apart / 2 : apart / 2));
        middle[i] = centre;
      }
      ok(goss_mix(tensor.get(), model.data()), "mix");
      for (std::size_t i = 0; i < 1000; ++i) {
        // The model moves by half of the difference between two decoded values, each off by at most `error`.
        const double off = std::abs(static_cast<double>(model[i]) - middle[i]);
        expect(off <= error + 1e-4, bits, " bits: element ", i, " is off by ", off, ", allowed ", error);
      }
    });
  }
}

TEST_CASE("moniqua refuses neighbours whose values it would take for others") {
  // The second pair is as many turns too high as too low.
  for (const auto& [first, second] : {std::pair(2.6F, 0.0F), std::pair(4.0F, -4.0F), std::pair(0.0F, 1e20F)}) {
    const std::array apart = {first, second};
    ThreadGroup group(2);
    run_ranks(2, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc log=error mixing=moniqua:theta=2");
      const TensorHandle tensor = make_tensor(comm.get(), "w", {1000}, "identity");
      std::vector<float> model(1000);
      if (rank == 1) std::ranges::copy(apart, model.begin() + 500);
      expect(goss_mix(tensor.get(), model.data()) != GOSS_OK, "the round has succeeded");
      expect(std::string(goss_last_error()).find("theta=2") != std::string::npos, goss_last_error());
    });
  }
}

TEST_CASE("every size and type: 0, 1, prime, more than one message; float64, float16, bfloat16") {
  for (const Setting& setting : {Setting{"average"}, Setting{"push-sum"}, Setting{"choco", "topk:ratio=0.3"},
                                 Setting{"deepsqueeze", "bf16"}, Setting{"choco", "powersgd:rank=1"},
                                 Setting{"dcd", "fp16"}, Setting{"moniqua:theta=20,bits=16"}, Setting{"powergossip"}}) {
    for (const std::size_t count : {0UL, 1UL, 1009UL, 300007UL}) {
      ThreadGroup group(3);
      run_ranks(3, [&](int rank) {
        const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0 mixing=" + setting.mixing);
        const TensorHandle tensor = make_tensor(comm.get(), "w", {count}, setting.codec);
        std::vector<float> model = normal_values(kSeed, rank, 4, count);
        for (int round = 0; round < 20; ++round) ok(goss_mix(tensor.get(), model.data()), setting.mixing);
        std::vector<double> mean(count);
        for (int other = 0; other < 3; ++other) {
          const std::vector<float> theirs = normal_values(kSeed, other, 4, count);
          for (std::size_t i = 0; i < count; ++i) mean[i] += static_cast<double>(theirs[i]) / 3;
        }
        double squares = 0;
        for (std::size_t i = 0; i < count; ++i) {
          squares += (static_cast<double>(model[i]) - mean[i]) * (static_cast<double>(model[i]) - mean[i]);
        }
        const double off = count == 0 ? 0 : std::sqrt(squares / static_cast<double>(count));
        expect(off < 0.1, setting.mixing, " with ", setting.codec, ", ", count, " elements: ", off, " from the mean");
      });
    }
    for (const goss_dtype type : {GOSS_FLOAT64, GOSS_FLOAT16, GOSS_BFLOAT16}) {
      ThreadGroup group(2);
      run_ranks(2, [&](int rank) {
        const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0 mixing=" + setting.mixing);
        const TensorHandle tensor = make_tensor(comm.get(), "w", {2}, setting.codec, type);
        double doubles[2] = {rank == 0 ? 1.0 : 3.0, 0.5};
        std::uint16_t halves[2] = {0x3c00, 0x3800};                         // 1 and 0.5 in float16
        if (rank == 1) halves[0] = type == GOSS_FLOAT16 ? 0x4200 : 0x4040;  // 3
        if (type == GOSS_BFLOAT16) halves[1] = 0x3f00;
        if (type == GOSS_BFLOAT16 && rank == 0) halves[0] = 0x3f80;
        void* data = type == GOSS_FLOAT64 ? static_cast<void*>(doubles) : halves;
        for (int round = 0; round < 60; ++round) ok(goss_mix(tensor.get(), data), setting.mixing);
        const bool two = type == GOSS_FLOAT64 ? std::abs(doubles[0] - 2) < 0.02
                                              : std::abs(halves[0] - 0x4000) <= (type == GOSS_FLOAT16 ? 0x10 : 2);
        expect(two, setting.mixing, " with ", setting.codec, ": the mean of 1 and 3 is ", doubles[0], " ", halves[0]);
      });
    }
  }
}

TEST_CASE("NaN is GOSS_ERR_NUMERIC on its rank and the neighbours, whose models stay; the other ranks go on") {
  for (const Setting& setting :
       {Setting{"average"}, Setting{"push-sum"}, Setting{"choco", "topk:ratio=0.3"}, Setting{"deepsqueeze", "int8"},
        Setting{"dcd", "int8"}, Setting{"moniqua:theta=9"}, Setting{"powergossip:rank=6,iterations=2"}}) {
    constexpr int kRanks = 6;
    constexpr int kCulprit = 2;
    ThreadGroup group(kRanks);
    Models models(kRanks);
    run_ranks(kRanks, [&](int rank) {
      const CommHandle comm =
          make_comm(group, rank, "transport=inproc topology=ring min_compress=0 mixing=" + setting.mixing);
      const TensorHandle tensor = make_tensor(comm.get(), "w", {kRows, kColumns}, setting.codec);
      std::vector<float> model = start_of(rank);
      for (int round = 0; round < 40; ++round) {
        const std::vector<float> before = model;
        if (round == 3 && rank == kCulprit) model[7] = std::nanf("");
        const std::vector<float> given = model;
        const goss_status status = goss_mix(tensor.get(), model.data());
        if (round == 3 && std::abs(rank - kCulprit) <= 1) {
          fails(status, GOSS_ERR_NUMERIC, {"'w'", "rank 2"}, setting.mixing);
          expect(same_bits(model, given), setting.mixing, ": rank ", rank, "'s model was touched");
          model = before;
        } else {
          ok(status, setting.mixing);
        }
      }
      models[static_cast<std::size_t>(rank)] = std::move(model);
    });
    INFO(described(setting, kRanks));
    CHECK(distance(models, mean_of(models)) < 0.2 * distance(starts(kRanks), mean_of(starts(kRanks))));
  }
}

TEST_CASE("a rank's state is saved and loaded, and a reset forgets all of it") {
  for (const Setting& setting :
       {Setting{"push-sum"}, Setting{"choco", "topk:ratio=0.1"}, Setting{"choco", "powersgd:rank=2"},
        Setting{"choco-push-sum", "int8"}, Setting{"deepsqueeze", "topk:ratio=0.3"}, Setting{"dcd", "int8"},
        Setting{"ecd", "qsgd:bits=8"}, Setting{"powergossip:rank=2,iterations=3"}}) {
    ThreadGroup group(4);
    run_ranks(4, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0 mixing=" + setting.mixing);
      TensorHandle tensor = make_tensor(comm.get(), "w", {kRows, kColumns}, setting.codec);
      const auto rounds = [&](std::vector<float> model, int count) {
        for (int round = 0; round < count; ++round) ok(goss_mix(tensor.get(), model.data()), setting.mixing);
        return model;
      };
      const std::vector<float> half_way = rounds(start_of(rank), 11);
      const std::vector<std::byte> saved = save(tensor.get());
      const std::vector<float> uninterrupted = rounds(half_way, 11);
      group.barrier();
      tensor.reset();
      tensor = make_tensor(comm.get(), "w", {kRows, kColumns}, setting.codec);
      load(tensor.get(), saved);
      expect(same_bits(rounds(half_way, 11), uninterrupted), setting.mixing, " with ", setting.codec,
             ": not the same after a restart");
      ok(goss_tensor_reset(tensor.get()), "reset");
      const std::vector<float> again = rounds(start_of(rank), 11);
      expect(same_bits(again, half_way), setting.mixing, " with ", setting.codec, ": a reset forgets not all");
    });
  }
}

TEST_CASE(
    "unknown methods and keys, codecs that the method does not take, and ranks that make different calls are errors") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const auto refused = [&](const std::string& mixing, const std::vector<std::string>& words) {
      fails(try_comm(group, rank, "transport=inproc mixing=" + mixing), GOSS_ERR_ARGUMENT, words, mixing);
    };
    refused("gossip", {"gossip", "average", "choco", "moniqua"});
    refused("choco:eta=1", {"eta", "gamma"});
    const CommHandle comm = make_comm(group, rank, "transport=inproc timeout=1");
    const TensorHandle lossy = make_tensor(comm.get(), "v", {5000}, "int8");
    std::vector<float> data(5000, 1.0F);
    fails(goss_mix(lossy.get(), data.data()), GOSS_ERR_UNSUPPORTED, {"'v'", "int8", "average", "choco"}, "average");
    const TensorHandle tensor = make_tensor(comm.get(), "w", {5000}, "identity");
    const goss_status status =
        rank == 0 ? goss_mix(tensor.get(), data.data()) : goss_allreduce(tensor.get(), data.data(), GOSS_SUM);
    fails(status, GOSS_ERR_TIMEOUT, {"'w'"}, "another call");
    group.barrier();
  });
}

}  // namespace gossamer::test::gossip::gossip_test
