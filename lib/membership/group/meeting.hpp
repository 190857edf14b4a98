#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "lib/membership/net/contact.hpp"

namespace gossamer::group {

/// Which group a process belongs to, and where it looks for it: the keys job= and meet=, and the environment.
class Meeting {
 public:
  /// The members on a host take the first free one of so many ports, and newcomers try all.
  static constexpr int kPorts = 8;
  static constexpr std::size_t kMostHosts = 4096;

  /// `meet`: "node1,node[02-04]:29600,[::1]", or the path of a file with such lines, which has a slash. Empty: Slurm's
  /// nodes and MASTER_ADDR. Throws `argument`.
  Meeting(const std::string& meet, const std::string& job);

  /// The same for all processes of a group, whenever and by whom they are started.
  [[nodiscard]] std::uint64_t job() const noexcept { return job_; }
  /// Listens where newcomers look; if all those ports are taken, on any. Throws `system`.
  [[nodiscard]] Fd listen() const;
  /// The addresses of each place where a member may listen; of very many hosts some, at random. Reads the file, and may
  /// block in the name service.
  [[nodiscard]] std::vector<std::vector<SocketAddress>> places() const;
  /// Rewrites the file, if there is one. Throws `system`.
  void publish(std::span<const Contact> members) const;
  /// For messages.
  [[nodiscard]] const std::string& words() const noexcept { return words_; }

 private:
  struct Host {
    std::string name;
    std::uint16_t port = 0;  // 0: that of the group
  };
  [[nodiscard]] std::vector<Host> hosts() const;
  [[nodiscard]] std::vector<Host> hosts_in(std::string_view list) const;

  std::uint64_t job_;
  std::string list_;
  std::string file_;
  std::string words_;
  std::uint16_t port_;
};

}  // namespace gossamer::group
