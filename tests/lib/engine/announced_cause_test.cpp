// Ranks that are threads have no control connections. They must still learn why another rank has failed.
#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "tests/support/library_cases.hpp"

namespace gossamer::test::announced_cause_test {
namespace {

constexpr std::size_t kCount = 1009;

TEST_CASE("a mismatch between neighbours reaches the threads that exchange nothing with either of them") {
  for (const int ranks : {2, 5, 8}) {
    CAPTURE(ranks);
    ThreadGroup group(ranks);
    CHECK_NOTHROW(run_ranks(ranks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc node=off topology=ring log=error");
      const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity");
      std::vector<float> data(kCount);
      const std::vector<std::byte> first = save(tensor.get());
      ok(goss_mix(tensor.get(), data.data()), "goss_mix");
      group.barrier();
      if (rank == 1) load(tensor.get(), first);
      goss_status status = GOSS_OK;
      while (status == GOSS_OK) status = goss_mix(tensor.get(), data.data());
      fails(status, GOSS_ERR_MISMATCH, {"rank 1", "gossip round", "load states of one step"}, "an older state");
    }));
  }
}

/// The codec sends nothing, and fails on the thread that has set this text.
thread_local const char* complaint = nullptr;

TEST_CASE("the error of one thread's codec reaches all threads, also if its text is too long to be sent whole") {
  const goss_codec codec{
      .struct_size = sizeof(goss_codec),
      .name = "complaining",
      .encode =
          [](void*, const goss_chunk*, const float*, void*, std::size_t* bytes) {
            *bytes = 0;
            return complaint;
          },
      .decode = [](void*, const goss_chunk*, const void*, std::size_t, float*) -> const char* { return nullptr; },
      .version = nullptr,
      .bits = 0,
      .context = nullptr};
  ok(goss_codec_register(&codec), "goss_codec_register");
  for (const std::string& text : {std::string("no tables"), "no tables" + std::string(10'000, '!')}) {
    ThreadGroup group(5);
    CHECK_NOTHROW(run_ranks(group.size(), [&](int rank) {
      const CommHandle comm =
          make_comm(group, rank, "transport=inproc node=off min_compress=0 progress=polling threads=1 log=error");
      const TensorHandle tensor = make_tensor(comm.get(), "g", {kCount}, "complaining:ef=off");
      std::vector<float> data(kCount, 1);
      group.barrier();
      if (rank == 3) complaint = text.c_str();
      fails(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), GOSS_ERR_ARGUMENT, {"no tables"}, "the first call");
      fails(goss_barrier(comm.get()), GOSS_ERR_ARGUMENT, {"rank 3", "no tables"}, "a later call");
    }));
  }
  goss_codec_unregister("complaining");
}

}  // namespace
}  // namespace gossamer::test::announced_cause_test
