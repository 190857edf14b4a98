#pragma once

#include <exception>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "lib/tensor/tensor.hpp"

namespace gossamer {

/// Tensors that a codec sees as one vector (granularity=bundle or model), in the order of their names. A call on one of
/// the tensors ends when calls on all of them have been posted on all ranks and the vector has been exchanged.
///
/// The vector is of float32. Under mixing=mean it is of float64 if all tensors are, so that outer steps keep their
/// precision. With float32 tensors in such a vector, outer steps would take their rounding for a move.
class ModelGroup {
 public:
  struct Member {
    Member(Engine& engine, std::string member_name, Shape member_shape, std::shared_ptr<HostBoard> members_board)
        : name(std::move(member_name)), shape(std::move(member_shape)), board(std::move(members_board)), done(engine) {}
    std::string name;
    Shape shape;
    std::shared_ptr<HostBoard> board;  ///< see World::board; the vector takes that of the first member
    std::size_t offset = 0;            ///< of its first element in the vector, once the group is sealed
    std::optional<DataError> refusal;  ///< why the data of the call under way cannot be used
    Signal done;                       ///< the vector has been exchanged
  };

  ModelGroup(const World& world, std::string codec) : world_(world), codec_(std::move(codec)) {}

  /// Name of the vector in messages and errors.
  [[nodiscard]] std::string name() const { return codec_ == "identity" ? "the bundle" : "model of " + codec_; }
  /// "part of a model (granularity=model)", for errors.
  [[nodiscard]] std::string_view role_of_members() const {
    return codec_ == "identity" ? "part of a bundle (granularity=bundle)" : "part of a model (granularity=model)";
  }
  /// A new member, or null once the group is sealed. Any thread.
  std::unique_ptr<Tensor> add(TensorIdentity identity, const Shape& shape, std::shared_ptr<HostBoard> board);
  /// The name of a tensor that makes outer steps round the float64 tensors; empty if there is none. Any thread.
  [[nodiscard]] std::string cause_of_rounding();
  /// Its tensor is destroyed. Does nothing once the group is sealed. Any thread.
  void remove(const Member& member);
  /// The vector as a tensor, which is what ranks exchange. Seals the group: tensors registered later are exchanged by
  /// themselves. Any thread.
  Tensor& whole();
  [[nodiscard]] bool sealed();
  /// Whether the member is the first of the sealed group.
  [[nodiscard]] bool leads(const Member& member) const noexcept { return &member == order_.front(); }

  /// An all-reduce of one member. Adds the member's share of the vector's traffic and time to `call`.
  Task all_reduce(Call& call, Member& member, std::byte* data, Op op);
  /// The same for a call of goss_mix that is due.
  Task mix(Call& call, Member& member, std::byte* data, MixStep step);
  /// See Tensor::prepare_gossip(). Any thread.
  void prepare_gossip();

 private:
  /// What all members must ask for.
  using Request = std::variant<Op, MixStep>;

  Task exchange(Call& call, Member& member, std::byte* data, Request request);
  Task run(Request request);
  void seal();
  [[nodiscard]] bool takes_outer_steps() const;
  void share(Call& call, const Member& member) const;

  World world_;
  std::string codec_;
  std::mutex mutex_;  // guards members_ and whole_ until the group is sealed
  std::list<Member> members_;
  std::vector<Member*> order_;
  std::vector<std::byte> values_;  // of the vector
  std::unique_ptr<Tensor> whole_;

  // Of the call under way; only the driving thread uses these.
  std::size_t arrived_ = 0;
  Request request_;
  std::exception_ptr error_;
};

/// A tensor of a ModelGroup. Its own codec is `identity`. Its saved state contains its part of the vector's residual;
/// the state of the group's first member also contains the memory of the codec, and that of outer steps.
class ModelMember final : public Tensor {
 public:
  ModelMember(const World& world, TensorIdentity identity, CodecChoice codec, ModelGroup& group,
              ModelGroup::Member& member)
      : Tensor(world, std::move(identity), member.shape, std::move(codec)), group_(group), member_(member) {}
  ~ModelMember() override { group_.remove(member_); }

  Task all_reduce(std::byte* data, Op op) override;
  void prepare_gossip() override;
  Task mix(std::byte* data) override;
  /// The vector is in host memory.
  bool prepare_device(const DeviceAllocation& /*place*/) override { return false; }
  void expect_independent() const override;
  [[nodiscard]] bool exact() const noexcept override { return false; }
  void take_second_moments(std::span<const float> moments) override;
  void copy_residual(std::span<float> out) override;

 private:
  Task mix_with_others(std::byte* data);
  [[nodiscard]] Fragments* fragments() override;
  [[nodiscard]] Saved saved() override;
  [[nodiscard]] std::span<const float> residual() override;
  [[nodiscard]] bool owns_codec() override;

  ModelGroup& group_;
  ModelGroup::Member& member_;
};

}  // namespace gossamer
