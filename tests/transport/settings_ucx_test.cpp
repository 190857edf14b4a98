#include <dlfcn.h>
#include <doctest/doctest.h>

#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "tests/transport/transport_processes.hpp"
#include "transport/ucx/devices.hpp"
#include "transport/ucx/tls.hpp"

namespace gossamer::test::settings_ucx_test {
namespace {

std::string settings_of_process() {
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
    const std::string rdma = ucx::only_rdma(row.tls);
    CHECK(ucx::includes_rdma(rdma) == row.rdma);
    CHECK(!(ucx::includes_shared_memory(rdma) || ucx::includes_tcp(rdma)));
  }
}

}  // namespace
}  // namespace gossamer::test::settings_ucx_test
