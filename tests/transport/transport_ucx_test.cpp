#include <dlfcn.h>
#include <doctest/doctest.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>

#include "tests/support/foreign_locale.hpp"
#include "tests/transport/transport_conformance.hpp"
#include "tests/transport/transport_failures.hpp"
#include "tests/transport/transport_processes.hpp"

namespace gossamer::test::transport_ucx_test {
namespace {

/// UCX 1.13.1 itself aborts about one survivor in a hundred whose peer dies while the two connect
/// (docs/networks.md#ucx). Such a trial is made again, and said.
void try_killed_peer(std::string_view transport, Hosts hosts) {
  for (int trial = 1;; ++trial) {
    try {
      return run_processes(
          2, [&](World& world) { survives_a_killed_peer(world, transport, hosts, true); }, 1);
    } catch (const std::exception& error) {
      if (trial == 3 || std::string_view(error.what()).find("rank 0 died of signal 6") == std::string_view::npos) throw;
      MESSAGE("trial " << trial << ": " << error.what());
    }
  }
}

TEST_CASE("ucx over tcp: a killed peer is noticed, calls go on, and the endpoint closes in time") {
  CHECK_NOTHROW(try_killed_peer("ucx:tls=tcp", Hosts::same));
  CHECK_NOTHROW(try_killed_peer("ucx", Hosts::other));
}

TEST_CASE("ucx over shared memory: a killed peer neither ends nor hangs the survivor") {
  for (const char* transport : {"ucx", "ucx:tls=self+sysv", "ucx:tls=self+posix", "ucx:cma=on"}) {
    INFO(transport);
    CHECK_NOTHROW(run_processes(
        2, [&](World& world) { survives_a_killed_peer(world, transport, Hosts::same, false); }, 1));
  }
}

TEST_CASE("ucx with neighbours here and elsewhere: a killed peer on this host neither ends nor hangs the survivor") {
  CHECK_NOTHROW(run_processes(
      2, [](World& world) { survives_a_killed_peer(world, "ucx", Hosts::same_beside_other, false); }, 1));
}

TEST_CASE("ucx: an endpoint closes in time while its peer is stopped") {
  for (const char* transport : {"ucx", "ucx:tls=tcp"}) {
    INFO(transport);
    CHECK_NOTHROW(run_processes(2, [&](World& world) {
      world.open(transport);
      std::vector<conformance::Outgoing> out;
      for (std::uint32_t i = 0; i < 40; ++i) out.emplace_back(300000, i);
      world.barrier();
      // Rank 1 makes no progress, like a process that has been stopped.
      if (world.rank() == 1) {
        ::usleep(1500000);
        return;
      }
      for (std::uint32_t i = 0; i < out.size(); ++i) world.send(1, i, out[i].buffer, out[i].transfer);
      for (int i = 0; i < 100; ++i) world.endpoint().progress();
      for (conformance::Outgoing& message : out) world.endpoint().abandon(message.transfer);
      close_in_time(world);
    }));
  }
}

TEST_CASE("ucx: an endpoint halts in the middle of a rendezvous") {
  for (const int halts : {0, 1}) {
    INFO("rank " << halts << " halts");
    CHECK_NOTHROW(run_processes(2, [&](World& world) {
      ::setenv("UCX_RNDV_THRESH", "64k", 1);
      world.open("ucx:tls=self+tcp");
      conformance::exchanges_every_size(world);
      conformance::Outgoing out(64 << 20, 1);
      conformance::Incoming in(64 << 20);
      world.barrier();
      if (world.rank() == 0) world.send(1, 7, out.buffer, out.transfer);
      if (world.rank() == 1 && halts == 1) world.receive(0, 7, in.buffer, in.transfer);
      for (int i = 0; i < 100; ++i) world.endpoint().progress();
      if (world.rank() == halts) world.endpoint().halt();
      world.endpoint().abandon(out.transfer);
      world.endpoint().abandon(in.transfer);
      world.close();
      world.barrier();
    }));
  }
}

TEST_CASE("ucx conformance over every kind of route, ranks as processes") {
  for (const char* transport : {"ucx:tls=tcp", "ucx:tls=self+posix", "ucx:tls=self+sysv", "ucx:cma=on"}) {
    for (const ConformanceCase& conformance : conformance_cases()) {
      const std::string name = sentence(transport, ": ", conformance.name);
      SUBCASE(name.c_str()) {
        CHECK_NOTHROW(run_processes(conformance.ranks, [&](World& world) {
          world.open(transport);
          conformance.run(world);
        }));
      }
    }
  }
}

TEST_CASE("ucx: neighbours on other hosts only leave shared memory out") {
  CHECK_NOTHROW(run_processes(2, [](World& world) {
    world.open("ucx", Hosts::other);
    const std::string text = world.endpoint().describe();
    expect(text.find("posix/") == std::string::npos && text.find("sysv/") == std::string::npos, text);
    conformance::exchanges_every_size(world);
  }));
}

/// The number of System V segments that this process has made, by the kernel's list.
int own_system_v_segments() {
  std::ifstream list("/proc/sysvipc/shm");
  std::string line;
  std::getline(list, line);  // the names of the columns
  int count = 0;
  while (std::getline(list, line)) {
    std::istringstream columns(line);
    std::string key, id, mode, bytes;
    pid_t creator = 0;
    columns >> key >> id >> mode >> bytes >> creator;
    expect(!columns.fail(), "a line of /proc/sysvipc/shm reads: ", line);
    if (creator == ::getpid()) ++count;
  }
  return count;
}

/// This process's open files in /dev/shm: the segments of UCX, which has removed their names.
std::vector<struct stat> own_posix_segments() {
  std::vector<struct stat> segments;
  for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd")) {
    std::error_code gone;  // the iterator's own descriptor
    const std::string target = std::filesystem::read_symlink(entry, gone).string();
    struct stat status {};
    if (target.starts_with("/dev/shm/") && ::stat(entry.path().c_str(), &status) == 0) segments.push_back(status);
  }
  return segments;
}

TEST_CASE("ucx: ranks of a host share memory that only their user can open, and little of it") {
  for (const Hosts hosts : {Hosts::same, Hosts::same_beside_other}) {
    CHECK_NOTHROW(run_processes(4, [&](World& world) {
      world.open("ucx", hosts);
      expect(own_system_v_segments() == 0,
             "System V segments, which a whole group may open: ", own_system_v_segments());
      const std::vector<struct stat> segments = own_posix_segments();
      expect(!segments.empty(), "no shared memory");
      std::int64_t bytes = 0;
      for (const struct stat& segment : segments) {
        bytes += segment.st_blocks * 512;
        expect(segment.st_nlink == 0, "a segment has a name in /dev/shm");
      }
      expect(bytes <= std::int64_t{2} << 20, "a rank takes ", bytes, " bytes of /dev/shm");
      world.barrier();
    }));
  }
}

TEST_CASE("ucx: too little shared memory is an error with both figures, and nothing on stdout") {
  CHECK_NOTHROW(run_processes(1, [](World& world) {
    const int spaces = CLONE_NEWNS | (::geteuid() == 0 ? 0 : CLONE_NEWUSER);
    expect(::unshare(spaces) == 0, "no mount namespace: ", std::strerror(errno));
    expect(::mount("none", "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0, "mount: ", std::strerror(errno));
    expect(::mount("none", "/dev/shm", "tmpfs", 0, "size=1m") == 0, "mount: ", std::strerror(errno));
    const int printed = ::memfd_create("stdout", 0);
    ::dup2(printed, STDOUT_FILENO);
    try {
      world.open("ucx");
    } catch (const Error& error) {
      const std::string text = error.what();
      expect(text.find("/dev/shm has 1048576 bytes free") != std::string::npos &&
                 text.find("needs 2097152") != std::string::npos,
             text);
      std::fflush(stdout);
      expect(::lseek(printed, 0, SEEK_END) == 0, "UCX wrote to stdout, among the program's results");
      return;
    }
    // Newer versions take other transports instead, or less memory.
    void* const ucx = ::dlopen("libucp.so.0", RTLD_LAZY | RTLD_NOLOAD);
    const auto version = reinterpret_cast<const char* (*)()>(::dlsym(ucx, "ucp_get_version_string"));
    expect(std::string_view(version()) > "1.14", "an endpoint was made in 1 MiB");
  }));
}

TEST_CASE("ucx: without free file descriptors an endpoint is refused, and the process lives") {
  CHECK_NOTHROW(run_processes(1, [](World& world) {
    const rlimit few{8, 8};
    expect(::setrlimit(RLIMIT_NOFILE, &few) == 0, "setrlimit: ", std::strerror(errno));
    try {
      world.open("ucx");
    } catch (const Error& error) {
      const std::string text = error.what();
      expect(error.status() == Status::system && text.find("file descriptors") != std::string::npos, text);
      return;
    }
    expect(false, "an endpoint was made with 8 file descriptors");
  }));
}

TEST_CASE("ucx: options it cannot follow are errors with the reason") {
  const TransportEntry& entry = find_transport("ucx");
  EndpointContext context;
  const auto open = [&](std::string_view text) {
    return entry.open(Options("transport ucx", Spec::parse(text), entry.keys), context);
  };
  CHECK_THROWS_WITH_AS(open("ucx:tsl=tcp"), doctest::Contains("tls"), Error);
  CHECK_THROWS_WITH_AS(open("ucx:cma=perhaps"), doctest::Contains("perhaps"), Error);
  context.interface = "nosuch0";
  CHECK_THROWS_WITH_AS(open("ucx"), doctest::Contains("nosuch0"), Error);
  CHECK_THROWS_WITH_AS(open("ucx"), doctest::Contains("lo"), Error);
  context.interface = "lo";
  CHECK_NOTHROW(open("ucx"));
}

TEST_CASE("ucx: bytes that are no UCX address are refused, naming the rank") {
  const TransportEntry& entry = find_transport("ucx");
  EndpointContext context;
  context.size = 4;
  const auto endpoint = entry.open(Options("transport ucx", Spec{}, entry.keys), context);
  std::vector<std::byte> address = endpoint->address();
  CHECK(address.size() <= SharedBoard::kAddress);
  CHECK_THROWS_WITH_AS(endpoint->connect(3, {}, true), doctest::Contains("rank 3 sent 0 bytes"), Error);
  address[2] ^= std::byte{1};
  CHECK_THROWS_WITH_AS(endpoint->connect(3, address, true), doctest::Contains("no UCX address"), Error);
}

TEST_CASE("ucx reads its own settings with decimals under a locale that writes commas") {
  CHECK_NOTHROW(run_processes(2, [](World& world) {
    const ForeignLocale locale("de_DE.UTF-8", false);
    setenv("UCX_KEEPALIVE_INTERVAL", "0.5s", 1);
    world.open("ucx");
    world.close();
  }));
}

}  // namespace
}  // namespace gossamer::test::transport_ucx_test
