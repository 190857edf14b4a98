#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <vector>

#include "report.hpp"
#include "sample_pool.hpp"
#include "settings.hpp"

namespace surrogate {

/// The simulated melt, the data that it yields, and the models that learn from these data, one for every codec.
class Experiment {
 public:
  /// Collective. Starts a new run, or continues from the checkpoint settings.restart.
  Experiment(MPI_Comm comm, const Settings& settings);
  /// Runs the remaining epochs, saves the checkpoint, and prints the results on rank 0.
  void run();

 private:
  void restore();
  void introduce() const;
  void simulate(int epoch);
  void take_snapshots();
  Samples samples_to_train_on();
  EpochRecord train(int epoch);
  CodecRecord train(int epoch, Replica& replica, const Samples& pool, const Samples& held_out);
  void close_epoch(int epoch);
  void finish();
  void archive(Archive& archive);
  [[nodiscard]] double thermostat(int epoch) const;
  [[nodiscard]] std::string rank_file(const std::string& base) const;

  Settings settings_;
  MPI_Comm mpi_;
  Descriptors descriptors_;
  Ranks ranks_;
  std::unique_ptr<Simulation> simulation_;
  std::vector<std::unique_ptr<Replica>> replicas_;
  Report report_;

  // The first epoch's samples determine the normaliser. Samples are raw until then, and normalised from then on.
  Normaliser normaliser_;
  bool normalised_ = false;
  std::deque<Samples> replay_, held_out_;
  std::optional<SamplePool> pool_;
  std::vector<std::byte> pool_state_;  // A checkpoint has these bytes.
  std::vector<EpochRecord> history_;
};

}  // namespace surrogate
