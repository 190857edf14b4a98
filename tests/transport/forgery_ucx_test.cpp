// A stranger that can reach a rank's UCX port, but cannot read the ranks' messages, must not be able to change a sum.
#include <doctest/doctest.h>

#include <atomic>

#include "lib/engine/tag.hpp"
#include "tests/support/world.hpp"
#include "transport/transport.hpp"

namespace gossamer::test::forgery_ucx_test {
namespace {

constexpr std::size_t kCount = 2048;
constexpr float kForged = 1000;

/// An all-gather among threads that keeps rank 0's UCX address, which a stranger could find out by a port scan.
struct Eavesdropper {
  goss_bootstrap group{};
  std::vector<std::byte> address;

  static int all_gather(void* context, const void* mine, void* all, std::size_t bytes) {
    Eavesdropper& self = *static_cast<Eavesdropper*>(context);
    const int result = self.group.allgather(self.group.context, mine, all, bytes);
    // Before the address are five bits of a status and 27 bits of its length, see gather_blobs().
    const std::string_view first(static_cast<const char*>(all), bytes);
    const std::size_t start = first.find("gosamucx");
    std::uint32_t head = 0;
    if (start == std::string_view::npos || start < sizeof head) return result;
    std::memcpy(&head, first.data() + start - sizeof head, sizeof head);
    const Bytes address = std::as_bytes(std::span(first.substr(start, head >> 5)));
    self.address.assign(address.begin(), address.end());
    return result;
  }
};

/// Sends rank 0 a message that looks like its neighbour's in the first step of the first all-reduce of 'w', but with a
/// tag that lacks the communicator's salt.
void forge_message(Bytes address) {
  const TransportEntry& entry = find_transport("ucx");
  const auto stranger = entry.open(Options("transport ucx", Spec::parse("ucx:tls=self+tcp"), entry.keys),
                                   {.rank = 1, .size = 2, .any_same_host = false, .interface = {}});
  stranger->connect(0, address, false);
  const std::vector<float> forged(kCount / 2, kForged);
  const Tag tag = Tag::of_call(Tag::id_of("w"), 0);
  Transfer transfer;
  stranger->send(0, tag.at(Phase::reduce_scatter, 0, 0, 0, 0), std::as_bytes(std::span(forged)), transfer);
  const Deadline deadline = Deadline::in(20);
  while (transfer.state != Transfer::State::done && !deadline.expired()) stranger->progress();
  expect(transfer.state == Transfer::State::done && transfer.status == Status::ok, "the forged message was not sent");
}  // destroying the endpoint flushes the message

/// Makes calls until the stranger is done, since ranks receive messages only during calls. Both ranks make the same
/// number of calls.
void call_until(const std::atomic<bool>& done, goss_comm* comm) {
  const TensorHandle tensor = make_tensor(comm, "done", {1}, "identity");
  for (float both = 0; both < 2;) {
    both = done ? 1 : 0;
    ok(goss_allreduce(tensor.get(), &both, GOSS_SUM), "goss_allreduce of 'done'");
  }
}

TEST_CASE("a message with the tag that a call would have without its communicator's salt changes no sum") {
  constexpr int kStranger = 2;
  ThreadGroup group(2);
  ThreadGroup everybody(3);
  std::vector<std::byte> address;
  std::atomic<bool> done{false};
  run_ranks(3, [&](int rank) {
    if (rank == kStranger) {
      everybody.barrier();
      forge_message(address);
      done = true;
      return;
    }
    Eavesdropper eavesdropper{group.bootstrap(rank), {}};
    const goss_bootstrap bootstrap{rank, 2, Eavesdropper::all_gather, &eavesdropper};
    goss_comm* made = nullptr;
    ok(goss_comm_create(&bootstrap, "transport=ucx:tls=self+tcp timeout=10", &made), "goss_comm_create");
    const CommHandle comm(made);
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity");
    if (rank == 0) address = eavesdropper.address;
    everybody.barrier();
    call_until(done, comm.get());
    std::vector<float> values(kCount, 1);
    ok(goss_allreduce(tensor.get(), values.data(), GOSS_SUM), "goss_allreduce");
    for (const float value : values) expect(value == 2, "the sum of 1 and 1 is ", value);
  });
}

}  // namespace
}  // namespace gossamer::test::forgery_ucx_test
