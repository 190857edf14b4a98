#pragma once

#include <map>
#include <span>
#include <string>

#include "lib/device/host_view.hpp"
#include "lib/membership/group/messages.hpp"

namespace gossamer {

/// The program's memory that newcomers get: see goss_comm_keep().
class KeptMemory {
 public:
  /// A newcomer may leave its local steps out while it follows outer steps. So it gets the small blocks, which hold
  /// counters and settings, once more when it is let in.
  enum class Blocks { all, small };

  /// The library copies from and to `memory`, or else the program's function does: see goss_comm_keep_by().
  struct Block {
    std::size_t bytes = 0;
    std::byte* memory = nullptr;
    int (*copy)(void* context, std::size_t offset, void* host, std::size_t bytes, int to_host) = nullptr;
    void* context = nullptr;
  };

  /// Replaces the block of that name; an empty one removes it.
  void keep(const std::string& name, const Block& block);
  [[nodiscard]] std::size_t bytes() const noexcept;
  /// A line for each block.
  [[nodiscard]] std::string describe() const;

  /// A copy of one rank's part of each block. Blocks of one length are cut alike: where members differ, as in an
  /// optimiser's moments between outer steps, a newcomer has all that belongs to one weight from one member.
  [[nodiscard]] Blob chunk(std::size_t rank, std::size_t ranks, Blocks which);
  /// Writes the chunks of all ranks. Throws `corrupt`.
  void write(std::span<const group::SnapshotChunk> chunks, Blocks which);

 private:
  void copy(const std::string& name, std::size_t offset, MutableBytes host, bool to_host);

  std::map<std::string, Block> blocks_;
  HostView copier_;
};

}  // namespace gossamer
