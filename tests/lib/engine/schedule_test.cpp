// Which parts of calls begin first. The network is silent unless a test says otherwise.
#include "lib/engine/schedule.hpp"

#include <doctest/doctest.h>

#include <deque>
#include <functional>

#include "lib/engine/call.hpp"
#include "tests/support/inproc.hpp"

namespace gossamer::test::schedule_test {
namespace {

constexpr std::size_t kBytes = 256 << 10;

/// A call with one part, whose first message another rank sends under the tag `number`.
struct Work {
  Work(Engine& engine, const std::string& name, int priority, std::size_t number)
      : call(engine, name), first(engine), part(engine) {
    call.urgency.priority = priority;
    first.receive(1, number, std::as_writable_bytes(std::span(&received, 1)));
  }
  [[nodiscard]] CoroutineHome& home() noexcept { return call; }

  Call call;
  char received = 0;
  Flight first;
  Schedule::Part part;
  bool begun = false;
  Task task;
};

struct Rank {
  CoroutineHome home_of_frames;
  MessageMemory memory;
  std::unique_ptr<Endpoint> endpoint = open_inproc(0, 2);
  std::unique_ptr<Endpoint> other = open_inproc(1, 2);
  Engine engine{memory, *endpoint, nullptr, {.rank = 0, .timeout_seconds = 60, .progress_thread = false}};
  std::deque<Work> works;
  std::vector<std::string> order;  ///< names of the calls, as their parts have begun

  Rank() {
    endpoint->connect(1, other->address(), true);
    other->connect(0, endpoint->address(), true);
  }
  [[nodiscard]] CoroutineHome& home() noexcept { return home_of_frames; }

  Work& start(const std::string& name, int priority, bool ends = true) {
    Work& work = works.emplace_back(engine, name, priority, works.size());
    work.task = run(work, *this, ends);
    work.task.start();
    return work;
  }
  /// Starts parts that do not end by themselves, until one has to wait. That one is given up.
  std::size_t fill() {
    while (start("filler", 0, false).begun) {
    }
    works.back().part.end();
    order.clear();
    return works.size() - 1;
  }
  /// Runs `body` on the driving thread.
  void drive(const std::function<Task(Rank&)>& body) { engine.run(home_of_frames, body(*this)); }

 private:
  static Task run(Work& work, Rank& rank, bool ends) {
    co_await work.part.begin({kBytes, 6}, work.call, work.first);
    work.begun = true;
    rank.order.push_back(work.call.name());
    if (ends) work.part.end();
  }
};

}  // namespace

TEST_CASE("the larger priority begins first, then the earlier tensor; a part that is given up never begins") {
  Rank rank;
  rank.drive([](Rank& self) -> Task {
    const std::size_t fillers = self.fill();
    expect(fillers * kBytes == 4 << 20, fillers, " parts were under way");
    Work& earlier = self.start("earlier", 0);
    Work& later = self.start("later", 0);
    Work& given_up = self.start("given up", 9);
    Work& urgent = self.start("urgent", 1);
    given_up.part.end();
    self.works.front().part.end();
    for (Work* work : {&earlier, &later, &urgent}) co_await work->task.joined();
    expect(self.order == std::vector<std::string>{"urgent", "earlier", "later"}, self.order.size(), " began, first ",
           self.order.front());
  });
}

TEST_CASE("the bytes under way grow with what a network with a delay delivers, and stay few on one without") {
  for (const bool far : {false, true}) {
    Rank rank;
    if (far) rank.engine.schedule().set_round_trip(std::chrono::seconds(10));
    rank.drive([far](Rank& self) -> Task {
      constexpr std::size_t kEnded = 40;
      for (std::size_t i = 0; i < kEnded; ++i) {
        while (self.start("part", 0, false).begun) {
        }
        Work& waiting = self.works.back();
        self.works[i].part.end();
        co_await waiting.task.joined();
      }
      const std::size_t under_way = (self.works.size() - kEnded) * kBytes;
      expect(far ? under_way > 8 << 20 : under_way <= 4 << 20, under_way, " bytes are under way; far: ", far);
    });
  }
}

TEST_CASE("a part begins although none has ended, when the network is silent or the part has waited for long") {
  for (const bool silent : {true, false}) {
    Rank rank;
    rank.drive([silent](Rank& self) -> Task {
      self.fill();
      Work& work = self.start("waiting", 0);
      if (!silent) self.engine.schedule().check(Clock::now() + std::chrono::seconds(7), false);
      co_await work.task.joined();
    });
    CHECK(rank.order == std::vector<std::string>{"waiting"});
  }
}

TEST_CASE("a part begins when another rank has begun it") {
  Rank rank;
  Transfer sent;
  const char message = 1;
  rank.drive([&](Rank& self) -> Task {
    self.fill();
    Work& urgent = self.start("urgent", 1);
    Work& work = self.start("begun elsewhere", 0);
    self.other->send(0, self.works.size() - 1, std::as_bytes(std::span(&message, 1)), sent);
    co_await work.task.joined();
    co_await urgent.task.joined();
  });
  CHECK(rank.order == std::vector<std::string>{"begun elsewhere", "urgent"});
}

}  // namespace gossamer::test::schedule_test
