#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace gossamer::tools {

/// The options of `gossamer simulate`.
struct SimulateOptions {
  /// Each rank takes up to six of the 65,530 mappings that Linux allows a process by default.
  static constexpr int kMostRanks = 8192;

  int ranks = 64;
  int hosts = 0;  ///< 0: one for each rank.
  int racks = 0;  ///< 0: none.
  double latency_us = 2;
  double bandwidth = 12.5;  ///< In GB/s.
  double uplink = 0;        ///< In GB/s.
  /// GB/s at which a rank's processor sends messages, while it receives as many. 0: messages cost it nothing.
  double transport_speed = 0;

  std::string op = "allreduce";
  std::string topology;  ///< Empty: the library's default.
  std::string config;
  std::vector<std::uint64_t> bytes;       ///< Empty: 8 B and 1 MiB.
  std::vector<std::string> codecs;        ///< Empty: the configuration's codec.
  std::vector<std::string> codec_speeds;  ///< None, one for all codecs, or one for each codec.

  int iterations = 1;
  int warmup = 1;
  std::string values = "auto";
  std::uint64_t memory_bytes = 0;  ///< 0: half of the machine's memory.
  bool json = false;
};

/// `gossamer simulate`, to stdout. Returns the exit code.
int run_simulate(const SimulateOptions& options);

}  // namespace gossamer::tools
