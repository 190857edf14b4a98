#pragma once

#include <deque>
#include <memory>
#include <vector>

#include "lib/engine/call.hpp"
#include "lib/team/connections.hpp"
#include "tools/perf/rival.hpp"
#include "tools/perf/session.hpp"
#include "topology/topology.hpp"

namespace gossamer::tools {

/// Shows how long the links alone need for a round of gossip: sends the caller's bytes in one message to each
/// out-neighbour, and receives one from each in-neighbour. Uses the same transport through connections of its own.
/// Messages are not split, copied or added up.
class PlainMessages final : public Rival {
 public:
  /// Collective.
  PlainMessages(Session& session, const PerfOptions& options);
  PlainMessages(const PlainMessages&) = delete;
  PlainMessages& operator=(const PlainMessages&) = delete;

  void call(std::byte* data, CaseTensors& tensors, goss_dtype dtype) override;
  [[nodiscard]] std::string name() const override { return "one plain message to and from each neighbour"; }

 private:
  Task exchange(Call& call, const Neighbourhood& around, Bytes data);

  const Topology& topology_;
  int rank_;
  std::uint64_t rounds_ = 0;
  // By in-neighbour. Declared before the connections, which write into these buffers until it ends.
  std::vector<std::vector<std::byte>> arrived_;
  MessageMemory memory_;
  Connections connections_;
  std::unique_ptr<Engine> engine_;
  std::unique_ptr<Call> call_;
  std::deque<Flight> flights_;
};

}  // namespace gossamer::tools
