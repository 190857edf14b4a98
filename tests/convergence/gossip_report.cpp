#include "tests/convergence/gossip_report.hpp"

#include <cstdio>

#include "base/number.hpp"
#include "base/sentence.hpp"
#include "tests/convergence/statistics.hpp"
#include "tools/table.hpp"

namespace gossamer::convergence {
namespace {

std::string label(const GossipMethod& method) {
  return sentence(method.mixing, ", ", method.topology, ", ", method.codec);
}

/// The accuracy of a dense all-reduce that sends as many bytes, and the number of its steps.
std::string same_bytes(const GossipResult& result) {
  if (result.steps == 0) return "-";
  char text[48];
  std::snprintf(text, sizeof text, "%.2f (%d)", result.same_bytes, result.steps);
  return text;
}

/// For docs/measurements.md.
void print_markdown(const std::vector<GossipResult>& results) {
  std::vector<tools::Cells> table = {{"method", "codec", "fewer bytes", "accuracy (%), mean of the models",
                                      "worst rank's model", "mean, ranks with one or two digits each"}};
  for (const GossipResult& r : results) {
    const GossipMethod& m = *r.method;
    const std::string topology = m.topology == "ring" ? "" : sentence(" topology=", m.topology);
    table.push_back({sentence(m.mixing, topology), sentence('`', m.codec, '`'), r.ratio == 0 ? "-" : fixed(r.ratio, 1),
                     fixed(r.averages.mean, 1), fixed(r.averages.worst, 1), fixed(r.of_sorted.mean, 1)});
  }
  tools::print_markdown(table, 2);
}

void print_text(const GossipResult& r) {
  std::printf("%-44s %7.0f %6.1f %7.2f %5.2f %7.2f %6.2f %13s %7.2f %7.2f %6.1f\n", label(*r.method).c_str(),
              r.averages.bytes / 1e3, r.ratio, r.averages.mean, r.averages.mean_spread, r.averages.worst,
              r.averages.disagreement, same_bytes(r).c_str(), r.of_sorted.mean, r.of_sorted.worst,
              r.of_sorted.disagreement);
}

}  // namespace

Averages averages(const GossipOutcome& outcome, std::size_t checkpoint) {
  std::vector<double> means;
  Averages all;
  const auto share = 1 / static_cast<double>(outcome.size());
  for (const auto& seed : outcome) {
    const Checkpoint& here = seed.at(checkpoint);
    means.push_back(here.mean);
    all.bytes += share * here.bytes;
    all.worst += share * here.worst;
    all.disagreement += share * here.disagreement;
  }
  all.mean = mean(means);
  all.mean_spread = spread(means);
  return all;
}

Averages averages(const GossipOutcome& outcome) {
  return averages(outcome, outcome.front().size() - 1);
}

void print(const std::vector<GossipResult>& results, bool markdown) {
  if (markdown) return print_markdown(results);
  std::printf("%-44s %7s %6s %7s %5s %7s %6s %13s %7s %7s %6s\n", "mixing, topology, codec", "kB sent", "ratio", "mean",
              "+-", "worst", "apart", "dense, steps", "sorted", "worst", "apart");
  for (const GossipResult& result : results) print_text(result);
}

std::vector<std::string> judge(const std::vector<GossipResult>& results) {
  std::vector<std::string> complaints;
  const GossipResult& dense = results.front();
  for (const GossipResult& r : results) {
    const auto loses = [&](const char* what, double loss, double allowed) {
      if (loss <= allowed) return;
      complaints.push_back(sentence(label(*r.method), ": ", what, " loses ", loss, " points; it may lose ", allowed,
                                    ": ", r.method->reason));
    };
    const Margins& margins = r.method->margins;
    loses("the mean of the models", dense.averages.mean - r.averages.mean, margins.mean);
    loses("the worst rank's model", dense.averages.mean - r.averages.worst, margins.worst);
    loses("the mean of the models, of sorted images,", dense.of_sorted.mean - r.of_sorted.mean, margins.sorted);
    const double lead = r.averages.mean - r.same_bytes;
    if (lead >= margins.lead) continue;
    complaints.push_back(sentence(label(*r.method), " is ", lead,
                                  " points ahead of a dense all-reduce of as many bytes", "; expected at least ",
                                  margins.lead));
  }
  return complaints;
}

}  // namespace gossamer::convergence
