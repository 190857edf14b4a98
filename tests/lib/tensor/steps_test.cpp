// States of different steps. A death may cut the last call short on some ranks only, so that survivors save states of
// different steps. If ranks load such states together, all of them get an error that names both steps, and none waits
// for ever.
#include <doctest/doctest.h>

#include <cstring>

#include "tests/support/library_cases.hpp"

namespace gossamer::test::steps_test {
namespace {

constexpr int kRanks = 4;
constexpr std::size_t kCount = 2000;
const std::string kConfig = "transport=inproc min_compress=0 timeout=10 ";

using Saved = std::vector<std::byte>;

struct Method {
  std::string config;
  std::string codec;
  goss_status (*call)(goss_tensor*, void*);
  bool changes = false;  ///< the graph changes from round to round
};

const std::vector<Method>& methods() {
  constexpr auto reduce = [](goss_tensor* tensor, void* data) { return goss_allreduce(tensor, data, GOSS_MEAN); };
  constexpr auto broadcast = [](goss_tensor* tensor, void* data) { return goss_broadcast(tensor, data, 1); };
  static const std::vector<Method> all = {
      {"topology=ring", "topk:ratio=0.1", reduce},
      {"topology=complete", "powersgd:rank=2", reduce},
      {"topology=ring", "identity", broadcast},
      {"topology=ring mixing=mean", "int8", goss_mix},
      {"topology=complete mixing=average", "identity", goss_mix},
      {"topology=complete mixing=choco:gamma=0.3", "int8", goss_mix},
      {"topology=one-peer-exponential mixing=average", "identity", goss_mix, true},
      {"topology=base mixing=average on_failure=continue", "identity", goss_mix, true},
      {"topology=moshpit:2x2 mixing=moshpit", "identity", goss_mix, true},
  };
  return all;
}

/// Makes the calls numbered `from` to `until` - 1. Returns the result of the last one.
std::vector<float> make_calls(const Method& method, goss_tensor* tensor, int rank, int from, int until) {
  std::vector<float> data;
  for (int i = from; i < until; ++i) {
    data = normal_values(31, rank, i, kCount);
    ok(method.call(tensor, data.data()), sentence(method.config, ", call ", i));
  }
  return data;
}

}  // namespace

TEST_CASE("states of different steps are MISMATCH on every rank, which names both steps") {
  for (const Method& method : methods()) {
    ThreadGroup group(kRanks);
    run_ranks(kRanks, [&](int rank) {
      const bool behind = rank == 2;
      Saved saved;
      {
        const CommHandle comm = make_comm(group, rank, kConfig + method.config);
        const TensorHandle tensor = make_tensor(comm.get(), "w", {40, 50}, method.codec);
        make_calls(method, tensor.get(), rank, 0, 74);
        if (behind) saved = save(tensor.get());
        make_calls(method, tensor.get(), rank, 74, 75);
        if (!behind) saved = save(tensor.get());
      }
      const CommHandle comm = make_comm(group, rank, kConfig + method.config);
      const TensorHandle tensor = make_tensor(comm.get(), "w", {40, 50}, method.codec);
      load(tensor.get(), saved);
      std::vector<float> data(kCount, 1.0F);
      fails(method.call(tensor.get(), data.data()), GOSS_ERR_MISMATCH, {"rank 2", "'w'", "74", "75"}, method.config);
      group.barrier();
    });
  }
}

TEST_CASE("an earlier state that only one rank loads during a run is MISMATCH, which names both steps") {
  for (const Method& method : methods()) {
    if (method.changes) continue;  // rank 2 is not a neighbour of all ranks in the next round
    ThreadGroup group(kRanks);
    run_ranks(kRanks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, kConfig + method.config);
      const TensorHandle tensor = make_tensor(comm.get(), "w", {40, 50}, method.codec);
      make_calls(method, tensor.get(), rank, 0, 33);
      const Saved saved = save(tensor.get());
      make_calls(method, tensor.get(), rank, 33, 57);
      if (rank == 2) load(tensor.get(), saved);
      std::vector<float> data(kCount, 1.0F);
      fails(method.call(tensor.get(), data.data()), GOSS_ERR_MISMATCH, {"rank 2", "'w'", "33", "57"}, method.config);
      group.barrier();
    });
  }
}

TEST_CASE("if all ranks load an earlier state during a run, calls repeat themselves to the bit") {
  for (const Method& method : methods()) {
    ThreadGroup group(kRanks);
    run_ranks(kRanks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, kConfig + method.config);
      const TensorHandle tensor = make_tensor(comm.get(), "w", {40, 50}, method.codec);
      make_calls(method, tensor.get(), rank, 0, 5);
      const Saved saved = save(tensor.get());
      const std::vector<float> first = make_calls(method, tensor.get(), rank, 5, 12);
      load(tensor.get(), saved);
      expect(same_bits(make_calls(method, tensor.get(), rank, 5, 12), first), method.config, " does not repeat itself");
    });
  }
}

TEST_CASE("ranks that push and pull may load states of different steps, and then keep pace") {
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const std::string config = kConfig + "topology=ring staleness=0";
    const auto step = [&](goss_tensor* tensor) {
      std::vector<float> model = normal_values(32, rank, 0, kCount);
      ok(goss_push(tensor, model.data()), "goss_push");
      ok(goss_pull(tensor, model.data(), nullptr), "goss_pull");
    };
    Saved saved;
    {
      const CommHandle comm = make_comm(group, rank, config);
      const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity");
      for (int i = 0; i < 5; ++i) {
        if (i == 4 - rank) saved = save(tensor.get());
        step(tensor.get());
      }
      group.barrier();
    }
    const CommHandle comm = make_comm(group, rank, config);
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity");
    load(tensor.get(), saved);
    for (int i = 0; i < 20; ++i) step(tensor.get());
    group.barrier();
  });
}

TEST_CASE("a state saved by version 0.1.0, before ranks compared calls, loads completely") {
  // The state of 'w', 2 x 2 float32 with fp16:ef=on, after three sums on one rank.
  constexpr std::uint64_t kOld[] = {
      0x3352535453534f47, 0x499b35bca3e587e2, 3, 0, 0, 0, 0, 0x3ff0000000000000, 0, 4, 0, 0, 0, 0x37cce000374ce000,
      0xb8cce00038cce000, 0x6c58dfaeef0b3115};
  ThreadGroup group(1);
  const CommHandle comm = make_comm(group, 0, kConfig);
  const TensorHandle tensor = make_tensor(comm.get(), "w", {2, 2}, "fp16:ef=on");
  const auto bytes = std::as_bytes(std::span(kOld));
  const Saved old(bytes.begin(), bytes.end());
  load(tensor.get(), old);
  constexpr std::size_t kResidual = 13 * sizeof kOld[0];  // before it is the header, after it a checksum
  std::vector<float> residual(4);
  std::memcpy(residual.data(), old.data() + kResidual, 4 * sizeof(float));
  CHECK(residual_of(tensor.get(), 4) == residual);
}

}  // namespace gossamer::test::steps_test
