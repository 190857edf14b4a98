#pragma once

#include <array>
#include <cstddef>
#include <span>
#include <string>
#include <string_view>

#include "base/dtype.hpp"
#include "base/error.hpp"
#include "lib/config/config.hpp"

/// The one table of the features that do not go together.
namespace gossamer {

/// What a rule refuses: the communicator itself, or one kind of call.
enum class Refused {
  communicator,
  alloc,
  pool,
  sharding,
  all_reduce,
  broadcast,
  shard_call,
  mix,
  push,
  stream,
  set_residual,
  second_moments
};

/// What the rules know of a tensor. All of it is fixed when the tensor is registered.
struct TensorFacts {
  std::string name;
  std::string codec = "identity";  ///< The spec of the codec in use.
  DType dtype = DType::float32;
  bool is_compressed = false;
  bool is_in_bucket = false;
  bool is_sharded = false;
  bool has_local_level = false;  ///< The codec compresses the sums of a host's ranks or GPUs.
  bool sends_signs = false;      ///< The codec's result is a vote on signs.
  std::uint32_t dense_calls = 0;
};

/// What a rule looks at.
struct Combination {
  const Config& config;
  bool sums_by_nccl = false;  ///< It is false until the topology is known.
  TensorFacts tensor{};       ///< It has the defaults if no tensor is involved.
};

struct Rule {
  Refused refused;
  std::string_view first;  ///< This feature does not go with the second feature.
  std::string_view second;
  bool (*applies)(const Combination& combination);
  std::string_view message;  ///< Words in braces, such as {tensor}, stand for the user's values.

  [[noreturn]] void refuse(const Combination& given) const;
};

/// If several rules apply to a call, the first one refuses the call.
std::span<const Rule> rules() noexcept;
/// "goss_mix"
std::string_view name_of(Refused refused) noexcept;

/// Throws if a rule refuses the communicator (`argument`), an allocation, a pool or a registration (`unsupported`).
void expect_allowed(Refused what, const Combination& combination);

/// The rules' decisions on a tensor, made when the tensor is registered. A registration does not say which calls will
/// follow, so the error waits for a call that is refused.
class Verdicts {
 public:
  /// The configuration must outlive this object.
  explicit Verdicts(Combination combination);

  /// Throws `unsupported` if a rule refuses the call.
  void expect_allowed(Refused call) const {
    if (const Rule* const rule = refusing_[static_cast<std::size_t>(call)]) rule->refuse(combination_);
  }

 private:
  Combination combination_;
  std::array<const Rule*, static_cast<std::size_t>(Refused::second_moments) + 1> refusing_{};
};

}  // namespace gossamer
