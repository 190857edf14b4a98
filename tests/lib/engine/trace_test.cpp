#include "lib/engine/trace.hpp"

#include <doctest/doctest.h>
#include <unistd.h>

#include <array>
#include <barrier>
#include <cmath>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <vector>

#include "tests/support/inproc.hpp"
#include "tests/support/world.hpp"

namespace gossamer::test::trace_test {
namespace {

/// A clock's reading that no other call of this function returns, also when rounded to microseconds.
Clock::time_point next_moment() {
  const Clock::time_point before = Clock::now();
  while (Clock::now() < before + std::chrono::microseconds(2)) continue;
  return Clock::now();
}

struct Event {
  std::int64_t track;
  std::int64_t start;  ///< in tenths of a microsecond
  std::int64_t end;
};

// The rule of the Trace Event Format for complete events ("X"): on one track they nest.
bool both_visible(const Event& a, const Event& b) {
  const auto has = [](const Event& outer, const Event& inner) {
    return outer.start <= inner.start && inner.end <= outer.end;
  };
  return a.track != b.track || a.end <= b.start || b.end <= a.start || has(a, b) || has(b, a);
}

}  // namespace

TEST_CASE("viewers see every call of a trace, however calls overlap") {
  const std::string name =
      (std::filesystem::temp_directory_path() / ("gossamer_trace_" + std::to_string(::getpid()))).string();
  MessageMemory memory;
  const auto endpoint = open_inproc(0, 1);
  Engine engine(memory, *endpoint, nullptr, {.rank = 0, .timeout_seconds = 60, .progress_thread = false});
  const Call call(engine, "w");
  constexpr std::size_t together = 8;
  {
    Trace trace(name, 3, Log(3));
    for (int step = 0; step < 3; ++step) {
      std::vector<Clock::time_point> starts;
      while (starts.size() < together) starts.push_back(next_moment());
      for (const Clock::time_point start : starts) {
        next_moment();
        trace.call("allreduce", call, start);
      }
      next_moment();
    }
  }
  std::ifstream file(name + ".3.json");
  const nlohmann::json json = nlohmann::json::parse(file);
  std::filesystem::remove(name + ".3.json");
  REQUIRE(json.size() == 3 * together);
  std::vector<Event> events;
  std::set<std::int64_t> tracks;
  for (const nlohmann::json& event : json) {
    CHECK(event.at("name") == "allreduce w");
    CHECK(event.at("ph") == "X");
    CHECK(event.at("pid") == 3);
    const std::int64_t start = std::llround(event.at("ts").get<double>() * 10);
    events.push_back(
        {event.at("tid").get<std::int64_t>(), start, start + std::llround(event.at("dur").get<double>() * 10)});
    tracks.insert(events.back().track);
    for (const Event& earlier : events) CHECK(both_visible(earlier, events.back()));
  }
  CHECK(tracks.size() == together);  // which the next steps use again
  CHECK(*tracks.begin() == 0);
}

TEST_CASE("communicators with one trace= write files of their own, which a later run replaces") {
  const std::filesystem::path folder =
      std::filesystem::temp_directory_path() / ("gossamer_traces_" + std::to_string(::getpid()));
  std::filesystem::create_directory(folder);
  for (int run = 0; run < 2; ++run) {
    std::array<ThreadGroup, 2> halves = {ThreadGroup(2), ThreadGroup(2)};
    std::barrier all_alive(4);
    run_ranks(4, [&](int rank) {
      const int half = rank / 2;
      const CommHandle comm = make_comm(halves[static_cast<std::size_t>(half)], rank % 2,
                                        "transport=inproc trace=" + (folder / "run").string());
      const TensorHandle tensor = make_tensor(comm.get(), "w", {1}, "");
      float value = 0;
      for (int call = 0; call < 3 + half; ++call) ok(goss_allreduce(tensor.get(), &value, GOSS_SUM), "goss_allreduce");
      all_alive.arrive_and_wait();
    });
  }
  const auto calls_in = [&](const char* name) { return nlohmann::json::parse(std::ifstream(folder / name)).size(); };
  CHECK(calls_in("run.0.json") == calls_in("run.1.json"));
  CHECK(calls_in("run-2.0.json") == calls_in("run-2.1.json"));
  CHECK(calls_in("run.0.json") + calls_in("run-2.0.json") == 3 + 4);
  CHECK(std::filesystem::remove_all(folder) == 1 + 4);
}

}  // namespace gossamer::test::trace_test
