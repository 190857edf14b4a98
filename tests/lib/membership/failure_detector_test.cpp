#include "lib/membership/failure_detector.hpp"

#include <doctest/doctest.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <memory>
#include <random>

#include "base/host_name.hpp"
#include "tests/support/processes.hpp"

namespace gossamer::test::failure_detector_test {
namespace {

constexpr double kNewsSeconds = 2;  // within which all ranks must know of a death

std::vector<int> ring_neighbours(int rank, int size) {
  std::vector<int> ranks = {(rank + size - 1) % size, (rank + 1) % size};
  std::sort(ranks.begin(), ranks.end());
  ranks.erase(std::unique(ranks.begin(), ranks.end()), ranks.end());
  return ranks;
}

std::unique_ptr<FailureDetector> join_ring(int rank, ForkedRanks& team) {
  auto detector = std::make_unique<FailureDetector>(rank, control_by_sockets(rank, "", {}));
  const auto addresses = team.allgather(rank, detector->address());
  const std::vector<char> same_host(addresses.size(), 1);
  detector->connect(ring_neighbours(rank, team.size), addresses, same_host, 30);
  team.barrier();
  return detector;
}

/// The next news within `seconds`. Sleeps on wait_fd() as the engine does.
std::optional<Failure> await_news(FailureDetector& detector, double seconds) {
  const Deadline deadline = Deadline::in(seconds);
  for (;;) {
    if (std::optional<Failure> failure = detector.poll()) return failure;
    if (deadline.expired()) return std::nullopt;
    pollfd ready{detector.wait_fd(), POLLIN, 0};
    wait_for({&ready, 1}, deadline.remaining_seconds());
  }
}

std::string text_of(const std::optional<Failure>& failure) {
  if (!failure) return "nothing heard";
  return sentence(failure->rank, "|", static_cast<int>(failure->status), "|", failure->sentence);
}

/// Says farewell and polls until all neighbours have done so, too. Returns any news that comes meanwhile.
std::string leave(FailureDetector& detector) {
  detector.farewell();
  const Deadline deadline = Deadline::in(kHangSeconds);
  while (!deadline.expired()) {
    if (const auto failure = await_news(detector, 0.01)) return text_of(failure);
    if (detector.all_said_farewell()) return "left in peace";
  }
  return "some neighbour never said goodbye";
}

void check_said(const std::vector<Outcome>& outcomes, const std::string& expected) {
  for (std::size_t rank = 0; rank < outcomes.size(); ++rank) {
    CAPTURE(rank);
    CHECK(outcomes[rank].in_time);
    CHECK(outcomes[rank].signal == 0);
    CHECK(outcomes[rank].status == Status::ok);
    CHECK(outcomes[rank].said == expected);
  }
}

TEST_CASE("all survivors of a ring learn which rank was killed, even if each exits as soon as it knows") {
  const unsigned seed = std::random_device{}();
  CAPTURE(seed);
  std::mt19937 random(seed);
  for (const int size : {2, 3, 4, 8}) {
    const int victim = static_cast<int>(random() % static_cast<unsigned>(size));
    CAPTURE(size);
    CAPTURE(victim);
    auto outcomes = run_processes(size, kHangSeconds, [&](int rank, ForkedRanks& team) {
      const auto detector = join_ring(rank, team);
      if (rank == victim) kill(getpid(), SIGKILL);
      return text_of(await_news(*detector, kNewsSeconds));
    });
    CHECK(outcomes[static_cast<std::size_t>(victim)].signal == SIGKILL);
    outcomes.erase(outcomes.begin() + victim);
    check_said(outcomes, sentence(victim, "|", static_cast<int>(Status::peer), "|rank ", victim, " (host ", host_name(),
                                  ") died: its connection closed"));
  }
}

TEST_CASE("a failure that a rank announces reaches every other rank once, with its sentence") {
  constexpr int size = 7;
  auto outcomes = run_processes(size, kHangSeconds, [&](int rank, ForkedRanks& team) {
    const auto detector = join_ring(rank, team);
    if (rank == 0) detector->announce({3, Status::timeout, "rank 3 did not answer in hop 2 of 6"});
    const std::string first = rank == 0 ? "" : text_of(await_news(*detector, kHangSeconds));
    team.barrier();
    const auto second = await_news(*detector, 0.05);
    const std::string parting = leave(*detector);
    return first + (second ? " and again" : "") + ", " + parting;
  });
  CHECK(outcomes[0].said == ", left in peace");
  outcomes.erase(outcomes.begin());
  check_said(outcomes,
             sentence("3|", static_cast<int>(Status::timeout), "|rank 3 did not answer in hop 2 of 6, left in peace"));
}

TEST_CASE("news of several ranks is returned one by one, and long sentences are cut") {
  const std::string tale(2000, 'x');
  const auto outcomes = run_processes(2, kHangSeconds, [&](int rank, ForkedRanks& team) -> std::string {
    const auto detector = join_ring(rank, team);
    if (rank == 0) {
      detector->announce({0, Status::corrupt, tale});
      detector->announce({-1, Status::system, "b\nc"});
      return leave(*detector);
    }
    const auto first = await_news(*detector, kHangSeconds);
    const auto second = await_news(*detector, kHangSeconds);
    if (text_of(first) != "0|6|" + std::string(FailureDetector::kLongestSentence, 'x')) return text_of(first);
    if (text_of(second) != "-1|9|b c") return text_of(second);
    return leave(*detector);
  });
  check_said(outcomes, "left in peace");
}

/// Waits until another rank has answered the roll call, answers it, and polls until all ranks have. Returns the roll.
std::string roll_of(FailureDetector& detector, const std::string& own_call) {
  const Deadline deadline = Deadline::in(kHangSeconds);
  while (detector.roll().size() < static_cast<std::size_t>(detector.size()) && !deadline.expired()) {
    if (!detector.roll().empty()) detector.answer_roll(own_call);
    if (const auto failure = await_news(detector, 0.001)) return text_of(failure);
  }
  std::string text;
  for (const auto& [rank, call] : detector.roll()) text += sentence(rank, " ", call, ";");
  return text;
}

TEST_CASE("a roll call tells every rank which call each rank is in, and a new roll call forgets the old one") {
  constexpr int size = 6;
  const auto outcomes = run_processes(size, kHangSeconds, [&](int rank, ForkedRanks& team) {
    const auto detector = join_ring(rank, team);
    if (rank == 2) detector->answer_roll("call 2");
    const std::string first = roll_of(*detector, sentence("call ", rank));
    team.barrier();
    if (rank == 4) {
      detector->call_roll();
      detector->answer_roll("later");
    }
    while (detector->roll().contains(rank) && rank != 4) await_news(*detector, 0.001);
    const std::string second = roll_of(*detector, "later");
    team.barrier();
    return first + second;
  });
  check_said(outcomes,
             "0 call 0;1 call 1;2 call 2;3 call 3;4 call 4;5 call 5;0 later;1 later;2 later;3 later;4 later;5 later;");
}

TEST_CASE("a rank that leaves after its farewell is no failure") {
  const auto outcomes = run_processes(4, kHangSeconds, [&](int rank, ForkedRanks& team) -> std::string {
    auto detector = join_ring(rank, team);
    if (rank == 2) {
      detector->farewell();
      detector.reset();
      team.barrier();
      team.barrier();
      return "left in peace";
    }
    team.barrier();
    const auto failure = await_news(*detector, 0.1);
    if (failure) return text_of(failure);
    if (detector->all_said_farewell()) return "a neighbour is there that has not said farewell";
    team.barrier();
    return leave(*detector);
  });
  check_said(outcomes, "left in peace");
}

TEST_CASE("a stopped rank is no failure, and learns what it has missed when it goes on") {
  const auto outcomes = run_processes(3, kHangSeconds, [&](int rank, ForkedRanks& team) -> std::string {
    const auto detector = join_ring(rank, team);
    if (rank == 1) raise(SIGSTOP);
    if (rank == 1) return text_of(await_news(*detector, kHangSeconds));
    if (rank == 2) return text_of(await_news(*detector, kHangSeconds));
    const auto failure = await_news(*detector, 0.3);
    detector->announce({-1, Status::timeout, "enough"});
    kill(team.pid[1], SIGCONT);
    return failure ? text_of(failure) : "-1|4|enough";
  });
  check_said(outcomes, "-1|4|enough");
}

TEST_CASE("wait_fd() becomes readable when there is news, and not before") {
  const auto outcomes = run_processes(2, kHangSeconds, [&](int rank, ForkedRanks& team) -> std::string {
    const auto detector = join_ring(rank, team);
    if (rank == 1) {
      team.barrier();
      detector->announce({-1, Status::system, "news"});
      return leave(*detector);
    }
    if (detector->poll()) return "news too early";
    pollfd ready{detector->wait_fd(), POLLIN, 0};
    wait_for({&ready, 1}, 0.05);
    if (ready.revents != 0) return "readable without a reason";
    team.barrier();
    wait_for({&ready, 1}, kHangSeconds);
    if (ready.revents == 0) return "not readable";
    if (!detector->poll()) return "no news";
    return leave(*detector);
  });
  check_said(outcomes, "left in peace");
}

/// Connects to the listening socket of `contact` without the protocol of control connections.
Fd connect_raw(const Contact& contact) {
  Fd socket = start_connect(contact.candidates(true).at(0));
  const Deadline deadline = Deadline::in(kHangSeconds);
  while (connect_result(socket) == EINPROGRESS && !deadline.expired()) usleep(1000);
  return socket;
}

void send_raw(const Fd& socket, std::string_view bytes) {
  if (::send(socket.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL) < 0) fail(Status::system, "cannot send");
}

template <typename... Values>
std::string packed(const Values&... values) {
  std::string bytes;
  (bytes.append(reinterpret_cast<const char*>(&values), sizeof values), ...);
  return bytes;
}

std::string frame(std::uint32_t kind, const std::string& payload) {
  return "GSM1" + packed(kind, static_cast<std::uint32_t>(payload.size())) + payload;
}

std::string hello(std::uint64_t token, std::int32_t rank) {
  return frame(1, packed(token, rank, std::int32_t{0}));
}

TEST_CASE("whatever strangers send to the listening port, the ranks connect") {
  const auto outcomes = run_processes(2, kHangSeconds, [&](int rank, ForkedRanks& team) {
    FailureDetector detector(rank, control_by_sockets(rank, "", {}));
    const auto addresses = team.allgather(rank, detector.address());
    const Contact contact = Contact::from_blob(addresses[0]);
    std::vector<Fd> strangers;
    if (rank == 1) {
      for (const std::string& bytes :
           {std::string(), std::string("GET / HTTP/1.1\r\n\r\n"), std::string("GSM"), frame(1, "short"),
            frame(3, packed(1, 5) + "news from nobody"), hello(contact.token + 1, 1), hello(contact.token, 0),
            hello(contact.token, 7), std::string(100'000, '\xff')}) {
        strangers.push_back(connect_raw(contact));
        if (!bytes.empty()) send_raw(strangers.back(), bytes);
      }
    }
    team.barrier();
    const std::vector<int> other = {1 - rank};
    detector.connect(other, addresses, std::vector<char>{1, 1}, 30);
    return leave(detector);
  });
  check_said(outcomes, "left in peace");
}

TEST_CASE("a neighbour that sends invalid bytes is reported as failed") {
  const std::vector<std::string> garbage = {
      "GARBAGE",
      frame(9, ""),                                          // an unknown kind of frame
      frame(3, packed(1)),                                   // news without a status
      frame(3, packed(99, 5)),                               // news of a rank that does not exist
      frame(3, packed(1, 77)),                               // news with a status that does not exist
      frame(3, packed(1, 5) + std::string(501, 'x')),        // news that is too long
      frame(5, packed(0, 99)),                               // a roll call's answer of a rank that does not exist
      frame(5, packed(0)),                                   // a roll call's answer without a rank
      "GSM1" + packed(std::uint32_t{3}, ~std::uint32_t{0}),  // news of 4 GiB
  };
  for (const std::string& bytes : garbage) {
    const auto outcomes = run_processes(2, kHangSeconds, [&](int rank, ForkedRanks& team) -> std::string {
      FailureDetector detector(rank, control_by_sockets(rank, "", {}));
      const auto addresses = team.allgather(rank, detector.address());
      if (rank == 1) {
        const Contact contact = Contact::from_blob(addresses[0]);
        const Fd socket = connect_raw(contact);
        send_raw(socket, hello(contact.token, 1) + bytes);
        team.barrier();
        return "";
      }
      std::optional<Failure> failure;
      try {
        detector.connect(std::vector<int>{1}, addresses, std::vector<char>{1, 1}, 30);
        failure = await_news(detector, kHangSeconds);
      } catch (const Error& error) {
        failure = Failure{1, error.status(), error.what()};  // the invalid bytes came together with the hello
      }
      team.barrier();
      return text_of(failure);
    });
    CAPTURE(outcomes[0].said);
    CHECK(outcomes[0].said.starts_with(sentence("1|6|rank 1 (host ", host_name(), ") sent bytes")));
  }
}

TEST_CASE("a connection that ends in the middle of a message is a death") {
  const auto outcomes = run_processes(2, kHangSeconds, [&](int rank, ForkedRanks& team) -> std::string {
    FailureDetector detector(rank, control_by_sockets(rank, "", {}));
    const auto addresses = team.allgather(rank, detector.address());
    if (rank == 1) {
      const Contact contact = Contact::from_blob(addresses[0]);
      const Fd socket = connect_raw(contact);
      send_raw(socket, hello(contact.token, 1));
      team.barrier();
      send_raw(socket, frame(3, packed(1, 5) + "half a sentence").substr(0, 20));
      return "";
    }
    detector.connect(std::vector<int>{1}, addresses, std::vector<char>{1, 1}, 30);
    team.barrier();
    return text_of(await_news(detector, kHangSeconds));
  });
  CHECK(outcomes[0].said == sentence("1|5|rank 1 (host ", host_name(), ") died: its connection closed"));
}

TEST_CASE("a rank that never connects is named, also on ranks that would wait longer for it") {
  const auto outcomes = run_processes(3, kHangSeconds, [&](int rank, ForkedRanks& team) -> std::string {
    FailureDetector detector(rank, control_by_sockets(rank, "", {}));
    const auto addresses = team.allgather(rank, detector.address());
    std::string said = "stayed away";
    if (rank != 2) {
      try {
        detector.connect(std::vector<int>{1 - rank, 2}, addresses, std::vector<char>{1, 1, 1}, rank == 0 ? 3 : 30);
        said = "connected";
      } catch (const Error& error) {
        said = sentence(static_cast<int>(error.status()), "|", error.what());
      }
    }
    team.barrier();
    return said;
  });
  const std::string expected =
      sentence("4|rank 2 (host ", host_name(), ") did not answer rank 0's control connection within 3 s");
  CHECK(outcomes[0].said == expected);
  CHECK(outcomes[1].said == expected);
}

TEST_CASE("when there is no route to a rank, the sentence names it, its addresses and the error of each") {
  const auto outcomes = run_processes(2, kHangSeconds, [&](int rank, ForkedRanks& team) -> std::string {
    auto detector = std::make_unique<FailureDetector>(rank, control_by_sockets(rank, "", {}));
    const auto addresses = team.allgather(rank, detector->address());
    if (rank == 0) detector.reset();
    team.barrier();
    if (rank == 1) detector->connect(std::vector<int>{0}, addresses, std::vector<char>{1, 1}, 30);
    return "";
  });
  CAPTURE(outcomes[1].said);
  CHECK(outcomes[1].status == Status::system);
  CHECK(outcomes[1].said.find("no route from rank 1 to rank 0 (host " + host_name() + "): 127.0.0.1:") == 0);
  CHECK(outcomes[1].said.find("Connection refused") != std::string::npos);
}

TEST_CASE("control connections join ranks that are threads of one process") {
  FailureDetector zero(0, control_by_sockets(0, "", {}));
  FailureDetector one(1, control_by_sockets(1, "", {}));
  const std::vector<std::vector<std::byte>> addresses = {zero.address(), one.address()};
  std::thread other([&] { one.connect(std::vector<int>{0}, addresses, std::vector<char>{1, 1}, 30); });
  zero.connect(std::vector<int>{1}, addresses, std::vector<char>{1, 1}, 30);
  other.join();
  one.announce({1, Status::numeric, "by hand"});
  CHECK(text_of(await_news(zero, kHangSeconds)) == "1|7|by hand");
}

TEST_CASE("a single rank has no news and no farewell to wait for") {
  FailureDetector alone(0, control_by_sockets(0, "", {}));
  alone.connect({}, std::vector<std::vector<std::byte>>{alone.address()}, std::vector<char>{1}, 1);
  CHECK(!alone.poll());
  alone.farewell();
  CHECK(alone.all_said_farewell());
}

}  // namespace
}  // namespace gossamer::test::failure_detector_test
