// The choice of an all-reduce's algorithm. The oracle is the table in docs/contributing/algorithms.md, with the
// manual's limits.
#include "lib/plan/algorithm.hpp"

#include <doctest/doctest.h>

#include "tests/support/library_cases.hpp"

namespace gossamer::test::algorithm_test {

TEST_CASE("the facts of a sum choose its algorithm") {
  using enum SumFacts::Codec;
  const std::pair<std::string_view, SumFacts> table[] = {
      {"shards", {.codec = stepwise, .has_slots = true, .is_sharded = true}},
      {"isotropic", {.codec = stepwise, .has_slots = true, .flattens = true}},
      {"combination", {.bytes = 8, .has_slots = true, .is_combination = true, .record_bytes = 256}},
      {"nccl", {.bytes = 8, .by_nccl = true, .record_bytes = 256}},
      {"nccl", {.codec = linear, .by_nccl = true, .compresses_sums = true}},
      {"host-shares", {.codec = linear, .has_slots = true, .compresses_sums = true}},
      {"host-codec", {.codec = stepwise, .has_slots = true, .has_tensor = false, .compresses_sums = true}},
      {"shared-memory", {.has_slots = true, .compresses_sums = true}},
      {"linear", {.bytes = 8, .codec = linear, .record_bytes = 256}},
      {"stepwise", {.bytes = 8, .codec = stepwise, .has_slots = true, .record_bytes = 256}},
      {"gathered", {.bytes = 256, .has_slots = true, .record_bytes = 256, .piggyback_bytes = 1024}},
      {"gathered", {.bytes = 256, .element_bytes = 2, .ranks = 64, .record_bytes = 256}},
      {"gathered", {.bytes = 256, .ranks = 65, .record_bytes = 256}},
      {"pipeline", {.bytes = 256, .element_bytes = 2, .ranks = 65, .record_bytes = 256, .piggyback_bytes = 1024}},
      {"shared-memory", {.bytes = 8, .sends_messages = false, .has_slots = true, .record_bytes = 256}},
      {"pipeline", {.bytes = 8, .sends_messages = false, .record_bytes = 256, .piggyback_bytes = 1024}},
      {"piggyback", {.bytes = 260, .record_bytes = 256, .piggyback_bytes = 1024}},
      {"piggyback", {.bytes = 1024, .record_bytes = 256, .piggyback_bytes = 1024}},
      {"pipeline", {.bytes = 1028, .record_bytes = 256, .piggyback_bytes = 1024}},
      {"pipeline", {.bytes = 260, .element_bytes = 2, .record_bytes = 256, .piggyback_bytes = 1024}},
      {"pipeline", {.bytes = 0}},
  };
  for (const auto& row : table) {
    CAPTURE(&row - table);
    const AlgorithmChoice choice = choose_algorithm(row.second);
    CHECK(!choice.reason.empty());
    CHECK(choice.describe() == sentence(row.first, " (", choice.reason, ")"));
  }
}

TEST_CASE("the description of a communicator names each tensor's algorithm") {
  struct Row {
    const char* config;
    std::size_t count;
    const char* codec;
    const char* algorithm;
  };
  const Row table[] = {{"node=off", 2048, "identity", "gathered"},  // Four ranks have 32 KiB together.
                       {"node=off", 2049, "identity", "pipeline"},  // Only pairs of ranks can sum with the headers.
                       {"node=off topology=hypercube", 2049, "identity", "piggyback"},
                       {"node=off topology=hypercube", 16384, "identity", "piggyback"},
                       {"node=off topology=hypercube", 16385, "identity", "pipeline"},
                       {"node=off", 16384, "int8", "stepwise"},
                       {"node=on", 16384, "identity", "shared-memory"},
                       {"node=on", 16384, "int8", "shared-memory"},
                       {"node=off granularity=model", 2048, "int8", "with other tensors, stepwise"}};
  for (const Row& row : table) {
    ThreadGroup group(4);
    CHECK_NOTHROW(run_ranks(4, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, sentence("transport=inproc codec=", row.codec, " ", row.config));
      const TensorHandle tensor = make_tensor(comm.get(), "w", {row.count}, row.codec);
      std::vector<float> data(row.count, 1);
      ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), "goss_allreduce");
      std::string text(1 << 14, ' ');
      ok(goss_comm_describe(comm.get(), text.data(), text.size()), "goss_comm_describe");
      const std::string line = sentence("\nalgorithm for 'w': ", row.algorithm, " (");
      expect(text.find(line) != std::string::npos, "no", line, " in ", text.c_str());
    }));
  }
}

TEST_CASE("the description of a mixed tensor names the algorithm of its outer steps") {
  struct Row {
    const char* config;
    std::vector<std::size_t> dims;
    const char* algorithm;
  };
  const Row table[] = {{"outer=adaptive codec=int4", {256, 256}, "isotropic"},
                       {"outer=iso", {256, 256}, "isotropic"},
                       {"outer=adaptive codec=int4", {65536}, "stepwise"},
                       {"outer=nesterov codec=int4", {256, 256}, "stepwise"},
                       {"outer=adaptive codec=int4 granularity=model", {256, 256}, "with other tensors, isotropic"},
                       {"outer=adaptive codec=int4 every=2 fragments=2", {256, 256}, "fragments take isotropic"},
                       // The whole tensor is too long for a record, and each fragment fits.
                       {"outer=nesterov codec=identity every=2 fragments=2", {8192}, "fragments take gathered"}};
  for (const Row& row : table) {
    ThreadGroup group(2);
    CHECK_NOTHROW(run_ranks(2, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, sentence("transport=inproc node=off mixing=mean ", row.config));
      const TensorHandle tensor = make_tensor(comm.get(), "w", row.dims, "");
      std::vector<float> model(row.dims.size() == 1 ? row.dims[0] : row.dims[0] * row.dims[1], 1);
      ok(goss_mix(tensor.get(), model.data()), "goss_mix");
      std::string text(1 << 14, ' ');
      ok(goss_comm_describe(comm.get(), text.data(), text.size()), "goss_comm_describe");
      const std::string line = sentence("\nalgorithm for 'w': ", row.algorithm, " (");
      expect(text.find(line) != std::string::npos, "no", line, " in ", text.c_str());
    }));
  }
}

}  // namespace gossamer::test::algorithm_test
