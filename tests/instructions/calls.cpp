// Makes typical calls for callgrind, which counts the instructions of each. The ranks are simulated: they share
// one thread and never spin, so the counts repeat.
#include <valgrind/callgrind.h>

#include <array>
#include <cstddef>
#include <cstdio>
#include <exception>
#include <random>
#include <vector>

#include "tools/simulate/world.hpp"

namespace gossamer::test::instructions {
namespace {

using simulation::check;

struct TypicalCall {
  const char* name;
  int ranks_per_host;
  std::array<std::size_t, 2> dims;
  const char* codec;
  bool is_gossip = false;
  const char* config = "";
};

constexpr int kRanks = 4;
constexpr int kWarmUps = 2;
constexpr std::array kCalls = {
    TypicalCall{"8-bytes", 1, {1, 2}, "identity"},
    TypicalCall{"shared-memory", kRanks, {256, 1024}, "identity"},
    TypicalCall{"identity", 1, {256, 1024}, "identity"},
    TypicalCall{"int8", 1, {256, 1024}, "int8"},
    TypicalCall{"int4", 1, {256, 1024}, "int4"},
    TypicalCall{"topk", 1, {256, 1024}, "topk:ratio=0.01"},
    TypicalCall{"powersgd", 1, {256, 1024}, "powersgd:rank=4"},
    TypicalCall{"gossip", 1, {256, 1024}, "identity", true},
    TypicalCall{"choco", 1, {256, 1024}, "int8", true, "mixing=choco"},
    TypicalCall{"outer", 1, {256, 1024}, "int4", true, "mixing=mean outer=adaptive"},
};

void make(const TypicalCall& call, simulation::Rank& rank) {
  const simulation::Comm comm = rank.connect(call.config);
  goss_tensor* tensor = nullptr;
  check(goss_tensor_create(comm.get(), "w", GOSS_FLOAT32, 2, call.dims.data(), call.codec, &tensor));
  std::mt19937 random(static_cast<unsigned>(rank.number()));
  std::vector<float> values(call.dims[0] * call.dims[1]);
  for (int turn = 0; turn <= kWarmUps; ++turn) {
    for (float& value : values) value = static_cast<float>(random() % 2001) / 1000 - 1;
    rank.barrier();
    if (turn == kWarmUps && rank.number() == 0) {
      CALLGRIND_START_INSTRUMENTATION;
    }
    rank.barrier();
    check(call.is_gossip ? goss_mix(tensor, values.data()) : goss_allreduce(tensor, values.data(), GOSS_MEAN));
  }
  rank.barrier();
  if (rank.number() == 0) {
    CALLGRIND_DUMP_STATS_AT(call.name);
    CALLGRIND_STOP_INSTRUMENTATION;
  }
  rank.barrier();
  goss_tensor_destroy(tensor);
}

}  // namespace
}  // namespace gossamer::test::instructions

int main() try {
  using namespace gossamer::test::instructions;
  for (const TypicalCall& call : kCalls) {
    gossamer::simulation::World world({.ranks = kRanks, .ranks_per_host = call.ranks_per_host});
    world.run([&](gossamer::simulation::Rank& rank) { make(call, rank); });
  }
} catch (const std::exception& error) {
  std::fprintf(stderr, "%s\n", error.what());
  return 1;
}
