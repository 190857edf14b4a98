#pragma once

#include <vector>

#include "base/function_ref.hpp"
#include "lib/pool/counter_random.hpp"
#include "lib/pool/routes.hpp"
#include "lib/pool/rows.hpp"

namespace gossamer {

/// The rows that a rank sends in one hop. Each row gets its destination when the row is added.
class SendBuffers {
 public:
  /// `hop` must outlive this object.
  SendBuffers(const DealHop& hop, CounterRandom random, MessageMemory& memory, std::size_t row_bytes);

  void add(const std::byte* row) {
    by_destination_[destination_of(size_)].append(row);
    ++size_;
  }
  /// Keeps only the first rows.
  void cut_to(std::size_t size) noexcept;
  /// Visits the rows in the order in which they were added.
  void for_each(FunctionRef<void(const std::byte* row)> visit) const;

  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  [[nodiscard]] std::size_t memory_bytes() const noexcept;
  [[nodiscard]] std::vector<Rows>& by_destination() noexcept { return by_destination_; }

 private:
  [[nodiscard]] std::size_t destination_of(std::size_t row) const noexcept {
    return hop_->destination_of(random_.below(hop_->capacity(), row));
  }

  const DealHop* hop_;
  CounterRandom random_;
  std::vector<Rows> by_destination_;
  std::size_t size_ = 0;
};

}  // namespace gossamer
