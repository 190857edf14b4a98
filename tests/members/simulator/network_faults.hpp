#pragma once

#include <functional>
#include <string>

#include "tests/members/simulator/network.hpp"
#include "tests/members/simulator/plan.hpp"

namespace gossamer::faults {

/// A fault that has begun.
struct Damage {
  std::string words{};           ///< They are empty if the fault has found nothing to harm.
  std::function<void()> mend{};  ///< It is empty if nothing is left to mend.
};

/// Begins a fault of the kinds from Fault::Kind::split on.
Damage damage_network(Network& network, const Fault& fault);

}  // namespace gossamer::faults
