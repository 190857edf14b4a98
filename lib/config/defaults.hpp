#pragma once

#include <map>
#include <string>

/// The defaults that depend on what a communicator is for: gradients, outer steps or gossip. All languages and adapters
/// take them from here. docs/configuration.md has the table.
namespace gossamer {

using KeyValues = std::map<std::string, std::string>;

struct Defaults {
  KeyValues values;  ///< For keys that the user has not named. Any other key has the default of config_keys().
  /// The codec of the mixes of tensors that name no codec. Their sums stay exact. If it is empty, codec= serves both.
  std::string mix_codec;
  /// The graph of goss_mix. If it is empty, goss_mix follows topology=, as all-reduces and goss_push do.
  std::string mix_graph;
  bool mixes = false;  ///< The keys say that the program will call goss_mix.
};

/// `named` has the keys that the text or the environment names. Their values need not be valid.
[[nodiscard]] Defaults defaults_for(const KeyValues& named);

}  // namespace gossamer
