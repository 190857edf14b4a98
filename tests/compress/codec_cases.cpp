#include "tests/compress/codec_cases.hpp"

#include <algorithm>
#include <iterator>

#include "tests/compress/codec_bounds.hpp"
#include "tests/compress/codec_bounds_dense.hpp"
#include "tests/compress/codec_bounds_hybrid.hpp"
#include "tests/compress/codec_bounds_integer.hpp"
#include "tests/compress/codec_bounds_low_rank.hpp"
#include "tests/compress/codec_bounds_sparse.hpp"

namespace gossamer {

namespace {

std::vector<CodecCase> quantisation_cases() {
  return {
      {"identity", bounds::exact},
      {"fp16", bounds::fp16},
      {"bf16", bounds::bf16},
      {"fp8", bounds::fp8_e4m3},
      {"fp8:format=e5m2", bounds::fp8_e5m2},
      {"int8", bounds::int8_nearest},
      {"int8:block=64,rounding=stochastic", bounds::int8_stochastic},
      {"natural", bounds::powers_of_two},
      {"natural:bits=8", bounds::upper_powers_of_two},
      {"efsign", bounds::mean_magnitude<0>},
      {"efsign:block=100", bounds::mean_magnitude<100>},
      {"onebit", bounds::two_means<0>},
      {"onebit:block=100", bounds::two_means<100>},
      {"3lc", bounds::zero_or_largest<100>},
      {"3lc:sparsity=1.75", bounds::zero_or_largest<175>},
      {"int4", bounds::int4<256>},
      {"int4:block=64", bounds::int4<64>},
      {"dettmers8", bounds::dynamic_tree<2048>},
      {"dettmers8:block=100", bounds::dynamic_tree<100>},
      {"inceptionn", bounds::within_bound<10>},
      {"inceptionn:bound=6", bounds::within_bound<6>},
  };
}

std::vector<CodecCase> integer_sum_cases() {
  return {
      {"int8:reduce=integer", bounds::int8_integer},
      {"terngrad", bounds::ternary},
      {"qsgd", bounds::qsgd},
      {"qsgd:bits=8,bucket=100,norm=l2", bounds::qsgd_of_length},
      {"qsgd:bits=2,norm=l2", bounds::qsgd_of_one_level},
      {"qsgd:bits=3,bucket=0,coding=elias", bounds::qsgd_of_three_levels},
      {"natural_dithering", bounds::dithered_powers_of_two},
      {"lpc", bounds::clipped_lattice},
      {"thc", bounds::rotated_blocks},
      {"signsgd", bounds::signs},
      {"signum:momentum=0", bounds::signs},
  };
}

std::vector<CodecCase> sparse_cases() {
  return {
      {"topk:ratio=0.01", bounds::one_percent_kept},
      {"topk:ratio=0.01,merge=reselect", bounds::one_percent_kept},
      {"topk:ratio=0.01,reduce=allgather", bounds::one_percent_kept},
      {"topk:ratio=1", bounds::exact},
      {"topk:ratio=0.05,values=int8,indices=golomb", bounds::some_kept_as_int8},
      {"threshold:v=0.5", bounds::kept_above_half},
      {"threshold:v=0.5,merge=reselect", bounds::kept_above_half},
      {"threshold:v=0", bounds::exact},
      {"aji:ratio=0.05", bounds::largest_kept},
      {"aji:ratio=0.05,merge=reselect", bounds::largest_kept},
      {"dgc:ratio=0.05,momentum=0", bounds::largest_kept},
      {"dgc:ratio=1,momentum=0", bounds::exact},
      {"sgc:ratio=0.01,momentum=0", bounds::one_percent_kept},
      {"topk:ratio=0.05,values=sign", bounds::kept_as_sign},
      {"topk:ratio=1,values=sign", bounds::kept_as_sign},
      {"topk:ratio=0.05,values=log4", bounds::kept_as_powers},
      {"stc:ratio=0.05", bounds::kept_as_sign},
      {"stc:ratio=0.05,merge=union,indices=raw", bounds::kept_as_sign},
      {"qsparse:ratio=0.05", bounds::kept_as_levels<7>},
      {"qsparse:ratio=0.3,levels=2,merge=reselect", bounds::kept_as_levels<2>},
      {"strom:tau=0.5", bounds::quanta_of_half},
      {"dryden:ratio=0.05", bounds::kept_as_two_means},
      {"sketchml:ratio=0.05", bounds::shrunk},
      {"sketchml:ratio=0.4,buckets=64", bounds::shrunk},
      {"gtopk:ratio=0.01", bounds::one_percent_kept},
      {"oktopk:ratio=0.01", bounds::one_percent_kept},
      {"oktopk:ratio=0.05,values=int8", bounds::some_kept_as_int8},
      {"variance", bounds::exact},  // the second moments are still 0, so that every value is sent
      {"variance:values=log4", bounds::kept_as_powers},
      {"wangni:ratio=0.05", bounds::kept_or_raised},
      {"wangni:ratio=0.4,merge=reselect", bounds::kept_or_raised},
  };
}

std::vector<CodecCase> low_rank_cases() {
  return {
      {"lowrank:rank=2", bounds::projected},
      {"atomo", bounds::atoms_of_five_percent},
      {"atomo:budget=0.3,basis=svd", bounds::triplets},
  };
}

}  // namespace

const std::vector<CodecCase>& codec_cases() {
  static const std::vector<CodecCase> cases = [] {
    std::vector<CodecCase> all;
    for (const auto family : {quantisation_cases, integer_sum_cases, sparse_cases, low_rank_cases}) {
      std::ranges::move(family(), std::back_inserter(all));
    }
    return all;
  }();
  return cases;
}

const std::vector<LinearCase>& linear_cases() {
  // One step of subspace iteration is an orthogonal projection: it never adds error.
  static const std::vector<LinearCase> cases = {
      {"powersgd:rank=1", 1.0001},
      {"powersgd:rank=2,wire=fp16", 1.01},
      // Elements are dropped or exact. With scaled=on, kept ones are multiplied by at most 35/8, an error of 27/8 of
      // them.
      {"randomk:ratio=0.25", 1.0},
      {"randomk:ratio=0.25,scaled=on,ef=on", 27.0 / 8},
      {"randomk:ratio=0.6,wire=bf16", 1.01},
      {"randomblock:ratio=0.25", 1.0},
      // Every element of the sum is dropped or exact.
      {"sketch:k=20,columns=64", 1.0},
      {"powersgd:rank=2,iterations=3", 1.0001},
      {"powersgd:rank=2,half=on", 1.0001},
      {"powersgd:rank=2,plus=3,iterations=2", 1e-6},
      // The ridge shrinks the projection.
      {"gradzip:rank=2", 1.0001},
      // The first call sums the tensor itself.
      {"gradiveq:slice=16,dims=2,refresh=3", 1e-6},
  };
  return cases;
}

}  // namespace gossamer
