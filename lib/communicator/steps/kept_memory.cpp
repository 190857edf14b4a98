#include "lib/communicator/steps/kept_memory.hpp"

namespace gossamer {
namespace {

MutableBytes part_of(MutableBytes block, std::size_t rank, std::size_t ranks, KeptMemory::Blocks which) {
  constexpr std::size_t kSmallBytes = 16 << 10;
  if (which == KeptMemory::Blocks::small && block.size() > kSmallBytes) return block.first(0);
  constexpr std::size_t kGrain = 64;  // no number is cut in two
  const std::size_t grains = (block.size() + kGrain - 1) / kGrain;
  const auto border = [&](std::size_t index) { return std::min(grains * index / ranks * kGrain, block.size()); };
  return block.subspan(border(rank), border(rank + 1) - border(rank));
}

}  // namespace

void KeptMemory::keep(const std::string& name, MutableBytes block) {
  blocks_.erase(name);
  if (!block.empty()) blocks_.emplace(name, block);
}

std::size_t KeptMemory::bytes() const noexcept {
  std::size_t all = 0;
  for (const auto& [name, block] : blocks_) all += block.size();
  return all;
}

std::string KeptMemory::describe() const {
  std::string text;
  for (const auto& [name, block] : blocks_) text += sentence("kept memory '", name, "' of ", block.size(), " bytes\n");
  return text;
}

Blob KeptMemory::chunk(std::size_t rank, std::size_t ranks, Blocks which) {
  std::size_t size = 0;
  for (const auto& [name, block] : blocks_) size += part_of(block, rank, ranks, which).size();
  Blob copy(size);
  ByteWriter writer(copy);
  for (const auto& [name, block] : blocks_) {
    const Bytes part = part_of(block, rank, ranks, which);
    copier_.copy(writer.take(part.size()).data(), part.data(), part.size());
  }
  return copy;
}

void KeptMemory::write(std::span<const group::SnapshotChunk> chunks, Blocks which) {
  for (const group::SnapshotChunk& chunk : chunks) {
    ByteReader reader(chunk.bytes);
    for (const auto& [name, block] : blocks_) {
      const MutableBytes part = part_of(block, chunk.rank, chunks.size(), which);
      copier_.copy(part.data(), reader.take(part.size()).data(), part.size());
    }
    reader.expect_end();
  }
}

}  // namespace gossamer
