#include "lib/config/rules.hpp"

#include <algorithm>
#include <variant>
#include <vector>

#include "compress/codec.hpp"
#include "lib/config/codec_choice.hpp"
#include "lib/gossip/outer_optimiser.hpp"
#include "lib/gossip/registry.hpp"
#include "transport/transport.hpp"

namespace gossamer {
namespace {

const GossipMethod& method_of(const Combination& given) {
  return find_gossip_method(given.config.mixing);
}

template <typename Kind>
bool method_is(const Combination& given) {
  return std::holds_alternative<Kind>(method_of(given).kind);
}

bool survives(const GossipMethod& method) noexcept {
  const auto* rounds = std::get_if<NeighbourRounds>(&method.kind);
  return rounds != nullptr ? rounds->survives : std::holds_alternative<PairwiseAverages>(method.kind);
}

/// "choco, deepsqueeze": the methods for which `predicate` is true.
std::string methods_that(bool (*predicate)(const GossipMethod&) noexcept) {
  std::vector<std::string_view> names;
  for (const GossipMethod& method : gossip_methods()) {
    if (predicate(method)) names.push_back(method.name);
  }
  return join(names);
}

bool is_late_between_neighbours(const Combination& given) {
  return given.config.late > 0 && given.config.between_neighbours;
}

bool has_momentum(const TensorFacts& tensor) {
  const Spec spec = Spec::parse(tensor.codec);
  const CodecEntry& entry = find_codec(spec.name);
  const std::vector<Key> keys = keys_of(entry);
  if (!entry.for_each_rank || std::ranges::find(keys, "momentum", &Key::name) == keys.end()) return false;
  return Options(spec.name, spec, keys).real("momentum", 0, 1) > 0;
}

/// Why the topology does not exist for some small number of ranks; empty if it exists for all.
std::string obstacle_to_resizing(const Config& config) {
  for (const std::size_t ranks : {1, 2, 3, 5}) {
    std::vector<Place> places(ranks);
    for (std::size_t i = 0; i < ranks; ++i) places[i].host = i;
    try {
      Topology::from_spec(config.topology, places,
                          {.weights = config.weights, .seed = config.seed, .may_resize = true});
    } catch (const Error& error) {
      return error.what();
    }
  }
  return "";
}

/// A GOSSAMER_ variable reaches all communicators in its shell, and may be meant for another one.
bool is_in_text(const Config& config, const std::string& key) {
  return config.names(key) && !config.changed.at(key).is_from_environment;
}

bool is_in_bucket(const Combination& given) {
  return given.tensor.is_in_bucket;
}

bool is_sharded(const Combination& given) {
  return given.tensor.is_sharded;
}

/// The codec of a bucket's tensors belongs to the bucket's vector, which has verdicts of its own.
bool compresses_alone(const Combination& given) {
  return given.tensor.is_compressed && !given.tensor.is_in_bucket;
}

constexpr std::string_view kOnlyHalves =
    "'{tensor}' is sharded, and takes only goss_reduce_scatter and goss_allgather: for other calls register "
    "a tensor by goss_tensor_create";

constexpr std::string_view kNoNorms =
    "max_norm_ratio= cannot guard '{tensor}' in gossip between neighbours, where no rank sees all values: leave it "
    "out, "
    "or take goss_mix under mixing=mean";

constexpr std::array kRules = {
    Rule{Refused::communicator, "fragments=", "mixing= other than mean",
         [](const Combination& given) { return given.config.fragments > 1 && given.config.between_neighbours; },
         "configuration: fragments= is for mixing=mean, not for mixing={mixing}"},
    Rule{Refused::communicator, "late=", "mixing= other than mean, average and push-sum",
         [](const Combination& given) {
           return is_late_between_neighbours(given) && !sends_plain_values(method_of(given));
         },
         "configuration: late= is for mixing=mean, average and push-sum, not for mixing={mixing}"},
    Rule{Refused::communicator, "late= between neighbours", "outer=",
         [](const Combination& given) {
           return is_late_between_neighbours(given) && outer_rule(given.config.outer, 1).has_value();
         },
         "configuration: under mixing={mixing} late= does not go with outer={outer}, whose momentum would push by a "
         "pull that is out of date: take outer=none"},
    Rule{Refused::communicator, "late= between neighbours", "on_failure=shrink",
         [](const Combination& given) { return is_late_between_neighbours(given) && given.config.shrinks; },
         "configuration: under mixing={mixing} late= does not go with on_failure=shrink, since a round would outlast "
         "its step: take on_failure=continue, or leave late= out"},
    Rule{Refused::communicator, "outer=adaptive, iso", "mixing= other than mean",
         [](const Combination& given) { return given.config.gossip().is_isotropic && !method_is<MeanOfAll>(given); },
         "configuration: outer={outer} is for mixing=mean, not for mixing={mixing}. Between neighbours take "
         "outer=nesterov"},
    Rule{Refused::communicator, "on_failure=continue, shrink", "transport=mpi",
         [](const Combination& given) {
           return (given.config.survives || given.config.shrinks) && Spec::parse(given.config.transport).name == "mpi";
         },
         "on_failure=continue and shrink do not go with transport=mpi, since MPI cannot go on when a rank dies: take "
         "transport=auto"},
    Rule{Refused::communicator, "encrypt=on", "transport=ucx, mpi",
         [](const Combination& given) {
           const std::string transport = Spec::parse(given.config.transport).name;
           return given.config.encrypt == Encrypt::on && (transport == "ucx" || transport == "mpi");
         },
         "encrypt=on does not go with transport={transport}, since RDMA, UCX and MPI stay unencrypted: take "
         "transport=tcp"},
    Rule{Refused::communicator, "on_failure=continue", "a mixing= that needs every rank",
         [](const Combination& given) { return given.config.survives && !survives(method_of(given)); },
         "mixing={method} cannot go on without a rank that dies, as on_failure=continue asks; these can: {surviving}"},
    Rule{Refused::communicator, "on_failure=shrink", "transport=inproc",
         [](const Combination& given) {
           return given.config.shrinks && find_transport(Spec::parse(given.config.transport).name).same_process;
         },
         "on_failure=shrink does not go with transport={transport}"},
    Rule{Refused::communicator, "on_failure=shrink", "a topology= of a fixed size",
         [](const Combination& given) { return given.config.shrinks && !obstacle_to_resizing(given.config).empty(); },
         "on_failure=shrink does not go with a topology for certain numbers of ranks: {obstacle}"},
    Rule{Refused::communicator, "inside=nccl", "granularity=",
         [](const Combination& given) { return given.sums_by_nccl && given.config.granularity != Granularity::tensor; },
         "topology={topology} sums each tensor by itself: it takes granularity=tensor only"},
    Rule{Refused::communicator, "mixing=pairwise", "staleness=",
         [](const Combination& given) { return given.config.staleness && method_is<PairwiseAverages>(given); },
         "staleness={staleness} is for push-sum, and mixing={method} needs no such bound: leave staleness= out"},
    Rule{Refused::communicator, "mixing=pairwise", "every=, every_from=, period=, outer=",
         [](const Combination& given) {
           const Config& config = given.config;
           return method_is<PairwiseAverages>(given) &&
                  (config.every > 1 || config.every_from > 0 || config.outer != "none");
         },
         "mixing={method} exchanges in every goss_push, and takes no outer steps: leave every=, every_from=, period= "
         "and "
         "outer= out"},
    Rule{Refused::communicator, "meet=", "on_failure= other than shrink",
         [](const Combination& given) { return is_in_text(given.config, "meet") && !given.config.shrinks; },
         "meet= is where the members of a group find each other: add on_failure=shrink, or leave meet= out"},
    Rule{Refused::communicator, "interface=", "transport=mpi",
         [](const Combination& given) {
           return is_in_text(given.config, "interface") && Spec::parse(given.config.transport).name == "mpi";
         },
         "under transport=mpi the program's MPI chooses the network: take transport=tcp, or leave interface= out"},
    Rule{Refused::alloc, "on_failure=shrink", "shared arrays",
         [](const Combination& given) { return given.config.shrinks; },
         "goss_alloc does not go with on_failure=shrink: a rank that is left out could write there"},
    Rule{
        Refused::pool, "on_failure=continue, shrink", "a pool",
        [](const Combination& given) { return given.config.survives || given.config.shrinks; },
        "a pool does not go with on_failure=continue or shrink, since rows travel through ranks that may die: make the "
        "pool on a communicator without on_failure="},
    Rule{Refused::sharding, "on_failure=shrink", "a sharded tensor",
         [](const Combination& given) { return given.config.shrinks; },
         "the sharded tensor '{tensor}' does not go with on_failure=shrink: a rank that dies takes its shard with it"},
    Rule{Refused::sharding, "a codec that votes, clips or has momentum", "a sharded tensor",
         [](const Combination& given) { return find_codec(Spec::parse(given.tensor.codec).name).for_each_rank; },
         "'{tensor}' has codec {codec}, which votes, clips or has momentum: that is for all-reduces, not for a sharded "
         "tensor. Take efsign or topk"},
    Rule{Refused::all_reduce, "a sharded tensor", "all-reduces", is_sharded, kOnlyHalves},
    Rule{Refused::broadcast, "a sharded tensor", "broadcasts", is_sharded, kOnlyHalves},
    Rule{Refused::shard_call, "a tensor that is not sharded", "reduce-scatters and all-gathers",
         [](const Combination& given) { return !is_sharded(given); },
         "'{tensor}' is not sharded: for goss_reduce_scatter and goss_allgather register it by "
         "goss_tensor_create_sharded"},
    Rule{Refused::mix, "a sharded tensor", "gossip", is_sharded, kOnlyHalves},
    Rule{Refused::push, "a sharded tensor", "gossip without rounds", is_sharded, kOnlyHalves},
    Rule{Refused::mix, "inside=nccl", "gossip",
         [](const Combination& given) { return given.sums_by_nccl && given.tensor.has_local_level; },
         "'{tensor}' is summed by groups (topology={topology}), which serves all-reduces only; for outer steps and "
         "gossip leave "
         "inside=nccl out"},
    Rule{Refused::mix, "mixing=pairwise", "rounds", method_is<PairwiseAverages>,
         "mixing={method} has no rounds for goss_mix: call goss_push and goss_pull"},
    // A vector of float32 would take the rounding of a 16-bit tensor for a change, and would lose small changes.
    Rule{Refused::mix, "granularity=", "mixing= other than mean, or 16-bit types",
         [](const Combination& given) {
           return is_in_bucket(given) && (!method_is<MeanOfAll>(given) || size_of(given.tensor.dtype) <= 2);
         },
         "'{tensor}' is {bucket}, which goss_mix takes only under mixing=mean, as float32 or float64: leave "
         "granularity= out"},
    Rule{Refused::mix, "a lossy codec", "a mixing= that does not compress",
         [](const Combination& given) { return compresses_alone(given) && !takes_codecs(method_of(given)); },
         "'{tensor}' has codec {codec}, and mixing={mixing} takes uncompressed tensors: register it with codec "
         "identity, or choose mixing= {compressing}"},
    Rule{Refused::mix, "a codec that votes on signs", "mixing=mean",
         [](const Combination& given) { return given.tensor.sends_signs && method_is<MeanOfAll>(given); },
         "'{tensor}' has codec {codec}, which sends signs without a size: of use for gradients, but not for the models "
         "of mixing={mixing}. Take efsign or onebit"},
    Rule{Refused::mix, "a codec with momentum", "mixing=mean",
         [](const Combination& given) {
           return compresses_alone(given) && method_is<MeanOfAll>(given) && has_momentum(given.tensor);
         },
         "'{tensor}' has codec {codec}, which has momentum: of use for gradients, but not for the models of "
         "mixing={mixing}. Take momentum=0, or topk"},
    Rule{Refused::mix, "dense_calls=", "fragments=, late=",
         [](const Combination& given) { return given.tensor.dense_calls > 0 && given.config.gossip().in_fragments(); },
         "'{tensor}' has codec {codec}, and fragments= and late= do not count calls for dense_calls=: leave it out"},
    Rule{Refused::mix, "dense_calls=", "a mixing= between neighbours",
         [](const Combination& given) {
           return given.tensor.dense_calls > 0 && !given.tensor.has_local_level && method_is<NeighbourRounds>(given);
         },
         "'{tensor}' has codec {codec}, and mixing={mixing} makes no all-reduces, which dense_calls={dense_calls} "
         "counts: leave it out"},
    Rule{Refused::mix, "max_norm_ratio=", "a mixing= between neighbours",
         [](const Combination& given) { return given.config.max_norm_ratio && !method_is<MeanOfAll>(given); },
         kNoNorms},
    Rule{Refused::push, "max_norm_ratio=", "gossip without rounds",
         [](const Combination& given) { return given.config.max_norm_ratio.has_value(); }, kNoNorms},
    Rule{Refused::push, "granularity=", "gossip without rounds", is_in_bucket,
         "'{tensor}' is {bucket}; goss_push and goss_pull take uncompressed tensors that travel alone: leave "
         "granularity= out"},
    Rule{Refused::push, "a lossy codec", "gossip without rounds",
         [](const Combination& given) {
           return compresses_alone(given) && given.tensor.codec != given.config.mix_codec;
         },
         "'{tensor}' has codec {codec}; goss_push and goss_pull take uncompressed tensors: register it with codec "
         "identity"},
    Rule{Refused::push, "a mixing= with push-sum weights", "gossip without rounds",
         [](const Combination& given) { return method_of(given).graph.sums == Stochastic::columns; },
         "mixing={method} has weights of its own; goss_push and goss_pull go with another mixing="},
    Rule{Refused::stream, "granularity=", "CUDA streams", is_in_bucket,
         "'{tensor}' is {bucket}, whose all-reduces end together; a CUDA stream would run them one after the other. "
         "goss_iallreduce takes them"},
    Rule{Refused::stream, "transport=mpi below MPI_THREAD_MULTIPLE", "CUDA streams",
         [](const Combination& given) { return !given.config.own_threads_send; },
         "a thread of the library makes the calls on CUDA streams, and would send '{tensor}' by MPI: ask "
         "MPI_Init_thread for MPI_THREAD_MULTIPLE, or take transport=tcp"},
    Rule{Refused::set_residual, "fragments=, late=", "a given residual",
         [](const Combination& given) { return given.config.gossip().in_fragments(); },
         "'{tensor}' is mixed in fragments, which have residuals of their own: save and load its state instead"},
    Rule{Refused::second_moments, "granularity=", "second moments", is_in_bucket,
         "'{tensor}' has codec {codec} as {bucket}, which takes no second moments"},
};

std::string value_of(std::string_view word, const Combination& given) {
  const Config& config = given.config;
  if (word == "tensor") return given.tensor.name;
  if (word == "codec") return given.tensor.codec;
  if (word == "dense_calls") return std::to_string(given.tensor.dense_calls);
  if (word == "mixing") return config.mixing;
  if (word == "outer") return Spec::parse(config.outer).name;
  if (word == "method") return std::string(method_of(given).name);
  if (word == "staleness") return std::to_string(config.staleness.value_or(0));
  if (word == "topology") return config.topology;
  if (word == "transport") return config.transport;
  if (word == "obstacle") return obstacle_to_resizing(config);
  if (word == "surviving") return methods_that(survives);
  if (word == "compressing") return methods_that(takes_codecs);
  if (word != "bucket") fail(Status::internal, "a rule's message has the unknown word {", word, "}");
  return config.granularity == Granularity::bundle ? "part of a bundle (granularity=bundle)"
                                                   : "part of a model (granularity=model)";
}

}  // namespace

void Rule::refuse(const Combination& given) const {
  std::string text;
  std::string_view rest = message;
  for (std::size_t open = rest.find('{'); open != std::string_view::npos; open = rest.find('{')) {
    const std::size_t close = rest.find('}');
    text += sentence(rest.substr(0, open), value_of(rest.substr(open + 1, close - open - 1), given));
    rest.remove_prefix(close + 1);
  }
  fail(refused == Refused::communicator ? Status::argument : Status::unsupported, text, rest);
}

std::span<const Rule> rules() noexcept {
  return kRules;
}

std::string_view name_of(Refused refused) noexcept {
  constexpr std::array<std::string_view, 12> kNames = {
      "goss_comm_create", "goss_alloc",        "goss_pool_create",         "goss_tensor_create_sharded",
      "goss_allreduce",   "goss_broadcast",    "goss_reduce_scatter",      "goss_mix",
      "goss_push",        "goss_allreduce_on", "goss_tensor_set_residual", "goss_tensor_second_moments"};
  return kNames[static_cast<std::size_t>(refused)];
}

void expect_allowed(Refused what, const Combination& combination) {
  for (const Rule& rule : kRules) {
    if (rule.refused == what && rule.applies(combination)) rule.refuse(combination);
  }
}

Verdicts::Verdicts(Combination combination) : combination_(std::move(combination)) {
  for (const Rule& rule : kRules) {
    const Rule*& refusing = refusing_[static_cast<std::size_t>(rule.refused)];
    if (rule.refused != Refused::communicator && refusing == nullptr && rule.applies(combination_)) refusing = &rule;
  }
}

}  // namespace gossamer
