// What users write to say where a group meets, and who may join it.
#include "lib/membership/group/seeds.hpp"

#include <doctest/doctest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <future>

#include "base/token.hpp"
#include "lib/bootstrap/secret_file.hpp"
#include "lib/config/config.hpp"
#include "lib/membership/group/background_task.hpp"
#include "net/tls.hpp"
#include "tests/support/library_cases.hpp"
#include "tests/support/reserved_port.hpp"
#include "tests/support/skip.hpp"

namespace gossamer::group::seeds_test {
namespace {

using doctest::Contains;

struct File {
  explicit File(const std::string& text, mode_t mode = 0600) {
    std::ofstream(path, std::ios::binary) << text;
    chmod(path.c_str(), mode);
  }
  ~File() { std::filesystem::remove(path); }
  File(File&&) = delete;

  std::string path = std::filesystem::temp_directory_path() / sentence("gossamer ", random_token());
};

using Places = std::set<std::string>;

Places places_of(const std::string& meet) {
  Places all;
  for (const auto& place : Seeds(meet, 1).look_up().addresses) all.insert(place.front().text());
  return all;
}

std::string key_of(const std::string& text) {
  const Secret secret = given_secret(File(text).path);
  std::string hex;
  for (const std::byte each : secret.key()) {
    for (const int shift : {4, 0}) hex += "0123456789abcdef"[std::to_integer<int>(each) >> shift & 15];
  }
  return hex;
}

TEST_CASE("a list names hosts as Slurm does, each with eight ports") {
  const Places places = places_of("127.0.0.[8-10,12]:29600,[::1]:29700,127.0.1.1");
  CHECK(places.size() == 6 * 8);
  for (const char* each :
       {"127.0.0.8:29600", "127.0.0.10:29607", "127.0.0.12:29601", "[::1]:29707", "127.0.1.1:29600"}) {
    CHECK(places.contains(each));
  }
}

TEST_CASE("a file names places, however it was saved") {
  const Places both = {"127.0.0.1:5000", "127.0.0.2:5001"};
  for (const char* text :
       {"127.0.0.1:5000\n127.0.0.2:5001", "\xEF\xBB\xBF# ours\r\n 127.0.0.1:5000 # a\r\n\r\n127.0.0.2:5001\r\n",
        "127.0.0.1:5000, 127.0.0.2:5001\r"}) {
    CHECK(places_of(File(text).path) == both);
  }
  CHECK_THROWS_WITH(places_of(File("\xFF\xFE"
                                   "1")
                                  .path),
                    Contains("UTF-16"));
}

TEST_CASE("the host files of MPICH and Open MPI name their hosts") {
  const Places both = places_of("127.0.0.1,127.0.0.2");
  for (const char* text : {"127.0.0.1:4\n127.0.0.2:64\n", "127.0.0.1 slots=4 max_slots=8\n127.0.0.2 slots=4\n",
                           "# rack [old\n127.0.0.1\n127.0.0.2\n"}) {
    CHECK(places_of(File(text).path) == both);
  }
}

TEST_CASE("members write all their addresses, through a symbolic link") {
  const File file("");
  const File link("");
  std::filesystem::remove(link.path);
  std::filesystem::create_symlink(file.path, link.path);
  int unknown = 0;
  const Contact member{0, 20001, "node1", {resolve("127.0.0.2", 0, unknown)[0], resolve("fd00::2", 0, unknown)[0]}};
  Seeds(link.path, 1).publish({&member, 1});
  CHECK(std::filesystem::is_symlink(link.path));
  CHECK(places_of(file.path) == Places{"127.0.0.2:20001", "[fd00::2]:20001"});
}

TEST_CASE("members leave the port of the rendezvous to rank 0") {
  const test::ReservedPort port(Seeds::kPorts);
  const Seeds seeds(sentence("127.0.0.1:", port.number()), 1, 0, port);
  CHECK(seeds.listen().number() != port);
  for (const auto& place : seeds.look_up().addresses)
    CHECK(place.front().text() != sentence("127.0.0.1:", port.number()));
}

TEST_CASE("an errand that is held up holds up nobody, and only the last of those that wait for it runs") {
  BackgroundTask<int> errands;
  std::promise<void> way;
  CHECK_FALSE(errands.run([open = way.get_future().share()] { return open.wait(), 1; }, 0));
  const auto runs = std::make_shared<std::atomic<int>>(0);
  for (int time = 0; time < 3; ++time) CHECK_FALSE(errands.run([runs] { return ++*runs; }, 1e6));
  way.set_value();
  while (*runs == 0) std::this_thread::yield();
  while (errands.run([] { return 7; }, 1e6) != 7) std::this_thread::yield();
  CHECK(*runs == 1);
}

TEST_CASE("members rewrite a file of their own, and only read a list that the user has written") {
  const auto after_publishing = [](const std::string& text, std::size_t number = 0) {
    const File file(text);
    for (const int port : {20001, 20002}) {
      const Contact member{0, static_cast<std::uint16_t>(port), "node1", {}};
      Seeds(file.path, 1, number).publish({&member, 1});
    }
    CHECK(std::filesystem::remove(file.path + ".2") == (number == 1));
    return std::string(std::istreambuf_iterator<char>(std::ifstream(file.path).rdbuf()), {});
  };
  const std::string theirs = "127.0.0.1:20002 # node1, written by Gossamer\n";
  for (const char* text : {"", "\n", "10.0.0.1:20008 # node1, written by Gossamer\n"}) {
    CHECK(after_publishing(text) == theirs);
  }
  for (const std::string& text :
       std::vector<std::string>{"# my nodes\n127.0.0.1\n", "127.0.0.1:29600 # node1\n", "10.0.0.1:20008 # office\n",
                                "127.0.0.1 slots=4\r\n", theirs + "127.0.0.2\n"}) {
    CHECK(after_publishing(text) == text);
  }
  CHECK(after_publishing(theirs + theirs, 1) == theirs + theirs);
}

TEST_CASE("members listen on the port that the user's list names") {
  const test::ReservedPort port(Seeds::kPorts);
  CHECK(Seeds(File(sentence("127.0.0.1:", port.number(), "\n")).path, 1).listen().number() == port);
}

TEST_CASE("a search says that a file is missing, or that a name has no address") {
  CHECK(Seeds("127.0.0.1", 1).look_up().trouble == "");
  CHECK(Seeds(File("127.0.0.1\n").path, 1).look_up().trouble == "");
  CHECK(Seeds(File("").path + ".missing", 1).look_up().trouble == "the file does not exist yet");
  // No name server is asked for a name with an empty part.
  CHECK(Seeds("127.0.0.1,a..b", 1).look_up().trouble == "'a..b' is not a known host");
  CHECK(Seeds("a..txt", 1).look_up().trouble.ends_with("a file needs a slash, as in meet=./a..txt"));
}

TEST_CASE("what is no list of hosts is refused at once, and named") {
  for (const char* meet : {"node[1-", "node[4-1]", "node[]", "node:0", "node:70000", "node:http", ":80", "a]b["}) {
    CHECK_THROWS_WITH(Seeds(meet, 1), Contains(sentence("has '", meet, "'").c_str()));
  }
  CHECK_THROWS_WITH(Seeds("a[0-4000000000]b[0-4000000000]", 1), Contains("more than 4096 hosts"));
  CHECK_THROWS_WITH(Seeds("/no/such/folder/file", 1), Contains("a folder that does not exist"));
}

TEST_CASE("the key is HMAC-SHA-256 of the secret, however its file was saved") {
  // hmac.new(b"sixteen letters!", b"gossamer tls 1", "sha256") of Python
  for (const char* text : {"sixteen letters!", "sixteen letters!\n", "\xEF\xBB\xBF sixteen letters!\r\n\r\n"}) {
    CHECK(key_of(text) == "86d1ee186f5604bb806430b54f79d3a944fe6d8b135ab58c3bccf53cc771bba6");
  }
}

TEST_CASE("a secret of the greatest length may have a line end") {
  const std::string longest(4096, 'x');
  CHECK(key_of("\xEF\xBB\xBF" + longest + "\r\n") == key_of(longest));
}

TEST_CASE("a secret comes from a pipe, also for a second communicator") {
  std::array<int, 2> ends{};
  REQUIRE(pipe(ends.data()) == 0);
  const Fd reading(ends[0]);
  REQUIRE(write(Fd(ends[1]).get(), "sixteen letters!\n", 17) == 17);
  const Secret::Key expected = Secret(key_from("sixteen letters!"), Secret::Origin::given).key();
  for (int time = 0; time < 2; ++time) CHECK(given_secret(sentence("/dev/fd/", ends[0])).key() == expected);
}

TEST_CASE("an empty variable does not take the program's secret away") {
  const gossamer::test::EnvironmentVariable empty("GOSSAMER_SECRET_FILE", "");
  CHECK(Config::parse("secret_file=key").secret_file == "key");
  CHECK(Config::value_of("secret_file", "secret_file=key") == "key");
  const gossamer::test::EnvironmentVariable other("GOSSAMER_SECRET", "sixteen letters!");
  CHECK(Config::parse("secret_file=key").secret_file.empty());
}

TEST_CASE("a group may read a secret only in a file of root, as Kubernetes provides it") {
  const File file("sixteen letters!", 0440);
  if (getuid() == 0) {
    CHECK(given_secret(file.path).is_set());
    REQUIRE(chown(file.path.c_str(), 1000, 1000) == 0);
  } else {
    test::skip("only root can write a file of root");
  }
  CHECK_THROWS_WITH(given_secret(file.path), Contains("GOSSAMER_SECRET"));
}

TEST_CASE("a secret that others can read or guess is refused") {
  CHECK_THROWS_WITH(given_secret(File("sixteen letters!", 0644).path), Contains("give it mode 0600"));
  CHECK_THROWS_WITH(given_secret(File("sixteen letters!", 0660).path), Contains("give it mode 0600"));
  CHECK_THROWS_WITH(given_secret(File("fifteen letters").path), Contains("must have 16 to 4096 characters"));
  CHECK_THROWS_WITH(given_secret(File(std::string(5000, 'x')).path), Contains("more than 4096 bytes"));
  CHECK_THROWS_WITH(given_secret("/no/such/file"), Contains("No such file"));
}

}  // namespace
}  // namespace gossamer::group::seeds_test
