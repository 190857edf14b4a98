// A process of a group for test_refusals.py. It prints the lines of worker.cpp, but allocates nothing itself.
// Arguments: config=… refuse=thread|allocation|descriptor k=N from=start|signal
//   The process counts its requests from its start or from SIGUSR1, see refuse(). With k=0 it says "requests N" after
//   each step. After an error of goss_step_begin or goss_step_end it says "left", and keeps its communicator until
//   SIGTERM. After any other error it says "left", and ends at once. The exit status is then 3.
#include <unistd.h>

#include <array>
#include <atomic>
#include <bit>
#include <chrono>
#include <cinttypes>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <span>

#include "gossamer/gossamer.h"
#include "tests/members/refusals.hpp"

namespace {

using namespace gossamer::test;

constexpr std::size_t kWeights = 4096;
constexpr useconds_t kComputing = 20'000;

Resource resource = Resource::none;
long k = 0;
std::atomic<bool> may_end{false};

std::array<float, kWeights> model;
std::array<float, kWeights> gradient;
std::array<char, 256 << 10> ballast;  // With so much kept memory a newcomer follows.
goss_comm* comm = nullptr;
goss_tensor* weights = nullptr;
goss_tensor* tally = nullptr;

const char* argument(std::span<char*> words, std::string_view key) {
  for (const char* const word : words) {
    if (std::string_view(word).starts_with(key)) return word + key.size();
  }
  return "";
}

double now() {
  return std::chrono::duration<double>(std::chrono::steady_clock::now().time_since_epoch()).count();
}

[[noreturn]] void end() {
  refuse(Resource::none, 0);
  goss_tensor_destroy(weights);
  goss_tensor_destroy(tally);
  goss_comm_destroy(comm);
  std::exit(3);
}

bool fails(goss_status status) {
  if (status != GOSS_OK) std::printf("left after the status %d: %s\n", static_cast<int>(status), goss_last_error());
  return status != GOSS_OK;
}

void check(goss_status status) {
  if (fails(status)) end();
}

/// gossamer.h promises that the process has left the group. So the others must not wait for the program's end.
void check_step(goss_status status) {
  if (!fails(status)) return;
  goss_step step{};
  if (goss_step_begin(comm, &step) == GOSS_OK || goss_comm_rank(comm) != -1) std::exit(4);
  while (!may_end) usleep(kComputing);
  end();
}

void make_step() {
  goss_step step{};
  check_step(goss_step_begin(comm, &step));
  std::printf("%.4f begin %" PRIu64 " %" PRIu64 " %d %d\n", now(), step.number, step.batch, step.rank, step.size);
  usleep(kComputing);
  for (std::size_t i = 0; i < kWeights; ++i) gradient[i] = model[i] - static_cast<float>((step.batch + i) % 7);
  std::array<double, 2> counts = {1, static_cast<double>(step.batch)};
  check(goss_allreduce(tally, counts.data(), GOSS_SUM));
  check(goss_allreduce(weights, gradient.data(), GOSS_MEAN));
  check_step(goss_step_end(comm));
  std::uint64_t hash = 0;
  for (std::size_t i = 0; i < kWeights; ++i) {
    model[i] -= 0.1F * gradient[i];
    hash += std::bit_cast<std::uint32_t>(model[i]) * (2 * i + 1);
  }
  if (resource != Resource::none && k == 0) std::printf("requests %ld\n", requests());
  std::printf("%.4f end %" PRIu64 " %d %d %" PRIu64 " %.0f %.0f applied\n", now(), step.number, goss_comm_rank(comm),
              goss_comm_size(comm), hash, counts[0], counts[1]);
}

}  // namespace

int main(int count, char** all) {
  const std::span<char*> words(all, static_cast<std::size_t>(count));
  std::setvbuf(stdout, nullptr, _IOLBF, 0);
  resource = resource_named(argument(words, "refuse="));
  k = std::strtol(argument(words, "k="), nullptr, 10);
  std::signal(SIGUSR1, [](int) { refuse(resource, k); });
  std::signal(SIGTERM, [](int) { may_end = true; });
  if (std::string_view(argument(words, "from=")) == "start") refuse(resource, k);
  const std::size_t two = 2;
  check(goss_comm_create_env(argument(words, "config="), &comm));
  check(goss_tensor_create(comm, "weights", GOSS_FLOAT32, 1, &kWeights, nullptr, &weights));
  check(goss_tensor_create(comm, "tally", GOSS_FLOAT64, 1, &two, "identity", &tally));
  check(goss_comm_keep(comm, "model", model.data(), sizeof model));
  check(goss_comm_keep(comm, "ballast", ballast.data(), sizeof ballast));
  for (;;) make_step();
}
