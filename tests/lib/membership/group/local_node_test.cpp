// What a node knows of nodes that take no part any more.
#include <doctest/doctest.h>

#include "lib/membership/group/local_node.hpp"
#include "tests/fuzz/processes.hpp"

namespace gossamer::group::local_node_test {

TEST_CASE("a proof of death counts even if the dead node is not in the view") {
  ControlLinks links(test::fuzz::identity_of(1), test::fuzz::listen_on_loopback(), "", 60);
  LocalNode node(links);
  node.serve({{2, Reach::dead}, {3, Reach::lost}});
  CHECK(node.absence_of(2) == Absence::died);
  CHECK(node.absence_of(3) == Absence::silent);
}

}  // namespace gossamer::group::local_node_test
