#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "tools/simulate/dry_run.hpp"
#include "tools/simulate/experiment.hpp"
#include "tools/simulate/world.hpp"

namespace gossamer::simulation {

/// One rank's tensor of a subject, and its calls.
class SubjectCalls {
 public:
  /// Collective. All arguments must outlive this object.
  SubjectCalls(Rank& rank, goss_comm& comm, const Subject& subject, bool mixes);

  /// Gives the rank new values, which takes no virtual time.
  void prepare();
  /// Collective and blocking.
  void call();
  /// Empty in a dry run.
  [[nodiscard]] Bytes values() const noexcept { return std::as_bytes(std::span(values_)); }

 private:
  struct DestroyTensor {
    void operator()(goss_tensor* tensor) const noexcept { goss_tensor_destroy(tensor); }
  };

  Rank& rank_;
  const Subject& subject_;
  bool mixes_;
  std::size_t sharers_;  // So many ranks sum in shared memory, and share the codec's work.
  std::vector<float> values_;
  std::unique_ptr<goss_tensor, DestroyTensor> tensor_;  // In a dry run it is empty, and only compares the ranks' calls.
  std::unique_ptr<DryRun> dry_run_;
  std::uint64_t calls_ = 0;
  double last_received_bytes_ = 0;
};

}  // namespace gossamer::simulation
