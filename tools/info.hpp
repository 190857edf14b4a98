#pragma once

#include <string>

namespace gossamer::tools {

/// The options of `gossamer info`.
struct InfoOptions {
  std::string name;  ///< of a codec, a key or the like, or of a list of them; empty: this machine
  bool all = false;  ///< also on a terminal, all names with their keys
  bool json = false;
  std::string topology;  ///< makes a communicator with this topology and describes it; empty: describes this build
  std::string config;    ///< further key=value words for that communicator
  int ranks = 0;         ///< number of processes to start; 0: ranks are as the environment says
  int inproc = 0;        ///< number of threads to start as ranks; 0: ranks are processes
};

/// `gossamer info`, to stdout. Returns the exit code.
int run_info(const InfoOptions& options);

}  // namespace gossamer::tools
