// When ranks take the caller's MPI. tests/mpi/transport_mpi.c has the tests that need an MPI.
#include "lib/team/mpi_choice.hpp"

#include <doctest/doctest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <memory>
#include <string>
#include <vector>

#include "tests/support/run_ranks.hpp"

namespace gossamer::test::mpi_choice_test {
namespace {

struct Offer {
  std::string config;
  MpiReason of_host = MpiReason::none;
  goss_threads threads = GOSS_THREAD_MULTIPLE;
  int code_of_open = 0;
};

/// Returns "thread" or "polling" if the ranks take MPI, and otherwise "other" or their error. All ranks must agree.
std::string outcome_of(const std::vector<Offer>& offers) {
  const int size = static_cast<int>(offers.size());
  std::vector<std::string> outcomes(offers.size());
  ThreadGroup group(size);
  run_ranks(size, [&](int rank) {
    Offer offer = offers[static_cast<std::size_t>(rank)];
    std::string& outcome = outcomes[static_cast<std::size_t>(rank)];
    goss_messages messages{};
    messages.threads = offer.threads;
    messages.context = &offer;
    messages.open = [](void* own, void (*)(void*), void*, void**) { return static_cast<Offer*>(own)->code_of_open; };
    messages.close = [](void*) {};
    const std::unique_ptr<Bootstrap> bootstrap = callback_bootstrap(group.bootstrap(rank));
    try {
      const MpiChoice choice(*bootstrap, messages, offer.config, offer.of_host);
      const bool has_thread = choice.configuration(offer.config, rank).progress_thread;
      expect(has_thread || bootstrap->carrier, "the progress thread is left out without a reason");
      outcome = !bootstrap->carrier ? "other" : has_thread ? "thread" : "polling";
    } catch (const Error& error) {
      outcome = error.status() == Status::system ? "system" : error.what();
    }
  });
  for (const std::string& outcome : outcomes) CHECK(outcome == outcomes.front());
  return outcomes.front();
}

TEST_CASE("a rank that offers MPI meets a rank of an older program, which offers none") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const std::unique_ptr<Bootstrap> bootstrap = callback_bootstrap(group.bootstrap(rank));
    goss_messages messages{};
    messages.threads = GOSS_THREAD_MULTIPLE;
    const MpiChoice choice =
        rank == 0 ? MpiChoice(*bootstrap) : MpiChoice(*bootstrap, messages, "", MpiReason::slingshot);
    expect(!bootstrap->carrier && choice.configuration("", rank).progress_thread, "rank ", rank, " takes MPI");
  });
}

TEST_CASE("auto takes MPI if any rank has a reason, unless the configuration needs another transport") {
  CHECK(outcome_of({{""}, {""}}) == "other");
  for (const MpiReason reason : {MpiReason::no_ucx, MpiReason::omni_path, MpiReason::slingshot}) {
    CHECK(outcome_of({{""}, {"", reason}, {""}}) == "thread");
    CHECK(outcome_of({{"", reason}}) == "other");
    CHECK(outcome_of({{"interface=lo"}, {"", reason}}) == "other");
    for (const char* config : {"on_failure=continue", "on_failure=shrink", "transport=tcp"}) {
      CHECK(outcome_of({{config, reason}, {config, reason}}) == "other");
    }
  }
}

TEST_CASE("no rank has a progress thread if the MPI of any rank forbids it") {
  for (const goss_threads threads : {GOSS_THREAD_FUNNELED, GOSS_THREAD_SERIALIZED}) {
    CHECK(outcome_of({{"transport=mpi"}, {"transport=mpi", MpiReason::none, threads}}) == "polling");
    CHECK(outcome_of({{"", MpiReason::none, threads}, {"", MpiReason::none, threads}}) == "other");
  }
}

TEST_CASE("all ranks fail if MPI fails on one") {
  CHECK(outcome_of({{"transport=mpi"}, {"transport=mpi", MpiReason::none, GOSS_THREAD_MULTIPLE, 5}}) == "system");
}

TEST_CASE("the devices of Slingshot and Omni-Path are reasons for MPI, and other adapters are not") {
  std::string classes = "/tmp/gossamer-classes-XXXXXX";
  REQUIRE(::mkdtemp(classes.data()) != nullptr);
  std::vector<std::string> made = {classes};
  const auto with = [&](const char* folder) {
    REQUIRE(::mkdir(made.emplace_back(classes + folder).c_str(), S_IRWXU) == 0);
    return mpi_reason_of_host(classes);
  };
  const MpiReason without = mpi_reason_of_host(classes);
  CHECK((without == MpiReason::none || without == MpiReason::no_ucx));
  for (const char* folder : {"/cxi", "/infiniband", "/infiniband/mlx5_0"}) CHECK(with(folder) == without);
  CHECK(with("/infiniband/hfi1_0") == MpiReason::omni_path);
  CHECK(with("/cxi/cxi0") == MpiReason::slingshot);
  for (; !made.empty(); made.pop_back()) ::rmdir(made.back().c_str());
}

}  // namespace
}  // namespace gossamer::test::mpi_choice_test
