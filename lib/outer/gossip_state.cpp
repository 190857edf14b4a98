#include "lib/outer/gossip_state.hpp"

#include "base/error.hpp"

namespace gossamer {

void GossipState::add(CommonModel& common) {
  constexpr Memory::Kind kCommon = Memory::Kind::common;
  model = &common.state();
  const std::size_t width = size_of(common.precision());
  memory.push_back({"model", kCommon, model->weights, width, {0, common.count()}});
  if (common.rule()) memory.push_back({"momentum", kCommon, model->momentum, width, {0, common.count()}});
  std::size_t number = 0;
  for (Gains::Fragment& fragment : model->gains.fragments()) {
    const MutableBytes history = std::as_writable_bytes(std::span(&fragment.history, 1));
    memory.push_back({sentence("history.", number), kCommon, history, sizeof(double)});
    memory.push_back({sentence("gains.", number++), kCommon, std::as_writable_bytes(std::span(fragment.gains))});
  }
}

void GossipState::add(std::vector<Memory> of_method, ElementRange elements) {
  for (Memory& each : of_method) {
    each.name.insert(0, "method.");
    if (each.kind == Memory::Kind::elements || each.kind == Memory::Kind::warm_start) each.elements = elements;
    memory.push_back(std::move(each));
  }
}

void GossipState::add_warm_starts(const std::string& prefix, std::span<const std::span<float>> arrays) {
  for (std::size_t i = 0; i < arrays.size(); ++i)
    memory.push_back({sentence(prefix, ".", i), Memory::Kind::warm_start, std::as_writable_bytes(arrays[i])});
}

}  // namespace gossamer
