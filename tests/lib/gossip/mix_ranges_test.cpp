// A program that copies only what goss_mix_ranges names ends with the weights of a program that copies all.
#include <doctest/doctest.h>

#include <algorithm>
#include <cmath>

#include "tests/support/library_cases.hpp"

namespace gossamer::test::mix_ranges_test {
namespace {

const Dims kDims = {24, 17};
const std::size_t kCount = count_of(kDims);
constexpr int kSteps = 60;

/// Returns the number of elements that it has copied to the library. All other elements are NaN there.
std::size_t mix_by_ranges(goss_tensor* tensor, std::vector<float>& weights) {
  goss_range read{};
  goss_range written{};
  goss_range corrected{};
  ok(goss_mix_ranges(tensor, &read, &written, &corrected), "goss_mix_ranges");
  std::vector<float> copy(kCount, std::nanf(""));
  std::copy_n(weights.data() + read.offset, read.count, copy.data() + read.offset);
  std::fill_n(copy.data() + corrected.offset, corrected.count, 0.0F);
  ok(goss_mix(tensor, copy.data()), "goss_mix");
  std::copy_n(copy.data() + written.offset, written.count, weights.data() + written.offset);
  for (std::size_t i = corrected.offset; i < corrected.offset + corrected.count; ++i) weights[i] += copy[i];
  return read.count;
}

}  // namespace

TEST_CASE("the ranges of a mix are all that it touches, also after a flush and a load") {
  for (const std::string turns :
       {"every=3", "every=6 fragments=3", "every=6 fragments=3 late=1", "every=4 late=4",
        "every=6 fragments=3 late=2 every_from=5", "every=7 fragments=2 late=3 outer=adaptive"}) {
    INFO(turns, ", seed 7");
    ThreadGroup group(3);
    run_ranks(3, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc mixing=mean " + turns);
      const TensorHandle of_all = make_tensor(comm.get(), "all", kDims, "identity");
      const TensorHandle of_ranges = make_tensor(comm.get(), "ranges", kDims, "identity");
      std::vector<float> expected(kCount);
      std::vector<float> weights(kCount);
      std::size_t copied = 0;
      for (int step = 0; step < kSteps; ++step) {
        std::ranges::transform(expected, normal_values(7, rank, step, kCount), expected.begin(), std::plus<>());
        std::ranges::transform(weights, normal_values(7, rank, step, kCount), weights.begin(), std::plus<>());
        for (goss_tensor* const tensor : {of_all.get(), of_ranges.get()}) {
          if (step == 14) ok(goss_mix_flush(tensor), "goss_mix_flush");
          if (step != 25) continue;
          const std::vector<std::byte> state = save(tensor);
          ok(goss_tensor_reset(tensor), "goss_tensor_reset");
          ok(goss_tensor_load(tensor, state.data(), state.size()), "goss_tensor_load");
        }
        ok(goss_mix(of_all.get(), expected.data()), "goss_mix");
        int is_due = 0;
        ok(goss_mix_due(of_ranges.get(), &is_due), "goss_mix_due");
        if (is_due == 0) ok(goss_mix(of_ranges.get(), weights.data()), "a local step");
        const std::size_t now = is_due != 0 ? mix_by_ranges(of_ranges.get(), weights) : 0;
        if (step >= kSteps - 12) copied += now;
        expect(weights == expected, "other weights in step ", step);
      }
      if (turns.starts_with("every=6")) expect(copied == 2 * kCount, "two periods have copied ", copied, " elements");
    });
  }
}

}  // namespace gossamer::test::mix_ranges_test
