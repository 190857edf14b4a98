// granularity=model: the tensors of a model give the same bits as one tensor with all their values, in whatever order
// ranks register and post them.
#include <doctest/doctest.h>

#include <algorithm>
#include <numeric>

#include "tests/support/library_cases.hpp"

namespace gossamer::test::bucket_test {
namespace {

constexpr std::uint64_t kSeed = 4711;
const std::vector<std::string> kNames = {"b.weight", "a.weight", "c.weight"};
const std::vector<std::size_t> kCounts = {1500, 2048, 1027};
const std::string kConfig = "transport=inproc granularity=model ";

/// The offset of a tensor's values in the vector of the whole model, where tensors are in the order of their names.
std::size_t offset_of(std::size_t index) {
  std::size_t offset = 0;
  for (std::size_t i = 0; i < kNames.size(); ++i) offset += kNames[i] < kNames[index] ? kCounts[i] : 0;
  return offset;
}

std::vector<float> inputs(int rank, int call) {
  return normal_values(kSeed, rank, call, std::accumulate(kCounts.begin(), kCounts.end(), std::size_t{0}));
}

/// The model's tensors on one rank. all_reduce() posts them in an order that begins with tensor `first`.
struct Members {
  std::vector<TensorHandle> tensors;
  std::vector<std::vector<float>> data;

  Members(goss_comm* comm, const std::string& codec, goss_dtype dtype = GOSS_FLOAT32) : data(kNames.size()) {
    for (std::size_t i = 0; i < kNames.size(); ++i)
      tensors.push_back(make_tensor(comm, kNames[i], {kCounts[i]}, codec, dtype));
  }
  void fill(const std::vector<float>& whole) {
    for (std::size_t i = 0; i < kNames.size(); ++i) {
      const auto from = whole.begin() + static_cast<std::ptrdiff_t>(offset_of(i));
      data[i].assign(from, from + static_cast<std::ptrdiff_t>(kCounts[i]));
    }
  }
  goss_status all_reduce(int first) {
    std::vector<goss_request*> requests(kNames.size());
    for (std::size_t i = 0; i < kNames.size(); ++i) {
      const std::size_t at = (i + static_cast<std::size_t>(first)) % kNames.size();
      ok(goss_iallreduce(tensors[at].get(), data[at].data(), GOSS_MEAN, &requests[i]), "post");
    }
    return goss_wait_all(static_cast<int>(requests.size()), requests.data());
  }
  [[nodiscard]] std::vector<float> joined(const std::vector<std::vector<float>>& parts) const {
    std::vector<float> whole(std::accumulate(kCounts.begin(), kCounts.end(), std::size_t{0}));
    for (std::size_t i = 0; i < parts.size(); ++i) {
      std::copy(parts[i].begin(), parts[i].end(), whole.begin() + static_cast<std::ptrdiff_t>(offset_of(i)));
    }
    return whole;
  }
  [[nodiscard]] std::vector<float> residual() const {
    std::vector<std::vector<float>> parts;
    for (std::size_t i = 0; i < kNames.size(); ++i) parts.push_back(residual_of(tensors[i].get(), kCounts[i]));
    return joined(parts);
  }
};

}  // namespace

TEST_CASE("a model gives the same bits and residuals as one tensor with all its values") {
  INFO("seed " << kSeed);
  for (const std::string codec :
       {"topk:ratio=0.01", "terngrad:ef=on", "int8:rounding=stochastic", "randomk:ratio=0.02"}) {
    for (const std::string topology : {"ring", "torus:2x2", "complete", "ring node=2", "ring node=3"}) {
      ThreadGroup group(4);
      run_ranks(4, [&](int rank) {
        const CommHandle comm = make_comm(group, rank, kConfig + "topology=" + topology);
        Members members(comm.get(), codec);
        for (int call = 0; call < 3; ++call) {
          members.fill(inputs(rank, call));
          ok(members.all_reduce(rank + call), codec);
        }
        // The random streams depend on the tensor's name, so the single tensor has the name that the model's vector
        // has.
        const CommHandle single = make_comm(group, rank, "transport=inproc topology=" + topology);
        const std::vector<float> sizes = inputs(rank, 0);
        const TensorHandle oracle = make_tensor(single.get(), "model of " + codec, {sizes.size()}, codec);
        std::vector<float> data;
        for (int call = 0; call < 3; ++call) {
          data = inputs(rank, call);
          ok(goss_allreduce(oracle.get(), data.data(), GOSS_MEAN), codec);
        }
        expect(same_bits(members.joined(members.data), data), codec, " on ", topology, ": another result");
        expect(same_bits(members.residual(), residual_of(oracle.get(), data.size())), codec, ": another residual");
      });
    }
  }
}

TEST_CASE("top-k of a model selects its largest elements; of single tensors, the largest elements of each") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    for (const bool whole : {true, false}) {
      const CommHandle comm = make_comm(group, rank, whole ? kConfig : "transport=inproc");
      Members members(comm.get(), "topk:ratio=0.01");
      members.fill(inputs(rank, 0));
      for (float& value : members.data[1]) value *= 1000;
      ok(members.all_reduce(0), "top-k");
      const auto sent = [&](std::size_t i) {
        return std::count_if(members.data[i].begin(), members.data[i].end(), [](float value) { return value != 0; });
      };
      expect(sent(1) > 0, "nothing of the large tensor");
      expect((sent(0) == 0) == whole, sent(0), " of the first tensor, whole model: ", whole);
      expect((sent(2) == 0) == whole, sent(2), " of the last tensor, whole model: ", whole);
    }
  });
}

TEST_CASE("identity tensors, small tensors, and tensors registered after the first call are not part of the model") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig);
    Members members(comm.get(), "topk:ratio=0.01");
    const auto alone = [&](const std::string& name, std::size_t count, const std::string& codec) {
      const TensorHandle tensor = make_tensor(comm.get(), name, {count}, codec);
      std::vector<float> data(count, 1.0F);
      ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), name);
      expect(data[0] != 0, name, " was not exchanged");
    };
    alone("dense", 5000, "identity");
    alone("small", 10, "topk:ratio=0.01");
    members.fill(inputs(rank, 0));
    ok(members.all_reduce(0), "model");
    alone("late", 5000, "topk:ratio=0.01");
  });
}

TEST_CASE("small tensors travel as a bundle, and all others by themselves") {
  constexpr std::size_t kTensors = 20;
  const auto messages_bytes = [](const std::string& granularity) {
    std::vector<std::uint64_t> sent(2);
    ThreadGroup group(2);
    run_ranks(2, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc node=off codec=int8 granularity=" + granularity);
      std::vector<TensorHandle> tensors;
      std::vector<std::vector<float>> data;
      for (std::size_t i = 0; i < kTensors; ++i) {
        const std::size_t count = i == 0 ? 5000 : 50 * i;  // the first is compressed
        tensors.push_back(make_tensor(comm.get(), sentence("w", i), {count}, ""));
        data.emplace_back(count, static_cast<float>(i) + static_cast<float>(rank));
      }
      for (int call = 0; call < 2; ++call) {
        std::vector<goss_request*> requests(kTensors);
        for (std::size_t i = 0; i < kTensors; ++i) {
          const std::size_t at = (i + static_cast<std::size_t>(3 * rank + call)) % kTensors;
          ok(goss_iallreduce(tensors[at].get(), data[at].data(), GOSS_SUM, &requests[i]), "post");
        }
        ok(goss_wait_all(kTensors, requests.data()), "wait");
      }
      for (std::size_t i = 1; i < kTensors; ++i) {  // the sum of i and i + 1, doubled
        expect(data[i] == std::vector<float>(data[i].size(), 4.0F * static_cast<float>(i) + 2.0F), "a wrong sum");
      }
      const std::string about = describe(comm.get());
      expect(about.find("codec int8") != std::string::npos, "nothing is compressed: ", about);
      goss_stats stats{};
      stats.struct_size = sizeof stats;
      ok(goss_comm_stats(comm.get(), &stats), "stats");
      sent[static_cast<std::size_t>(rank)] = stats.bytes_sent;
    });
    return sent[0];
  };
  CHECK(messages_bytes("bundle") < messages_bytes("tensor"));  // fewer records of calls
}

TEST_CASE("bundles of any size are summed, on one host and between several") {
  constexpr int kRanks = 4;
  for (const std::string node : {"auto", "off", "2", "3"}) {
    ThreadGroup group(kRanks);
    run_ranks(kRanks, [&](int rank) {
      for (const std::size_t count : {1UL, 3UL, 30UL, 200UL}) {
        const CommHandle comm = make_comm(group, rank, "transport=inproc granularity=bundle node=" + node);
        std::vector<TensorHandle> tensors;
        for (std::size_t i = 0; i < count; ++i) {
          tensors.push_back(make_tensor(comm.get(), sentence("w", i), {16 + i}, "identity"));
        }
        for (int call = 0; call < 3; ++call) {
          std::vector<std::vector<float>> data;
          std::vector<goss_request*> requests(count);
          for (std::size_t i = 0; i < count; ++i) {
            data.emplace_back(16 + i, static_cast<float>(rank + call));
            ok(goss_iallreduce(tensors[i].get(), data[i].data(), GOSS_SUM, &requests[i]), "goss_iallreduce");
          }
          ok(goss_wait_all(static_cast<int>(count), requests.data()), node);
          for (const std::vector<float>& each : data) {
            expect(each == std::vector<float>(each.size(), static_cast<float>(6 + 4 * call)), node, ": a wrong sum");
          }
        }
      }
    });
  }
}

TEST_CASE("a model's state is saved with its tensors, and calls after loading it give the same bits") {
  INFO("seed " << kSeed);
  for (const std::string node : {"auto", "2"}) {
    ThreadGroup group(4);
    run_ranks(4, [&](int rank) {
      const std::string config = kConfig + "node=" + node;
      std::vector<std::vector<std::byte>> states;
      std::vector<float> expected;
      {
        const CommHandle comm = make_comm(group, rank, config);
        Members members(comm.get(), "int8:rounding=stochastic");
        for (int call = 0; call < 2; ++call) {
          members.fill(inputs(rank, call));
          ok(members.all_reduce(0), "before");
          if (call > 0) continue;
          for (const TensorHandle& tensor : members.tensors) states.push_back(save(tensor.get()));
        }
        expected = members.joined(members.data);
      }
      const CommHandle comm = make_comm(group, rank, config);
      Members members(comm.get(), "int8:rounding=stochastic");
      for (std::size_t i = 0; i < states.size(); ++i) load(members.tensors[i].get(), states[i]);
      members.fill(inputs(rank, 1));
      ok(members.all_reduce(0), "after");
      expect(same_bits(members.joined(members.data), expected), "another result after a restart");
      fails(goss_tensor_load(members.tensors[0].get(), states[1].data(), states[1].size()), GOSS_ERR_MISMATCH,
            {"b.weight"}, "another tensor's state");
    });
  }
}

TEST_CASE("a model of float64 tensors is summed, and NaN in one of its tensors is NUMERIC") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig);
    std::vector<std::vector<double>> data = {std::vector<double>(2000, rank + 1.0), std::vector<double>(3000, 2.0)};
    std::vector<TensorHandle> tensors;
    for (std::size_t i = 0; i < 2; ++i) {
      tensors.push_back(make_tensor(comm.get(), sentence("d", i), {data[i].size()}, "fp16:ef=on", GOSS_FLOAT64));
    }
    const auto exchange = [&] {
      std::vector<goss_request*> requests(2);
      for (std::size_t i = 0; i < 2; ++i)
        ok(goss_iallreduce(tensors[i].get(), data[i].data(), GOSS_SUM, &requests[i]), "post");
      return goss_wait_all(2, requests.data());
    };
    ok(exchange(), "doubles");
    expect(data[0][7] == 3.0 && data[1][2999] == 4.0, "sums ", data[0][7], " and ", data[1][2999]);
    if (rank == 1) data[1][5] = std::nan("");
    fails(exchange(), GOSS_ERR_NUMERIC, {"rank 1"}, "NaN in one tensor");
    data[1].assign(data[1].size(), 1.0);
    ok(exchange(), "after a refusal");
  });
}

TEST_CASE("a tensor that is destroyed before the first call leaves the model") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig);
    TensorHandle other = make_tensor(comm.get(), "b.bias", {5000}, "topk:ratio=0.01");
    other.reset();
    Members members(comm.get(), "topk:ratio=0.01");
    members.fill(inputs(rank, 0));
    ok(members.all_reduce(0), "without the destroyed tensor");
  });
}

TEST_CASE("a call that waits for a tensor of the model that is never posted is a TIMEOUT, which names its own rank") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig + "timeout=0.5");
    Members members(comm.get(), "topk:ratio=0.01");
    members.fill(inputs(rank, 0));
    goss_request* request = nullptr;
    ok(goss_iallreduce(members.tensors[0].get(), members.data[0].data(), GOSS_MEAN, &request), "post");
    fails(goss_wait(&request), GOSS_ERR_TIMEOUT, {sentence("rank ", rank), "the rest of the model"},
          "a missing tensor");
    group.barrier();
  });
}

TEST_CASE("a state with outer steps of its own is refused by a tensor that is not the first of its model") {
  ThreadGroup group(1);
  run_ranks(1, [&](int rank) {
    const std::string config = "transport=inproc mixing=mean outer=nesterov codec=int8";
    const CommHandle alone = make_comm(group, rank, config);
    const TensorHandle saver = make_tensor(alone.get(), "b", {2000}, "");
    std::vector<float> model(2000, 1);
    ok(goss_mix(saver.get(), model.data()), "goss_mix");
    const std::vector<std::byte> state = save(saver.get());
    const CommHandle together = make_comm(group, rank, config + " granularity=model");
    const TensorHandle first = make_tensor(together.get(), "a", {2000}, "");
    const TensorHandle second = make_tensor(together.get(), "b", {2000}, "");
    fails(goss_tensor_load(second.get(), state.data(), state.size()), GOSS_ERR_MISMATCH, {"'b'", "granularity="},
          "load");
  });
}

}  // namespace gossamer::test::bucket_test
