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
  Name name{"gossamer-board-XXXXXX"};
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

/// MPI counts in int. The sender's pages are zeros but for a few marks, and so take hardly any memory.
void carries_more_than_2_gib(World& world) {
  constexpr std::size_t kBytes = (std::size_t{1} << 31) + 12345;
  constexpr std::size_t kStride = kBytes / 100;
  void* const memory = ::mmap(nullptr, kBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  expect(memory != MAP_FAILED, "no memory for the message");
  const MutableBytes buffer(static_cast<std::byte*>(memory), kBytes);
  const auto mark_at = [](std::size_t place) { return static_cast<std::byte>(1 + place / kStride); };
  Transfer transfer;
  if (world.rank() == 1) world.receive(0, 1, buffer, transfer);
  for (std::size_t i = 0; i < kBytes && world.rank() == 0; i += kStride) buffer[i] = mark_at(i);
  world.barrier();
  if (world.rank() == 0) world.send(1, 1, buffer, transfer);
  world.complete(transfer, "a long message");
  expect(transfer.bytes == kBytes, transfer.bytes, " bytes have arrived");
  for (std::size_t i = 0; i < kBytes; i += kStride) expect(buffer[i] == mark_at(i), "byte ", i, " is wrong");
  ::munmap(memory, kBytes);
}

bool passes(const ConformanceCase& each, const goss_bootstrap& ranks, const goss_messages& messages, Hosts hosts) {
  try {
    const std::shared_ptr<Carrier> carrier = mpi_carrier(messages, ranks.rank, World::kPatienceSeconds, {});
    World world(ranks.rank, ranks.size, map_board(ranks));
    world.open(*carrier, hosts);
    each.run(world);
    return true;
  } catch (const std::exception& error) {
    std::fprintf(stderr, "%s\n", sentence("rank ", ranks.rank, ", ", each.name, ": ", error.what()).c_str());
    return false;
  }
}

}  // namespace
}  // namespace gossamer::test

int run_conformance(const goss_bootstrap* ranks, const goss_messages* messages, int as_over_tcp) {
  using namespace gossamer::test;
  int cases = 0;
  for (const ConformanceCase& each : conformance_cases()) {
    if (each.ranks != ranks->size) continue;
    if (!passes(each, *ranks, *messages, as_over_tcp != 0 ? Hosts::other : Hosts::same)) return -1;
    ++cases;
  }
  return cases;
}

int carries_long_message(const goss_bootstrap* ranks, const goss_messages* messages) {
  using namespace gossamer::test;
  return passes({"more than 2 GiB", 2, carries_more_than_2_gib}, *ranks, *messages, Hosts::same) ? 1 : 0;
}
