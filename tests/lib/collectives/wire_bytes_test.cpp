// Bytes that a call sends, exactly, against the formulas of docs/reference/methods and docs/contributing/algorithms.md.
#include <doctest/doctest.h>

#include <cmath>
#include <cstddef>
#include <functional>
#include <numeric>

#include "tests/support/library_cases.hpp"

namespace gossamer::test::wire_bytes_test {
namespace {

constexpr std::size_t kChunk = 4096;  // elements that one rank finishes
constexpr std::size_t kRecord = 16;   // bytes that a rank sends to every other before a call
constexpr std::uint64_t kSeed = 4711;

/// Bytes, header included, of the payload for `count` elements to which `contributions` ranks have contributed.
using PayloadSize = std::function<std::size_t(std::size_t count, std::size_t contributions)>;

/// For codecs whose payloads do not grow with the number of contributions.
PayloadSize always(std::size_t header, const std::function<std::size_t(std::size_t)>& body) {
  return [=](std::size_t count, std::size_t) { return header + body(count); };
}

/// For integer sums: a unit for each block, then w = floor(log2(t·T)) + 1 words for every 64 values.
PayloadSize integers(std::size_t largest, std::size_t block, std::size_t more = 0) {
  return [=](std::size_t count, std::size_t t) {
    const auto width = static_cast<std::size_t>(std::floor(std::log2(static_cast<double>(t * largest)))) + 1;
    const std::size_t blocks = block == 0 ? 1 : divide_up(count, block);
    return 20 + more + 4 * blocks + 8 * width * divide_up(count, 64);
  };
}

struct Sums {
  std::string spec;
  PayloadSize partial;
  PayloadSize finished;   ///< empty: as `partial`
  std::size_t block = 0;  ///< elements for which the ranks agree on one maximum; 0: none
};

constexpr std::size_t kTensor = ~std::size_t{0};  // one maximum for the whole tensor

std::size_t bits(std::size_t count) {
  return divide_up(count, 8);
}

const std::vector<Sums>& sums() {
  static const std::vector<Sums> cases = {
      {"fp16", always(8, [](std::size_t c) { return 2 * c; }), {}},
      {"bf16", always(8, [](std::size_t c) { return 2 * c; }), {}},
      {"fp8", always(12, [](std::size_t c) { return c; }), {}, kTensor},
      {"int8", always(12, [](std::size_t c) { return 4 * divide_up(c, 256) + c; }), {}},
      {"int8:block=1000", always(12, [](std::size_t c) { return 4 * divide_up(c, 1000) + c; }), {}},
      {"int4",
       always(12,
              [](std::size_t c) { return 12 * divide_up(c, 256) + c / 64 * 32 + std::min<std::size_t>(c % 64, 32); }),
       {}},
      {"natural", always(12, [](std::size_t c) { return c + bits(c); }), {}},
      {"natural:bits=8", always(12, [](std::size_t c) { return c; }), {}},
      {"efsign", always(12, [](std::size_t c) { return 4 + bits(c); }), {}},
      {"onebit", always(12, [](std::size_t c) { return 8 + bits(c); }), {}},
      {"dettmers8", always(12, [](std::size_t c) { return 4 * divide_up(c, 2048) + c; }), {}},
      {"int8:reduce=integer", integers(254, 256), {}, 256},
      {"qsgd", integers(14, 512), {}, 512},
      {"qsgd:bits=8", integers(254, 512), {}, 512},
      {"qsgd:bits=3,bucket=0", integers(6, 0), {}, kTensor},
      {"natural_dithering", integers(16, 512), {}, 512},
      {"lpc", integers(15, 0), {}, kTensor},
      {"thc", integers(30, kChunk, 12), {}, kChunk},
      // One rank's ternary digits: five in a byte, in groups of 320 digits.
      {"terngrad",
       [](std::size_t c, std::size_t t) {
         return t > 1 ? integers(2, 0)(c, t) : 24 + c / 320 * 64 + divide_up(c % 320, 5);
       },
       {},
       kTensor},
      // The reduce-scatter carries the numbers of plus signs, the all-gather the result of the vote.
      {"signsgd", integers(1, 0), [](std::size_t c, std::size_t) { return integers(1, 0)(c, 1); }},
      {"topk:ratio=0.01,merge=reselect,indices=raw", always(12, [](std::size_t) { return 41 * 8; }), {}},
      {"topk:ratio=0.01,merge=reselect,indices=bitpack,values=fp16",
       always(12, [](std::size_t) { return 41 * 2 + bits(41 * 12); }),
       {}},
      {"topk:ratio=0.01,merge=reselect,indices=bitmap,values=bf16",
       always(12, [](std::size_t c) { return 41 * 2 + bits(c); }),
       {}},
  };
  return cases;
}

/// Bytes that all ranks together send in one call; rank r passes `values(r)`.
template <typename Values>
std::size_t bytes_sent(const std::string& spec, const std::string& topology, int ranks, const Values& values) {
  std::vector<std::size_t> sent(static_cast<std::size_t>(ranks));
  ThreadGroup group(ranks);
  run_ranks(ranks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc node=off topology=" + topology);
    std::vector<float> data = values(rank);
    const TensorHandle tensor = make_tensor(comm.get(), "w", {data.size() / 64, 64}, spec);
    ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), spec);
    sent[static_cast<std::size_t>(rank)] = stats_of(tensor.get()).bytes_sent;
  });
  return std::accumulate(sent.begin(), sent.end(), std::size_t{0});
}

std::vector<float> normal(int rank, std::size_t count) {
  return normal_values(kSeed, rank, 0, count);
}

/// In the reduce-scatter, n chunks are each sent n - 1 times: on a ring as partial sums of t = 1 … n-1 ranks, on a
/// complete graph as single contributions. A finished chunk is also sent n - 1 times.
std::size_t reduced(const Sums& sums, const std::string& topology, std::size_t n) {
  std::size_t bytes = 0;
  for (std::size_t t = 1; t < n; ++t) bytes += n * sums.partial(kChunk, topology == "ring" ? t : 1);
  return bytes + n * (n - 1) * (sums.finished ? sums.finished : sums.partial)(kChunk, n);
}

/// The all-reduce of maxima that precedes the sums.
std::size_t agreed_scales(const Sums& sums, std::size_t count, std::size_t n) {
  return sums.block == 0 ? 0 : 2 * (n - 1) * divide_up(count, sums.block) * sizeof(float);
}

std::size_t records(std::size_t n) {
  return n * (n - 1) * kRecord;
}

constexpr int kRanks[] = {1, 2, 3, 4, 5, 8};

}  // namespace

TEST_CASE("calls send the bytes that the formulas give for re-encoded and merged sums") {
  INFO("seed " << kSeed);
  for (const Sums& each : sums()) {
    for (const int ranks : kRanks) {
      for (const std::string topology : {"ring", "complete"}) {
        const auto n = static_cast<std::size_t>(ranks);
        const std::size_t wanted = reduced(each, topology, n) + agreed_scales(each, n * kChunk, n) + records(n);
        INFO(each.spec << " on " << topology << ", " << ranks << " ranks");
        CHECK(bytes_sent(each.spec, topology, ranks, [&](int rank) { return normal(rank, n * kChunk); }) == wanted);
      }
    }
  }
}

TEST_CASE("unions of disjoint selections grow with every hop, unions of equal ones do not") {
  constexpr std::size_t kStride = 64;
  constexpr std::size_t kEntries = kChunk / kStride;  // elements of one rank in one chunk that are not zero
  for (const bool common : {false, true}) {
    const Sums unions{"topk:ratio=0.015625,indices=raw",
                      [&](std::size_t, std::size_t t) { return 12 + 8 * kEntries * (common ? 1 : t); },
                      {}};
    for (const int ranks : kRanks) {
      for (const std::string topology : {"ring", "complete"}) {
        const auto n = static_cast<std::size_t>(ranks);
        INFO(topology << ", " << ranks << " ranks, " << (common ? "equal" : "disjoint") << " choices");
        const auto values = [&](int rank) {
          std::vector<float> data(n * kChunk, 0.0F);
          for (std::size_t i = common ? 0 : static_cast<std::size_t>(rank); i < data.size(); i += kStride) data[i] = 1;
          return data;
        };
        CHECK(bytes_sent(unions.spec, topology, ranks, values) == reduced(unions, topology, n) + records(n));
      }
    }
  }
}

TEST_CASE("gathered payloads are sent n - 1 times by each of n ranks") {
  INFO("seed " << kSeed);
  for (const Sums& each : sums()) {
    const bool gatherable = !each.finished && each.spec.find("reduce=") == std::string::npos;
    if (!gatherable || each.spec.find("merge=reselect") != std::string::npos) continue;
    for (const int ranks : kRanks) {
      const auto n = static_cast<std::size_t>(ranks);
      const std::size_t wanted = n * (n - 1) * each.partial(kChunk, 1) + records(n) + agreed_scales(each, kChunk, n);
      const std::string spec = each.spec + (each.spec.find(':') == std::string::npos ? ":" : ",") + "reduce=allgather";
      INFO(spec << ", " << ranks << " ranks");
      CHECK(bytes_sent(spec, "ring", ranks, [&](int rank) { return normal(rank, kChunk); }) == wanted);
    }
  }
}

TEST_CASE("linear codecs send 2(n-1)/n of their vectors for every number of ranks n, on every topology") {
  INFO("seed " << kSeed);
  constexpr std::size_t kRows = 256;
  constexpr std::size_t kColumns = 64;
  constexpr std::size_t kCount = kRows * kColumns;
  const std::vector<std::pair<std::string, std::size_t>> floats = {
      {"powersgd:rank=4", 4 * (kRows + kColumns)},
      {"powersgd:rank=2,iterations=3", 3 * 2 * (kRows + kColumns)},
      {"powersgd:rank=3,half=on", 3 * kRows},
      {"powersgd:rank=4,plus=2", kCount},  // the first call is uncompressed
      {"randomk:ratio=0.25", kCount / 4},
      {"randomblock:ratio=0.125", kCount / 8},
      {"sketch:k=40", 5 * 400 + 4 * 40},
      {"gradzip:rank=2", 2 * (kRows + kColumns)},
      {"gradiveq", kCount},  // the first call is uncompressed
  };
  for (const auto& [spec, count] : floats) {
    for (int ranks = 1; ranks <= 8; ++ranks) {
      for (const std::string& topology : topologies_of(ranks)) {
        const auto n = static_cast<std::size_t>(ranks);
        const std::size_t wanted = 2 * (n - 1) * count * sizeof(float) + records(n);
        INFO(spec << " on " << topology << ", " << ranks << " ranks");
        CHECK(bytes_sent(spec, topology, ranks, [&](int rank) { return normal(rank, kCount); }) == wanted);
      }
    }
  }
}

}  // namespace gossamer::test::wire_bytes_test
