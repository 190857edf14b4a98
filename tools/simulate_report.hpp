#pragma once

#include "tools/simulate/experiment.hpp"

/// What `gossamer simulate` prints.
namespace gossamer::tools {

void print_simulation(const simulation::Experiment& experiment, const simulation::Outcome& outcome);
void print_simulation_json(const simulation::Experiment& experiment, const simulation::Outcome& outcome);

}  // namespace gossamer::tools
