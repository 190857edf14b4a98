// When the transport mpi receives long pieces, seen by an MPI whose receives end when the test says so.
#include <doctest/doctest.h>

#include <cstddef>
#include <cstring>
#include <set>
#include <vector>

#include "transport/mpi/packets.hpp"

namespace gossamer::test::packets_mpi_test {
namespace {

constexpr int kHeadTag = 0;
constexpr int kPieceTag = 1;

/// A request is an index into `receives`.
struct ScriptedMpi final : mpi::PacketHandler {
  struct Receive {
    int peer;
    int tag;
    void* data;
    bool has_ended = false;
  };

  ScriptedMpi() {
    messages.request_bytes = sizeof(std::size_t);
    messages.irecv = [](void* channel, int peer, int tag, void* data, std::size_t, void* request) {
      std::vector<Receive>& all = static_cast<ScriptedMpi*>(channel)->receives;
      *static_cast<std::size_t*>(request) = all.size();
      all.push_back({peer, tag, data});
      return 0;
    };
    messages.any = [](void* channel, int count, void* requests, int, int* index) {
      for (int i = 0; i < count; ++i) {
        if (static_cast<ScriptedMpi*>(channel)->receives[static_cast<std::size_t*>(requests)[i]].has_ended) *index = i;
      }
      return 0;
    };
    for (const int peer : {1, 2}) packets.connect(peer);
  }

  Receive* pending(int peer, int tag) {
    for (Receive& each : receives) {
      if (each.peer == peer && each.tag == tag && !each.has_ended) return &each;
    }
    return nullptr;
  }
  void deliver(int peer, int tag) {
    Receive* const receive = pending(peer, tag);
    REQUIRE(receive != nullptr);
    const mpi::Head head{.length = 2 * mpi::kShortBytes, .bytes = 2 * mpi::kShortBytes};
    if (tag == kHeadTag) std::memcpy(receive->data, &head, sizeof head);
    receive->has_ended = true;
    packets.poll(this, false);
  }

  void on_packet(int peer, const mpi::Head& /*head*/, Bytes /*piece*/) override { senders.push_back(peer); }
  bool awaits(int peer) override { return awaited.contains(peer); }
  void on_sent(int /*peer*/) override {}
  void on_farewell(int /*peer*/, std::optional<Bytes> /*cause*/) override {}

  goss_messages messages{};
  std::vector<Receive> receives;
  std::set<int> awaited = {1};
  std::vector<int> senders;
  mpi::Packets packets{messages, this, kHeadTag};
};

}  // namespace

TEST_CASE("mpi holds a long piece back only while an awaited piece of another peer is on its way") {
  ScriptedMpi network;
  network.deliver(1, kHeadTag);
  network.deliver(2, kHeadTag);
  CHECK(network.pending(2, kPieceTag) == nullptr);
  CHECK(network.senders.empty());
  SUBCASE("the awaited piece arrives") {
    network.deliver(1, kPieceTag);
  }
  SUBCASE("a receive for the other peer is posted") {
    network.awaited.insert(2);
    network.packets.poll(&network, false);
  }
  SUBCASE("the endpoint has ended") {
    network.packets.poll(nullptr, false);
  }
  network.deliver(2, kPieceTag);
  CHECK(network.senders.back() == 2);
}

TEST_CASE("mpi receives a long piece at once if no awaited piece is on its way") {
  ScriptedMpi network;
  network.deliver(2, kHeadTag);
  network.deliver(1, kHeadTag);
  network.deliver(2, kPieceTag);
  network.deliver(1, kPieceTag);
  CHECK(network.senders == std::vector{2, 1});
}

}  // namespace gossamer::test::packets_mpi_test
