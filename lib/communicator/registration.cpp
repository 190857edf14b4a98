#include "lib/communicator/registration.hpp"

#include <algorithm>
#include <array>

namespace gossamer {
namespace {

/// Describes a tensor in enough detail to explain how the ranks' registrations differ.
struct TensorDescription {
  std::int32_t rank = 0;
  std::int32_t dtype = 0;
  std::uint64_t count = 0;
  std::uint64_t dims = 0;   // hash
  std::uint64_t codec = 0;  // hash of the spec
  std::uint32_t id = 0;
  std::uint32_t refused = 0;    // 1: this rank cannot register the tensor
  std::array<char, 96> name{};  // cut if longer

  static TensorDescription of(const Registration& wanted) {
    const std::vector<std::size_t>& dims = wanted.shape.dims;
    const std::string& spec = wanted.choice.spec;
    const Matrices matrices = Matrices::of(wanted.shape, wanted.matrices);
    TensorDescription record{
        .dtype = static_cast<std::int32_t>(wanted.shape.dtype),
        .count = wanted.shape.count(),
        .dims = matrices.hash(fnv1a(reinterpret_cast<const char*>(dims.data()), dims.size() * sizeof(std::size_t))),
        .codec = fnv1a(spec.data(), spec.size()),
        .id = Tag::id_of(wanted.name),
        .refused = wanted.refusal.empty() ? 0U : 1U};
    wanted.name.copy(record.name.data(), record.name.size() - 1);
    return record;
  }
  /// Whether both are of the same tensor, whatever the rank.
  [[nodiscard]] bool same(const TensorDescription& other) const noexcept {
    return id == other.id && dtype == other.dtype && count == other.count && dims == other.dims && codec == other.codec;
  }
};

/// A record without a name is that of a rank that registers fewer tensors.
[[noreturn]] void fail_for_difference(const TensorDescription& mine, const TensorDescription& theirs,
                                      const Registration* wanted) {
  const std::string both = sentence("rank ", theirs.rank, " registers '", theirs.name.data(), "' ");
  const auto type = [](const TensorDescription& r) { return name_of(static_cast<DType>(r.dtype)); };
  if (theirs.id == 0) {
    fail(Status::mismatch, "rank ", theirs.rank, " does not register '", mine.name.data(), "', rank ", mine.rank,
         " does");
  }
  if (mine.id == 0) fail(Status::mismatch, both, "and rank ", mine.rank, " does not");
  if (theirs.id != mine.id) fail(Status::mismatch, both, "where rank ", mine.rank, " has '", mine.name.data(), "'");
  if (theirs.dtype != mine.dtype) {
    fail(Status::mismatch, both, "as ", type(theirs), ", rank ", mine.rank, " as ", type(mine));
  }
  if (theirs.count != mine.count) {
    fail(Status::mismatch, both, "with ", theirs.count, " elements, rank ", mine.rank, " with ", mine.count);
  }
  if (theirs.dims == mine.dims) {
    fail(Status::mismatch, both, "with another codec than rank ", mine.rank, ", which has ", wanted->choice.spec);
  }
  fail(Status::mismatch, both, "with other dims than rank ", mine.rank, ", which has (", join(wanted->shape.dims), ")");
}

/// All ranks hear of a refusal before this rank throws. `wanted` is null if this rank registers fewer tensors than
/// others.
void expect_same_tensor(TeamCall& call, const Registration* wanted) {
  TensorDescription mine = wanted == nullptr ? TensorDescription() : TensorDescription::of(*wanted);
  mine.rank = call.team().rank;
  const std::vector<TensorDescription> all = call.gather(mine);
  if (wanted != nullptr) wanted->expect_accepted();
  for (const TensorDescription& theirs : all) {
    if (theirs.refused != 0) {
      fail(Status::mismatch, "rank ", theirs.rank, " could not register '", theirs.name.data(),
           "'; its goss_last_error() says why");
    }
    if (!theirs.same(mine)) fail_for_difference(mine, theirs, wanted);
  }
}

}  // namespace

/// The ranks compare a hash. If the hashes differ, the ranks go through their tensors one by one.
void compare_registrations(TeamCall& call, std::span<const Registration> wanted) {
  struct Summary {
    std::uint64_t tensors = 0;
    std::uint64_t hash = 0;
  };
  Summary mine{.tensors = wanted.size()};
  for (const Registration& each : wanted) {
    const TensorDescription description = TensorDescription::of(each);
    mine.hash = fnv1a(reinterpret_cast<const char*>(&description), sizeof description, mine.hash);
  }
  const std::vector<Summary> all = call.differences(mine);
  if (std::ranges::any_of(all, [&](const Summary& theirs) { return theirs.hash != mine.hash; })) {
    const std::uint64_t most = std::ranges::max_element(all, {}, &Summary::tensors)->tensors;
    for (std::size_t i = 0; i < most; ++i) expect_same_tensor(call, i < wanted.size() ? &wanted[i] : nullptr);
  }
}

}  // namespace gossamer
