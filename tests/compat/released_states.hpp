#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "tests/support/library_cases.hpp"

/// Saved states of released versions, and the results that must follow. Each version that has changed the format has a
/// folder, named by its commit: cases.txt says what was called, states.bin has the bytes.
namespace gossamer::test {

/// One tensor on several ranks: three calls, then its states were saved, then two calls more.
struct ReleasedCase {
  std::string call;  ///< allreduce, reduce-scatter, allgather, mix or push
  int ranks = 2;
  int hosts = 1;
  std::string tensor = "w";
  Dims dims = {16, 20};
  std::string codec{};
  std::string config{};
  bool has_results = true;  ///< false where they depend on time
  bool is_float64 = false;  ///< for mix only

  std::vector<std::vector<std::byte>> states{};  ///< by rank
  std::vector<std::vector<float>> results{};     ///< of the last two calls, by rank; a few elements of each

  [[nodiscard]] std::string text() const { return sentence(call, " on ", ranks, " ranks, codec ", codec, " ", config); }
};

/// What the writer saves: every codec of the registry, every gossip method and outer optimiser.
std::vector<ReleasedCase> cases_to_release();

std::vector<ReleasedCase> read_released(const std::filesystem::path& folder);
void write_released(const std::filesystem::path& folder, const std::vector<ReleasedCase>& cases);

/// Loads the states and returns the results of the two calls after them, as in `results`. Without states makes the
/// first calls and saves them, too. `more`: configuration.
std::vector<std::vector<float>> run_released(ReleasedCase& each, const std::string& more = "");
/// One rank's part of run_released(). If the rank `writes`, `states` must have a place for each rank.
std::vector<float> run_released_rank(ReleasedCase& each, goss_comm* comm, bool writes);

/// The states that the ranks save right after they have loaded those of the case.
std::vector<std::vector<std::byte>> saved_again(const ReleasedCase& each);

}  // namespace gossamer::test
