#include "lib/gossip/outer_optimiser.hpp"

#include <algorithm>
#include <array>

namespace gossamer {
namespace {

constexpr double kHighestRate = 100;

constexpr std::array kSlowMoKeys = {
    Key{"alpha", "1", "rate of the outer step, in (0, 100]"},
    Key{"beta", "0.5", "the slow momentum, 0 to 0.9999. Take less on few ranks"},
};
constexpr std::array kBmufKeys = {
    Key{"zeta", "1", "rate of a block, in (0, 100]"},
    Key{"eta", "auto", "block momentum, 0 to 0.9999; auto: 1 - 1/n"},
    Key{"nesterov", "off", "whether the momentum is Nesterov's: on or off"},
};
constexpr std::array kNesterovKeys = {
    Key{"rate", "0.7", "rate of the outer step, in (0, 100]"},
    Key{"momentum", "0.9", "momentum of the outer steps, 0 to 0.9999"},
};

constexpr std::array kIsoKeys = {
    Key{"rate", "1.2", "rate of the outer step, in (0, 100]"},
    Key{"momentum", "0.65", "momentum of the outer steps, 0 to 0.9999"},
};
constexpr std::array kAdaptiveKeys = {
    Key{"rate", "1.2", "rate of the outer step at a gain of 1, in (0, 100]"},
    Key{"momentum", "0.65", "largest momentum of the outer steps, 0 to 0.9999"},
    Key{"blend", "on", "whether steps begin near a plain mean, and orthogonalise narrow matrices less: on or off"},
};

double momentum(const Options& options, std::string_view key) {
  return options.real(key, 0, 0.9999);
}

OuterRule none(const Options&, int) {
  return {};
}

/// Wang, Tantia, Ballas, Rabbat, "SlowMo: improving communication-efficient distributed SGD with slow momentum", ICLR
/// 2020.
OuterRule slowmo(const Options& options, int) {
  return {options.real_above("alpha", 0, kHighestRate), momentum(options, "beta"), false};
}

/// Chen, Huo, "Scalable training of deep learning machines by incremental block training with intra-block parallel
/// optimization and blockwise model-update filtering", ICASSP 2016: D <- eta·D + zeta·G. Their D is zeta·u here.
OuterRule bmuf(const Options& options, int ranks) {
  const double eta = options.text("eta") == "auto" ? std::min(1 - 1.0 / ranks, 0.9999) : momentum(options, "eta");
  return {options.real_above("zeta", 0, kHighestRate), eta, options.flag("nesterov")};
}

/// Douillard et al., "DiLoCo: distributed low-communication training of language models", 2023.
OuterRule nesterov(const Options& options, int) {
  return {options.real_above("rate", 0, kHighestRate), momentum(options, "momentum"), true};
}

/// IsoLoCo, arXiv 2607.03011.
OuterRule iso(const Options& options, int ranks) {
  OuterRule rule = nesterov(options, ranks);
  rule.is_isotropic = true;
  return rule;
}

OuterRule adaptive(const Options& options, int ranks) {
  OuterRule rule = iso(options, ranks);
  rule.is_adaptive = true;
  rule.blends = options.flag("blend");
  return rule;
}

constexpr std::array kOuters = {
    OuterEntry{"none", "no outer optimiser: the exchange's result is the model", {}, none},
    OuterEntry{"slowmo", "slow momentum over exchanges (SlowMo)", kSlowMoKeys, slowmo},
    OuterEntry{"bmuf", "block momentum, by the number of ranks (BMUF)", kBmufKeys, bmuf},
    OuterEntry{"nesterov", "Nesterov's momentum over exchanges (DiLoCo)", kNesterovKeys, nesterov},
    OuterEntry{"iso", "Nesterov's momentum on the orthogonalised delta of each matrix (IsoLoCo)", kIsoKeys, iso},
    OuterEntry{"adaptive", "iso with an adaptive step size for each array", kAdaptiveKeys, adaptive},
};

}  // namespace

std::span<const OuterEntry> outer_optimisers() noexcept {
  return kOuters;
}

const OuterEntry& find_outer(std::string_view name) {
  const auto entry = std::ranges::find(kOuters, name, &OuterEntry::name);
  if (entry != kOuters.end()) return *entry;
  std::array<std::string_view, kOuters.size()> known;
  std::ranges::transform(kOuters, known.begin(), &OuterEntry::name);
  refuse_unknown("outer optimiser", name, known);
}

std::optional<OuterRule> outer_rule(std::string_view text, int ranks) {
  const Spec spec = Spec::parse(text);
  const OuterEntry& entry = find_outer(spec.name);
  const OuterRule rule = entry.rule(Options("outer " + spec.name, spec, entry.keys), ranks);
  if (entry.rule == none) return std::nullopt;
  return rule;
}

}  // namespace gossamer
