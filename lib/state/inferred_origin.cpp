// States that do not say where they come from ("GOSSTSR3") have it in the hash of their owner.
// Nor do they say which rank has saved them: on more ranks than that their residuals count twice, without an error.
#include <array>

#include "base/philox.hpp"
#include "lib/collectives/reduction_plan.hpp"
#include "lib/state/saved_state.hpp"
#include "lib/state/shares.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kMostSharing = 1024;  // ranks of a host

std::uint64_t continued_hash(Bytes bytes, std::uint64_t start) noexcept {
  return fnv1a(reinterpret_cast<const char*>(bytes.data()), bytes.size(), start);
}

/// The hash up to the share.
std::uint64_t begin_hash(const StateOwner& owner, std::string_view codec, std::string_view layout) {
  std::uint64_t hash = fnv1a(owner.name.data(), owner.name.size());
  hash = fnv1a(codec.data(), codec.size(), hash);
  hash = fnv1a(layout.data(), layout.size(), hash);
  return continued_hash(std::as_bytes(std::span(&owner.shape.dtype, 1)), hash);
}

std::uint64_t end_hash(const StateOwner& owner, std::uint64_t begun) {
  return continued_hash(std::as_bytes(std::span(owner.shape.dims)), begun);
}

/// The part of a rank's share that lies in the tensor.
ElementRange share_in_tensor(const StateOwner& owner, std::size_t shares, std::size_t place) {
  const ElementRange share = share_range(owner.summed(), shares, place).within({owner.first, owner.shape.count()});
  return {share.offset - owner.first, share.count};
}

/// The share of a rank of a host, which may have had any number of ranks. `begun`: see begin_hash().
std::optional<ElementRange> find_share(const SavedState::Header& header, const StateOwner& owner, std::uint64_t begun) {
  for (std::size_t shares = 1; shares <= kMostSharing; ++shares) {
    for (std::size_t place = 0; place <= shares; ++place) {  // the last place stands for ranks without a share
      const ElementRange share = share_in_tensor(owner, shares, place);
      if (header.residual_count > 0 && header.residual_count != share.count) continue;
      const std::array<std::uint64_t, 2> hashed = {share.offset, share.count};
      if (end_hash(owner, continued_hash(std::as_bytes(std::span(hashed)), begun)) == header.owner) return share;
    }
    if (share_range(owner.summed(), shares, 0).count == 0) break;  // the last rank has all, as among more of them
  }
  return std::nullopt;
}

/// TensorCodec::name() of each codec that the spec may stand for: with reduce=auto it depends on the number of ranks.
std::vector<std::string> layouts_of(const StateOwner& owner) {
  const Shape& shape = owner.summed();
  const CodecChoice choice = make_codec(owner.codec, shape);
  std::vector<std::string> layouts = {std::string(choice.codec->name())};
  if (choice.automatic) {
    for (const ReductionPlan& plan : reduction_plans(choice.spec, shape, {})) layouts.emplace_back(plan.codec->name());
  }
  return layouts;
}

}  // namespace

std::optional<SavedState::Origin> infer_origin(const SavedState::Header& header, const StateOwner& owner) {
  using Feedback = SavedState::Feedback;
  SavedState::Origin origin{.share = {0, owner.shape.count()},
                            .feedback = header.residual_count > 0 ? Feedback::on : Feedback::off};
  if (owner.codec == "identity" || owner.shape.count() == 0) origin.feedback = Feedback::exact;
  const std::string in_states = spec_in_states(owner.codec);
  std::vector<std::string_view> codecs = {in_states};
  if (owner.codec != in_states) codecs.push_back(owner.codec);  // the oldest states have the whole spec
  for (const std::string& layout : layouts_of(owner)) {
    origin.layout = fnv1a(layout.data(), layout.size());
    for (const std::string_view codec : codecs) {
      const std::uint64_t begun = begin_hash(owner, codec, layout);
      if (end_hash(owner, begun) == header.owner) return origin;
      const std::optional<ElementRange> share = find_share(header, owner, begun);
      if (!share) continue;
      origin.share = *share;
      origin.grouped = 1;
      if (share->count == 0) origin.feedback = Feedback::exact;  // a rank without a share compresses nothing
      return origin;
    }
  }
  return std::nullopt;
}

}  // namespace gossamer
