#include "transport/site.hpp"

#include <net/if.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <climits>

#include "base/error.hpp"
#include "base/file_limit.hpp"
#include "base/number.hpp"
#include "base/text.hpp"
#include "transport/rdma.hpp"
#include "transport/ucx/c_defaults.hpp"
#include "transport/ucx/devices.hpp"
#include "transport/ucx/own_settings.hpp"

namespace gossamer {
namespace {

/// A size as UCX prints it: "4096", "64K", "2M". 0 for "auto".
int bytes_of(std::string_view size) {
  const std::size_t unit = size.empty() ? std::string_view::npos : std::string_view("KMG").find(size.back());
  const bool has_unit = unit != std::string_view::npos;
  if (has_unit) size.remove_suffix(1);
  const std::int64_t number = parse_number<int>(size).value_or(0);
  return static_cast<int>(std::min<std::int64_t>(number << (has_unit ? 10 * (unit + 1) : 0), INT_MAX));
}

std::string first_with_ip(std::string_view devices) {
  if (devices.starts_with('^')) return {};  // all but these
  for (const std::string_view name : split(devices, ',')) {
    if (::if_nametoindex(std::string(name).c_str()) != 0) return std::string(name);
  }
  return {};
}

}  // namespace

std::string lack_of_shared_memory(std::size_t ranks) {
  if (max_file_bytes() < kSharedMemoryBytes) {
    return sentence("a file may have only ", max_file_bytes(), " bytes, and UCX's shared memory needs ",
                    kSharedMemoryBytes, ": raise ulimit -f");
  }
  const ucx::CDefaults defaults;
  std::string folder(ucx::OwnSettings::remembered().value("POSIX_DIR"));
  if (folder.empty()) folder = "/dev/shm";
  struct statvfs status {};
  if (::statvfs(folder.c_str(), &status) != 0 || status.f_blocks == 0) return {};  // Without blocks there is no limit.
  const std::uint64_t free = std::uint64_t{status.f_bavail} * status.f_frsize;
  if (free >= ranks * kSharedMemoryBytes) return {};
  return sentence(folder, " has ", free, " bytes free, and each rank of this host needs ", kSharedMemoryBytes,
                  " there: enlarge it (docker run --shm-size)");
}

Site Site::read(const std::string& interface) {
  const ucx::CDefaults defaults;
  const auto own = ucx::OwnSettings::remembered();
  const std::string devices =
      interface.empty() ? ucx::devices_for_tcp(own.chosen("NET_DEVICES", "all")) : without_rdma_ports(interface);
  Site site;
  site.ports = own.chosen("TCP_PORT_RANGE", "0");
  site.send_buffer_bytes = bytes_of(own.value("TCP_SNDBUF"));
  site.receive_buffer_bytes = bytes_of(own.value("TCP_RCVBUF"));
  site.device = first_with_ip(devices);
  if (const std::string tls = own.chosen("TLS", "all"); !tls.empty()) {
    site.reason_for_ucx = "UCX_TLS=" + tls;
  } else if (devices != site.device) {
    site.reason_for_ucx = "devices " + devices;
  }
  if (!site.reason_for_ucx.empty() && !lack_of_ucx().empty()) site.reason_for_ucx.clear();
  return site;
}

}  // namespace gossamer
