#include "lib/collectives/reduction_plan.hpp"

#include <algorithm>
#include <cmath>
#include <limits>

#include "base/function_ref.hpp"
#include "compress/linear_codec.hpp"

namespace gossamer {
namespace {

/// Bytes of the payload of a sum of `contributions` of the `ranks` contributions, each of `count` elements.
std::size_t typical_partial_sum(Codec& codec, std::size_t count, std::size_t contributions, std::size_t ranks,
                                const std::optional<Density>& measured) noexcept {
  if (const Sparse* sparse = measured ? codec.sparse() : nullptr) {
    const double density = measured->of(contributions, ranks);
    return contributions == 1 ? sparse->typical_own(count, density) : sparse->typical_union(count, density);
  }
  if (const MergeableCodec* merging = codec.mergeable())
    return merging->typical_sum(count, static_cast<int>(contributions));
  return codec.typical_payload(count);
}

/// Bytes that a rank sends in a reduce-scatter if a sum of t contributions has payload(t) bytes.
double scattered_bytes(std::span<const Dimension> dimensions, FunctionRef<double(std::size_t)> payload) {
  double bytes = 0;
  double share = 1;  // This rank still reduces this part of the tensor.
  std::size_t contributions = 1;
  for (const Dimension& dimension : dimensions) {
    share /= static_cast<double>(dimension.size);
    for (std::size_t t = 1; t < dimension.size; ++t) {
      bytes += share * payload(contributions * (dimension.direct ? 1 : t));
    }
    contributions *= dimension.size;
  }
  return bytes;
}

ReductionPlan plan_of(std::string_view name, CodecChoice choice) {
  Codec* const codec = choice.codec->stepwise();
  const bool exact =
      codec == nullptr || choice.gathered || codec->mergeable() != nullptr || codec->in_place() != nullptr;
  return {std::string(name), std::move(choice.spec), std::move(choice.codec), choice.gathered, exact};
}

}  // namespace

double Density::of(std::size_t contributions, std::size_t ranks) const noexcept {
  if (contributions <= 1 || own >= 1) return own;
  // The elements without an entry: each contribution after the first leaves the same fraction of them without one, and
  // after all contributions 1 - sum remain.
  const double left = std::clamp((1 - sum) / (1 - own), 0.0, 1.0);
  const double filled = static_cast<double>(contributions - 1) / static_cast<double>(ranks - 1);
  return std::min(1 - (1 - own) * std::pow(left, filled), own * static_cast<double>(contributions));
}

double predicted_bytes(const ReductionPlan& plan, const Shape& shape, std::span<const Dimension> dimensions,
                       const std::optional<Density>& measured) {
  std::size_t ranks = 1;
  for (const Dimension& dimension : dimensions) ranks *= dimension.size;
  // In an all-reduce a rank sends 2(n − 1)/n times the bytes of the vector, on every topology.
  const double times = 2.0 * static_cast<double>(ranks - 1) / static_cast<double>(ranks);
  if (const LinearCodec* linear = plan.codec->linear()) return times * typical_bytes(*linear);

  Codec& codec = *plan.codec->stepwise();
  const std::size_t count = shape.count();
  const auto payload = [&](std::size_t contributions) {
    return static_cast<double>(typical_partial_sum(codec, count, contributions, ranks, measured));
  };
  const double scales = times * static_cast<double>(codec.maxima().size_bytes());
  if (plan.gathered) return scales + static_cast<double>(ranks - 1) * payload(1);
  MergeableCodec* const merging = codec.mergeable();
  if (merging == nullptr) return scales + times * payload(1);
  // The reduce-scatter sends partial sums, and the all-gather sends complete sums.
  const double result = merging->finishes() ? static_cast<double>(codec.typical_payload(count)) : payload(ranks);
  return scales + (scattered_bytes(dimensions, payload) + times / 2 * result);
}

std::vector<ReductionPlan> reduction_plans(std::string_view text, const Shape& shape,
                                           std::span<const Dimension> dimensions) {
  Spec spec = Spec::parse(text);
  spec.values["reduce"] = "steps";
  std::vector<ReductionPlan> plans;
  const std::span<const Alternative> alternatives = find_codec(spec.name).alternatives;
  if (alternatives.empty()) plans.push_back(plan_of("in steps", make_codec(spec.text(), shape)));
  for (const Alternative& each : alternatives) {
    Spec one = spec;
    one.values[std::string(each.key)] = each.value;
    plans.push_back(plan_of(each.name, make_codec(one.text(), shape)));
  }
  const auto gatherable =
      std::find_if(plans.begin(), plans.end(), [](const ReductionPlan& each) { return can_be_gathered(*each.codec); });
  if (gatherable != plans.end()) {
    Spec gathered = Spec::parse(gatherable->spec);
    gathered.values["reduce"] = "allgather";
    plans.push_back({"all-gather", gathered.text(), gatherable->codec, true, true});
  }
  for (ReductionPlan& plan : plans) plan.bytes = predicted_bytes(plan, shape, dimensions);
  return plans;
}

const ReductionPlan& cheapest(std::span<const ReductionPlan> plans, bool exact) {
  const auto cost = [&](const ReductionPlan& plan) {
    return exact && !plan.exact ? std::numeric_limits<double>::infinity() : plan.cost();
  };
  return *std::ranges::min_element(plans, {}, cost);
}

std::vector<ReductionPlan> plans_to_take(CodecChoice& choice, const Shape& shape,
                                         std::span<const Dimension> dimensions) {
  std::vector<ReductionPlan> plans;
  if (!choice.automatic) {
    plans.push_back(plan_of("the only one", std::move(choice)));
    plans.front().bytes = predicted_bytes(plans.front(), shape, dimensions);
    return plans;
  }
  plans = reduction_plans(choice.spec, shape, dimensions);
  const auto measurable = [](const ReductionPlan& plan) {
    return plan.codec->stepwise() != nullptr && plan.codec->stepwise()->sparse() != nullptr;
  };
  if (!std::all_of(plans.begin(), plans.end(), measurable)) plans = {ReductionPlan(cheapest(plans))};
  return plans;
}

}  // namespace gossamer
