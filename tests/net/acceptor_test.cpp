#include "net/acceptor.hpp"

#include <doctest/doctest.h>

#include "net/connector.hpp"
#include "tests/support/processes.hpp"

namespace gossamer::test::acceptor_test {
namespace {

/// This server greets each client and holds two. It notes a client's first frame, and ends the handshake at the second.
struct Server {
  template <typename Condition>
  void serve_until(Condition condition) {
    const auto handshake = [this](Acceptor::Connection& connection) {
      if (!connection.stream.next()) return false;
      ++frames;
      connection.transcript.emplace_back();
      return connection.transcript.size() == 2;
    };
    for (const Deadline deadline = Deadline::in(kHangSeconds); !condition();) {
      REQUIRE(!deadline.expired());
      acceptor.serve(handshake);
      acceptor.accept(handshake, [](Acceptor::Connection& connection) { connection.stream.send(1, {}); });
    }
  }
  FrameStream connect() {
    int error = 0;
    Connector connector(resolve("127.0.0.1", acceptor.port(), error), std::nullopt, Frame{1, {}});
    std::optional<FrameStream> client;
    serve_until([&] { return (client = connector.step()).has_value(); });
    return std::move(*client);
  }
  void hear(FrameStream& client) {
    client.send(2, {});
    serve_until([this, before = frames] { return frames > before; });
  }
  void await_close(FrameStream& client) {
    serve_until([&] { return !client.next() && client.ended(); });
  }

  Acceptor acceptor{listen_at(SocketAddress::loopback()), {.connections = 2, .frame_bytes = 0}};
  int frames = 0;
};

TEST_CASE("a full acceptor closes the oldest connection without a transcript, or else the oldest") {
  Server server;
  FrameStream first = server.connect();
  FrameStream second = server.connect();
  server.hear(first);
  FrameStream third = server.connect();
  server.await_close(second);
  server.hear(third);
  const FrameStream fourth = server.connect();
  server.await_close(first);
  std::vector<pollfd> ready;
  server.acceptor.add_to(ready);
  CHECK(ready.size() == 3);
}

TEST_CASE("an acceptor lets go of a connection whose handshake has ended, and of all when it closes") {
  Server server;
  FrameStream finished = server.connect();
  FrameStream silent = server.connect();
  server.hear(finished);
  server.hear(finished);
  server.await_close(finished);
  server.acceptor.close();
  server.await_close(silent);
  CHECK_FALSE(server.acceptor.listener().valid());
}

}  // namespace
}  // namespace gossamer::test::acceptor_test
