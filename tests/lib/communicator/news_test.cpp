// The lines that tell what becomes of a group.
#include "lib/communicator/steps/news.hpp"

#include <doctest/doctest.h>

#include "lib/bootstrap/speakers.hpp"
#include "tests/support/warnings.hpp"

namespace gossamer::test::news_test {
namespace {

using group::Absence;
using Persons = GroupNews::Persons;

/// Nodes with these ids, of which each has a host of its own.
Persons persons(std::initializer_list<group::NodeId> ids) {
  Persons all;
  for (const group::NodeId id : ids) all.push_back({id, static_cast<int>(all.size()), sentence("h", id % 10)});
  return all;
}

group::View view_from(std::uint64_t step) {
  return {.number = 2, .members = {}, .step = step};
}

TEST_CASE("each event of a group is one line, with the host and the program's step") {
  const WarningsFile file;
  GroupNews news(LogLevel::warn, file.file.get());
  news.found(persons({1, 2, 3}), 0, "meet=h1");
  news.enter(persons({1, 3}), 0, view_from(4));
  news.enter(persons({1, 3}), 0, view_from(5));
  news.set_program_step(179);
  news.enter(persons({1, 3, 12, 4}), 0, view_from(6));
  CHECK(file.text() ==
        "gossamer[0] info: has founded a group of 3 members, with rank 0 on host h1; newcomers look for it at meet=h1\n"
        "gossamer[0] warn: step 4 goes on with 2 of 3 members: rank 1 (host h2) is out of reach\n"
        "gossamer[0] info: step 179 goes on with 4 members: rank 2 (host h2) has returned; rank 3 (host h4) has "
        "joined\n");
}

TEST_CASE("log=error silences the news") {
  const WarningsFile file;
  GroupNews news(LogLevel::error, file.file.get());
  news.found(persons({1, 2}), 0, "meet=h1");
  news.enter(persons({1}), 0, view_from(4));
  CHECK(file.text() == "");
}

TEST_CASE("a lost quorum is told once, with the causes") {
  const WarningsFile file;
  GroupNews news(LogLevel::warn, file.file.get());
  const Persons missing = {{1, 0, "a", Absence::died}, {2, 1, "b", Absence::left}, {3, 3, "d", Absence::died}};
  for (int time = 0; time < 2; ++time) news.lack_quorum(Log(2, LogLevel::warn, file.file.get()), missing, 4, 7, 600);
  CHECK(file.text() ==
        "gossamer[2] warn: step 7 cannot go on with 1 of 4 members: rank 0 (host a), rank 3 (host d) have died; rank 1 "
        "(host b) has left. Start all processes again\n");
}

TEST_CASE("of 4096 ranks that write to no terminal, the first and the last speak of waits") {
  int speakers = 0;
  {
    const CapturedStderr no_terminal;
    for (int rank = 0; rank < 4096; ++rank) speakers += log_of_waits(Log(rank), rank, 4096).on(LogLevel::warn) ? 1 : 0;
  }
  CHECK(speakers == 2);
}

}  // namespace
}  // namespace gossamer::test::news_test
