#pragma once

#include <cstdlib>
#include <stdexcept>
#include <string>
#include <vector>

#include "tests/failure/checks.hpp"
#include "tests/support/paths.hpp"

/// Ranks on the hosts of scripts/labs/netlab.sh. tests/failure/netlab_failure.sh makes them, and has their name in
/// GOSSAMER_LAB.
namespace gossamer::failure {

inline std::string lab() {
  const char* name = std::getenv("GOSSAMER_LAB");
  return name == nullptr ? "" : name;
}
inline std::string address_of(int host) {
  return sentence(GOSSAMER_LAB_SUBNET ".", host + 1);
}
inline std::string name_of_host(int host) {
  return sentence("gosslab-", lab(), "-h", host);
}

/// Runs a command in the network namespace `name`.
inline void in_lab(const std::string& name, const std::string& command) {
  const std::string line = "ip netns exec " + name + " " + command;
  if (std::system(line.c_str()) != 0) throw std::runtime_error(sentence("'", line, "' failed"));
}

/// Starts a rank on a host. `words`: in front of the worker's command line.
inline void start_on(Fleet& fleet, int rank, int host, const std::vector<std::string>& words = {}) {
  std::vector<std::string> before = {test::source_path("scripts/labs/netlab.sh"), "-l", lab(), "enter-pmi", "--"};
  before.insert(before.end(), words.begin(), words.end());
  fleet.start(rank, address_of(0), before, {{"PMI_RANK", std::to_string(host)}});
}

inline void start_one_on_each(Fleet& fleet) {
  fleet.board().plan.gather = fleet.size();
  for (int rank = 0; rank < fleet.size(); ++rank) start_on(fleet, rank, rank);
}

}  // namespace gossamer::failure
