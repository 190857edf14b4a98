// When ranks take the caller's MPI. tests/mpi/transport_mpi.c has the tests that need an MPI.
#include "lib/team/mpi_choice.hpp"

#include <doctest/doctest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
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

/// For each rank "thread" or "polling" if it takes MPI, and otherwise "other" or its error.
std::vector<std::string> outcomes_of(const std::vector<Offer>& offers) {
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
      const MpiChoice choice(*bootstrap, messages, offer.config, [&] { return offer.of_host; });
      const bool has_thread = choice.configuration(offer.config, rank).progress_thread;
      expect(has_thread || bootstrap->carrier, "the progress thread is left out without a reason");
      outcome = !bootstrap->carrier ? "other" : has_thread ? "thread" : "polling";
    } catch (const Error& error) {
      outcome = error.status() == Status::system ? "system" : error.what();
    }
  });
  return outcomes;
}

/// All ranks must agree.
std::string outcome_of(const std::vector<Offer>& offers) {
  const std::vector<std::string> outcomes = outcomes_of(offers);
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
        rank == 0 ? MpiChoice(*bootstrap) : MpiChoice(*bootstrap, messages, "", [] { return MpiReason::slingshot; });
    expect(!bootstrap->carrier && choice.configuration("", rank).progress_thread, "rank ", rank, " takes MPI");
  });
}

TEST_CASE("auto takes MPI if any rank has a reason, unless the configuration needs another transport") {
  CHECK(outcome_of({{""}, {""}}) == "other");
  for (const MpiReason reason : {MpiReason::no_ucx, MpiReason::omni_path, MpiReason::efa, MpiReason::slingshot}) {
    CHECK(outcome_of({{""}, {"", reason}, {""}}) == "thread");
    CHECK(outcome_of({{"", reason}}) == "other");
    CHECK(outcome_of({{"interface=lo"}, {"", reason}}) == "other");
    for (const char* config : {"on_failure=continue", "on_failure=shrink", "transport=tcp"}) {
      CHECK(outcome_of({{config, reason}, {config, reason}}) == "other");
    }
  }
}

TEST_CASE("only a rank whose MPI forbids a progress thread has none") {
  for (const goss_threads threads : {GOSS_THREAD_FUNNELED, GOSS_THREAD_SERIALIZED}) {
    CHECK(outcomes_of({{"transport=mpi"}, {"transport=mpi", MpiReason::none, threads}}) ==
          std::vector<std::string>{"thread", "polling"});
    CHECK(outcome_of({{"", MpiReason::none, threads}, {"", MpiReason::none, threads}}) == "other");
  }
}

TEST_CASE("all ranks fail if MPI fails on one") {
  CHECK(outcome_of({{"transport=mpi"}, {"transport=mpi", MpiReason::none, GOSS_THREAD_MULTIPLE, 5}}) == "system");
}

TEST_CASE("a rank that cannot take MPI learns the true obstacle") {
  const auto way_of = [](const std::string& config, goss_threads threads, bool is_offered_by_all = true) {
    std::string way;
    ThreadGroup group(2);
    run_ranks(2, [&](int rank) {
      const std::unique_ptr<Bootstrap> bootstrap = callback_bootstrap(group.bootstrap(rank));
      goss_messages messages{};
      messages.threads = rank == 0 ? GOSS_THREAD_MULTIPLE : threads;
      messages.needs_threads = 1;
      const MpiChoice choice = rank == 0 || is_offered_by_all
                                   ? MpiChoice(*bootstrap, messages, config, [] { return MpiReason::slingshot; })
                                   : MpiChoice(*bootstrap);
      expect(!bootstrap->carrier, "the ranks take MPI");
      if (rank == 0) way = choice.configuration(config, rank).way_to_mpi;
    });
    return way;
  };
  CHECK(way_of("", GOSS_THREAD_FUNNELED).find("MPI_THREAD_MULTIPLE") != std::string::npos);
  CHECK(way_of("interface=lo", GOSS_THREAD_MULTIPLE).find("interface=") != std::string::npos);
  CHECK(way_of("on_failure=shrink", GOSS_THREAD_FUNNELED).find("on_failure") != std::string::npos);
  CHECK(way_of("", GOSS_THREAD_MULTIPLE, false).find("from an MPI communicator") != std::string::npos);
  CHECK(MpiChoice().configuration("on_failure=continue", 0).way_to_mpi.find("on_failure") != std::string::npos);
}

TEST_CASE("the adapters of Slingshot, Omni-Path and EFA are reasons for MPI under any name, and others are not") {
  struct Adapter {
    std::string name, driver, link_layer;
  };
  const auto reason_of = [](const std::vector<Adapter>& adapters) {
    std::string system = "/tmp/gossamer-sys-XXXXXX";
    REQUIRE(::mkdtemp(system.data()) != nullptr);
    for (const Adapter& each : adapters) {
      const std::string folder = system + (each.driver == "cxi" ? "/class/cxi/" : "/class/infiniband/") + each.name;
      std::filesystem::create_directories(folder + "/ports/1");
      std::filesystem::create_directories(folder + "/device");
      if (!each.driver.empty()) std::filesystem::create_symlink("../drivers/" + each.driver, folder + "/device/driver");
      std::ofstream(folder + "/ports/1/state") << "4: ACTIVE\n";
      std::ofstream(folder + "/ports/1/link_layer") << each.link_layer << '\n';
    }
    const MpiReason reason = mpi_reason_of_host(system);
    std::filesystem::remove_all(system);
    return reason;
  };
  const MpiReason without = reason_of({});
  const Adapter mellanox{"ibp3s0", "mlx5_core", "InfiniBand"};
  CHECK((without == MpiReason::none || without == MpiReason::no_ucx));
  CHECK(reason_of({mellanox, {"rxe0", "", "Ethernet"}}) == without);
  CHECK(reason_of({{"hfi1_0", "", "InfiniBand"}}) == MpiReason::omni_path);
  CHECK(reason_of({{"opap3s0", "", "InfiniBand"}}) == MpiReason::omni_path);
  CHECK(reason_of({mellanox, {"renamed", "hfi1", "InfiniBand"}}) == MpiReason::omni_path);
  CHECK(reason_of({{"rdmap16s27", "efa", "Unknown"}}) == MpiReason::efa);
  CHECK(reason_of({{"rdmap16s27", "", "Unknown"}}) == MpiReason::efa);
  CHECK(reason_of({mellanox, {"cxi0", "cxi", ""}}) == MpiReason::slingshot);
}

}  // namespace
}  // namespace gossamer::test::mpi_choice_test
