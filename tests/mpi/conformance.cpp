// This file needs no MPI, so it is compiled once for all MPIs.
#define DOCTEST_CONFIG_DISABLE  // The cases throw, and need no test runner.
#include "tests/mpi/conformance.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <cstdlib>
#include <exception>
#include <memory>
#include <vector>

#include "tests/transport/transport_conformance.hpp"
#include "transport/mpi/carrier.hpp"

namespace gossamer::test {
namespace {

/// A file of zeros is an empty board. The board stays mapped until the process ends.
SharedBoard& map_board(const goss_bootstrap& ranks) {
  using Name = std::array<char, 32>;
  Name name{"/tmp/gossamer-board-XXXXXX"};
  int file = ranks.rank == 0 ? ::mkstemp(name.data()) : -1;
  expect(ranks.rank != 0 || ::ftruncate(file, sizeof(SharedBoard)) == 0, "no file for the board");
  std::vector<Name> names(static_cast<std::size_t>(ranks.size));
  ranks.allgather(ranks.context, &name, names.data(), sizeof name);
  if (ranks.rank != 0) file = ::open(names.front().data(), O_RDWR);
  void* const memory = ::mmap(nullptr, sizeof(SharedBoard), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  expect(memory != MAP_FAILED, "the board cannot be mapped");
  ::close(file);
  ranks.allgather(ranks.context, &name, names.data(), sizeof name);
  if (ranks.rank == 0) ::unlink(name.data());
  return *static_cast<SharedBoard*>(memory);
}

}  // namespace
}  // namespace gossamer::test

int run_conformance(const goss_bootstrap* ranks, const goss_messages* messages) {
  using namespace gossamer;
  int cases = 0;
  for (const test::ConformanceCase& conformance : test::conformance_cases()) {
    if (conformance.ranks != ranks->size) continue;
    try {
      const std::shared_ptr<Carrier> carrier = mpi_carrier(*messages, ranks->rank, test::World::kPatienceSeconds, "");
      test::World world(ranks->rank, ranks->size, test::map_board(*ranks));
      world.open(*carrier);
      conformance.run(world);
    } catch (const std::exception& error) {
      std::fprintf(stderr, "%s\n", sentence("rank ", ranks->rank, ", ", conformance.name, ": ", error.what()).c_str());
      return -1;
    }
    ++cases;
  }
  return cases;
}
