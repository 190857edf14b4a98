#pragma once

#include <vector>

#include "base/function_ref.hpp"
#include "lib/pool/chance.hpp"
#include "lib/pool/routes.hpp"
#include "lib/pool/rows.hpp"

namespace gossamer {

/// The rows that a rank sends in one hop. Each row gets its way when the row is added.
class Hand {
 public:
  /// `hop` must outlive this object.
  Hand(const DealHop& hop, Chance chance, MessageMemory& memory, std::size_t row_bytes);

  void add(const std::byte* row) {
    by_way_[way_of(size_)].append(row);
    ++size_;
  }
  /// Keeps only the first rows.
  void cut_to(std::size_t size) noexcept;
  /// Visits the rows in the order in which they were added.
  void for_each(FunctionRef<void(const std::byte* row)> visit) const;

  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  [[nodiscard]] std::size_t memory_bytes() const noexcept;
  [[nodiscard]] std::vector<Rows>& by_way() noexcept { return by_way_; }

 private:
  [[nodiscard]] std::size_t way_of(std::size_t row) const noexcept {
    return hop_->way_of(chance_.below(hop_->capacity(), row));
  }

  const DealHop* hop_;
  Chance chance_;
  std::vector<Rows> by_way_;
  std::size_t size_ = 0;
};

}  // namespace gossamer
