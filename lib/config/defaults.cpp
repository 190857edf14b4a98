#include "lib/config/defaults.hpp"

#include <algorithm>
#include <variant>

#include "base/quantity.hpp"
#include "topology/topology.hpp"

namespace gossamer {
namespace {

constexpr const char* kChangingGraph = "one-peer-exponential";
constexpr const char* kFixedGraph = "hypercube:chords=on";

bool is_one_of(std::string_view word, std::initializer_list<std::string_view> words) noexcept {
  return std::ranges::find(words, word) != words.end();
}

/// Chooses the defaults for one configuration.
class DefaultsChoice {
 public:
  explicit DefaultsChoice(const KeyValues& named) : named_(named) {}

  Defaults choose() {
    if (takes_outer_steps()) {
      add_outer_steps();
    } else if (name("mixing") != "mean") {
      speaks_of_gossip() ? add_gossip() : add_gradients();
    }
    result_.mixes |= name("mixing") == "mean";
    return std::move(result_);
  }

 private:
  /// The name in a key's spec. It is empty if the key has no value yet.
  [[nodiscard]] std::string name(const std::string& key) const {
    const KeyValues& values = result_.values.contains(key) ? result_.values : named_;
    const auto found = values.find(key);
    return found == values.end() ? "" : found->second.substr(0, found->second.find(':'));
  }
  [[nodiscard]] bool exceeds(const std::string& key, double number) const {
    return parse_quantity(name(key), Quantity::count).value_or(0) > number;
  }
  void add(const std::string& key, const char* value) {
    if (name(key).empty()) result_.values[key] = value;
  }
  /// Whether topology= names a graph that only gossip can follow.
  [[nodiscard]] bool names_gossip_graph() const {
    return std::ranges::any_of(topologies(), [this](const TopologyEntry& each) {
      return each.name == name("topology") && std::holds_alternative<TopologyEntry::MakeGraph>(each.make);
    });
  }
  [[nodiscard]] bool names_neighbours() const {
    return !name("topology").empty() || !name("weights").empty() || name("on_failure") == "continue";
  }

  [[nodiscard]] bool takes_outer_steps() const {
    if (name("purpose") == "gossip" || !is_one_of(name("mixing"), {"", "mean"})) return false;
    if (name("purpose") == "outer") return name("mixing") == "mean" || !names_gossip_graph();
    return exceeds("every", 1) && (name("mixing") == "mean" || !names_neighbours());
  }
  [[nodiscard]] bool speaks_of_rounds() const {
    return !is_one_of(name("purpose"), {"", "auto"}) || exceeds("every", 1) || exceeds("late", 0) ||
           !is_one_of(name("outer"), {"", "none"});
  }
  [[nodiscard]] bool speaks_of_gossip() const {
    return speaks_of_rounds() || names_neighbours() || !name("mixing").empty();
  }

  void add_outer_steps() {
    add("mixing", "mean");
    add("every", "30");
    add("outer", "adaptive");
    if (name("codec").empty()) result_.mix_codec = "int4";
  }

  void add_gossip() {
    result_.mixes = speaks_of_rounds() || named_.contains("mixing");
    // No method compresses late rounds. The codec may then be meant for other tensors.
    const bool compresses =
        !is_one_of(name("codec"), {"", "identity"}) && (!exceeds("late", 0) || name("purpose") == "gossip");
    const std::string method = name("mixing").empty() ? compresses ? "choco" : "average" : name("mixing");
    // A directed graph needs all its ranks, and most methods with a memory need a graph that stays.
    const bool may_change =
        is_one_of(method, {"average", "push-sum"}) && name("on_failure") != "continue" && name("weights").empty();
    const bool may_push = method == "average" && name("purpose") != "gossip" && name("on_failure") != "shrink";
    if (may_change && may_push && name("topology").empty()) {
      result_.mix_graph = kChangingGraph;
    } else {
      const bool only_mixes_follow = name("topology").empty() && name("purpose") != "gossip" && !may_change &&
                                     is_one_of(name("on_failure"), {"", "fail"}) &&
                                     !is_one_of(method, {"average", "pairwise", "moshpit", "mean"});
      if (only_mixes_follow) {
        result_.mix_graph = kFixedGraph;
        result_.mixes = true;
      } else {
        add("topology", method == "moshpit" ? "matching" : may_change ? kChangingGraph : kFixedGraph);
      }
      // Momentum diverges under weights with a negative eigenvalue. These graphs bring weights without one.
      const bool has_own_weights =
          is_one_of(name("topology"), {kChangingGraph, "base", "moshpit", "matching", "equitopo", "complete", "file"});
      if (!has_own_weights && !is_one_of(method, {"pairwise", "moshpit"})) add("weights", "lazy");
    }
    if (name("mixing").empty() && compresses) result_.values["mixing"] = method;
  }

  /// The program may yet call goss_mix, which then connects its graph. Members and shortcuts=off keep to the ring.
  void add_gradients() {
    if (name("on_failure") == "shrink" || name("shortcuts") == "off") return add("weights", "lazy");
    result_.mix_graph = kChangingGraph;
  }

  const KeyValues& named_;
  Defaults result_;
};

}  // namespace

Defaults defaults_for(const KeyValues& named) {
  return DefaultsChoice(named).choose();
}

}  // namespace gossamer
