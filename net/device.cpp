#include "net/device.hpp"

#include <ifaddrs.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstring>
#include <memory>

namespace gossamer {
namespace {

/// A question to the kernel: which route leads to this address?
struct RouteRequest {
  nlmsghdr header{};
  rtmsg route{};
  rtattr attribute{};
  std::array<std::byte, sizeof(in6_addr)> address{};

  explicit RouteRequest(const SocketAddress& to) {
    const Bytes ip = to.ip();
    route.rtm_family = to.is_ipv6() ? AF_INET6 : AF_INET;
    route.rtm_dst_len = static_cast<unsigned char>(8 * ip.size());
    attribute.rta_type = RTA_DST;
    attribute.rta_len = static_cast<unsigned short>(RTA_LENGTH(ip.size()));
    std::memcpy(address.data(), ip.data(), ip.size());
    header.nlmsg_type = RTM_GETROUTE;
    header.nlmsg_flags = NLM_F_REQUEST;
    header.nlmsg_len = static_cast<std::uint32_t>(NLMSG_LENGTH(sizeof route) + RTA_ALIGN(attribute.rta_len));
  }
};

/// The number of the device by which packets go to an address. 0 if the kernel does not say.
unsigned outgoing_device(const SocketAddress& to) {
  const Fd kernel(::socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE));
  const RouteRequest request(to);
  if (::send(kernel.get(), &request, request.header.nlmsg_len, 0) < 0) return 0;
  alignas(nlmsghdr) std::array<char, 4096> answer{};
  const ssize_t length = ::recv(kernel.get(), answer.data(), answer.size(), 0);
  auto* const header = reinterpret_cast<nlmsghdr*>(answer.data());
  if (length < 0 || !NLMSG_OK(header, static_cast<std::size_t>(length)) || header->nlmsg_type != RTM_NEWROUTE) return 0;
  auto left = static_cast<int>(RTM_PAYLOAD(header));
  for (rtattr* each = RTM_RTA(NLMSG_DATA(header)); RTA_OK(each, left); each = RTA_NEXT(each, left)) {
    if (each->rta_type != RTA_OIF) continue;
    unsigned device = 0;
    std::memcpy(&device, RTA_DATA(each), sizeof device);
    return device;
  }
  return 0;
}

}  // namespace

std::vector<DeviceAddress> device_addresses() {
  ifaddrs* list = nullptr;
  if (getifaddrs(&list) != 0) return {};
  const std::unique_ptr<ifaddrs, decltype(&freeifaddrs)> owner(list, freeifaddrs);
  std::vector<DeviceAddress> all;
  for (const ifaddrs* entry = list; entry != nullptr; entry = entry->ifa_next) {
    if (entry->ifa_addr == nullptr) continue;
    const int family = entry->ifa_addr->sa_family;
    const auto& ipv6 = reinterpret_cast<const sockaddr_in6&>(*entry->ifa_addr);
    const bool is_usable = family == AF_INET || (family == AF_INET6 && !IN6_IS_ADDR_LINKLOCAL(&ipv6.sin6_addr));
    if (!is_usable) continue;
    SocketAddress address;
    address.length = family == AF_INET6 ? sizeof(sockaddr_in6) : sizeof(sockaddr_in);
    std::memcpy(&address.storage, entry->ifa_addr, address.length);
    all.push_back({entry->ifa_name, entry->ifa_flags, address});
  }
  return all;
}

std::string local_device(int socket) {
  SocketAddress other{.length = sizeof(sockaddr_storage)};
  if (getpeername(socket, reinterpret_cast<sockaddr*>(&other.storage), &other.length) != 0) return {};
  if (other.storage.ss_family != AF_INET && !other.is_ipv6()) return {};
  std::array<char, IF_NAMESIZE> name{};
  if (if_indextoname(outgoing_device(other.neutral()), name.data()) == nullptr) return {};
  const auto leads_out = [&](const DeviceAddress& each) {
    return each.device() == name.data() && (each.flags & IFF_LOOPBACK) == 0;
  };
  return std::ranges::any_of(device_addresses(), leads_out) ? name.data() : "";
}

}  // namespace gossamer
