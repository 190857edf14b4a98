#pragma once

#include <string>

namespace gossamer::tools {

/// The options of `gossamer advise`.
struct AdviseOptions {
  std::string model;        ///< "resnet50", or a number of weights
  double step_seconds = 0;  ///< that a rank computes for a step; 0: not known
  int ranks = 0;            ///< number of processes to start, or to suppose under `link`; 0: as the environment says
  int hosts = 0;            ///< to suppose, over which the ranks are spread in blocks; 0: one for each rank
  double link = 0;          ///< GB/s of each host's link to suppose; 0: links are measured
  double latency_us = 50;   ///< of these links
  /// GB/s at which a rank's processor sends messages, while it receives as many. 0: messages cost it nothing.
  double transport_speed = 0;
  bool json = false;
};

/// `gossamer advise`, to stdout. Returns the exit code.
int run_advise(const AdviseOptions& options);

}  // namespace gossamer::tools
