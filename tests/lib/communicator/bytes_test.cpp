// goss_comm_broadcast, goss_comm_allgather and goss_comm_allgather_parts.
#include <doctest/doctest.h>

#include <array>
#include <functional>
#include <numeric>

#include "tests/support/library_cases.hpp"

namespace gossamer::test::bytes_test {
namespace {

using Text = std::vector<unsigned char>;

Text text_of(int rank, std::size_t bytes) {
  Text text(bytes);
  for (std::size_t i = 0; i < bytes; ++i)
    text[i] = static_cast<unsigned char>(i % 251 + 7 * static_cast<unsigned>(rank));
  return text;
}

void on_ranks(int ranks, const std::string& config, const std::function<void(goss_comm*, int)>& body) {
  ThreadGroup group(ranks);
  run_ranks(ranks, [&](int rank) { body(make_comm(group, rank, config).get(), rank); });
}

/// Each rank gives `size_of(rank)` bytes, from a buffer of its own and from the start of the result.
void gather(goss_comm* comm, const std::function<std::size_t(int)>& size_of) {
  const int rank = goss_comm_rank(comm);
  Text expected;
  std::vector<std::size_t> expected_sizes;
  for (int each = 0; each < goss_comm_size(comm); ++each) {
    const Text text = text_of(each, size_of(each));
    expected.insert(expected.end(), text.begin(), text.end());
    expected_sizes.push_back(text.size());
  }
  expected.push_back(42);  // behind the result
  const Text mine = text_of(rank, size_of(rank));
  std::vector<std::size_t> sizes(expected_sizes.size());
  ok(goss_comm_allgather(comm, nullptr, mine.size(), nullptr, 0, sizes.data()), "sizes");
  expect(sizes == expected_sizes, "other sizes");
  Text all(expected.size(), 42);
  ok(goss_comm_allgather(comm, mine.data(), mine.size(), all.data(), all.size(), nullptr), "all-gather");
  expect(all == expected, "other bytes, of ", all.size());
  std::ranges::fill(all, 42);
  std::ranges::copy(mine, all.begin());
  ok(goss_comm_allgather(comm, all.data(), mine.size(), all.data(), all.size() - 1, sizes.data()), "in place");
  expect(all == expected && sizes == expected_sizes, "other bytes in place, of ", all.size());
}

/// Each third rank answers with goss_comm_allgather, and the others gather into parts.
void gather_into_parts(goss_comm* comm, const std::function<std::size_t(int)>& size_of) {
  const int rank = goss_comm_rank(comm);
  std::vector<Text> parts;
  std::vector<void*> places;
  std::vector<std::size_t> sizes;
  Text expected;
  for (int each = 0; each < goss_comm_size(comm); ++each) {
    const Text text = text_of(each, size_of(each));
    expected.insert(expected.end(), text.begin(), text.end());
    places.push_back(parts.emplace_back(each == rank ? text : Text(text.size())).data());
    sizes.push_back(text.size());
  }
  Text all;
  if (rank % 3 == 2) {
    all.resize(expected.size() + 1);
    const auto own = static_cast<std::size_t>(rank);
    ok(goss_comm_allgather(comm, places[own], sizes[own], all.data(), all.size(), nullptr), "all-gather");
    all.pop_back();
  } else {
    ok(goss_comm_allgather_parts(comm, places.data(), sizes.data()), "parts");
    for (const Text& part : parts) all.insert(all.end(), part.begin(), part.end());
  }
  expect(all == expected, "other bytes in the parts, of ", all.size());
}

void gather_and_broadcast(goss_comm* comm, int rank) {
  for (const auto call : {gather, gather_into_parts}) {
    call(comm, [](int) { return 0; });
    call(comm, [](int) { return 1; });
    call(comm, [](int each) { return static_cast<std::size_t>(each % 3) * 1009; });
    call(comm, [](int each) { return each == 1 ? 0 : 70001 + 40000 * static_cast<std::size_t>(each % 3); });
  }
  for (int root = 0; root < goss_comm_size(comm); ++root) {
    for (const std::size_t bytes : {0U, 1U, 140009U}) {
      Text data = text_of(rank, bytes);
      ok(goss_comm_broadcast(comm, data.data(), bytes, root), "broadcast");
      expect(data == text_of(root, bytes), "not the ", bytes, " bytes of rank ", root);
    }
  }
}

TEST_CASE("all ranks get the bytes of all in the order of ranks, or those of the root") {
  for (int ranks = 1; ranks <= 8; ++ranks) {
    for (const std::string& topology : topologies_of(ranks)) {
      CAPTURE(ranks);
      CAPTURE(topology);
      on_ranks(ranks, "transport=inproc topology=" + topology, gather_and_broadcast);
    }
  }
  for (const char* config : {"transport=inproc node=2", "transport=inproc node=off shortcuts=far", "transport=tcp"}) {
    CAPTURE(config);
    on_ranks(5, config, gather_and_broadcast);
  }
}

TEST_CASE("one rank's mistake is an error on all, changes nothing, and the communicator goes on") {
  on_ranks(3, "transport=inproc", [](goss_comm* comm, int rank) {
    const bool wrong = rank == 1;
    const auto words = [&](const char* own) { return std::vector<std::string>{wrong ? own : "rank 1"}; };
    Text data = text_of(rank, 30);
    fails(goss_comm_broadcast(comm, data.data(), 4, wrong ? 3 : 0), GOSS_ERR_ARGUMENT, words("root 3"), "no rank");
    fails(goss_comm_broadcast(comm, wrong ? nullptr : data.data(), 4, 0), GOSS_ERR_ARGUMENT, words("NULL"), "no data");
    fails(goss_comm_broadcast(comm, data.data(), 4, wrong ? 2 : 0), GOSS_ERR_MISMATCH, {"of rank 2"}, "roots");
    fails(goss_comm_broadcast(comm, data.data(), wrong ? 5 : 4, 0), GOSS_ERR_MISMATCH, {"5 bytes", "4 bytes"}, "sizes");
    fails(goss_comm_allgather(comm, "four", 4, data.data(), wrong ? 11 : 12, nullptr), GOSS_ERR_ARGUMENT,
          {"12 bytes", "rank 1 is 11"}, "capacity");
    fails(goss_comm_allgather(comm, wrong ? nullptr : "four", 4, data.data(), 12, nullptr), GOSS_ERR_ARGUMENT,
          words("NULL"), "nothing to give");
    fails(goss_comm_allgather(comm, "four", 4, wrong ? nullptr : data.data(), 12, nullptr), GOSS_ERR_MISMATCH,
          {"all NULL"}, "only sizes");
    fails(wrong ? goss_comm_broadcast(comm, data.data(), 4, 0)
                : goss_comm_allgather(comm, "four", 4, data.data(), 12, nullptr),
          GOSS_ERR_MISMATCH, {"goss_comm_broadcast", "goss_comm_allgather"}, "calls");
    const std::array<void*, 3> parts{&data[0], &data[10], &data[20]};
    const std::array<void*, 3> lacking{&data[0], &data[10], nullptr};
    const std::array<std::size_t, 3> sizes{4, 4, 4};
    const std::array<std::size_t, 3> uneven{3, 4, 5};
    fails(goss_comm_allgather_parts(comm, parts.data(), (wrong ? uneven : sizes).data()), GOSS_ERR_ARGUMENT,
          {"parts on rank 1"}, "other sizes of parts");
    fails(goss_comm_allgather_parts(comm, (wrong ? lacking : parts).data(), sizes.data()), GOSS_ERR_ARGUMENT,
          words("parts[2] is NULL"), "no part");
    fails(goss_comm_allgather_parts(comm, parts.data(), wrong ? nullptr : sizes.data()), GOSS_ERR_ARGUMENT,
          words("sizes is NULL"), "no sizes");
    void* memory = nullptr;
    fails(wrong ? goss_comm_broadcast(comm, data.data(), 4, 0) : goss_alloc(comm, 64, &memory), GOSS_ERR_MISMATCH,
          {"goss_comm_broadcast", "goss_alloc"}, "kinds");
    expect(data == text_of(rank, 30), "the data have changed");
    gather(comm, [](int each) { return static_cast<std::size_t>(each); });
  });
}

TEST_CASE("a rank that leaves in place of an all-gather is named") {
  on_ranks(2, "transport=inproc timeout=1", [](goss_comm* comm, int rank) {
    if (rank == 1) return;
    Text all(2);
    const goss_status status = goss_comm_allgather(comm, "a", 1, all.data(), all.size(), nullptr);
    expect(status == GOSS_ERR_PEER || status == GOSS_ERR_TIMEOUT, goss_status_string(status));
    fails(status, status, {"rank 1"}, "alone");
  });
}

}  // namespace
}  // namespace gossamer::test::bytes_test
