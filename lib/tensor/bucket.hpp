#pragma once

#include <exception>
#include <list>
#include <memory>
#include <mutex>
#include <string>
#include <variant>
#include <vector>

#include "lib/plan/plan.hpp"

namespace gossamer {

class Tensor;

/// The layout of granularity=bundle and granularity=model: tensors travel as one *vector*, in the order of their names.
/// A call on one tensor ends when all ranks have posted calls on all these tensors, and the vector has been exchanged.
///
/// The vector is of float32. Under mixing=mean it is of float64 if all tensors are, so that outer steps keep their
/// precision. With float32 tensors in such a vector, outer steps would take their rounding for a move.
class Bucket {
 public:
  struct Member {
    Member(Engine& engine, const PlanSpec& spec)
        : name(spec.name), shape(spec.shape), matrices(spec.matrices), board(spec.board), done(engine) {}
    std::string name;
    Shape shape;
    Matrices matrices;                 ///< See PlanSpec.
    std::shared_ptr<HostBoard> board;  ///< The vector takes the board of the first member.
    std::size_t offset = 0;            ///< The member begins at this element of the vector, once the bucket is sealed.
    Signal done;                       ///< This signal is raised when the vector has been exchanged.
  };
  /// All members must ask for the same: an all-reduce, or a call of goss_mix that is due.
  using Kind = std::variant<Op, MixStep>;

  Bucket(const Team& team, std::string name, std::string codec);
  ~Bucket();

  // Any thread may call the next functions.

  /// The name of the vector in messages and errors.
  [[nodiscard]] const std::string& name() const noexcept { return name_; }
  /// Returns null once the bucket is sealed.
  Member* add(const PlanSpec& spec);
  /// Does nothing once the bucket is sealed.
  void remove(const Member& member);
  /// Seals the bucket: tensors that are registered later travel alone.
  Tensor& vector();
  [[nodiscard]] bool is_sealed();
  /// Whether the member is the first of the sealed bucket.
  [[nodiscard]] bool is_first(const Member& member) const noexcept { return &member == &members_.front(); }
  void prepare_gossip();
  /// Between calls the vector's values are the last result.
  [[nodiscard]] MutableBytes values() noexcept { return values_; }
  [[nodiscard]] MutableBytes values_of(const Member& member) noexcept;

  /// One member's part in an exchange, within the call that has begun on the member's `plan`. That call gets the
  /// member's share of the vector's traffic and time. The first member's request gets the vector's transcript.
  Task exchange(Plan& plan, Member& member, SumRequest request, Kind kind);

 private:
  Task run();
  void seal();
  void share_costs(Call& call, const Member& member) const;

  const Team& team_;
  std::string name_;
  std::string codec_;
  std::mutex mutex_;           // This mutex guards members_ and vector_ until the bucket is sealed.
  std::list<Member> members_;  // They are in the order of the vector, once the bucket is sealed.
  std::vector<std::byte> values_;
  std::unique_ptr<Tensor> vector_;

  // These fields belong to the call under way, and only the driving thread uses them.
  std::size_t arrived_ = 0;
  Kind kind_;
  SumRequest request_;  // The members that have arrived ask for this call on the vector.
  std::exception_ptr error_;
};

}  // namespace gossamer
