#include "lib/tensor/gossip.hpp"

#include <algorithm>
#include <utility>

#include "lib/gossip/registry.hpp"
#include "lib/tensor/fragments.hpp"
#include "lib/tensor/host_exchange.hpp"
#include "lib/tensor/mean_exchange.hpp"
#include "lib/tensor/neighbour_exchange.hpp"

namespace gossamer {
namespace {

/// A gossip round that exchanges notes, but no models.
class NotesOnly final : public Mixer {
 public:
  /// `capacity`: of an ordinary round's messages, in case a neighbour is in such a round.
  explicit NotesOnly(std::size_t capacity) noexcept : capacity_(capacity) {}
  [[nodiscard]] std::size_t messages() const noexcept override { return 1; }
  [[nodiscard]] std::size_t capacity() const noexcept override { return capacity_; }
  [[nodiscard]] std::size_t ahead() const noexcept override { return 1; }
  void begin(const GossipRound&) override {}
  Bytes encode(std::size_t, MutableBytes) override { return {}; }
  void read_notes(std::span<const Note>, bool) override {}
  void receive(std::size_t, std::span<const Bytes>) override {}

 private:
  std::size_t capacity_;
};

/// Throws `unsupported` for codecs that cannot carry how far models have moved.
void expect_sizes(const Tensor& tensor, TensorCodec& codec) {
  const Spec spec = Spec::parse(tensor.codec_spec());
  const CodecEntry& entry = find_codec(spec.name);
  if (!entry.for_each_rank) return;
  const auto refuse = [&](std::string_view why, std::string_view instead) {
    fail(Status::unsupported, "'", tensor.name(), "' has codec ", tensor.codec_spec(), ", which ", why,
         ": of use for gradients, but not for the models of mixing=", tensor.world().gossip.mixing, ". Take ", instead);
  };
  const MergeableCodec* const sums = codec.stepwise() == nullptr ? nullptr : codec.stepwise()->mergeable();
  if (sums != nullptr && sums->finishes()) refuse("sends signs without a size", "efsign or onebit");
  const std::vector<Key> keys = keys_of(entry);
  if (std::ranges::find(keys, "momentum", &Key::name) == keys.end()) return;
  if (Options(spec.name, spec, keys).real("momentum", 0, 1) > 0) refuse("has momentum", "momentum=0, or topk");
}

std::unique_ptr<ModelExchange> make_exchange(Tensor& tensor, std::uint32_t fingerprint) {
  const World& world = tensor.world();
  const GossipMethod& method = find_gossip_method(world.gossip.mixing);
  expect_rounds(method, world.mixing_graph().topology);
  if (!tensor.exact()) expect_compression(world.gossip.mixing, tensor.name(), tensor.codec_spec());
  if (std::holds_alternative<NeighbourRounds>(method.kind)) {
    if (world.host_mixing != nullptr) return std::make_unique<HostExchange>(tensor, method, fingerprint);
    return std::make_unique<NeighbourExchange>(
        tensor, method, fingerprint, NeighbourExchange::Values{tensor.shape(), tensor.codec_spec(), world.dimensions});
  }
  if (std::holds_alternative<MeanOfGroup>(method.kind)) return std::make_unique<GroupMean>(tensor);
  if (!tensor.exact()) expect_sizes(tensor, tensor.saved().memory.codec());
  if (world.gossip.in_fragments()) return std::make_unique<Fragments>(tensor);
  const std::optional<OuterRule> rule = outer_rule(world.gossip.outer, world.size);
  const bool loses_nothing = tensor.exact() && size_of(tensor.shape().dtype) > 2;
  if (loses_nothing && !rule) return std::make_unique<MeanOfAllRanks>(tensor);
  return std::make_unique<MeanOfChanges>(tensor, rule);
}

}  // namespace

Gossip::Gossip(Tensor& tensor) : tensor_(tensor), exchange_(make_exchange(tensor, fingerprint())) {
  const std::optional<OuterRule> rule = outer_rule(tensor.world().gossip.outer, tensor.world().size);
  if (rule && !exchange_->takes_outer_steps()) common_.emplace(tensor.shape(), rule);
}

Fragments* Gossip::fragments() const noexcept {
  return dynamic_cast<Fragments*>(exchange_.get());
}

std::uint32_t Gossip::fingerprint_of(const World& world) noexcept {
  const std::uint64_t parts[] = {fnv1a(world.gossip.mixing.data(), world.gossip.mixing.size()),
                                 fnv1a(world.gossip.outer.data(), world.gossip.outer.size()),
                                 world.topology.fingerprint(), static_cast<std::uint64_t>(world.size),
                                 world.survives ? 1U : 0U};
  std::uint64_t hash = fnv1a(reinterpret_cast<const char*>(parts), sizeof parts);
  if (world.gossip.in_fragments()) {
    const std::uint64_t turns[] = {world.gossip.fragments, world.gossip.late > 0 ? 1U : 0U};
    hash = fnv1a(reinterpret_cast<const char*>(turns), sizeof turns, hash);
  }
  return static_cast<std::uint32_t>(hash);
}

std::uint32_t Gossip::state_fingerprint() const noexcept {
  if (fragments() != nullptr) return fingerprint() ^ static_cast<std::uint32_t>(tensor_.placement());
  const HostMixing* const hosts = tensor_.world().host_mixing;
  if (hosts == nullptr || !has_mixer()) return fingerprint();
  const std::span<const int> partners = hosts->partners();
  const std::string& graph = hosts->hosts().spec();
  std::uint64_t hash = fnv1a(graph.data(), graph.size(), fingerprint() ^ hosts->hosts().fingerprint());
  hash = fnv1a(reinterpret_cast<const char*>(partners.data()), partners.size_bytes(), hash);
  return static_cast<std::uint32_t>(hash ^ hash >> 32);
}

Task Gossip::mix(Call& call, std::byte* data) {
  const World& world = tensor_.world();
  const std::optional<MixStep> step = tensor_.count_mix();
  if (!step) co_return;
  if (fragments() == nullptr) {  // fragments are tensors of their own, which number their calls themselves
    if (!std::exchange(tensor_.rounds_compared(), true) && world.mixing_graph().topology.period() > 1) {
      call.tag = tensor_.next_round_tag();
      co_await compare_rounds(call);
    }
    call.tag = has_mixer() ? tensor_.next_round_tag() : tensor_.next_tag();
    if (step->flushes) tensor_.mark_flush();
  }
  Task exchange = step->flushes ? exchange_->flush(call, data) : exchange_->run(call, data);
  co_await exchange;
  if (!common_) co_return;
  const Stopwatch watch(call.time.reduce);
  const Shape& shape = tensor_.shape();
  common_->follow(step->flushes ? CommonModel::Step::flush : CommonModel::Step::outer,
                  {shape.dtype, {data, shape.bytes()}});
}

/// Throws `mismatch` unless every rank that is a neighbour of this rank in some round is about to make the same round
/// as this rank. On a graph that changes, ranks in different rounds could otherwise wait for messages that nobody
/// sends.
Task Gossip::compare_rounds(Call& call) {
  const World& world = tensor_.world();
  const MixingGraph graph = world.mixing_graph();
  Neighbourhood around;
  for (const int vertex : graph.neighbours()) around.in.push_back({vertex, 0});
  around = graph.ranks_of(std::move(around));
  std::erase_if(around.in, [&](const Edge& edge) { return world.engine.failed(edge.rank); });
  around.out = around.in;
  NotesOnly notes(has_mixer() ? exchange_->mixer()->capacity() : 0);
  MessageSlots& slots = comparisons_.emplace_back(world.engine, notes);
  const Note note{.method = fingerprint(), .round = static_cast<std::uint32_t>(tensor_.progress().rounds)};
  co_await slots.exchange(call, around, notes, note);
  if (slots.settled()) comparisons_.pop_back();
}

bool Gossip::settled() const noexcept {
  return !tensor_.world().engine.fatal_failure() && exchange_->settled() && comparisons_.empty();
}

std::optional<double> Gossip::given_to(int rank) const noexcept {
  return has_mixer() ? exchange_->mixer()->given_to(rank) : std::nullopt;
}

std::string Gossip::describe() const {
  const std::string method = has_mixer() ? exchange_->mixer()->describe() : "";
  return method.empty() ? "" : sentence("mixing=", tensor_.world().gossip.mixing, ", ", method);
}

std::size_t Gossip::memory_bytes() const noexcept {
  return exchange_->memory_bytes() + (common_ ? common_->memory_bytes() : 0);
}

std::vector<std::span<float>> Gossip::state() {
  std::vector<std::span<float>> all = exchange_->state();
  if (common_) all.push_back(common_->state());
  return all;
}

}  // namespace gossamer
