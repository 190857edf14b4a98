#include "transport/ucx/devices.hpp"

#include <fcntl.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <memory>
#include <set>

#include "base/fd.hpp"
#include "transport/site.hpp"
#include "transport/transport.hpp"
#include "transport/ucx/tls.hpp"

namespace gossamer::ucx {
namespace {

/// Sorted; none if there is no such folder.
std::vector<std::string> names_in(const std::string& folder) {
  std::vector<std::string> names;
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator(folder, error)) {
    names.push_back(entry.path().filename().string());
  }
  std::ranges::sort(names);
  return names;
}

/// Empty if the file cannot be read.
std::string first_line(const std::string& path) {
  std::ifstream file(path);
  std::string line;
  std::getline(file, line);
  return line;
}

}  // namespace

std::vector<RdmaPort> rdma_ports(const std::string& system) {
  std::vector<RdmaPort> ports;
  const std::string devices = system + "/class/infiniband";
  for (const std::string& device : names_in(devices)) {
    for (const std::string& number : names_in(sentence(devices, "/", device, "/ports"))) {
      const std::string folder = sentence(devices, "/", device, "/ports/", number);
      const std::string state = first_line(folder + "/state");  // "4: ACTIVE"
      ports.push_back({device, sentence(device, ":", number), state.substr(state.find(' ') + 1),
                       first_line(folder + "/link_layer")});
    }
  }
  return ports;
}

std::vector<std::string> ip_devices_of(const RdmaPort& port, const std::string& system) {
  const std::string number = port.name.substr(port.device.size() + 1);
  std::set<std::string> names;
  if (port.link_layer == "Ethernet") {
    // The kernel fills the table of addresses from the front, and the table has up to 1024 entries.
    constexpr int kMostAddresses = 64;
    const std::string table =
        sentence(system, "/class/infiniband/", port.device, "/ports/", number, "/gid_attrs/ndevs/");
    for (int index = 0; index < kMostAddresses; ++index) names.insert(first_line(sentence(table, index)));
    names.erase("");
  } else {
    for (const std::string& name : names_in(system + "/class/net")) {
      const std::string folder = sentence(system, "/class/net/", name);
      std::error_code error;
      if (!std::filesystem::exists(sentence(folder, "/device/infiniband/", port.device), error)) continue;
      if (sentence(parse_number<int>(first_line(folder + "/dev_port")).value_or(0) + 1) == number) names.insert(name);
    }
  }
  return {names.begin(), names.end()};
}

std::string why_not_open(const RdmaPort& port, const std::string& system, const std::string& files) {
  for (const std::string& name : names_in(system + "/class/infiniband_verbs")) {
    if (first_line(sentence(system, "/class/infiniband_verbs/", name, "/ibdev")) != port.device) continue;
    const std::string path = sentence(files, "/infiniband/", name);
    const Fd file(::open(path.c_str(), O_RDWR | O_CLOEXEC));
    if (file.valid()) return {};
    return sentence(path, " cannot be opened (", std::strerror(errno),
                    "); give the user or the container access to it (docker run --device /dev/infiniband)");
  }
  return "the kernel offers programs no verbs for it; load the module ib_uverbs";
}

bool is_bridge(const std::string& device, const std::string& system) {
  return std::filesystem::exists(sentence(system, "/class/net/", device, "/bridge"));
}

std::vector<std::string> running_devices() {
  ifaddrs* first = nullptr;
  if (::getifaddrs(&first) != 0) return {};
  const std::unique_ptr<ifaddrs, void (*)(ifaddrs*)> addresses(first, ::freeifaddrs);
  std::set<std::string> names;
  for (const ifaddrs* each = first; each != nullptr; each = each->ifa_next) {
    const bool has_address = each->ifa_addr != nullptr && each->ifa_addr->sa_family == AF_INET;
    if (has_address && (each->ifa_flags & (IFF_RUNNING | IFF_LOOPBACK)) == IFF_RUNNING) names.insert(each->ifa_name);
  }
  return {names.begin(), names.end()};
}

/// UCX would only warn of an unknown device, and use another one.
void expect_devices(std::string_view devices) {
  std::vector<std::string> known = names_in("/sys/class/net");
  for (std::string& name : names_in("/sys/class/infiniband")) known.push_back(std::move(name));
  for (const std::string_view device : split(devices, ',')) {
    const std::string name(device.substr(0, device.find(':')));  // mlx5_0:1 is port 1 of mlx5_0
    if (std::ranges::find(known, name) != known.end()) continue;
    const std::vector<std::string_view> views(known.begin(), known.end());
    refuse_unknown("network device", name, views);
  }
}

}  // namespace gossamer::ucx

std::string gossamer::slingshot_device() {
  const std::vector<std::string> names = ucx::names_in("/sys/class/cxi");
  return names.empty() ? "" : names.front();
}
