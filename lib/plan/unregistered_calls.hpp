#pragma once

#include <algorithm>
#include <cstdint>

#include "lib/collectives/call_header.hpp"
#include "lib/engine/turns.hpp"
#include "lib/plan/algorithm.hpp"

namespace gossamer {

/// What a plan needs to serve all-reduces without a registered tensor. The ranks need not take the same plan for such a
/// call, since the call's number tells which messages belong to it. All these calls share one board, and take turns
/// there.
class UnregisteredCalls {
 public:
  /// `turns` is null where ranks share no memory, and else must outlive this object.
  UnregisteredCalls(Reduction reduction, Turns* turns) noexcept : reduction_(reduction), turns_(turns) {}

  /// Every such call has room for so many bytes of data in its record, whatever its size. That is enough for losses and
  /// metrics.
  static std::size_t shown_bytes(int ranks) noexcept { return std::min<std::size_t>(most_record_bytes(ranks), 256); }

  /// To be called before each call, with its number among the team's calls without a tensor.
  void set_number(std::uint64_t number) noexcept { number_ = number; }
  [[nodiscard]] Tag tag() const noexcept {
    return Tag::of_call(static_cast<std::uint32_t>(Tag::kFirstUnregistered + number_ / 63 % Tag::kUnregistered),
                        number_ % 63);
  }
  [[nodiscard]] Reduction reduction() const noexcept { return reduction_; }

  /// Runs `sum` when the earlier calls need the board no more.
  Task in_turn(Call& call, Task sum) {
    return turns_ == nullptr ? std::move(sum) : after_earlier_calls(call, std::move(sum));
  }
  /// For a call that does not wait: whether it is the call's turn, and that the call has ended.
  [[nodiscard]] bool is_next() const noexcept { return turns_ == nullptr || turns_->now() == number_; }
  void skip_turn() {
    if (turns_ != nullptr) turns_->pass();
  }
  /// The call needs the board no more.
  void pass_turn() noexcept {
    if (std::exchange(has_turn_, false)) turns_->pass();
  }

 private:
  Task after_earlier_calls(Call& call, Task sum);

  Reduction reduction_;
  Turns* turns_;
  bool has_turn_ = false;
  std::uint64_t number_ = 0;
};

}  // namespace gossamer
