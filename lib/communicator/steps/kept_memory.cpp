#include "lib/communicator/steps/kept_memory.hpp"

namespace gossamer {
namespace {

struct Part {
  std::size_t offset = 0;
  std::size_t bytes = 0;
};

Part part_of(std::size_t bytes, std::size_t rank, std::size_t ranks, KeptMemory::Blocks which) {
  constexpr std::size_t kSmallBytes = 16 << 10;
  if (which == KeptMemory::Blocks::small && bytes > kSmallBytes) return {};
  constexpr std::size_t kGrain = 64;  // no number is cut in two
  const std::size_t grains = (bytes + kGrain - 1) / kGrain;
  const auto border = [&](std::size_t index) { return std::min(grains * index / ranks * kGrain, bytes); };
  return {border(rank), border(rank + 1) - border(rank)};
}

}  // namespace

void KeptMemory::keep(const std::string& name, const Block& block) {
  if (block.copy == nullptr) HostView::expect_usable(block.memory, block.bytes);
  blocks_.erase(name);
  if (block.bytes > 0) blocks_.emplace(name, block);
}

std::size_t KeptMemory::bytes() const noexcept {
  std::size_t all = 0;
  for (const auto& [name, block] : blocks_) all += block.bytes;
  return all;
}

std::string KeptMemory::describe() const {
  std::string text;
  for (const auto& [name, block] : blocks_) text += sentence("kept memory '", name, "' of ", block.bytes, " bytes\n");
  return text;
}

void KeptMemory::copy(const std::string& name, std::size_t offset, MutableBytes host, bool to_host) {
  const Block& block = blocks_.at(name);
  if (host.empty()) return;
  if (block.copy == nullptr) {
    std::byte* const part = block.memory + offset;
    copier_.copy(to_host ? host.data() : part, to_host ? part : host.data(), host.size());
  } else if (block.copy(block.context, offset, host.data(), host.size(), to_host ? 1 : 0) != 0) {
    fail(Status::system, "the program's function has failed to copy the kept memory '", name, "'");
  }
}

Blob KeptMemory::chunk(std::size_t rank, std::size_t ranks, Blocks which) {
  std::size_t size = 0;
  for (const auto& [name, block] : blocks_) size += part_of(block.bytes, rank, ranks, which).bytes;
  Blob chunk(size);
  ByteWriter writer(chunk);
  for (const auto& [name, block] : blocks_) {
    const Part part = part_of(block.bytes, rank, ranks, which);
    copy(name, part.offset, writer.take(part.bytes), true);
  }
  return chunk;
}

void KeptMemory::write(std::span<const group::SnapshotChunk> chunks, Blocks which) {
  for (const group::SnapshotChunk& chunk : chunks) {
    ByteReader reader(chunk.bytes);
    for (const auto& [name, block] : blocks_) {
      const Part part = part_of(block.bytes, chunk.rank, chunks.size(), which);
      copy(name, part.offset, {const_cast<std::byte*>(reader.take(part.bytes).data()), part.bytes}, false);
    }
    reader.expect_end();
  }
}

}  // namespace gossamer
