// What users write to say where a group meets, and who may join it.
#include "lib/membership/group/meeting.hpp"

#include <doctest/doctest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "base/token.hpp"
#include "lib/bootstrap/secret.hpp"
#include "lib/config/config.hpp"
#include "tests/support/library_cases.hpp"

namespace gossamer::group::meeting_test {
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
  for (const auto& place : Meeting(meet, 1).places()) all.insert(place.front().text());
  return all;
}

std::string proof_by(const std::string& text) {
  const Secret::Proof proof = Secret::read(File(text).path).prove("door", {std::as_bytes(std::span("abcd", 4))});
  std::string hex;
  for (const std::byte each : proof) {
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

TEST_CASE("members rewrite a file of their own, and only read a list that the user has written") {
  const auto after_publishing = [](const std::string& text, std::size_t number = 0) {
    const File file(text);
    for (const int port : {20001, 20002}) {
      const Contact member{0, static_cast<std::uint16_t>(port), "node1", {}};
      Meeting(file.path, 1, number).publish({&member, 1});
    }
    CHECK(std::filesystem::remove(file.path + ".2") == (number == 1));
    return std::string(std::istreambuf_iterator<char>(std::ifstream(file.path).rdbuf()), {});
  };
  const std::string theirs = "127.0.0.1:20002 # node1, written by Gossamer\n";
  for (const char* text : {"", "\n", "10.0.0.1:20008 # node1\n[fd00::2]:20009 # node2\n"}) {
    CHECK(after_publishing(text) == theirs);
  }
  for (const std::string& text : std::vector<std::string>{"# my nodes\n127.0.0.1\n", "127.0.0.1:29600 # node1\n",
                                                          "127.0.0.1 slots=4\r\n", theirs + "127.0.0.2\n"}) {
    CHECK(after_publishing(text) == text);
  }
  CHECK(after_publishing(theirs + theirs, 1) == theirs + theirs);
}

TEST_CASE("members listen on the port that the user's list names") {
  const std::uint16_t port = local_port(listen_on(0));
  CHECK(local_port(Meeting(File(sentence("127.0.0.1:", port, "\n")).path, 1).listen()) == port);
}

TEST_CASE("what is no list of hosts is refused at once, and named") {
  for (const char* meet : {"node[1-", "node[4-1]", "node[]", "node:0", "node:70000", "node:http", ":80", "a]b["}) {
    CHECK_THROWS_WITH(Meeting(meet, 1), Contains(sentence("has '", meet, "'").c_str()));
  }
  CHECK_THROWS_WITH(Meeting("a[0-4000000000]b[0-4000000000]", 1), Contains("more than 4096 hosts"));
  CHECK_THROWS_WITH(Meeting("/no/such/folder/file", 1), Contains("a folder that does not exist"));
}

TEST_CASE("a proof is HMAC-SHA-256 of the secret, however its file was saved") {
  // hmac.new(b"sixteen letters!", b"door\0abcd", "sha256") of Python
  for (const char* text : {"sixteen letters!", "sixteen letters!\n", "\xEF\xBB\xBF sixteen letters!\r\n\r\n"}) {
    CHECK(proof_by(text) == "4939b406fcbf2b62316c1451b11acdbc7b6d16eadbe792aef1db0965d7641c39");
  }
}

TEST_CASE("a secret of the greatest length may have a line end") {
  const std::string longest(4096, 'x');
  CHECK(proof_by("\xEF\xBB\xBF" + longest + "\r\n") == proof_by(longest));
}

TEST_CASE("a secret comes from a pipe, also for a second communicator") {
  std::array<int, 2> ends{};
  REQUIRE(pipe(ends.data()) == 0);
  const Fd reading(ends[0]);
  REQUIRE(write(Fd(ends[1]).get(), "sixteen letters!\n", 17) == 17);
  const Secret::Proof expected = Secret::read(File("sixteen letters!").path).prove("door", {});
  for (int time = 0; time < 2; ++time) CHECK(Secret::read(sentence("/dev/fd/", ends[0])).prove("door", {}) == expected);
}

TEST_CASE("an empty variable does not take the program's secret away") {
  const gossamer::test::EnvironmentVariable empty("GOSSAMER_SECRET_FILE", "");
  CHECK(Config::parse("secret_file=key").secret_file == "key");
  CHECK(Config::value_of("secret_file", "secret_file=key") == "key");
  const gossamer::test::EnvironmentVariable other("GOSSAMER_SECRET", "sixteen letters!");
  CHECK(Config::parse("secret_file=key").secret_file.empty());
}

TEST_CASE("a secret that others can read or guess is refused") {
  CHECK_THROWS_WITH(Secret::read(File("sixteen letters!", 0640).path), Contains("give it mode 0600"));
  CHECK_THROWS_WITH(Secret::read(File("fifteen letters").path), Contains("must have 16 to 4096 characters"));
  CHECK_THROWS_WITH(Secret::read(File(std::string(5000, 'x')).path), Contains("more than 4096 bytes"));
  CHECK_THROWS_WITH(Secret::read("/no/such/file"), Contains("No such file"));
}

}  // namespace
}  // namespace gossamer::group::meeting_test
