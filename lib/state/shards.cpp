#include "lib/state/shards.hpp"

#include <algorithm>

#include "base/error.hpp"
#include "base/philox.hpp"

namespace gossamer {

Shards::Shards(std::string_view tensor, Shape whole, std::vector<std::size_t> rows)
    : whole_(std::move(whole)), rows_(std::move(rows)), borders_{0} {
  const std::size_t all = whole_.dims.front();
  std::size_t owned = 0;
  for (const std::size_t each : rows_) {
    owned += std::min(each, SIZE_MAX - owned);
    borders_.push_back(all == 0 ? 0 : owned * (whole_.count() / all));
  }
  if (owned != all) {
    fail(Status::mismatch, "'", tensor, "' has ", all, " rows, but the ranks own ", owned,
         " together: each rank gives the dims of the whole tensor, and the number of its own rows");
  }
}

std::vector<Shape> Shards::shapes_of(std::span<const int> owners) const {
  std::vector<Shape> shapes(owners.size(), whole_);
  for (std::size_t i = 0; i < owners.size(); ++i) shapes[i].dims.front() = rows_[static_cast<std::size_t>(owners[i])];
  return shapes;
}

std::uint64_t Shards::hash() const noexcept {
  return fnv1a(reinterpret_cast<const char*>(rows_.data()), rows_.size() * sizeof(std::size_t));
}

void Shards::check_stride(std::size_t stride) const {
  if (stride == 0) return;
  if (stride > PTRDIFF_MAX / size_of(dtype()) / rows_.size())
    fail(Status::argument, "stride ", stride, " is too large");
  for (int rank = 0; rank < ranks(); ++rank) {
    if (of(rank).count <= stride) continue;
    fail(Status::argument, "stride is ", stride, " elements, but the shard of rank ", rank, " has ", of(rank).count,
         "; with stride 0 the shards follow each other");
  }
}

}  // namespace gossamer
