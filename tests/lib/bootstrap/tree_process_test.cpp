// The rendezvous of many ranks: what a rank holds and moves, and who is named when ranks of the tree die.
#include <doctest/doctest.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <csignal>
#include <cstdint>
#include <cstdlib>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "lib/bootstrap/rendezvous_branch.hpp"
#include "lib/bootstrap/secret_file.hpp"
#include "tests/support/tree_ranks.hpp"

namespace gossamer::test::tree_process_test {
namespace {

namespace wire = rendezvous_wire;

/// The bytes that the kernel has counted on the open connections of this process, in both directions.
std::uint64_t bytes_moved() {
  struct Counters {  // The C library's tcp_info ends before these fields of the kernel's.
    std::array<std::byte, 120> earlier;
    std::uint64_t acknowledged;
    std::uint64_t received;
  };
  std::uint64_t bytes = 0;
  for (const int socket : sockets_of(getpid())) {
    Counters counters{};
    socklen_t length = sizeof counters;
    if (getsockopt(socket, IPPROTO_TCP, TCP_INFO, &counters, &length) == 0)
      bytes += counters.acknowledged + counters.received;
  }
  return bytes;
}

void limit_files(rlim_t files) {
  const rlimit limit{files, files};
  if (setrlimit(RLIMIT_NOFILE, &limit) != 0) fail(Status::system, "no limit of ", files, " files");
}

Fd reach(std::uint16_t port) {
  const Deadline deadline = Deadline::in(kHangSeconds);
  int error = 0;
  for (; !deadline.expired(); usleep(1000)) {
    if (Fd socket = wire::connect_to(resolve("127.0.0.1", port, error).at(0), deadline); socket.valid()) return socket;
  }
  fail(Status::timeout, "nobody listens on port ", port);
}

std::vector<std::byte> await(FrameStream& stream, wire::Kind kind) {
  const Deadline deadline = Deadline::in(kHangSeconds);
  while (const std::optional<Frame> frame = wire::await_frame(stream, deadline)) {
    if (frame->kind == kind) return frame->payload;
  }
  fail(Status::peer, "no frame of kind ", static_cast<int>(kind), " came");
}

Secret secret_of(const char* text) {
  text == nullptr ? unsetenv("GOSSAMER_SECRET") : setenv("GOSSAMER_SECRET", text, 1);
  return given_secret("");
}

wire::Invitation invitation_to(std::uint16_t port, std::uint64_t token) {
  return {
      .seat = 2, .depth = 2, .token = token, .rank = 1, .port = port, .is_beside_root = 0, .address = {"127.0.0.1:1"}};
}

/// Lets a child try to attach to a parent whose token is 7. Returns how many children the parent then has, and the
/// child's error.
std::string attempt(const char* parents_secret, const char* childs_secret, std::uint64_t token) {
  Rendezvous parent = tree_rendezvous(1, 3, 1);
  Rendezvous child = tree_rendezvous(2, 3, 1);
  parent.secret = secret_of(parents_secret);
  child.secret = secret_of(childs_secret);
  const Fd root = listen_at(SocketAddress::loopback());
  RendezvousBranch branch(parent, 7, reach(local_port(root)));
  RendezvousChildren children(parent);
  const Fd silent = reach(branch.port());
  const Fd chatty = reach(branch.port());
  send(chatty.get(), "GET / HTTP/1.1\r\n\r\n", 18, MSG_NOSIGNAL);
  std::atomic<bool> is_over = false;
  std::thread serving([&] {
    for (; !is_over; usleep(200)) branch.serve(children);
  });
  std::string refusal = "none";
  try {
    attach_to_branch(child, invitation_to(branch.port(), token), Fd(), Deadline::in(kHangSeconds));
  } catch (const Error& error) {
    refusal = error.what();
  }
  is_over = true;
  serving.join();
  std::vector<pollfd> connections;
  children.add_to(connections);
  return sentence(connections.size(), " children, refusal: ", refusal);
}

constexpr const char* kSecret = "sixteen letters and more";

}  // namespace

TEST_CASE("trees of any size give every rank all blobs in rank order, with a secret and without, whoever starts last") {
  for (const int size : {2, 3, 4, 7, 16}) {
    CAPTURE(size);
    const ReservedPort port;
    const auto outcomes = run_processes(size, kHangSeconds, [&](int rank, ForkedRanks&) {
      secret_of(size % 2 == 0 ? kSecret : nullptr);
      if (rank == (size == 7 ? 0 : 1)) usleep(20'000);
      const std::unique_ptr<Bootstrap> bootstrap = meet_in_tree(rank, size, port);
      if (!bootstrap->allgather({}).empty()) return std::string("something came of nothing");
      if (rank == size - 1) usleep(100'000);  // The other ranks then send their blobs in several frames.
      return exchange_twice(*bootstrap, 300'000);
    });
    check_all(outcomes, Status::ok, {"ok"});
  }
}

TEST_CASE("a rank of a binary tree has three connections at most, and moves less than five times the result") {
  constexpr int kRanks = 16;
  constexpr std::size_t kBytes = 1000;
  const ReservedPort port;
  const auto outcomes = run_processes(kRanks, kHangSeconds, [&](int rank, ForkedRanks& team) {
    const std::size_t before = sockets_of(getpid()).size();
    const std::uint64_t moved_before = bytes_moved();
    const std::unique_ptr<Bootstrap> bootstrap = meet_in_tree(rank, kRanks, port);
    bootstrap->allgather(blob_of(rank, kBytes));
    team.barrier();
    const std::size_t sockets = sockets_of(getpid()).size() - before;
    const std::uint64_t moved = bytes_moved() - moved_before;
    team.barrier();
    // The result comes once and goes twice, and less than one result comes from below and goes up.
    const bool is_right = sockets <= 3 && moved >= (kRanks - 1) * kBytes && moved < 5 * kRanks * kBytes;
    return is_right ? "right" : sentence(sockets, " sockets, ", moved, " bytes");
  });
  check_all(outcomes, Status::ok, {"right"});
}

TEST_CASE("1,201 ranks meet though rank 0 may have 512 files, and rank 0 moves less than six times the result") {
  constexpr int kThreads = 80;
  constexpr int kRanks = 1 + 15 * kThreads;
  constexpr std::size_t kBytes = 40;
  const ReservedPort port;
  const auto exchange = [&](int rank) {
    const Rendezvous usual{.rank = rank, .size = kRanks, .job = {7, "job 7"}, .address = "127.0.0.1", .ports = {port}};
    std::unique_ptr<Bootstrap> bootstrap = meet_at(usual);
    const std::vector<std::byte> all = bootstrap->allgather(bytes_in(std::array<int, kBytes / sizeof(int)>{rank}));
    for (int other = 0; other < kRanks; ++other) {
      const Bytes blob = Bytes(all).subspan(kBytes * static_cast<std::size_t>(other));
      if (ByteReader(blob).get<int>() != other) fail(Status::corrupt, "a wrong blob stands for rank ", other);
    }
    return bootstrap;
  };
  const auto outcomes = run_processes(16, kHangSeconds, [&](int process, ForkedRanks&) -> std::string {
    if (process == 0) {
      limit_files(512);
      const std::uint64_t before = bytes_moved();
      const std::unique_ptr<Bootstrap> bootstrap = exchange(0);
      const std::uint64_t moved = bytes_moved() - before;
      return moved < 6 * kRanks * kBytes ? "right" : sentence(moved, " bytes");
    }
    std::vector<std::string> errors(kThreads);
    std::vector<std::thread> threads;
    for (int thread = 0; thread < kThreads; ++thread) {
      threads.emplace_back([&, thread] {
        try {
          exchange(1 + (process - 1) * kThreads + thread);
        } catch (const Error& error) {
          errors[static_cast<std::size_t>(thread)] = error.what();
        }
      });
    }
    for (std::thread& each : threads) each.join();
    const std::string error = std::ranges::max(errors);
    return error.empty() ? "right" : error;
  });
  check_all(outcomes, Status::ok, {"right"});
}

TEST_CASE("when the root, an inner rank or a leaf dies between exchanges, all other ranks throw the same error") {
  constexpr int kRanks = 16;
  for (const Position position : {Position::root, Position::inner, Position::leaf}) {
    CAPTURE(static_cast<int>(position));
    const ReservedPort port;
    auto outcomes = run_processes(kRanks, kHangSeconds, [&](int rank, ForkedRanks& team) -> std::string {
      const std::size_t before = sockets_of(getpid()).size();
      const std::unique_ptr<Bootstrap> bootstrap = meet_in_tree(rank, kRanks, port);
      bootstrap->allgather(blob_of(rank, 8));
      if (rank == rank_at(position, team, rank, before)) kill(getpid(), SIGKILL);
      bootstrap->allgather(blob_of(rank, 8));
      return "nothing noticed";
    });
    const auto dead = std::ranges::find(outcomes, SIGKILL, &Outcome::signal);
    REQUIRE(dead != outcomes.end());
    const std::string name = sentence("rank ", dead - outcomes.begin(), " ");
    outcomes.erase(dead);
    check_all(outcomes, Status::peer, {name, "died or gave up before exchange 2"});
    for (const Outcome& outcome : outcomes) CHECK(outcome.said == outcomes.front().said);
  }
}

TEST_CASE("a leaf's blob of another size is refused on all ranks") {
  const ReservedPort port;
  const auto outcomes = run_processes(12, kHangSeconds, [&](int rank, ForkedRanks& team) -> std::string {
    const std::size_t before = sockets_of(getpid()).size();
    const std::unique_ptr<Bootstrap> bootstrap = meet_in_tree(rank, 12, port);
    bootstrap->allgather(blob_of(rank, rank == rank_at(Position::leaf, team, rank, before) ? 9 : 8));
    return "nothing noticed";
  });
  check_all(outcomes, Status::mismatch, {"brought 9 bytes", "rank 0 8"});
}

TEST_CASE("a rank with children, or the root, may be killed and started again while ranks are missing") {
  constexpr int kRanks = 8;  // The last rank comes after the restart, which one more process makes.
  for (const bool kills_root : {false, true}) {
    CAPTURE(kills_root);
    const ReservedPort port;
    const Gate restarted;
    auto outcomes = run_processes(kRanks + 1, kHangSeconds, [&](int process, ForkedRanks& team) {
      int rank = process;
      team.barrier();
      if (process == kRanks - 1) restarted.pass();
      if (process == kRanks) {
        const std::size_t with_two_children = sockets_of(getpid()).size() + 4;  // with its port and its parent
        for (rank = 1; sockets_of(team.pid[rank]).size() < with_two_children; usleep(500))
          rank = rank % (kRanks - 2) + 1;
        if (kills_root) rank = 0;
        const pid_t victim = team.pid[rank];
        while (kill(victim, SIGKILL) == 0) usleep(500);
        restarted.open();
      }
      return exchange_twice(*meet_in_tree(rank, kRanks, port), 100);
    });
    CHECK(std::erase_if(outcomes, [](const Outcome& each) { return each.signal == SIGKILL; }) == 1);
    check_all(outcomes, Status::ok, {"ok"});
  }
}

TEST_CASE("a rendezvous that is called off ends on all ranks of the tree") {
  const ReservedPort port;
  const Gate called_off;
  const auto outcomes = run_processes(8, kHangSeconds, [&](int rank, ForkedRanks& team) -> std::string {
    team.barrier();
    if (rank == 7) {  // This rank never comes, and waits until another rank has two children.
      const std::size_t with_two_children = sockets_of(getpid()).size() + 4;
      for (int other = 1; sockets_of(team.pid[other]).size() < with_two_children; usleep(500)) other = other % 6 + 1;
      called_off.open();
      fail(Status::timeout, "was called off");
    }
    Rendezvous rendezvous = tree_rendezvous(rank, 8, port, 2 * kHangSeconds);
    rendezvous.is_called_off = [&] { return called_off.is_open(); };
    return exchange_twice(*meet_at(rendezvous), 1);
  });
  check_all(outcomes, Status::timeout, {"was called off"});
}

TEST_CASE("ranks that cannot reach their parent stay with the root") {
  constexpr int kRanks = 6;
  const ReservedPort port;
  const Gate seated;
  const auto outcomes = run_processes(kRanks, kHangSeconds, [&](int rank, ForkedRanks&) -> std::string {
    secret_of(nullptr);
    Rendezvous chain = tree_rendezvous(rank, kRanks, port);
    chain.radix = 1;
    std::vector<std::byte> all;
    if (rank == 1) {  // This rank comes first, and its port is closed.
      const ReservedPort closed;
      FrameStream root(reach(port), wire::kLargestFailure);
      root.send(wire::hello, bytes_in(wire::Hello{wire::kVersion, 1, chain.job.id, kRanks, closed, 5, {}}));
      root.send(wire::response, await(root, wire::challenge));
      for (int other = 2; other < kRanks; ++other) seated.open();
      await(root, wire::welcome);
      root.send(wire::last_blobs, bytes_in(std::array<int, 3>{1, sizeof rank, rank}));
      all = await(root, wire::result);
    } else {
      if (rank > 1) seated.pass();
      all = meet_at(chain)->allgather(bytes_in(rank));
    }
    return std::ranges::equal(all, bytes_in(std::array{0, 1, 2, 3, 4, 5})) ? "right" : "wrong blobs";
  });
  check_all(outcomes, Status::ok, {"right"});
}

TEST_CASE("a parent takes a child only with its token and its secret, whatever strangers do") {
  struct Case {
    const char* parents_secret;
    const char* childs_secret;
    std::uint64_t token;
    bool is_taken;
  };
  for (const Case& each :
       {Case{nullptr, nullptr, 7, true}, Case{kSecret, kSecret, 7, true}, Case{nullptr, nullptr, 8, false},
        Case{kSecret, kSecret, 8, false}, Case{kSecret, nullptr, 7, false}, Case{nullptr, kSecret, 7, false},
        Case{kSecret, "another text of that length", 7, false}}) {
    const auto outcomes = run_processes(1, kHangSeconds, [&](int, ForkedRanks&) {
      return attempt(each.parents_secret, each.childs_secret, each.token);
    });
    const char* const refusal =
        each.token == 7 && each.parents_secret != nullptr ? "the same secret_file=" : "0 children, refusal: it closed";
    check_all(outcomes, Status::ok, {each.is_taken ? "1 children" : "0 children", each.is_taken ? "none" : refusal});
  }
}

TEST_CASE("a child refuses a parent that does not speak TLS") {
  const Fd listener = listen_at(SocketAddress::loopback());
  const auto outcomes = run_processes(2, kHangSeconds, [&](int process, ForkedRanks&) -> std::string {
    secret_of(kSecret);
    if (process == 0) {
      attach_to_branch(tree_rendezvous(2, 3, 1), invitation_to(local_port(listener), 7), Fd(),
                       Deadline::in(kHangSeconds));
      return "attached";
    }
    pollfd caller{listener.get(), POLLIN, 0};
    wait_for({&caller, 1}, kHangSeconds);
    FrameStream child(accept_on(listener), wire::kLargestHello);
    child.send(wire::ready, {});
    pollfd hello{child.fd(), POLLIN, 0};
    wait_for({&hello, 1}, kHangSeconds);
    child.send(wire::attached, {});
    return "answered";
  });
  check(outcomes[0], Status::mismatch, {"has no secret"});
}

TEST_CASE("a parent's address keeps its host, in the form that hosts without IPv6 can reach") {
  CHECK(wire::host_in("10.0.0.3:4242") == "10.0.0.3");
  CHECK(wire::host_in("[::ffff:10.0.0.3]:4242") == "10.0.0.3");
  CHECK(wire::host_in("[fd00::3]:4242") == "fd00::3");
}

}  // namespace gossamer::test::tree_process_test
