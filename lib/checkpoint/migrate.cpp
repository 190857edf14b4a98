// Reads the formats GOSSTSR3 and GOSSTSR4. No other file of the library knows of an earlier version.
//
// Such a state has a header, three runs of unnamed floats (the residual, the codec's memory and gossip's memory) and a
// checksum. It names its tensor, codec and outer step only by hashes. So this file tries what the state may have been
// saved with, and then cuts the floats as that version did. tests/compat has states of each released format.
#include "lib/checkpoint/migrate.hpp"

#include <array>
#include <bit>
#include <cmath>

#include "base/checksum.hpp"
#include "lib/checkpoint/format.hpp"
#include "lib/checkpoint/parsed_spec.hpp"
#include "lib/checkpoint/save.hpp"
#include "lib/gossip/registry.hpp"

namespace gossamer {
namespace {

constexpr std::uint64_t kMagic3 = 0x33525354'53534f47ULL;  // "GOSSTSR3"
constexpr std::uint64_t kMagic4 = 0x34525354'53534f47ULL;  // "GOSSTSR4"

struct OldHeader {
  std::uint64_t magic, owner, calls;
  float own_density, sum_density;
  std::uint32_t age, dense;
  std::uint64_t mixes, rounds;
  double weight;
  std::uint64_t pushes, residual_floats, codec_floats, gossip_floats;
  std::uint32_t gossip;     // hash of the method, the graph and the outer step
  std::uint32_t positions;  // hash of where the ranks were; 0 in the older states
};
/// It follows the header from GOSSTSR4 on.
struct OldOrigin {
  enum class Feedback : std::uint32_t { off, on, exact };

  std::int32_t rank, ranks;
  std::uint64_t placement;  // Plan::placement(), plus 1 if the shares were spread
  std::uint64_t share_offset, share_count;
  std::uint64_t layout;  // hash of TensorCodec::name()
  std::uint32_t grouped : 1, residual_ranks : 31;
  Feedback feedback;
  std::uint64_t outer;  // hash of the outer step, inverted if its memory has doubles
};
static_assert(sizeof(OldHeader) == 104 && sizeof(OldOrigin) == 56);

std::uint64_t hash_text(std::string_view text) noexcept {
  return fnv1a(text.data(), text.size());
}

template <typename Values>
std::uint64_t hash_on(std::uint64_t hash, const Values& values) noexcept {
  const Bytes bytes = std::as_bytes(std::span(values));
  return fnv1a(reinterpret_cast<const char*>(bytes.data()), bytes.size(), hash);
}

/// The hash of a tensor has its codec's spec as it was written, but without ef= and dense_calls=.
std::string hashed_spec(std::string_view codec) {
  std::string text(name_in(codec));
  char separator = ':';
  for (std::size_t start = text.size() + 1; start < codec.size();) {
    const std::string_view item = codec.substr(start, codec.find(',', start) - start);
    start += item.size() + 1;
    if (item.starts_with("ef=") || item.starts_with("dense_calls=")) continue;
    text += sentence(std::exchange(separator, ','), item);
  }
  return text;
}

/// Each codec with a usual value for one of its options.
void add_usual_codecs(std::vector<std::string>& specs) {
  for (const CodecEntry& entry : codecs()) {
    for (const Key& key : entry.keys) {
      for (const char* const value :
           {"1",   "2",   "3",    "4",    "8",    "16",    "32",    "64", "128", "256",  "0.5", "0.25",
            "0.2", "0.1", "0.05", "0.02", "0.01", "0.005", "0.001", "on", "off", "fp16", "bf16"})
        specs.push_back(sentence(entry.name, ":", key.name, "=", value));
    }
  }
}

// ---- CHOCO's neighbours ---------------------------------------------------------------------------------------------

/// Under on_failure=continue CHOCO saved a weight and an estimate for each neighbour. Builds by Clang, or for aarch64,
/// put the weight last, and their states do not say so. Numbers that are read in the wrong order may be NaN, which
/// traps, so the bits are tested first.
class ChocoOrder {
 public:
  struct Term {
    Bytes bytes;
    double edge_weight;  // in this run's graph
  };
  /// `sum(i)` is what the terms add up to in element i.
  ChocoOrder(std::span<const Term> terms, FunctionRef<double(std::size_t)> sum) : terms_(terms), sum_(sum) {}

  /// The sum tells. Both orders fit it if the estimates are zeros or cancel, and then the weights themselves tell.
  [[nodiscard]] bool has_weights_last() const {
    if (terms_.empty() || (has_edge_weight(false) && !has_any_weight(true))) return false;
    const double first = distance(false);
    const double last = distance(true);
    if (2 * first < last || 2 * last < first) return last < first;
    return !has_edge_weight(false) && (has_edge_weight(true) || (has_any_weight(true) && !has_any_weight(false)));
  }

 private:
  static std::uint64_t bits(double number) noexcept { return std::bit_cast<std::uint64_t>(number); }
  static std::uint64_t weight(const Term& term, bool is_last) {
    return ByteReader(is_last ? term.bytes.last(sizeof(double)) : term.bytes).get<std::uint64_t>();
  }
  [[nodiscard]] bool has_edge_weight(bool is_last) const {
    return std::ranges::any_of(terms_, [&](const Term& each) {
      return each.edge_weight != 0 && weight(each, is_last) == bits(each.edge_weight);
    });
  }
  [[nodiscard]] bool has_any_weight(bool is_last) const {
    return std::ranges::any_of(terms_, [&](const Term& each) {
      return weight(each, is_last) >= bits(1e-3) && weight(each, is_last) <= bits(1);
    });
  }
  [[nodiscard]] double distance(bool is_last) const {
    constexpr std::uint32_t kExponent = 0x7f800000;
    double distance = 0;
    for (std::size_t at = 0; at + sizeof(double) < terms_.front().bytes.size(); at += sizeof(float)) {
      double rest = sum_(at / sizeof(float));
      for (const Term& each : terms_) {
        const auto value = ByteReader(each.bytes.subspan(at + (is_last ? 0 : sizeof(double)))).get<std::uint32_t>();
        if (weight(each, is_last) > bits(1) || (value & kExponent) == kExponent) return HUGE_VAL;
        rest -= std::bit_cast<double>(weight(each, is_last)) * static_cast<double>(std::bit_cast<float>(value));
      }
      distance += std::abs(rest);
    }
    return distance;
  }

  std::span<const Term> terms_;
  FunctionRef<double(std::size_t)> sum_;
};

// ---- The state ------------------------------------------------------------------------------------------------------

class Migration {
 public:
  Migration(Bytes bytes, Tensor& tensor);
  SavedState finish();

 private:
  /// Who mixed with whom, as far as the hashes tell.
  enum class Graph { other, same, same_with_spread_shares };
  struct Piece {
    ElementRange range;
    Shape shape;
    std::string codec;
    bool is_between_ranks = false;
  };

  void expect_whole(bool is_whole) const {
    if (!is_whole) fail(Status::corrupt, "the saved state of '", tensor_.name(), "', ", size_, " bytes, is not whole");
  }
  [[noreturn]] void refuse_configuration() const;
  [[nodiscard]] bool has_origin() const noexcept { return header_.magic == kMagic4; }
  [[nodiscard]] bool has_same_placement(const Plan& plan) const noexcept {
    return !has_origin() || origin_.placement - plan.placement() <= 1;
  }
  [[nodiscard]] std::uint64_t end_hash(std::uint64_t begun, std::span<const std::uint64_t> share = {}) const;
  [[nodiscard]] bool is_owner(const std::string& codec);
  [[nodiscard]] bool infer_origin(const std::string& codec);
  void find_codec_of_state();
  void add_sums();

  [[nodiscard]] std::uint64_t outer_hash(std::string_view outer) const noexcept;
  [[nodiscard]] bool has_other_defaults() const;
  [[nodiscard]] std::uint32_t hash_of_gossip(std::string_view outer, std::string_view mixing, std::uint64_t graph,
                                             int ranks) const;
  [[nodiscard]] bool has_outer(std::string_view outer) const;
  [[nodiscard]] Graph graph_under(std::string_view outer, std::string_view mixing, std::uint64_t graph) const;
  [[nodiscard]] bool have_ranks_moved() const;
  void add_gossip_memory();
  [[nodiscard]] std::vector<Piece> pieces(const std::optional<OuterRule>& rule) const;
  [[nodiscard]] bool add_common_parts(const std::optional<OuterRule>& rule, std::span<const Piece> fragments);
  void add_numbers(std::string name, ElementRange elements, std::size_t count);
  bool keep_former_graph();
  void add_method(Graph graph);
  [[nodiscard]] std::vector<Memory> isotropic_memory(const std::optional<OuterRule>& rule) const;
  [[nodiscard]] bool add_fragments(std::span<const Piece> fragments, const std::vector<Memory>& isotropic,
                                   std::size_t shares, std::size_t place);
  /// The last bytes of what is left of gossip's memory.
  Bytes take_last(std::size_t bytes) {
    expect_whole(bytes <= gossip_.size());
    const Bytes last = gossip_.last(bytes);
    gossip_ = gossip_.first(gossip_.size() - bytes);
    return last;
  }

  Tensor& tensor_;
  const Team& team_;
  StatePart part_;
  Tensor& mixed_;
  std::size_t size_;
  OldHeader header_{};
  OldOrigin origin_{};
  Bytes residual_, codec_, gossip_;
  std::string_view hashed_outer_;
  SavedState state_;
};

Migration::Migration(Bytes bytes, Tensor& tensor)
    : tensor_(tensor), team_(tensor.team()), part_(tensor), mixed_(*part_.mixed), size_(bytes.size()) {
  expect_whole(bytes.size() >= sizeof header_ + sizeof(std::uint64_t));
  const Bytes summed = bytes.first(bytes.size() - sizeof(std::uint64_t));
  const auto checksum = ByteReader(bytes.subspan(summed.size())).get<std::uint64_t>();
  expect_whole(checksum == checksum_of(summed));
  ByteReader reader(summed);
  header_ = reader.get<OldHeader>();
  if (has_origin()) origin_ = reader.get<OldOrigin>();
  const auto take = [&](std::uint64_t floats) {
    expect_whole(floats <= reader.remaining() / sizeof(float));
    return reader.take(floats * sizeof(float));
  };
  residual_ = take(header_.residual_floats);
  codec_ = take(header_.codec_floats);
  gossip_ = take(header_.gossip_floats);
  expect_whole(reader.remaining() == 0 && (!has_origin() || (origin_.rank >= 0 && origin_.rank < origin_.ranks)));
  // GOSSTSR3 does not say which rank has saved it. On more ranks than that its residual counts twice.
  state_.rank = has_origin() ? origin_.rank : team_.rank;
  state_.ranks = has_origin() ? origin_.ranks : team_.size;
  state_.id = has_origin() ? static_cast<std::uint64_t>(origin_.rank) : checksum;
}

SavedState Migration::finish() {
  state_.name = tensor_.name();
  state_.shape = tensor_.shape();
  state_.residual_ranks = static_cast<int>(origin_.residual_ranks);
  state_.progress = {header_.calls, header_.dense, header_.mixes, header_.rounds};
  state_.measured = {header_.own_density, header_.sum_density, header_.age};
  state_.mailbox = {header_.weight, header_.pushes};
  find_codec_of_state();
  add_sums();
  if (!gossip_.empty()) add_gossip_memory();
  return std::move(state_);
}

void Migration::refuse_configuration() const {
  fail(Status::mismatch, "the state of '", tensor_.name(), "' is of an earlier version, and does not name its outer ",
       "steps: load it with the codec, mixing=, outer=, fragments=, late= and granularity= with which it was saved, "
       "and save it ",
       "again");
}

// ---- Whose state it is, and the memory of sums ----------------------------------------------------------------------

std::uint64_t Migration::end_hash(std::uint64_t begun, std::span<const std::uint64_t> share) const {
  const Shape& shape = tensor_.shape();
  return hash_on(hash_on(hash_on(begun, std::array{shape.dtype}), share), shape.dims);
}

bool Migration::is_owner(const std::string& codec) {
  if (!has_origin()) return infer_origin(codec);
  return end_hash(hash_on(hash_text(tensor_.name()), hashed_spec(codec) + '\0')) == header_.owner;
}

/// GOSSTSR3 has the codec's layout and the rank's share in the hash of its owner. A host may have had any number of
/// ranks.
bool Migration::infer_origin(const std::string& codec) {
  constexpr std::size_t kMaxSharing = 1024;
  const Shape& summed = part_.summed.shape();
  if (codec_of_shares(codec, summed, 1) != codec) return false;
  const CodecChoice choice = make_codec(codec, summed);
  std::vector<std::string> layouts = {std::string(choice.codec->name())};
  if (choice.automatic) {
    for (const ReductionPlan& plan : reduction_plans(choice.spec, summed, {})) layouts.emplace_back(plan.codec->name());
  }
  origin_.feedback = residual_.empty() ? OldOrigin::Feedback::off : OldOrigin::Feedback::on;
  for (const std::string& layout : layouts) {
    origin_.layout = hash_text(layout);
    for (const std::string& spec : {hashed_spec(codec), codec}) {  // The oldest states have the whole spec.
      const std::uint64_t begun = hash_on(hash_on(hash_text(tensor_.name()), spec), layout);
      const auto is_share = [&](ElementRange share, bool is_grouped) {
        origin_.share_offset = share.offset - part_.elements.offset;
        origin_.share_count = share.count;
        origin_.grouped = is_grouped ? 1 : 0;
        const std::array hashed = {origin_.share_offset, share.count};
        return end_hash(begun, std::span(hashed).first(is_grouped ? 2 : 0)) == header_.owner;
      };
      if (is_share(part_.elements, false)) return true;
      for (std::size_t shares = 1; shares <= kMaxSharing; ++shares) {
        for (std::size_t place = 0; place <= shares; ++place) {  // The last place stands for ranks without a share.
          const ElementRange share = share_range(summed, shares, place).within(part_.elements);
          if ((residual_.empty() || header_.residual_floats == share.count) && is_share(share, true)) return true;
        }
        if (share_range(summed, shares, 0).count == 0) break;  // The last rank has all, as among more ranks.
      }
    }
  }
  return false;
}

void Migration::find_codec_of_state() {
  const Plan& plan = tensor_.plan();
  std::vector<std::string> specs = {plan.registered_codec(), plan.codec_spec(), "identity"};
  if (!team_.codec_costs) specs.push_back(team_.config.codec);
  for (const Candidate& each : kCandidates) specs.emplace_back(each.codec);
  if (has_origin()) {  // Otherwise each try takes milliseconds.
    for (const CodecEntry& entry : codecs()) specs.emplace_back(entry.name);
    if (!is_owner(specs.front())) add_usual_codecs(specs);
  }
  const auto found = std::ranges::find_if(specs, [&](const std::string& each) { return is_owner(each); });
  if (found == specs.end()) {
    fail(Status::mismatch, "the saved state is not that of '", tensor_.name(), "' with ", in_words(tensor_.shape()),
         " and codec ", plan.registered_codec(), ": an earlier version has saved it under another name, with another ",
         "shape, or with other options of a codec");
  }
  state_.codec = *found;
}

void Migration::add_sums() {
  const ElementRange share{origin_.share_offset, origin_.share_count};
  const std::uint64_t count = part_.elements.count;
  expect_whole(share.offset <= count && share.count <= count - share.offset);
  const std::uint64_t floats = header_.residual_floats;
  expect_whole(floats == 0 || floats == share.count || floats == count);
  if (floats > 0) state_.add("residual", residual_, sizeof(float), {floats == share.count ? share.offset : 0, floats});

  const Plan& plan = part_.summed.plan();
  if (origin_.layout != hash_text(part_.state.codec().name())) return;
  const bool is_grouped = origin_.grouped != 0;
  if (is_grouped != plan.share().has_value() || (placement_of(plan) != 0 && !has_same_placement(plan))) return;
  ElementRange elements = is_grouped ? share : compressed_elements(plan);
  if (is_grouped && &part_.summed != &tensor_) {  // The state has only the tensor's part of the vector's share.
    if (plan.shares().is_spread() || share != part_.share) return;
    elements = compressed_elements(plan);
  }
  state_.layout = part_.state.codec().name();
  state_.placement = placement_of(plan);
  state_.add("codec", codec_, sizeof(float), elements);
}

// ---- What the gossip was --------------------------------------------------------------------------------------------

std::uint64_t Migration::outer_hash(std::string_view outer) const noexcept {
  const GossipChoice& choice = team_.gossip;
  if (choice.in_fragments()) return hash_text(outer) + 2 * choice.fragments + (choice.late > 0 ? 1 : 0);
  return outer == "none" ? 0 : hash_text(outer);
}

/// The defaults of gossip used to be only those of the class Gossip. Other programs had mixing=average, a ring and
/// weights=auto, and the hash does not tell a ring from a hypercube.
bool Migration::has_other_defaults() const {
  const Config& config = team_.config;
  if (config.names("purpose") && config.changed.at("purpose").value == "gossip") return false;
  const auto is_by_purpose = [&](const char* key) { return config.changed.contains(key) && !config.names(key); };
  return is_by_purpose("topology") || is_by_purpose("weights") || !config.mix_graph.empty();
}

/// A method with a memory goes on along the former graph. Returns false if the graph is another than it was.
bool Migration::keep_former_graph() {
  if (mixed_.mixer() == nullptr || !has_other_defaults()) return true;
  std::shared_ptr<const Topology> former = eager_graph_of(mixed_.plan());
  if (!former || mixed_.mixer()->state().empty() || state_.ranks != team_.size) return false;
  mixed_.keep_graph(std::move(former));
  mixed_.prepare_gossip();
  return true;
}

/// GOSSTSR3 names its outer step only in the hash of the graph.
bool Migration::has_outer(std::string_view outer) const {
  if (has_origin()) return origin_.outer == outer_hash(outer) || origin_.outer == ~outer_hash(outer);
  return graph_under(outer, team_.gossip.mixing, team_.topology->fingerprint()) != Graph::other ||
         graph_under(outer, team_.gossip.mixing, 0) != Graph::other || graph_under(outer, "average", 0) != Graph::other;
}

std::uint32_t Migration::hash_of_gossip(std::string_view outer, std::string_view mixing, std::uint64_t graph,
                                        int ranks) const {
  const GossipChoice& choice = team_.gossip;
  const std::array<std::uint64_t, 5> parts = {hash_text(mixing), hash_text(outer), graph,
                                              static_cast<std::uint64_t>(ranks), team_.config.survives ? 1U : 0U};
  const std::array<std::uint64_t, 2> turns = {choice.fragments, choice.late > 0};
  return static_cast<std::uint32_t>(
      hash_on(hash_on(hash_text(""), parts), std::span(turns).first(choice.in_fragments() ? 2 : 0)));
}

Migration::Graph Migration::graph_under(std::string_view outer, std::string_view mixing, std::uint64_t graph) const {
  const std::uint32_t between_ranks = hash_of_gossip(outer, mixing, graph, team_.size);
  const Plan& plan = mixed_.plan();
  const HostMixing* const hosts = plan.host_mixing();
  if (mixed_.mixer() == nullptr) {
    const std::uint32_t placement = (header_.gossip ^ between_ranks) - static_cast<std::uint32_t>(plan.placement());
    return header_.gossip == between_ranks || placement <= 1 ? Graph::same : Graph::other;
  }
  if (hosts == nullptr) return header_.gossip == between_ranks ? Graph::same : Graph::other;
  const Topology& of_hosts = mixing_graph_of(plan).topology;
  const std::string_view spec = of_hosts.spec();
  std::uint64_t hash = hash_on(between_ranks ^ of_hosts.fingerprint(), spec.substr(0, spec.find(":chords=")));
  hash = hash_on(hash, hosts->partners());
  const auto is_saved = [&](std::uint64_t wide) {
    return header_.gossip == static_cast<std::uint32_t>(wide ^ wide >> 32);
  };
  return is_saved(hash) ? Graph::same : is_saved(hash + 1) ? Graph::same_with_spread_shares : Graph::other;
}

/// The versions that saved no positions did not order the ranks by NUMA nodes, and had no chords.
bool Migration::have_ranks_moved() const {
  const Plan& plan = mixed_.plan();
  const bool has_chords = mixing_graph_of(plan).topology.has_chords();
  if (header_.positions == 0) return team_.topology->is_reordered_by_numa() || has_chords;
  const std::uint64_t hosts = plan.host_mixing() != nullptr ? plan.placement() : 0;
  const std::uint64_t hash = hash_on(hash_text(""), team_.topology->order()) ^ hosts ^ (has_chords ? 1 : 0);
  return header_.positions != std::max(static_cast<std::uint32_t>(hash ^ hash >> 32), 1U);
}

/// The floats are the memory of the method, a late round, the isotropic streams, the fragments, and the common parts.
void Migration::add_gossip_memory() {
  const GossipChoice& choice = team_.gossip;
  tensor_.wait_for_exchange();
  mixed_.prepare_gossip();
  if (mixed_.gossip() == nullptr) refuse_configuration();
  const bool has_former_graph = keep_former_graph();
  // every= alone used to mean gossip on a ring, whose memory is of no use to outer steps.
  const bool may_be_of_ring =
      !choice.between_neighbours && !team_.config.names("mixing") && !team_.config.names("purpose");
  if (may_be_of_ring && choice.in_fragments() && has_origin() && origin_.outer == 0) return;
  std::vector<std::string_view> outers = {choice.outer, "nesterov:rate=1,momentum=0.75", "adaptive:blend=off"};
  for (const OuterEntry& each : outer_optimisers()) outers.push_back(each.name);
  const auto outer = std::ranges::find_if(outers, [&](std::string_view each) { return has_outer(each); });
  if (outer == outers.end() && has_origin()) refuse_configuration();
  if (outer == outers.end()) return;
  const std::optional<OuterRule> rule = outer_rule(*outer, state_.ranks);
  const bool may_be_of_neighbours =
      !choice.between_neighbours && !choice.in_fragments() && !(rule && rule->is_isotropic) &&
      header_.gossip != hash_of_gossip(*outer, "mean", team_.topology->fingerprint(), state_.ranks);
  if (may_be_of_neighbours && may_be_of_ring) return;
  if (may_be_of_neighbours && rule && state_.ranks == team_.size) refuse_configuration();
  state_.outer = hashed_outer_ = *outer;
  const Graph graph =
      has_former_graph ? graph_under(*outer, choice.mixing, team_.topology->fingerprint()) : Graph::other;
  const std::vector<Piece> fragments = pieces(rule);
  if (!add_common_parts(rule, fragments) && graph == Graph::other) return;
  state_.mixed = mixed_.shape().count();
  state_.fragments = choice.fragments;
  state_.is_late = choice.late > 0 ? 1 : 0;
  if (graph != Graph::other) state_.mixing = choice.mixing;
  const bool has_moved = mixed_.gossip()->depends_on_positions() && have_ranks_moved();
  if (graph != Graph::other && !has_moved) state_.graph = mixed_.gossip()->graph();

  if (mixed_.mixer() != nullptr) {
    if (state_.graph != 0) add_method(graph);
    return;
  }
  const std::vector<Memory> isotropic = isotropic_memory(rule);
  if (!choice.in_fragments()) {
    ByteReader reader(gossip_);
    for (const Memory& each : isotropic) {
      if (each.bytes.size() <= reader.remaining()) state_.add(each.name, reader.take(each.bytes.size()));
    }
    if (graph != Graph::other && !gossip_.empty() && !(rule && rule->is_isotropic)) refuse_configuration();
    return;
  }
  // Each rank compressed its own values, or a share of the sum of a host's ranks, or of the ranks that NCCL sums.
  const HostGroup* const host = team_.host ? &team_.host->group() : nullptr;
  const RankDimension* const nccl = team_.sums_by_nccl() ? &team_.dimensions.front() : nullptr;
  const bool is_known = add_fragments(fragments, isotropic, 1, 0) ||
                        (host != nullptr && add_fragments(fragments, isotropic, host->sharing, host->ranks.digit)) ||
                        (nccl != nullptr && add_fragments(fragments, isotropic, nccl->size, nccl->digit)) ||
                        add_fragments(fragments, isotropic, 1, 1);
  if (!is_known && graph != Graph::other) refuse_configuration();
}

/// How the model was cut into fragments. A model that was exchanged whole is one piece.
std::vector<Migration::Piece> Migration::pieces(const std::optional<OuterRule>& rule) const {
  const Shape shape{CommonModel::precision_for(mixed_.shape().dtype), mixed_.shape().dims};
  const Matrices& matrices = mixed_.plan().matrices();
  const std::size_t count = team_.gossip.in_fragments() ? team_.gossip.fragments : 1;
  const bool has_blocks = rule && rule->is_isotropic && !matrices.empty();
  const std::vector<ElementRange> blocks = matrices.cut(count);
  std::vector<Piece> all;
  for (std::size_t i = 0; i < count; ++i) {
    const Matrices inside = matrices.within(blocks[i]);
    const Shape part = has_blocks ? inside.shape(shape.dtype) : share_shape(shape, count, i);
    all.push_back({has_blocks ? blocks[i] : share_range(shape, count, i), part,
                   has_blocks ? codec_of_shares(state_.codec, part, 1) : codec_of_shares(state_.codec, shape, count),
                   team_.config.shrinks || (has_blocks && !inside.empty())});
  }
  return all;
}

// ---- The common parts, from the last float backwards ----------------------------------------------------------------

/// Tensors of doubles had floats, too, unless the hash of their outer step is inverted.
void Migration::add_numbers(std::string name, ElementRange elements, std::size_t count) {
  const std::size_t width = size_of(CommonModel::precision_for(mixed_.shape().dtype));
  const std::uint64_t hash = outer_hash(hashed_outer_);
  if (width == sizeof(float) || origin_.outer == ~hash || (hash == 0 && !mixed_.role().is_vector))
    return state_.add(std::move(name), take_last(count * width), width, elements);
  const auto widen = [floats = take_last(count * sizeof(float))](MutableBytes out) {
    ByteWriter doubles(out);
    for (ByteReader reader(floats); reader.remaining() > 0;) doubles.put(static_cast<double>(reader.get<float>()));
  };
  state_.arrays.push_back({std::move(name), width, elements, count * width, nullptr, widen});
}

/// Returns false if the state has none. They are a late correction and its stage, the model, the momentum, the history
/// and the gains of each fragment, and flags.
bool Migration::add_common_parts(const std::optional<OuterRule>& rule, std::span<const Piece> fragments) {
  const GossipChoice& choice = team_.gossip;
  const std::size_t count = mixed_.shape().count();
  const bool has_momentum = rule || choice.in_fragments();
  const std::size_t floats = gossip_.size() / sizeof(float);
  if (!has_momentum && (mixed_.mixer() != nullptr || (floats != count + 1 && floats != 2 * count + 1))) return false;
  if (has_momentum && floats <= 2 * count) refuse_configuration();
  const auto take_float = [&] { return ByteReader(take_last(sizeof(float))).get<float>(); };
  const float flags = take_float();  // The sum of 1 if the model is known, and 2 if its steps blend.
  if (rule && rule->blends && flags < 2) state_.outer = "adaptive:blend=off";
  state_.knows_model = flags != 0 && flags != 2 ? 1 : 0;
  for (std::size_t i = rule && rule->is_adaptive ? fragments.size() : 0; i-- > 0;) {
    const std::size_t arrays = mixed_.plan().matrices().arrays_in(fragments[i].range).size();
    state_.add(sentence("gains.", i), take_last(arrays * sizeof(float)));
    state_.add(sentence("history.", i), take_last(4 * sizeof(double)), sizeof(double));
  }
  if (has_momentum) add_numbers("momentum", {0, count}, count);
  add_numbers("model", {0, count}, count);
  if (!choice.in_fragments()) return true;

  // The whole part counts the fragments from 1. The sign is negative while the exchange is owed, and a newcomer adds a
  // half.
  const float stage = take_float();
  if (choice.late == 0) return true;
  ElementRange elements;
  if (const float number = std::abs(stage); number >= 1 && number < static_cast<float>(fragments.size() + 1)) {
    using enum LateResult::Stage;
    state_.late_stage = static_cast<int>(stage > 0 ? arrived : stage == std::trunc(stage) ? owed : owed_by_newcomer);
    state_.late_fragment = static_cast<std::size_t>(number) - 1;
    elements = fragments[state_.late_fragment].range;
  }
  const auto length = [](const Piece& each) { return each.range.count; };
  add_numbers("late.correction", elements, length(*std::ranges::max_element(fragments, {}, length)));
  return true;
}

// ---- The rank's own parts -------------------------------------------------------------------------------------------

/// A mixer for the share and the codec of then has the arrays in their saved order.
void Migration::add_method(Graph graph) {
  const Plan& plan = mixed_.plan();
  const GossipChoice& choice = team_.gossip;
  const MixingGraph vertices = mixing_graph_of(plan);
  const bool has_shares = plan.host_mixing() != nullptr;
  const std::size_t sharing = has_shares ? team_.host->group().sharing : 1;
  const std::size_t place = has_shares ? team_.host->group().ranks.digit : 0;
  const bool keeps_matrix = find_codec(name_in(state_.codec)).needs_matrix || choice.mixing.starts_with("powergossip");
  const Shares shares = graph == Graph::same
                            ? Shares(plan.shape(), sharing)
                            : Shares::spread(plan.shape(), sharing, hash_text(plan.name()), keeps_matrix);
  const std::unique_ptr<Mixer> mixer =
      make_mixer(choice.mixing, {has_shares ? shares.shape(place) : plan.shape(), shares.codec(state_.codec),
                                 vertices.topology, vertices.vertex, team_.config.survives});
  GossipState then;
  then.add(mixer->state(), shares.range(place));
  if (choice.late > 0) {
    const std::size_t width = size_of(CommonModel::precision_for(plan.shape().dtype));
    state_.add("late.round", take_last(state_.mixed * width), width, {0, state_.mixed});
  }
  std::size_t bytes = 0;
  for (const Memory& each : then.memory) bytes += each.bytes.size();
  const bool lacks_rest = bytes != gossip_.size() && choice.mixing.starts_with("choco");  // It was added later.
  if (bytes - (lacks_rest ? then.memory.front().bytes.size() : 0) != gossip_.size()) refuse_configuration();
  ByteReader reader(gossip_);
  for (const Memory& each : std::span(then.memory).subspan(lacks_rest ? 1 : 0))
    state_.add(each.name, reader.take(each.bytes.size()), each.width, each.elements);
  if (team_.config.survives && choice.mixing.starts_with("choco"))
    put_weights_first(state_, vertices.topology.at(vertices.vertex, 0));
  if (header_.positions == 0 && !has_shares && mixed_.gossip()->depends_on_positions()) {
    team_.warn_once(sentence("the loaded state of mixing=", choice.mixing, " is of an earlier version, and does not ",
                             "name its neighbours. If other ranks share a host now than then, the models may never ",
                             "meet: load the model without that state"));
  }
}

/// The tensor's own isotropic streams show the sizes, if it has the codec and the kind of step of then.
std::vector<Memory> Migration::isotropic_memory(const std::optional<OuterRule>& rule) const {
  if (!rule || !rule->is_isotropic || !is_same_codec(state_.codec, tensor_.plan().registered_codec())) return {};
  std::vector<Memory> memory = mixed_.gossip()->state().memory;
  std::erase_if(memory, [](const Memory& each) { return each.name.find("isotropic.") == std::string::npos; });
  return memory;
}

/// Each fragment has a residual, the codec's memory, three words of density, and isotropic streams. Returns false, and
/// adds nothing, unless these have the saved size for the share at `place`.
bool Migration::add_fragments(std::span<const Piece> fragments, const std::vector<Memory>& isotropic,
                              std::size_t shares, std::size_t place) {
  SavedState parts;
  std::size_t at = 0;
  const auto add = [&](std::string name, std::size_t bytes, ElementRange elements, std::size_t width = sizeof(float)) {
    if (bytes > 0 && at + bytes <= gossip_.size())
      parts.add(std::move(name), gossip_.subspan(at, bytes), width, elements);
    at += bytes;
  };
  for (std::size_t i = 0; i < fragments.size(); ++i) {
    const Piece& piece = fragments[i];
    const std::string name = sentence("fragment.", i, ".");
    const Shares cut(piece.shape, piece.is_between_ranks ? 1 : shares);
    const std::size_t own = piece.is_between_ranks ? 0 : place;
    const ElementRange elements{piece.range.offset + cut.range(own).offset, cut.range(own).count};
    const CodecChoice choice = make_codec(own < cut.count() ? cut.codec(piece.codec) : "identity", cut.shape(own));
    const bool has_feedback = origin_.feedback == OldOrigin::Feedback::exact || !has_origin()
                                  ? choice.error_feedback
                                  : origin_.feedback == OldOrigin::Feedback::on;
    add(name + "residual", has_feedback && !is_uncompressed(*choice.codec) ? elements.count * sizeof(float) : 0,
        elements);
    add(name + "codec", team_.config.shrinks ? 0 : choice.codec->state().size_bytes(), elements);
    add(name + "density", sizeof(Measured), {}, 1);
    for (const Memory& each : isotropic) {
      if (each.name.starts_with(name)) add(each.name, each.bytes.size(), {});
    }
  }
  if (at == gossip_.size()) state_.arrays.insert(state_.arrays.end(), parts.arrays.begin(), parts.arrays.end());
  return at == gossip_.size();
}

}  // namespace

void put_weights_first(SavedState& state, const Neighbourhood& around) {
  const auto array = [&](const std::string& name) {
    return std::ranges::find(state.arrays, name, &SavedState::Array::name);
  };
  const Bytes estimate = array("method.estimate")->bytes();
  std::vector<ChocoOrder::Term> terms;
  for (const Edge& edge : around.in)
    terms.push_back(
        {{array(sentence("method.weight.", edge.rank))->data, sizeof(double) + estimate.size()}, edge.weight});
  const Bytes sum = array("method.sum")->bytes();
  const Bytes rest = state.find("method.rest") != nullptr ? array("method.rest")->bytes() : Bytes();
  const auto own_weight = ByteReader(array("method.weight")->bytes()).get<double>();
  const auto at = [](Bytes floats, std::size_t i) {
    return floats.empty() ? 0 : static_cast<double>(ByteReader(floats.subspan(i * sizeof(float))).get<float>());
  };
  const auto of_neighbours = [&](std::size_t i) { return at(sum, i) + at(rest, i) - own_weight * at(estimate, i); };
  if (!ChocoOrder(terms, of_neighbours).has_weights_last()) return;
  for (std::size_t j = 0; j < terms.size(); ++j) {
    array(sentence("method.estimate.", around.in[j].rank))->data = terms[j].bytes.data();
    array(sentence("method.weight.", around.in[j].rank))->data = terms[j].bytes.data() + estimate.size();
  }
}

bool is_earlier_state(Bytes bytes) noexcept {
  const std::uint64_t magic = bytes.size() < sizeof(std::uint64_t) ? 0 : ByteReader(bytes).get<std::uint64_t>();
  return magic == kMagic3 || magic == kMagic4;
}

SavedState migrate_state(Bytes bytes, Tensor& tensor) {
  return Migration(bytes, tensor).finish();
}

}  // namespace gossamer
