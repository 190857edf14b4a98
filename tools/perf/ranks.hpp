#pragma once

#include <functional>
#include <string>

#include <gossamer/gossamer.h>

namespace gossamer::tools {

/// The most ranks that the command itself starts.
constexpr int kMostLocalRanks = 512;

/// The main function of a rank. It owns the communicator, returns an exit code, and may throw Error.
using RankMain = std::function<int(goss_comm*)>;
/// What a rank does before it makes the communicator. `place`: its number among the ranks of its host.
using BeforeRank = std::function<void(int place)>;

/// Runs ranks as threads of this process. Returns the first exit code that is not 0.
int run_threads(int ranks, const std::string& config, const RankMain& rank_main, const BeforeRank& before = {});
/// Runs ranks as child processes, which find each other through their parent. The caller must not
/// have started threads yet. Returns the first exit code that is not 0; a rank that a signal ended counts as 128 +
/// signal.
int run_children(int ranks, const std::string& config, const RankMain& rank_main, const BeforeRank& before = {});
/// Runs this process as one rank of those that the environment names, or as the only rank if it names none.
int run_from_environment(const std::string& config, const RankMain& rank_main, const BeforeRank& before = {});

/// Whether the environment gives this process a rank.
bool has_launcher();
/// The ranks of this host, as the launcher says. It is 1 if no known launcher says so.
int ranks_on_this_host();
/// This rank's number among the ranks of its host, as the launcher says. It is 0 if no known launcher says so.
int place_on_host();
/// Fills in MASTER_ADDR and MASTER_PORT for ranks that one launcher started on this host, unless they are set,
/// or the ranks can meet through their launcher.
void default_rendezvous();

}  // namespace gossamer::tools
