#include "lib/config/chance.hpp"

#include <algorithm>
#include <initializer_list>

#include "base/spec.hpp"

namespace gossamer {
namespace {

bool is_among(std::string_view name, std::initializer_list<std::string_view> names) {
  return std::ranges::find(names, name) != names.end();
}

}  // namespace

bool is_random_codec(std::string_view spec) {
  const Spec codec = Spec::parse(spec);
  if (const auto rounding = codec.values.find("rounding"); rounding != codec.values.end()) {
    return rounding->second != "nearest";
  }
  return !is_among(codec.name, {"identity", "fp16",      "bf16",       "fp8",   "int8",      "efsign",  "onebit", "3lc",
                                "int4",     "dettmers8", "inceptionn", "topk",  "threshold", "aji",     "dgc",    "sgc",
                                "variance", "stc",       "gtopk",      "strom", "dryden",    "sketchml"});
}

bool is_random_topology(std::string_view spec) {
  return is_among(Spec::parse(spec).name, {"equitopo", "erdos-renyi", "matching", "random-regular", "small-world"});
}

bool is_random_mixing(std::string_view spec) {
  return is_among(Spec::parse(spec).name, {"pairwise", "powergossip"});
}

}  // namespace gossamer
