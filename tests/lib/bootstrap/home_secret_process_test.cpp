// The secret in the user's home.
#include <doctest/doctest.h>
#include <sys/stat.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <set>

#include "lib/bootstrap/secret_file.hpp"
#include "net/tls.hpp"
#include "tests/support/processes.hpp"

namespace gossamer::test::home_secret_process_test {
namespace {

namespace fs = std::filesystem;
using doctest::Contains;

struct Home {
  Home() { REQUIRE(mkdtemp(path.data()) != nullptr); }
  ~Home() { fs::remove_all(path); }
  Home(Home&&) = delete;
  [[nodiscard]] std::string file() const { return path + "/.gossamer_secret"; }

  std::string path = fs::temp_directory_path() / "gossamer-home-XXXXXX";
};

std::string numbers_of(const Secret::Key& key) {
  std::string text;
  for (const std::byte each : key) text += sentence(static_cast<int>(each), " ");
  return text;
}

/// What so many processes with this home say at once: their keys, or their errors.
std::set<std::string> keys_in(const char* home, int processes = 1, const std::string& secret_file = "") {
  const auto say_key = [&](int, ForkedRanks& ranks) {
    home == nullptr ? unsetenv("HOME") : setenv("HOME", home, 1);
    ranks.barrier();
    const Secret secret = stored_secret(secret_file);
    return secret.is_set() ? numbers_of(secret.key()) : "open";
  };
  std::set<std::string> said;
  for (const Outcome& each : run_processes(processes, kHangSeconds, say_key)) said.insert(each.said);
  return said;
}

TEST_CASE("processes that race for the first use all get the text of one private file, and leave no other file") {
  std::set<std::string> texts;
  constexpr std::size_t kHomes = 10;
  for (std::size_t round = 0; round < kHomes; ++round) {
    const Home home;
    const std::set<std::string> keys = keys_in(home.path.c_str(), ForkedRanks::kMostRanks);
    std::string text;
    std::ifstream(home.file()) >> text;
    CHECK(text.size() == 64);
    CHECK(keys == std::set{numbers_of(key_from(text))});
    CHECK(keys_in(home.path.c_str()) == keys);
    CHECK(fs::status(home.file()).permissions() == (fs::perms::owner_read | fs::perms::owner_write));
    CHECK(std::distance(fs::directory_iterator(home.path), {}) == 1);
    texts.insert(text);
  }
  CHECK(texts.size() == kHomes);
}

TEST_CASE("a process that cannot make the file fails, and names both cures") {
  for (const char* home : {"/no/such/home", "/proc", "", static_cast<const char*>(nullptr)}) {
    const std::string said = *keys_in(home).begin();
    CHECK(said.c_str() == Contains("scp -p ~/.gossamer_secret HOST:"));
    CHECK(said.c_str() == Contains("GOSSAMER_SECRET"));
  }
}

TEST_CASE("only secret_file=none does without a secret, and then needs no home") {
  CHECK(*keys_in(nullptr, 1, "none").begin() == "open");
}

TEST_CASE("a file that is empty or open to others is refused, and is not replaced") {
  const Home home;
  std::ofstream(home.file()).close();
  chmod(home.file().c_str(), 0600);
  CHECK(keys_in(home.path.c_str()).begin()->c_str() == Contains(".gossamer_secret must have 16 to"));
  std::ofstream(home.file()) << "a text that others have read";
  chmod(home.file().c_str(), 0644);
  CHECK(keys_in(home.path.c_str()).begin()->c_str() == Contains("is open to other users"));
  CHECK(fs::file_size(home.file()) == 28);
}

}  // namespace
}  // namespace gossamer::test::home_secret_process_test
