#pragma once

#include <string>
#include <vector>

#include "replica.hpp"
#include "simulation.hpp"

namespace surrogate {

struct Settings {
  MeltSettings melt;
  double start_kelvin = 1000;
  double end_kelvin = 2000;

  int steps_per_snapshot = 25;
  int snapshots_per_epoch = 4;  ///< to train on; one more is held out
  int replay_snapshots = 24;
  int pool_atoms = 0;  ///< Each rank keeps so many atoms of all ranks and epochs. With 0 there is no pool.
  int held_out_snapshots = 10;
  double radial_cutoff = 6.0;   ///< Å
  double angular_cutoff = 4.5;  ///< Å

  TrainingSettings training;
  std::vector<int> hidden = {512, 448, 64};
  std::vector<std::string> codecs = {"identity", "bf16", "topk:ratio=0.01", "powersgd:rank=4"};
  std::string config;  ///< of the communicator
  std::string outer;   ///< keys for outer steps, which go before those of `config`

  std::string output = "lammps_surrogate";
  std::string checkpoint;
  int checkpoint_epoch = 0;  ///< 0: half of the epochs
  std::string restart;
  std::string record;

  /// The settings that a restarted run must share with the run that it continues, as `key=value key=value …`.
  [[nodiscard]] std::string fingerprint(int ranks) const;
};

/// Reads the command line. Returns false if it asks for help, which is printed if `print` is true. Throws UsageError,
/// naming the wrong option.
bool parse(int argc, char** argv, bool print, Settings& settings);

}  // namespace surrogate
