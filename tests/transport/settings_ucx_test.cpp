#include <doctest/doctest.h>

#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "tests/transport/transport_processes.hpp"
#include "transport/ucx/devices.hpp"
#include "transport/ucx/tls.hpp"

/// Of UCX: prints the settings of the whole process.
extern "C" void ucs_global_opts_print(std::FILE* stream, int flags);

namespace gossamer::test::settings_ucx_test {
namespace {

std::string settings_of_process() {
  char* text = nullptr;
  std::size_t size = 0;
  std::FILE* const stream = ::open_memstream(&text, &size);
  ucs_global_opts_print(stream, 1);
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

TEST_CASE("ucx: the RDMA ports are those with a link; bridges are told from other devices") {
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
  CHECK(ucx::rdma_ports(system) == std::vector<std::string>{"mlx5_0:1", "mlx5_1:1"});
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
  }
}

}  // namespace
}  // namespace gossamer::test::settings_ucx_test
