#include <filesystem>

#include "base/sentence.hpp"
#include "transport/site.hpp"
#include "transport/ucx/devices.hpp"

namespace gossamer {
namespace {

/// Empty if there is none.
std::string first_slingshot_device(const std::string& system) {
  std::error_code error;
  const std::filesystem::directory_iterator devices(system + "/class/cxi", error);
  return devices == std::filesystem::directory_iterator() ? "" : devices->path().filename();
}

}  // namespace

/// udev renames devices after their slots: hfi1_0 to opap3s0, and efa_0 to rdmap16s27. A container may hide the driver.
ForeignFabric ForeignFabric::find(const std::string& system) {
  if (const std::string device = first_slingshot_device(system); !device.empty()) {
    return {Kind::slingshot, sentence("Slingshot (", device, ")")};
  }
  for (const ucx::RdmaPort& port : ucx::rdma_ports(system)) {
    std::error_code error;
    const std::string link = sentence(system, "/class/infiniband/", port.device, "/device/driver");
    const std::string driver = std::filesystem::read_symlink(link, error).filename();
    if (driver == "hfi1" || port.device.starts_with("hfi1") || port.device.starts_with("opa")) {
      return {Kind::omni_path, sentence("Omni-Path (", port.device, ")")};
    }
    if (driver == "efa" || (driver.empty() && port.link_layer == "Unknown")) {
      return {Kind::efa, sentence("EFA (", port.device, ")")};
    }
  }
  return {};
}

bool has_rdma_device() {
  return !ucx::rdma_ports().empty() || !first_slingshot_device("/sys").empty();
}

}  // namespace gossamer
