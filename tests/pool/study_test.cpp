// Runs that attach to a study, as threads.
#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>

#include "lib/pool/stream/run_counter.hpp"
#include "tests/pool/graph_pool.hpp"

namespace gossamer::test::pools {
namespace {

/// A folder with a study's file, and with secrets.
class StudyFolder {
 public:
  StudyFolder() : path_((std::filesystem::temp_directory_path() / "study.XXXXXX").string()) {
    expect(mkdtemp(path_.data()) != nullptr, "no folder");
    for (const std::string name : {"secret", "other"}) {
      std::ofstream(path_ + "/" + name) << "a long enough text that is the " << name << " of this test";
      std::filesystem::permissions(path_ + "/" + name, std::filesystem::perms::owner_read);
    }
  }
  ~StudyFolder() { std::filesystem::remove_all(path_); }
  StudyFolder(StudyFolder&&) = delete;

  [[nodiscard]] std::string file(const std::string& name = "study") const { return path_ + "/" + name; }
  [[nodiscard]] std::string config(const std::string& secret = "secret") const {
    return "log=error interface=lo secret_file=" + file(secret) + " ";
  }

  /// Returns the status of goss_pool_attach.
  goss_status attach(goss_pool*& pool, const goss_pool_options& options, const std::string& more = "",
                     std::size_t row_bytes = 13) const {
    return goss_pool_attach((config() + "meet=" + file() + " " + more).c_str(), row_bytes, &options, &pool);
  }

 private:
  std::string path_;
};

/// A run of one process.
class StudyRun : public IdPool {
 public:
  explicit StudyRun(const StudyFolder& folder, const goss_pool_options& options = stream_options(),
                    const std::string& more = "")
      : IdPool([&] {
          goss_pool* pool = nullptr;
          ok(folder.attach(pool, options, more), "goss_pool_attach");
          return pool;
        }()) {}
  ~StudyRun() { goss_pool_destroy(get()); }
  StudyRun(StudyRun&&) = delete;
};

/// A study of one trainer, which the test's own thread serves.
class LoneTrainer {
 public:
  explicit LoneTrainer(const StudyFolder& folder, goss_pool_options options = stream_options(GOSS_KEEP_UNTIL_TAKEN),
                       std::size_t capacity = 1000, const std::string& more = "")
      : comm_(make_comm(group_, 0, "transport=inproc " + folder.config() + more)),
        meet_(folder.file()),
        pool_(comm_.get(), capacity, (options.meet = meet_.c_str(), options)) {}

  const IdPool* operator->() const { return &pool_; }
  [[nodiscard]] goss_comm* comm() const { return comm_.get(); }

  [[nodiscard]] Ids take_exactly(std::size_t count) const {
    Ids ids;
    while (ids.size() < count && pool_.wait()) {
      for (const TakenRow& row : pool_.take(count - ids.size())) ids.push_back(row.id);
    }
    return ids;
  }

 private:
  ThreadGroup group_{1};
  CommHandle comm_;
  std::string meet_;
  IdPool pool_;
};

goss_pool_options with_model(goss_pool_options options, std::size_t bytes, const char* type = nullptr) {
  options.model_bytes = bytes;
  options.model_type = type;
  return options;
}

/// A refusal comes from the attach, or on a busy machine from a later call.
goss_status refusal_of(const StudyFolder& folder, const goss_pool_options& options, std::size_t row_bytes = 13) {
  goss_pool* pool = nullptr;
  goss_status status = folder.attach(pool, options, "", row_bytes);
  for (const Deadline deadline = Deadline::in(30); status == GOSS_OK && !deadline.expired();)
    status = goss_pool_deal(pool);
  goss_pool_destroy(pool);
  return status;
}

void wait_for_runs(const LoneTrainer& trainer, FunctionRef<bool(const goss_pool_info&)> are_there) {
  for (const Deadline deadline = Deadline::in(30); !are_there(trainer->query()); RandomPace(1).pause()) {
    expect(!deadline.expired(), "the runs are not counted");
  }
}

}  // namespace

TEST_CASE("the rows of runs spread over the trainers, each once, with and without encryption") {
  std::vector<std::size_t> counts(3);
  for (const std::string config : {"", "encrypt=off", "secret_file=none"}) {
    const StudyFolder folder;
    const std::string meet = folder.file();
    const std::string keys =
        config.starts_with("secret") ? "log=error interface=lo " + config : folder.config() + config;
    std::vector<Ids> taken(3);
    ThreadGroup trainers(3);
    run_ranks(3 + 5, [&](int rank) {
      goss_pool_options options = stream_options(GOSS_KEEP_UNTIL_TAKEN);
      if (rank >= 3) {  // Some of these runs come before the trainers.
        goss_pool* pool = nullptr;
        ok(goss_pool_attach((keys + " meet=" + meet).c_str(), 13, nullptr, &pool), "goss_pool_attach");
        IdPool(pool).add(600 * static_cast<std::size_t>(rank - 3), 600);
        return goss_pool_destroy(pool);
      }
      options.meet = meet.c_str();
      const CommHandle comm = make_comm(trainers, rank, "transport=inproc " + keys);
      const IdPool pool(comm.get(), 3000, options);
      while (pool.query().finished_runs < 5) expect(pool.wait(0.01), "the study has ended");
      for (const TakenRow& row : pool.take(3000)) taken[static_cast<std::size_t>(rank)].push_back(row.id);
      expect(pool.query().present_runs + pool.query().lost_runs == 0, "too many runs");
      trainers.barrier();
    });
    CHECK(sorted_union(taken) == first_ids(3000));
    for (std::size_t i = 0; i < taken.size(); ++i) counts[i] += taken[i].size();
  }
  // A trainer that answers late loses its share to the others, so outbox_test.cpp has the law of the shares.
  CHECK(std::ranges::min(counts) > 0);
}

TEST_CASE("a run with other rows or another model is refused alone, and told why") {
  const StudyFolder folder;
  goss_pool_options typed = with_model(stream_options(GOSS_KEEP_UNTIL_TAKEN), 8, "float32[2]");
  typed.row_type = "uint8[13]";
  const LoneTrainer trainer(folder, typed);
  const StudyRun good(folder);
  fails(refusal_of(folder, stream_options(), 12), GOSS_ERR_MISMATCH, {"12 bytes", "13 bytes"}, "another size");
  fails(refusal_of(folder, with_model(stream_options(), 4)), GOSS_ERR_MISMATCH, {"4 bytes", "8 bytes"},
        "another model");
  fails(refusal_of(folder, with_model(stream_options(), 8, "float64")), GOSS_ERR_MISMATCH, {"float64", "float32 [2]"},
        "another type of model");
  goss_pool_options other = stream_options();
  other.row_type = "int8[13]";
  fails(refusal_of(folder, other), GOSS_ERR_MISMATCH, {"is int8 [13]", "uint8 [13]"}, "another type");
  const int second = 1;
  other = stream_options();
  other.trainer = &second;
  fails(refusal_of(folder, other), GOSS_ERR_ARGUMENT, {"trainer 1"}, "a trainer that is not there");
  good.add(0, 5);
  good.finish();
  CHECK(trainer.take_exactly(5) == first_ids(5));
  CHECK(trainer->query().finished_runs == 1);
  CHECK(trainer->query().present_runs + trainer->query().lost_runs == 0);
}

TEST_CASE("a process with another secret, or with none, gives nothing and gets nothing") {
  const StudyFolder folder;
  const LoneTrainer trainer(folder, with_model(stream_options(GOSS_KEEP_UNTIL_TAKEN), 1));
  ok(goss_pool_publish(trainer->get(), "m", 1), "goss_pool_publish");
  for (const std::string& secret : {folder.file("other"), std::string("none")}) {
    const goss_pool_options options = with_model(stream_options(), 1);
    goss_pool* pool = nullptr;
    ok(goss_pool_attach(("log=error timeout=1 secret_file=" + secret + " meet=" + folder.file()).c_str(), 13, &options,
                        &pool),
       "goss_pool_attach");
    IdPool(pool).add(0, 1);
    IdPool(pool).deal();
    fails(goss_pool_wait(pool, -1, nullptr), GOSS_ERR_TIMEOUT, {"meet=", "secret"}, "a stranger's wait");
    goss_pool_destroy(pool);
  }
  CHECK(trainer->query().arrived_rows + trainer->query().present_runs + trainer->query().lost_runs == 0);
}

TEST_CASE("a run that comes later gets the newest model, and all runs learn of the study's end") {
  const StudyFolder folder;
  const LoneTrainer trainer(folder, with_model(stream_options(), GOSS_ANY_SIZE));
  const goss_pool_options options = with_model(stream_options(), GOSS_ANY_SIZE);
  const auto next_model = [](const StudyRun& run) {
    goss_row model{};
    if (run.wait()) ok(goss_pool_fetch_row(run.get(), &model), "goss_pool_fetch_row");
    const std::string text(static_cast<const char*>(model.arrays[0]), model.extents[0]);
    goss_row_free(&model);
    return text;
  };
  ok(goss_pool_publish(trainer->get(), "old", 3), "goss_pool_publish");
  ok(goss_pool_publish(trainer->get(), "newer", 5), "goss_pool_publish");
  const StudyRun running(folder, options);
  const StudyRun finished(folder, options);
  CHECK(next_model(running) == "newer");
  CHECK(next_model(finished) == "newer");
  finished.finish();
  const std::string last(5'000'003, 'x');
  ok(goss_pool_publish(trainer->get(), last.data(), last.size()), "goss_pool_publish");
  trainer->finish();
  const StudyRun late(folder, options);
  for (const StudyRun* const run : {&running, &finished, &late}) {
    CHECK((next_model(*run) == last));
    CHECK(!run->wait());
    CHECK(run->query().has_ended == 1);
  }
  running.add(0, 3);
  running.finish();
  CHECK(running.query().dropped_rows == 3);
}

TEST_CASE("trainers that restart get the living runs back, with the rows that these have queued meanwhile") {
  const StudyFolder folder;
  const StudyRun run(folder);
  State state;
  try {
    const LoneTrainer trainer(folder);
    run.add(0, 10);
    run.deal();
    wait_for_runs(trainer, [](const goss_pool_info& info) { return info.arrived_rows == 10; });
    state = trainer->save();
    throw std::domain_error("a crash");
  } catch (const std::domain_error&) {
    run.add(10, 10);
    run.deal();
  }
  CHECK(run.query().has_ended == 0);
  const LoneTrainer trainer(folder);
  ok(trainer->load(state), "goss_pool_load");
  run.finish();
  CHECK(trainer.take_exactly(20) == first_ids(20));
  CHECK(trainer->query().finished_runs == 1);
}

TEST_CASE("a run that fails is lost, and costs no row that has left it") {
  const StudyFolder folder;
  const LoneTrainer trainer(folder);
  try {
    const StudyRun run(folder);
    run.add(0, 10);
    run.deal();
    wait_for_runs(trainer,
                  [](const goss_pool_info& info) { return info.arrived_rows == 10 && info.present_runs == 1; });
    throw std::domain_error("a crash");
  } catch (const std::domain_error&) {
    wait_for_runs(trainer, [](const goss_pool_info& info) { return info.lost_runs == 1; });
  }
  CHECK(trainer->query().present_runs + trainer->query().finished_runs == 0);
  CHECK(trainer.take_exactly(10) == first_ids(10));
}

TEST_CASE("without trainers, or beside full ones, a run drops its rows or waits as when_full says") {
  const StudyFolder folder;
  goss_pool_options options = stream_options();
  options.queue_rows = 5;
  {
    const StudyRun run(folder, options, "timeout=0.2");
    run.add(0, 6);
    fails(goss_pool_deal(run.get()), GOSS_ERR_TIMEOUT, {folder.file(), "does not exist"}, "a deal without trainers");
  }
  options.when_full = GOSS_FULL_DROP;
  std::optional<LoneTrainer> trainer;
  for (const std::size_t room : {0U, 2U}) {
    if (room > 0) trainer.emplace(folder, stream_options(GOSS_KEEP_UNTIL_TAKEN), room);
    const StudyRun run(folder, options);
    run.add(0, 100);
    run.deal();
    if (trainer) wait_for_runs(*trainer, [&](const goss_pool_info& info) { return info.arrived_rows == room; });
    run.finish();
    CHECK(run.query().dropped_rows == 100 - room);
  }
  CHECK(trainer->take_exactly(2) == Ids{95, 96});
}

TEST_CASE("a run that drops rows looks for its trainers once more when it finishes") {
  const StudyFolder folder;
  goss_pool_options options = stream_options();
  options.when_full = GOSS_FULL_DROP;
  const StudyRun run(folder, options);
  run.add(0, 7);
  std::this_thread::sleep_for(std::chrono::milliseconds(1300));  // Its next search is about a second away.
  const LoneTrainer trainer(folder);
  run.finish();
  wait_for_runs(trainer, [](const goss_pool_info& info) { return info.finished_runs == 1; });
}

TEST_CASE("a state has all rows that fit its buffer, and at least those for which its size was asked") {
  const StudyFolder folder;
  const LoneTrainer trainer(folder);
  const StudyRun run(folder);
  const auto give = [&](std::size_t first) {
    run.add(first, 10);
    run.deal();
    wait_for_runs(trainer, [&](const goss_pool_info& info) { return info.arrived_rows == first + 10; });
  };
  const auto size = [&] {
    std::size_t bytes = 0;
    ok(goss_pool_save(trainer->get(), nullptr, 0, &bytes), "the size of the state");
    return bytes;
  };
  const auto rows_saved_in = [&](State state) {
    std::size_t bytes = 0;
    ok(goss_pool_save(trainer->get(), state.data(), state.size(), &bytes), "goss_pool_save");
    return ByteReader(Bytes(state).subspan(72)).get<std::uint64_t>();
  };
  const std::size_t empty = size();
  give(0);
  const std::size_t of_ten = size();
  CHECK(of_ten >= empty + 130);
  give(10);
  CHECK(rows_saved_in(State(of_ten)) == 10);
  static_cast<void>(size());
  give(20);
  CHECK(rows_saved_in(State(10'000)) == 30);
}

TEST_CASE("a run with many rows does not starve one with few") {
  const StudyFolder folder;
  const LoneTrainer trainer(folder, stream_options(GOSS_KEEP_UNTIL_TAKEN), 10);
  const StudyRun fast(folder);
  const StudyRun slow(folder);
  fast.add(100, 100'000);
  fast.deal();
  wait_for_runs(trainer, [](const goss_pool_info& info) { return info.arrived_rows == 10 && info.present_runs == 2; });
  slow.add(0, 20);
  slow.deal();
  std::size_t of_slow = 0;
  std::size_t of_fast = 0;
  while (of_slow < 20) ++(trainer.take_exactly(1).at(0) < 100 ? of_slow : of_fast);
  CHECK(of_fast < 50'000);
  trainer->finish();
}

TEST_CASE("a file leads to one study, and a stale file to none") {
  const StudyFolder folder;
  const StudyFolder stale;
  { const LoneTrainer former(stale); }
  const LoneTrainer trainer(folder);  // It is likely to have the former study's port.
  goss_pool_options options = stream_options();
  const std::string meet = folder.file();
  options.meet = meet.c_str();
  goss_pool* second = nullptr;
  fails(goss_pool_create_with(trainer.comm(), 13, 1, &options, &second), GOSS_ERR_ARGUMENT, {"another study", meet},
        "a second study");
  const StudyRun lost(stale, stream_options(), "timeout=0.5");
  lost.add(0, 1);
  fails(goss_pool_finish(lost.get()), GOSS_ERR_TIMEOUT, {stale.file()}, "a run of the former study");
  CHECK(trainer->query().arrived_rows == 0);
}

TEST_CASE("the processes of a launch count as one run, also if launches share a name") {
  using enum streams::RunCounter::Event;
  streams::RunCounter counter;
  const Clock::time_point now = Clock::now();
  const auto counts = [&] { return std::array{counter.runs().present, counter.runs().finished, counter.runs().lost}; };
  for (int run = 0; run < 3; ++run) {
    for (int rank = 0; rank < 4; ++rank) counter.note({7, rank, 4}, begins, now);
  }
  CHECK(counts() == std::array<std::uint64_t, 3>{3, 0, 0});
  for (int rank = 0; rank < 3; ++rank) counter.note({7, rank, 4}, finishes, now);
  CHECK(counts() == std::array<std::uint64_t, 3>{3, 0, 0});
  counter.note({7, 3, 4}, finishes, now);
  CHECK(counts() == std::array<std::uint64_t, 3>{2, 1, 0});
  for (int rank = 0; rank < 4; ++rank) counter.note({7, rank, 4}, rank == 0 ? finishes : is_lost, now);
  CHECK(counts() == std::array<std::uint64_t, 3>{1, 1, 1});
  counter.note({8, 0, 1}, begins, now);
  counter.note({8, 0, 1}, is_lost, now);
  counter.note({8, 0, 1}, is_back, now);
  CHECK(counts() == std::array<std::uint64_t, 3>{2, 1, 1});

  // One run's second rank comes late, and another run's never does.
  for (const std::uint64_t launch : {9U, 10U}) {
    for (const auto event : {begins, finishes}) counter.note({launch, 0, 2}, event, now);
  }
  counter.tick(now + std::chrono::seconds(2));
  CHECK(counts() == std::array<std::uint64_t, 3>{4, 1, 1});
  for (const auto event : {begins, finishes}) counter.note({9, 1, 2}, event, now);
  CHECK(counts() == std::array<std::uint64_t, 3>{3, 2, 1});
  counter.tick(now + streams::RunCounter::kTimeForMissingRanks);
  CHECK(counts() == std::array<std::uint64_t, 3>{2, 3, 1});
}

}  // namespace gossamer::test::pools
