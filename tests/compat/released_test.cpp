// What released versions have stored and offered still works: saved states go on where they stopped, and specs and
// configurations are accepted. tests/compat/write.sh adds the folder of a version.
#include <doctest/doctest.h>

#include <cmath>
#include <fstream>

#include "base/number.hpp"
#include "tests/compat/released_states.hpp"
#include "tests/support/paths.hpp"
#include "tests/support/skip.hpp"
#include "tests/support/thread_host.hpp"

namespace gossamer::test::released_test {
namespace {

namespace fs = std::filesystem;

std::vector<fs::path> released_versions() {
  std::vector<fs::path> folders;
  for (const fs::directory_entry& each : fs::directory_iterator(test::source_path("tests/compat"))) {
    if (each.is_directory()) folders.push_back(each.path());
  }
  std::ranges::sort(folders);
  return folders;
}

/// Whether threads can be ranks on different hosts. Says so if not.
bool has_thread_hosts() {
  bool permitted = false;
  std::thread([&] { permitted = move_to_host("elsewhere"); }).join();
  if (!permitted) skip("ranks on several hosts, which are threads with host names of their own, need root");
  return permitted;
}

/// Length of the difference, by that of `right`.
double difference(const std::vector<float>& now, const std::vector<float>& right) {
  double apart = 0;
  double norm = 0;
  for (std::size_t i = 0; i < right.size(); ++i) {
    apart += std::pow(static_cast<double>(now[i]) - static_cast<double>(right[i]), 2);
    norm += std::pow(static_cast<double>(right[i]), 2);
  }
  return std::sqrt(apart / (norm > 0 ? norm : 1));
}

void expect_to_follow(const ReleasedCase& each, const std::vector<std::vector<float>>& now) {
  for (std::size_t i = 0; i < each.results.size(); ++i) CHECK(difference(now[i], each.results[i]) < 1e-5);
}

/// The sum of all ranks' residuals after they have loaded the states.
std::vector<double> residuals_after_loading(const ReleasedCase& each, const std::string& config) {
  const std::size_t count = count_of(each.dims);
  std::vector<double> sum(count);
  std::mutex mutex;
  ThreadGroup group(each.ranks);
  run_ranks(each.ranks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0 " + config);
    const TensorHandle tensor = make_tensor(comm.get(), each.tensor, each.dims, each.codec);
    load(tensor.get(), each.states[static_cast<std::size_t>(rank)]);
    const std::vector<float> own = residual_of(tensor.get(), count);
    const std::lock_guard lock(mutex);
    for (std::size_t i = 0; i < count; ++i) sum[i] += static_cast<double>(own[i]);
  });
  return sum;
}

double largest(const std::vector<double>& values) {
  double most = 0;
  for (const double value : values) most = std::max(most, std::abs(value));
  return most;
}

}  // namespace

TEST_CASE("states of every released version go on where they stopped") {
  const bool several_hosts = has_thread_hosts();
  for (const fs::path& folder : released_versions()) {
    for (ReleasedCase& each : read_released(folder)) {
      if (each.hosts > 1 && !several_hosts) continue;
      INFO(folder.filename().string() << ": " << each.text());
      expect_to_follow(each, run_released(each));
    }
  }
}

TEST_CASE("released states that ranks have saved by themselves go on so where hosts would sum and mix") {
  if (!has_thread_hosts()) return;
  int tried = 0;
  for (const fs::path& folder : released_versions()) {
    for (ReleasedCase& each : read_released(folder)) {
      if (each.ranks != 3 || each.hosts > 1) continue;
      INFO(folder.filename().string() << ": " << each.text());
      each.hosts = 2;
      expect_to_follow(each, run_released(each));
      ++tried;
    }
  }
  CHECK(tried >= 2);
}

TEST_CASE("released states of several hosts open wherever the ranks are, with all of their residuals") {
  for (const fs::path& folder : released_versions()) {
    for (const ReleasedCase& each : read_released(folder)) {
      if (each.hosts == 1 || each.call != "allreduce") continue;
      INFO(folder.filename().string() << ": " << each.text());
      const std::vector<double> there = residuals_after_loading(each, "node=2");
      CHECK(largest(there) > 0.1);
      for (const std::string node : {"off", "3", "on"}) {
        std::vector<double> here = residuals_after_loading(each, "node=" + node);
        for (std::size_t i = 0; i < here.size(); ++i) here[i] -= there[i];
        CHECK_MESSAGE(largest(here) < 1e-5, "node=" << node);
      }
    }
  }
}

TEST_CASE("released specs and configurations are accepted") {
  for (const fs::path& folder : released_versions()) {
    std::ifstream file(folder / "accepted.txt");
    for (std::string line; std::getline(file, line);) {
      INFO(folder.filename().string() << ": " << line);
      const std::size_t blank = line.find(' ');
      const std::string kind = line.substr(0, blank);
      const std::string text = line.substr(blank + 1);
      if (kind == "codec") {
        const std::size_t dims[] = {48, 64};
        std::vector<float> data = normal_values(1, 0, 0, 48 * 64);
        std::size_t bytes = 0;
        CHECK_MESSAGE(goss_codec_apply(text.c_str(), data.data(), data.data(), 2, dims, 5, &bytes) == GOSS_OK,
                      goss_last_error());
        continue;
      }
#ifdef GOSSAMER_SANITIZED
      if (text.find("ucx") != std::string::npos) continue;
#endif
      const int ranks = kind == "topology" ? parse_number<int>(text.substr(text.rfind(' ') + 1)).value() : 2;
      const std::string config = kind == "topology" ? "topology=" + text.substr(0, text.rfind(' ')) : text;
      ThreadGroup group(ranks);
      run_ranks(ranks, [&](int rank) {
        const bool names_transport = config.find("transport=") != std::string::npos;
        const goss_status status = try_comm(group, rank, (names_transport ? "" : "transport=inproc ") + config);
        // A short timeout may be over before all ranks have met.
        expect(status == GOSS_OK || status == GOSS_ERR_TIMEOUT, config, ": ", goss_last_error());
      });
    }
  }
}

// With GOSSAMER_WRITE_RELEASED=FOLDER writes this version's states there first.
TEST_CASE("this version's states can be written for later ones") {
  const char* const given = std::getenv("GOSSAMER_WRITE_RELEASED");
  const fs::path folder =
      given != nullptr ? fs::path(given) : fs::temp_directory_path() / sentence("released.", ::getpid());
  std::vector<ReleasedCase> cases = cases_to_release();
  if (given == nullptr) {
    cases.resize(3);
  } else {
    REQUIRE(has_thread_hosts());
  }
  for (ReleasedCase& each : cases) each.results = run_released(each);
  write_released(folder, cases);
  for (ReleasedCase& each : read_released(folder)) {
    INFO(each.text());
    expect_to_follow(each, run_released(each));
  }
  if (given == nullptr) fs::remove_all(folder);
}

}  // namespace gossamer::test::released_test
