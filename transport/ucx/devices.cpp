#include "transport/ucx/devices.hpp"

#include <fcntl.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <memory>
#include <set>

#include "base/fd.hpp"
#include "base/number.hpp"
#include "base/text.hpp"
#include "transport/transport.hpp"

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

/// A name has one range at most. UCX takes a name with any other brackets as it stands.
void append_range(std::string_view name, std::vector<std::string>& names) {
  constexpr std::size_t kMostNames = 128;  // UCX's limit
  const std::size_t open = name.find('[');
  const std::size_t dash = name.find('-', open);
  const std::size_t close = name.find(']', dash);
  if (close != std::string_view::npos && name.find_first_of("[]", close + 1) == std::string_view::npos) {
    const auto first = parse_number<unsigned>(name.substr(open + 1, dash - open - 1));
    const auto last = parse_number<unsigned>(name.substr(dash + 1, close - dash - 1));
    if (first && last && *first <= *last) {
      for (std::size_t number = *first; number <= *last && names.size() < kMostNames; ++number) {
        names.push_back(sentence(name.substr(0, open), number, name.substr(close + 1)));
      }
      return;
    }
  }
  names.emplace_back(name);
}

}  // namespace

std::vector<RdmaPort> rdma_ports(const std::string& system) {
  std::vector<RdmaPort> ports;
  const std::string devices = system + "/class/infiniband";
  for (const std::string& device : names_in(devices)) {
    std::error_code error;  // udev may have renamed the device, and a device in software has no driver
    const auto driver = std::filesystem::read_symlink(sentence(devices, "/", device, "/device/driver"), error);
    const bool is_mlx5 = device.starts_with("mlx5") || driver.filename().string().starts_with("mlx5");
    for (const std::string& number : names_in(sentence(devices, "/", device, "/ports"))) {
      const std::string folder = sentence(devices, "/", device, "/ports/", number);
      const std::string state = first_line(folder + "/state");  // "4: ACTIVE"
      const std::string rate = first_line(folder + "/rate");    // "100 Gb/sec (4X EDR)"
      ports.push_back({device, sentence(device, ":", number), state.substr(state.find(' ') + 1),
                       first_line(folder + "/link_layer"),
                       parse_number<int>(rate.substr(0, rate.find_first_of(". "))).value_or(0), is_mlx5});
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

std::string without_ranges(std::string_view devices) {
  const std::string_view negation = devices.substr(0, devices.starts_with('^') ? 1 : 0);
  std::vector<std::string> names;
  for (const std::string_view name : split(devices.substr(negation.size()), ',')) append_range(name, names);
  return sentence(negation, join(names, ","));
}

std::string devices_for_tcp(std::string_view devices, const std::string& system) {
  std::string all = without_ranges(devices);
  const bool negated = all.starts_with('^');
  std::vector<std::string_view> names = split(std::string_view(all).substr(negated ? 1 : 0), ',');
  const auto is_in = [&](const char* folder, std::string_view name) {
    std::error_code error;
    return std::filesystem::exists(sentence(system, folder, name), error);
  };
  const auto is_port = [&](std::string_view name) {
    return name.find(':') != std::string_view::npos || is_in("/class/infiniband/", name);
  };
  if (std::ranges::none_of(names, is_port)) return all;
  std::erase_if(names, [&](std::string_view name) { return !is_in("/class/net/", name); });
  return sentence(negated && !names.empty() ? "^" : "", join(names, ","));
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
