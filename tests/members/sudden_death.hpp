#pragma once

#include <string>

namespace gossamer::test {

/// From now on the process counts what the library does on sockets, and is killed just before the deed that `plan`
/// names, as "promise:1" or "sum:3". An empty plan: never. Deeds: see sudden_death.cpp.
void plan_death(const std::string& plan);

}  // namespace gossamer::test
