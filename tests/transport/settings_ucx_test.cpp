#include <dlfcn.h>
#include <doctest/doctest.h>

#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "tests/support/traps.hpp"
#include "tests/transport/transport_processes.hpp"
#include "transport/site.hpp"
#include "transport/ucx/devices.hpp"
#include "transport/ucx/locked_memory.hpp"
#include "transport/ucx/tls.hpp"

namespace gossamer::test::settings_ucx_test {
namespace {

std::string settings_of_process() {
  expect(lack_of_ucx().empty(), lack_of_ucx());
  void* const ucx = ::dlopen("libucp.so.0", RTLD_LAZY | RTLD_NOLOAD);
  const auto print = reinterpret_cast<void (*)(std::FILE*, int)>(::dlsym(ucx, "ucs_global_opts_print"));
  expect(ucx != nullptr && print != nullptr, "the library has not loaded UCX");
  char* text = nullptr;
  std::size_t size = 0;
  std::FILE* const stream = ::open_memstream(&text, &size);
  print(stream, 1);
  std::fclose(stream);
  std::string settings(text, size);
  std::free(text);
  return settings;
}

TEST_CASE("ucx: a program that traps floating-point exceptions opens endpoints, and keeps its traps") {
  CHECK_NOTHROW(run_processes(2, [](World& world) {
    const Traps traps;
    const int trapped = fegetexcept();  // Most ARM processors cannot trap.
    world.open("ucx");
    expect(fegetexcept() == trapped, "the traps have changed");
    world.close();
  }));
}

TEST_CASE("ucx: an endpoint leaves the settings of the whole process as they were") {
  CHECK_NOTHROW(run_processes(2, [](World& world) {
    const std::string before = settings_of_process();
    expect(before.find("MEMTYPE_CACHE") != std::string::npos, "UCX prints no settings: ", before);
    for (const char* transport : {"ucx", "ucx:tls=self+tcp"}) {
      world.open(transport);
      expect(settings_of_process() == before, "now they are ", settings_of_process(), " instead of ", before);
      world.close();
      expect(settings_of_process() == before, "afterwards they are ", settings_of_process(), " instead of ", before);
    }
  }));
}

TEST_CASE("ucx: RDMA ports have their states and their IP devices; bridges are told from other devices") {
  const std::filesystem::path system = std::filesystem::temp_directory_path() / sentence("gossamer-sys-", ::getpid());
  const auto write = [&](const std::string& path, const std::string& text) {
    std::filesystem::create_directories((system / path).parent_path());
    std::ofstream(system / path) << text << '\n';
  };
  CHECK(ucx::rdma_ports(system).empty());
  write("class/infiniband/mlx5_1/ports/1/state", "4: ACTIVE");
  write("class/infiniband/mlx5_1/ports/2/state", "1: DOWN");
  write("class/infiniband/mlx5_0/ports/1/state", "4: ACTIVE");
  write("class/infiniband/mlx5_0/ports/1/rate", "200 Gb/sec (4X HDR)");
  write("class/infiniband/mlx5_1/ports/2/rate", "2.5 Gb/sec (1X SDR)");
  write("class/net/br0/bridge/bridge_id", "8000.000000000000");
  write("class/net/eth0/address", "02:00:00:00:00:01");
  write("class/infiniband/mlx5_0/ports/1/link_layer", "Ethernet");
  write("class/infiniband/mlx5_0/ports/1/gid_attrs/ndevs/0", "eth1");
  write("class/infiniband/mlx5_0/ports/1/gid_attrs/ndevs/4", "eth1.7");
  for (const int port : {0, 1}) {
    write(sentence("class/infiniband/mlx5_1/ports/", port + 1, "/link_layer"), "InfiniBand");
    write(sentence("class/net/ib", port, "/device/infiniband/mlx5_1/node_type"), "1: CA");
    write(sentence("class/net/ib", port, "/dev_port"), sentence(port));
  }
  write("class/infiniband_verbs/uverbs3/ibdev", "mlx5_0");
  write("dev/infiniband/uverbs3", "");
  const std::vector<ucx::RdmaPort> ports = ucx::rdma_ports(system);
  REQUIRE(ports.size() == 3);
  using Names = std::vector<std::string>;
  CHECK(Names{ports[0].name, ports[1].name, ports[2].name} == Names{"mlx5_0:1", "mlx5_1:1", "mlx5_1:2"});
  CHECK(Names{ports[0].state, ports[1].state, ports[2].state} == Names{"ACTIVE", "ACTIVE", "DOWN"});
  CHECK(ucx::ip_devices_of(ports[0], system) == Names{"eth1", "eth1.7"});
  CHECK(ucx::ip_devices_of(ports[1], system) == Names{"ib0"});
  CHECK(ucx::ip_devices_of(ports[2], system) == Names{"ib1"});
  CHECK(ucx::why_not_open(ports[0], system, system / "dev").empty());
  CHECK(ucx::why_not_open(ports[0], system, system / "none").find("uverbs3 cannot be opened") != std::string::npos);
  CHECK(ucx::why_not_open(ports[1], system, system / "dev").find("ib_uverbs") != std::string::npos);
  CHECK(std::vector{ports[0].gigabits, ports[1].gigabits, ports[2].gigabits} == std::vector{200, 0, 2});
  for (const char* only_ports : {"mlx5_0:1", "mlx5_[0-3]:1", "mlx5_[0-3]", "mlx5_7:1", "^mlx5_1:2", "^mlx5_[0-1]"}) {
    CHECK_MESSAGE(ucx::devices_for_tcp(only_ports, system).empty(), only_ports);
  }
  CHECK(ucx::devices_for_tcp("mlx5_[0-3]:1,eth0", system) == "eth0");
  CHECK(ucx::devices_for_tcp("^mlx5_0,ib[0-1]", system) == "^ib0,ib1");
  CHECK(ucx::devices_for_tcp("eth9", system) == "eth9");
  for (const std::string driver : {"mlx5_core", "bnxt_en"}) {
    write("class/infiniband/rocep1s0/ports/1/state", "4: ACTIVE");
    write("class/infiniband/rocep1s0/device/vendor", "");
    std::filesystem::create_symlink("../../drivers/" + driver, system / "class/infiniband/rocep1s0/device/driver");
    CHECK(ucx::rdma_ports(system).back().is_mlx5 == (driver == "mlx5_core"));
    std::filesystem::remove_all(system / "class/infiniband/rocep1s0");
  }
  CHECK(ucx::is_bridge("br0", system));
  CHECK(!ucx::is_bridge("eth0", system));
  std::filesystem::remove_all(system);
}

TEST_CASE("what values of UCX_TLS select") {
  struct Row {
    const char* tls;
    bool memory, copy, tcp, rdma;
  };
  for (const Row& row : {Row{"all", true, true, true, true}, Row{"self,tcp", false, false, true, false},
                         Row{"rc_mlx5,self,sm", true, true, false, true}, Row{"^sm", false, false, true, true},
                         Row{"^sysv,cma", true, false, true, true}, Row{"^ib,tcp", true, true, false, false},
                         Row{"self,posix", true, false, false, false}, Row{"ud,cma", false, true, false, true}}) {
    CAPTURE(row.tls);
    CHECK(ucx::includes_shared_memory(row.tls) == row.memory);
    CHECK(ucx::includes_single_copy(row.tls) == row.copy);
    CHECK(ucx::includes_tcp(row.tls) == row.tcp);
    CHECK(ucx::includes_rdma(row.tls) == row.rdma);
    const std::string rest = ucx::without_rdma(row.tls);
    CHECK(ucx::includes_shared_memory(rest) == row.memory);
    CHECK(ucx::includes_tcp(rest) == row.tcp);
    CHECK(!ucx::includes_rdma(rest));
    const std::string rdma = ucx::RdmaTransports(row.tls).text();
    CHECK(ucx::includes_rdma(rdma) == row.rdma);
    CHECK(!(ucx::includes_shared_memory(rdma) || ucx::includes_tcp(rdma)));
  }
}

TEST_CASE("which transports for RDMA a value of UCX_TLS leaves") {
  const auto on_mlx5 = [](const char* tls) { return ucx::RdmaTransports(tls).text(); };
  const auto on_others = [](const char* tls) { return ucx::RdmaTransports(tls, false).text(); };
  CHECK(on_mlx5("all") == "rc_verbs,rc_mlx5,dc_mlx5,ud_verbs,ud_mlx5");
  CHECK(on_mlx5("^ud") == "rc_verbs,rc_mlx5,dc_mlx5,ud_verbs:aux,ud_mlx5:aux");
  CHECK(on_mlx5("^rc,ud") == "dc_mlx5,ud_verbs:aux,ud_mlx5:aux");
  CHECK(on_mlx5("^dc,ud_x,ud_x:aux") == "rc_verbs,rc_mlx5,ud_verbs");
  CHECK(on_mlx5("rc_x,sm") == "rc_mlx5,ud_mlx5:aux");
  CHECK(on_mlx5("^ib").empty());
  for (const char* tls : {"^ud", "^ud_v", "^ud_verbs", "^\\ud_verbs", "rc", "rc_v,tcp", "rc_verbs", "\\rc_verbs"}) {
    CHECK_MESSAGE(on_others(tls) == "rc_verbs,ud_verbs:aux", tls);
  }
  CHECK(on_others("^ud:aux") == "rc_verbs,ud_verbs");
  CHECK(on_others("^rc") == "ud_verbs");
  CHECK(on_others("^ud,ud:aux") == "rc_verbs");
  CHECK(on_others("^rc,ud").empty());
  CHECK(on_others("dc,tcp").empty());
}

TEST_CASE("the guard for locked memory leaves room for the receive buffers of each transport, in two views") {
  constexpr std::uint64_t kReceiveBytes = std::uint64_t{256} * 8256;  // IB_RX_QUEUE_LEN times IB_SEG_SIZE
  CHECK(ucx::RdmaTransports("all").count() == 5);
  CHECK(ucx::RdmaTransports("rc_x").count() == 2);
  CHECK(ucx::RdmaTransports("all", false).count() == 2);
  CHECK(ucx::locked_bytes_for(5, 2) > kReceiveBytes * 2 * 5);
  CHECK(ucx::locked_bytes_for(5, 64) > kReceiveBytes / 2 * 64);
  CHECK(ucx::locked_bytes_for(5, 16) <= std::uint64_t{64} << 20);  // Eight ports go with a common limit.
}

/// The values are those that `ucx_info -c` of UCX 1.22 prints.
TEST_CASE("ranges in UCX_NET_DEVICES mean what they mean to UCX") {
  CHECK(ucx::without_ranges("mlx5_[0-2]:1,eth0") == "mlx5_0:1,mlx5_1:1,mlx5_2:1,eth0");
  CHECK(ucx::without_ranges("^a[09-10],b-[2-2]") == "^a9,a10,b-2");
  CHECK(ucx::without_ranges("a[0-4000000000]").ends_with(",a126,a127"));
  for (const char* plain : {"", "a[3-1]", "a[1-2]b[1-2]", "a[1]", "a[1,2]", "a[1-2", "a[-1-2]", "a[1-2]]", "a-b]"}) {
    CHECK(ucx::without_ranges(plain) == plain);
  }
}

}  // namespace
}  // namespace gossamer::test::settings_ucx_test
