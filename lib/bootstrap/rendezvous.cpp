#include "lib/bootstrap/rendezvous.hpp"

#include "lib/bootstrap/some_ranks.hpp"

namespace gossamer {

std::string Rendezvous::place() const {
  return sentence(address, ":", join(ports, ","));
}

void Rendezvous::expect_wanted() const {
  if (is_called_off && is_called_off()) fail(Status::timeout, "the rendezvous at ", place(), " was called off");
}

void Rendezvous::fail_for_late(const std::vector<int>& ranks, const char* what, int exchange) const {
  fail(Status::timeout, some_of(ranks, size), " did not ", what, " exchange ", exchange, " of the bootstrap within ",
       timeout_seconds, " s");
}

}  // namespace gossamer
