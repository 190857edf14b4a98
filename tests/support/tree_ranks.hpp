#pragma once

#include <sys/types.h>
#include <unistd.h>

#include <filesystem>
#include <memory>
#include <string>
#include <system_error>
#include <vector>

#include "lib/bootstrap/rendezvous.hpp"
#include "lib/bootstrap/secret_file.hpp"
#include "net/frame_stream.hpp"
#include "tests/support/env_ranks.hpp"

/// Ranks that meet in a binary tree, however few they are.
namespace gossamer::test {

inline Rendezvous tree_rendezvous(int rank, int size, std::uint16_t port, double seconds = kPatienceSeconds) {
  return {.rank = rank,
          .size = size,
          .job = {7, "job 7"},
          .address = "127.0.0.1",
          .ports = {port},
          .timeout_seconds = seconds,
          .secret = given_secret(""),
          .largest_star = 0,
          .radix = 2};
}

inline std::unique_ptr<Bootstrap> meet_at(const Rendezvous& rendezvous) {
  const Log log(rendezvous.rank, LogLevel::error);
  return rendezvous.rank == 0 ? root_rendezvous(rendezvous, log) : member_rendezvous(rendezvous, log);
}

inline std::unique_ptr<Bootstrap> meet_in_tree(int rank, int size, std::uint16_t port,
                                               double seconds = kPatienceSeconds) {
  return meet_at(tree_rendezvous(rank, size, port, seconds));
}

/// The descriptors of the sockets that a process has open.
inline std::vector<int> sockets_of(pid_t process) {
  std::vector<int> sockets;
  std::error_code error;
  for (const auto& file : std::filesystem::directory_iterator(sentence("/proc/", process, "/fd"), error)) {
    if (std::filesystem::read_symlink(file, error).string().starts_with("socket:")) {
      sockets.push_back(std::stoi(file.path().filename()));
    }
  }
  return sockets;
}

enum class Position { root, inner, leaf };

/// Returns on all ranks the lowest rank at such a position, which the ranks tell by their connections. The calling
/// rank had `before` sockets before the ranks met.
inline int rank_at(Position position, ForkedRanks& team, int rank, std::size_t before) {
  const bool has_children = sockets_of(getpid()).size() - before > 1;
  const Position own = rank == 0 ? Position::root : has_children ? Position::inner : Position::leaf;
  const auto all = team.allgather(rank, bytes_in(own));
  for (std::size_t other = 0; other < all.size(); ++other) {
    if (ByteReader(all[other]).get<Position>() == position) return static_cast<int>(other);
  }
  fail(Status::internal, "no rank is at that position");
}

}  // namespace gossamer::test
