#pragma once

#include <span>
#include <string>

#include "base/error.hpp"
#include "compress/codec.hpp"
#include "lib/state/matrices.hpp"
#include "lib/state/shards.hpp"
#include "lib/team/team_call.hpp"

namespace gossamer {

/// The list of goss_allreduce_arrays to which a tensor belongs.
struct ArrayPlace {
  int model = 0;
  std::uint64_t shapes = 0;   ///< This is a hash of the types and shapes of all arrays in the list.
  bool is_exact = false;      ///< The program has asked that this tensor's array stay uncompressed.
  bool is_of_member = false;  ///< Under on_failure=shrink, newcomers learn the list from the members.

  /// Saved states depend on these words.
  [[nodiscard]] std::string name() const { return sentence("model ", model, ", list ", shapes % 100'000'000); }
};

/// A tensor that the program wants to register.
struct Registration {
  std::string name;
  Shape shape;
  std::string codec{};    ///< It is empty for the configuration's codec.
  std::string refusal{};  ///< It says why this rank cannot register the tensor, and is empty if this rank can.
  std::optional<std::size_t> rows{};  ///< This rank owns so many rows. It is empty unless the tensor is sharded.
  Matrices matrices{};                ///< See PlanSpec.
  bool is_carried = false;            ///< The tensor has had `codec` in another team, so min_compress= has no say.
  std::optional<ArrayPlace> array{};  ///< It is empty unless the tensor is one of goss_allreduce_arrays.
  bool sums_exactly = false;          ///< See PlanSpec. The Registrar sets it for a tensor that is not carried.
  // The Registrar fills in the next fields.
  CodecChoice choice{};
  std::string reason{};  ///< It explains the choice, if the library has made the choice.
  bool has_name = false;
  std::optional<Shards> shards{};

  void expect_accepted() const {
    if (!refusal.empty()) fail(Status::argument, "'", name, "': ", refusal);
  }
};

/// Collective. Returns if all ranks register the same tensors, and refuse the same of them. Otherwise all ranks throw,
/// and the message names the first difference.
void compare_registrations(TeamCall& call, std::span<const Registration> wanted);

}  // namespace gossamer
