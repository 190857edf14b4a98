#include "tests/members/simulator/oracle.hpp"

#include <algorithm>
#include <cmath>

#include "base/sentence.hpp"

namespace gossamer::faults {
namespace {

constexpr double kRounding = 1e-4;  // A member's input changes the result by about 1 / members.

template <typename... Parts>
void expect(bool holds, const Parts&... parts) {
  if (!holds) throw BrokenPromise(sentence(parts...));
}

bool is_near(double exact, float got) noexcept {
  return std::abs(exact - got) <= kRounding * std::max(1.0, std::abs(exact));
}

}  // namespace

void Oracle::begin(int process, const goss_step& step, std::uint64_t kept) {
  if (step.rank < 0) return;
  const auto [first, is_new] = batches_.emplace(step.batch, process);
  expect(is_new, "p", process, " has got the batch ", step.batch, ", as p", first->second, " has");
  std::optional<std::uint64_t>& known = steps_[step.number].kept;
  expect(known.value_or(kept) == kept, "p", process, " begins step ", step.number, " with another model than others");
  known = kept;
}

void Oracle::contribute(int process, std::uint64_t step, Input input) {
  steps_[step].inputs[process] = std::move(input);
}

void Oracle::commit(int process, std::uint64_t number, const Result& result) {
  Step& step = steps_[number];
  if (step.committers.empty()) {
    step.size = result.size;
    step.common = result.common;
  }
  const auto [other, is_new] = step.committers.emplace(result.rank, process);
  expect(is_new && result.rank < step.size && result.size == step.size, "two groups have made step ", number, ": p",
         process, " is rank ", result.rank, " of ", result.size, ", and p", other->second, " is one of ", step.size);
  expect(result.common == step.common, "p", process, " has other bits after step ", number, " than other members");
  if (result.law == Law::keeps_the_mean) return expect_kept_mean(step, process, number, result);
  if (result.law != Law::none) expect_sum(step, process, number, result);
}

/// Is empty if an input has another length than the result.
std::vector<double> Oracle::exact_result(const Step& step, const std::set<int>& members, const Result& result) {
  std::vector<double> sum(result.values.size());
  double total = 0;
  for (const int member : members) {
    const Input& input = step.inputs.at(member);
    const std::span<const float> values = input.in_model.empty() ? input.values : input.in_model;
    if (values.size() != sum.size()) return {};
    total += input.weight;
    for (std::size_t i = 0; i < sum.size(); ++i) sum[i] += input.weight * values[i];
  }
  for (double& each : sum) each /= result.law == Law::mean ? total : 1;
  return sum;
}

/// A member may die before it tells its rank. So any processes that have begun the step may be its members.
bool Oracle::find_members(Step& step, const Result& result) {
  const auto is_among = [&](const auto& committer) { return step.members.contains(committer.second); };
  if (std::ssize(step.members) == step.size) {
    return std::ranges::all_of(step.committers, is_among) &&
           std::ranges::equal(exact_result(step, step.members, result), result.values, is_near);
  }
  const int last = step.members.empty() ? -1 : *step.members.rbegin();
  for (auto next = step.inputs.upper_bound(last); next != step.inputs.end(); ++next) {
    step.members.insert(next->first);
    if (find_members(step, result)) return true;
    step.members.erase(next->first);
  }
  return false;
}

void Oracle::expect_sum(Step& step, int process, std::uint64_t number, const Result& result) {
  if (!step.members.contains(process)) step.members.clear();  // Two newcomers may have the same input.
  // A member that has been left out changes its model, and with it the input that the oracle knows.
  if (step.members.contains(process) && std::ranges::equal(step.right, result.values, is_near)) return;
  expect(find_members(step, result), "the result of p", process, " in step ", number, " is not the plain ",
         result.law == Law::sum ? "sum" : "mean", " of ", step.size, " members");
  step.right = exact_result(step, step.members, result);
}

void Oracle::expect_kept_mean(Step& step, int process, std::uint64_t number, const Result& result) {
  const std::vector<float>& input = step.inputs.at(process).values;
  expect(step.size == 1 || input != result.values, "p", process, " has mixed with nobody in step ", number);
  step.drift.resize(input.size());
  for (std::size_t i = 0; i < input.size(); ++i) step.drift[i] += double{result.values[i]} - input[i];
  if (std::ssize(step.committers) < step.size) return;
  expect(std::ranges::all_of(step.drift, [](double each) { return std::abs(each) <= 10 * kRounding; }),
         "gossip has moved the members' mean in step ", number);
}

}  // namespace gossamer::faults
