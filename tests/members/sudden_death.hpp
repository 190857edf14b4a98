#pragma once

#include <string>

namespace gossamer::test {

/// From now on the process counts what the library does on sockets, and is killed just before the deed that `plan`
/// names, as "promise:1" or "sum:3". An empty plan: never. Deeds: see sudden_death.cpp.
void plan_death(const std::string& plan);

/// From now on all TCP connections of the process go to the proxy at this port of the loopback device. The last two
/// bytes of the address tell the proxy the wanted port. 0: no proxy.
void redirect_to(int proxy_port);

}  // namespace gossamer::test
