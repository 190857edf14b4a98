// Sums that begin before the ranks have compared their calls. The oracle: ranks on near hosts, which compare first.
#include <doctest/doctest.h>

#include "tests/support/lockstep_tensor.hpp"

namespace gossamer::test::speculative_sum_test {
namespace {

const Dims kDims = {64, 48};

/// The same tensor between near hosts and between far ones.
struct Twins {
  explicit Twins(const std::string& codec)
      : near({.ranks = 3}, kDims, codec), far({.ranks = 3, .round_trip = kFarTrip}, kDims, codec) {}

  /// One call, before which `meddle` may do something to each tensor.
  void call(Status expected, const std::function<void(LockstepTensor&)>& meddle = {}) {
    ++calls;
    for (LockstepTensor* const each : {&near, &far}) {
      each->fill(calls);
      if (meddle) meddle(*each);
      each->all_reduce();
      expect(each->all_return(expected), "call ", calls, " has another status");
    }
    for (std::size_t rank = 0; rank < near.data.size(); ++rank) {
      expect(same_bits(far.data[rank], near.data[rank]), "call ", calls, ": other data on rank ", rank);
      expect(far.state(rank) == near.state(rank), "call ", calls, ": another state on rank ", rank);
    }
    expect(expected == Status::mismatch || far.stray_messages() == 0, "call ", calls, " leaves messages behind");
  }

  LockstepTensor near;
  LockstepTensor far;
  int calls = 0;
};

}  // namespace

TEST_CASE("between far hosts a call like the last one takes the latencies of its sum, and none to compare calls") {
  for (const std::string codec : {"identity", "int8", "topk:ratio=0.1"}) {
    CAPTURE(codec);
    for (const auto& [topology, comparison, sum] : {std::tuple("ring", 2U, 6U), {"complete", 1U, 2U}}) {
      LockstepTensor tensor({.topology = topology, .round_trip = kFarTrip}, kDims, codec);
      tensor.fill(0);
      const bool rides = codec == "identity" && comparison == 1;  // The headers' messages carry the sum.
      CHECK(tensor.all_reduce() == (rides ? 0 : comparison) + sum);
      CHECK(tensor.all_reduce() == sum);
      CHECK(tensor.all_return(Status::ok));
    }
  }
}

TEST_CASE("a sum that has begun early and is called off changes nothing, under any codec") {
  std::vector<std::string> specs = every_codec();
  for (const CodecEntry& entry : codecs()) specs.emplace_back(entry.name);
  specs.emplace_back("int8:dense_calls=2");
  for (const std::string& codec : specs) {
    CAPTURE(codec);
    Twins twins(codec);
    CHECK_NOTHROW({
      for (int i = 0; i < 3; ++i) twins.call(Status::ok);
      twins.call(Status::numeric, [](LockstepTensor& each) { each.data[1][7] = std::nanf(""); });
      for (int i = 0; i < 2; ++i) twins.call(Status::ok);
      twins.call(Status::argument, [](LockstepTensor& each) {
        each.requests[2].refusal = DataRefusal({Status::argument, "no data"});
      });
      for (int i = 0; i < 2; ++i) twins.call(Status::ok);
      twins.call(Status::mismatch, [](LockstepTensor& each) { each.requests[0].op = Op::mean; });
    });
  }
}

TEST_CASE("a sum is undone from the snapshot of its step, unless the state has been edited since") {
  for (const std::string codec : {"int4:ef=on", "powersgd:rank=2"}) {
    CAPTURE(codec);
    Twins twins(codec);
    std::deque<Snapshot> snapshots;
    const auto lend = [&](LockstepTensor& each) {
      each.data[2][7] = std::nanf("");
      for (std::size_t rank = 0; rank < each.tensors.size(); ++rank) {
        Tensor& tensor = each.tensors[rank];
        Snapshot& taken = snapshots.emplace_back();
        static_cast<void>(snapshot_of(tensor, taken));
        std::ranges::copy(std::as_bytes(std::span(each.data[rank])), taken.data().begin());
        tensor.plan().state().is_edited = false;
        if (rank == 1) StatePart(tensor).forget_residual();
        each.requests[rank].snapshot = &taken;
      }
    };
    for (int i = 0; i < 3; ++i) twins.call(Status::ok);
    CHECK_NOTHROW(twins.call(Status::numeric, lend));
    // A snapshot of other data shows that the sum takes the step's snapshot, and makes none of its own.
    for (int i = 0; i < 2; ++i) twins.call(Status::ok);
    lend(twins.far);
    const std::vector<float> in_snapshot = twins.far.data[0];
    twins.far.data[0][0] += 1;
    twins.far.all_reduce();
    CHECK(twins.far.data[0] == in_snapshot);
  }
}

TEST_CASE("a rank that has forgotten its state does not join the sum that others have begun") {
  Twins twins("powersgd:rank=2");
  for (int i = 0; i < 2; ++i) twins.call(Status::ok);
  CHECK_NOTHROW(twins.call(Status::mismatch, [](LockstepTensor& each) { reset_state(each.tensors[1]); }));
}

}  // namespace gossamer::test::speculative_sum_test
