// Programs may trap floating-point exceptions: no codec or kernel raises one, with any instruction set, on any finite
// input whose sum is a float.
#include <doctest/doctest.h>

#include <atomic>

#include "base/threads.hpp"
#include "tests/compress/codec_cases.hpp"
#include "tests/support/every_target.hpp"
#include "tests/support/traps.hpp"
#include "tests/support/vector_sums.hpp"

namespace gossamer::codec_traps_test {
namespace {

/// What an all-reduce of three ranks does with a Codec, and what error feedback does.
void reduce(const std::string& spec, const std::vector<float>& values) {
  std::vector<Subject> ranks;
  for (std::uint32_t rank = 0; rank < 3; ++rank) ranks.emplace_back(spec, values, rank);
  for (Subject& each : ranks) each.codec().condition(chunk_of(each.values()), {});
  for (std::uint32_t rank = 0; rank < 3; ++rank) ranks[rank].begin(rank);
  share_maxima(ranks);
  const std::size_t half = values.size() / 2;
  ranks[0].encode(half, values.size() - half);
  std::vector<std::byte> sum = ranks[0].encode();
  std::vector<float> residual = ranks[0].values();
  ranks[0].codec().accumulate(sum, -1, chunk_of(residual));
  if (ranks[0].mergeable() == nullptr) return;
  for (std::uint32_t rank = 1; rank < 3; ++rank) sum = ranks[0].merge(sum, ranks[rank].encode());
  std::vector<std::byte> slot(ranks[0].codec().max_payload(values.size()));
  const Bytes result = ranks[0].mergeable()->finish(sum, chunk_of(ranks[0].values()), slot);
  static_cast<void>(ranks[0].decode(result, values.size()));
}

/// Two calls of three ranks with a LinearCodec: the second begins from what the first has left.
void reduce_linear(const std::string& spec, const std::vector<float>& values) {
  test::LinearRanks ranks(3, spec, shape_for(spec, values.size()));
  for (std::uint32_t call = 1; call <= 2; ++call) {
    std::vector<std::vector<float>> inputs(3, values);
    ranks.run(inputs, call);
    static_cast<void>(ranks.result(0));
    if (!ranks.tensor_summed()) ranks.codec(0).subtract_own_part(0, inputs[0]);
  }
}

}  // namespace

TEST_CASE("traps are on in the threads that help") {
  const test::Traps traps;
  const Threads threads(3);
  const int here = fegetexcept();  // not all processors can trap
  std::atomic<int> without{0};
  in_pieces(1000, 1, [&](std::size_t, std::size_t) { without += fegetexcept() == here ? 0 : 1; });
  CHECK(without == 0);
}

TEST_CASE("no codec raises a floating-point exception") {
  const test::Traps traps;
  const Threads threads(3);
  on_every_target([] {
    for (const std::string_view pattern : kPatterns) {
      for (const std::size_t count : {0U, 1U, 65U, 1009U, 100003U}) {
        if (count > 1009 && pattern != "normal") continue;  // for the threads that help
        const std::vector<float> values = make_input(pattern, count, 7);
        INFO("input '", std::string(pattern), "' of ", count, " values, seed 7");
        for (const CodecCase& codec : codec_cases()) {
          INFO("codec ", codec.spec);
          reduce(codec.spec, values);
        }
      }
    }
  });
}

TEST_CASE("no linear codec raises a floating-point exception") {
  const test::Traps traps;
  const Threads threads(3);
  on_every_target([] {
    for (const std::string_view pattern : kPatterns) {
      for (const std::size_t count : {64U, 1024U, 12800U}) {
        const std::vector<float> values = make_input(pattern, count, 7);
        INFO("input '", std::string(pattern), "' of ", count, " values, seed 7");
        for (const LinearCase& codec : linear_cases()) {
          INFO("codec ", codec.spec);
          reduce_linear(codec.spec, values);
        }
      }
    }
  });
}

}  // namespace gossamer::codec_traps_test
