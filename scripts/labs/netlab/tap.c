#define _GNU_SOURCE
#include "tap.h"

#include <fcntl.h>
#include <linux/ethtool.h>
#include <linux/if_tun.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "frame.h"

// Programs judge a device by the speed that it reports: here that of the bridge's devices.
static void set_speed(int tap_socket, struct ifreq request) {
  struct ethtool_cmd settings = {.cmd = ETHTOOL_SSET, .duplex = DUPLEX_FULL};
  ethtool_cmd_speed_set(&settings, SPEED_10000);
  request.ifr_data = (char*)&settings;
  if (ioctl(tap_socket, SIOCETHTOOL, &request)) perror("speed of eth0");
}

int open_tap(const char* namespace_name, int number) {
  char path[300];
  snprintf(path, sizeof path, "/run/netns/%s", namespace_name);
  const int home = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC), there = open(path, O_RDONLY | O_CLOEXEC);
  if (there < 0 || setns(there, CLONE_NEWNET)) fail(path);

  struct ifreq request = {.ifr_name = "eth0", .ifr_flags = IFF_TAP | IFF_NO_PI | IFF_VNET_HDR};
  const int tap = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
  if (tap < 0 || ioctl(tap, TUNSETIFF, &request)) fail("/dev/net/tun");
  if (ioctl(tap, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4)) fail("offload of /dev/net/tun");

  const int any = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  set_speed(any, request);
  const unsigned char address[] = {2, 0, 0, 0, 0, (unsigned char)number};
  request.ifr_hwaddr.sa_family = ARPHRD_ETHER;
  memcpy(request.ifr_hwaddr.sa_data, address, sizeof address);
  if (ioctl(any, SIOCSIFHWADDR, &request)) fail("address of eth0");
  close(any);

  if (setns(home, CLONE_NEWNET)) fail("return to the first namespace");
  close(there);
  close(home);
  return tap;
}
