#pragma once

#include <map>

#include "net/contact.hpp"
#include "net/rank_handshakes.hpp"

namespace gossamer {

struct ControlSetup {
  int rank;
  const Contact& self;
  std::map<int, Contact> contacts;  ///< These are the neighbours and the spares.
  std::span<const int> spares;
  std::span<const char> same_host;
  double timeout_seconds;
  std::function<void()> work;    ///< It is called on each turn, and may throw.
  std::vector<int> descriptors;  ///< A turn begins when one of them is readable.
  Secret secret;
};

/// Connects to the ranks below this one, and to those above that cannot connect. Hands each connection to `take` at
/// once. It blocks and throws as FailureDetector::connect() says.
void make_control_connections(Acceptor& acceptor, const ControlSetup& setup,
                              const std::function<void(int rank, FrameStream stream, bool is_spare)>& take);

}  // namespace gossamer
