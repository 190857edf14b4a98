// How a communicator is made, in steps that succeed on all ranks or on none; but see connect_ranks().
#include <algorithm>
#include <array>
#include <iterator>
#include <set>

#include "base/token.hpp"
#include "lib/bootstrap/all_or_none.hpp"
#include "lib/communicator/communicator.hpp"
#include "lib/communicator/steps/steps.hpp"
#include "lib/gossip/outer_optimiser.hpp"
#include "lib/gossip/registry.hpp"
#include "lib/plan/levels/memory_sum.hpp"
#include "lib/team/connections.hpp"
#include "lib/team/link_probe.hpp"

namespace gossamer {

/// What each rank tells all others first.
struct Communicator::Greeting {
  std::array<char, 16> version{};
  std::uint64_t config = 0;  // hash of Config::common()
  std::array<char, 512> config_text{};
  Place place;
  std::uint64_t cores = 0;  // Cores::pool
  Card card;
  std::uint64_t tag_salt = 0;  // random; the communicator has the XOR of all ranks' salts
  int trace = 0;               // 0 if the rank writes none; else 1, but of rank 0 Trace::number()
};

namespace {

/// Cores that each of the host's ranks can use, but no more than read memory much faster than fewer.
std::size_t cores_for_each(const Cores& cores, std::size_t ranks) {
  constexpr std::size_t kMost = 8;
  return std::clamp<std::size_t>(cores.count / ranks, 1, kMost);
}

Config checked(Config config) {
  find_transport(Spec::parse(config.transport).name);
  if (!is_automatic(config.codec)) static_cast<void>(make_codec(config.codec, Shape{DType::float32, {0, 0}}));
  const GossipMethod& mixing = find_gossip_method(config.mixing);
  if (config.survives) expect_survival(mixing);
  if (config.shrinks) Steps::expect_changeable(config);
  outer_rule(config.outer, 1);
  return config;
}

}  // namespace

std::unique_ptr<Communicator> Communicator::create(Bootstrap& bootstrap, std::string_view config_text) {
  return create_by(bootstrap, [&] { return Config::parse(config_text); });
}

std::unique_ptr<Communicator> Communicator::create(Bootstrap& bootstrap, const Config& config) {
  return create_by(bootstrap, [&] { return config; });
}

std::unique_ptr<Communicator> Communicator::create(Bootstrap& bootstrap, const Config& config,
                                                   const Communicator& before) {
  return create_by(
      bootstrap, [&] { return config; }, &before);
}

// Each exchange by the bootstrap takes a round trip, and so does each answer that a rank waits for.
std::unique_ptr<Communicator> Communicator::create_by(Bootstrap& bootstrap, FunctionRef<Config()> config_of,
                                                      const Communicator* before) {
  std::unique_ptr<Communicator> comm;
  Reception reception;
  reception.rdma.had_rdma = before != nullptr && before->has_rdma_;
  const std::vector<Greeting> all = all_or_none<Greeting>(bootstrap, [&](Greeting& mine) {
    comm.reset(new Communicator(bootstrap, checked(config_of())));
    comm->introduce(mine, before ? before->places_[static_cast<std::size_t>(before->rank_)] : this_place());
    mine.card = reception.open(bootstrap, comm->config_);
  });
  comm->compare_configurations(all);
  comm->open_traces(bootstrap, all);
  for (const Greeting& each : all) reception.cards.push_back(each.card);
  reception.ways = bootstrap.ways();
  comm->lacks_rdma_ = before != nullptr && before->lacks_rdma_;
  const Config& config = comm->config_;
  const Links links = comm->choose_topology(bootstrap);
  comm->share_memory(bootstrap, links);
  comm->connect(bootstrap, std::move(reception));
  if (is_automatic(config.codec)) comm->measure_codecs(bootstrap, links);
  comm->connect_gpus(bootstrap);
  if (comm->host_) {
    const std::size_t slot = MemorySum::slot_bytes(comm->host_->group());
    Call call(*comm->engine_, "");
    call.begin("registration", Tag::of_call(Tensor::id_of(""), 63));
    comm->board_ = comm->open_boards(call, "calls without a tensor",
                                     {comm->board_layout(slot, UnregisteredTensor::shown_bytes(comm->size_))})
                       .front();
  }
  return comm;
}

Communicator::Communicator(Bootstrap& bootstrap, const Config& config)
    : config_(config), rank_(bootstrap.rank()), size_(bootstrap.size()), log_(rank_, config.log) {}

void Communicator::introduce(Greeting& mine, const Place& place) {
  const std::string common = config_.common();
  std::string_view(goss_version()).copy(mine.version.data(), mine.version.size() - 1);
  mine.config = fnv1a(common.data(), common.size());
  common.copy(mine.config_text.data(), mine.config_text.size() - 1);
  mine.place = place;
  mine.cores = cores_.pool;
  mine.tag_salt = random_token();
  if (config_.trace.empty()) return;
  if (rank_ == 0) trace_ = std::make_unique<Trace>(config_.trace, rank_);
  mine.trace = trace_ ? trace_->number() : 1;
}

/// The other ranks follow rank 0, so that the files of one communicator have the same number.
void Communicator::open_traces(Bootstrap& bootstrap, const std::vector<Greeting>& all) {
  if (std::ranges::all_of(all, [](const Greeting& each) { return each.trace == 0; })) return;
  all_or_none(bootstrap, [&] {
    if (trace_ || config_.trace.empty()) return;
    trace_ = std::make_unique<Trace>(config_.trace, rank_, std::max(all.front().trace, 1));
  });
}

void Communicator::compare_configurations(const std::vector<Greeting>& all) {
  for (std::size_t rank = 0; rank < all.size(); ++rank) {
    if (all[rank].version != all.front().version) {
      fail(Status::mismatch, "rank ", rank, " runs gossamer ", all[rank].version.data(), ", rank 0 ",
           all.front().version.data());
    }
    if (all[rank].config != all.front().config) {
      fail(Status::mismatch, "rank ", rank, " has ", all[rank].config_text.data(), " where rank 0 has ",
           all.front().config_text.data());
    }
    places_.push_back(all[rank].place);
    const Greeting& own = all[static_cast<std::size_t>(rank_)];
    if (all[rank].place.host == own.place.host && all[rank].cores == own.cores) ++ranks_on_cores_;
    tag_salt_ ^= all[rank].tag_salt;
  }
}

/// Makes topology_, the same on all ranks, or throws on all.
void Communicator::make_topology(Bootstrap& bootstrap, const Links* links) {
  const auto make = [&] {
    const GraphChoice choice{config_.weights, config_.seed, links};
    topology_ = std::make_unique<Topology>(Topology::from_spec(config_.topology, places_, choice));
  };
  try {
    make();
    if (topology_->fingerprint() == 0) return;  // on all ranks: it follows from what they have compared
  } catch (const Error&) {
    // It is thrown again below: a graph may come from a file, of which each host may have another version or none.
  }
  const std::vector<std::uint64_t> graphs = all_or_none<std::uint64_t>(bootstrap, [&](std::uint64_t& mine) {
    if (!topology_) make();
    mine = topology_->fingerprint();
  });
  for (std::size_t rank = 0; rank < graphs.size(); ++rank) {
    if (graphs[rank] != graphs.front()) {
      fail(Status::mismatch, "topology ", config_.topology, " is another graph on rank ", rank, " than on rank 0");
    }
  }
}

/// Returns the links between the ranks, measured if the topology or codecs are chosen by them.
Links Communicator::choose_topology(Bootstrap& bootstrap) {
  std::optional<Links> links;
  const bool by_links = Topology::wants_links(config_.topology);
  if (size_ > 1 && (by_links || is_automatic(config_.codec))) {
    const Clock::time_point start = Clock::now();
    links = measure_links(bootstrap, config_, places_, tag_salt_, by_links ? Pairs::all : Pairs::between_hosts);
    if (links->measured()) links_text_ = sentence(links->text(), ", measured in ", seconds_since(start), " s");
  }
  make_topology(bootstrap, links ? &*links : nullptr);
  if (rank_ == 0 && !topology_->warning().empty()) log_.warn(topology_->warning());
  dimensions_ = dimensions_of(*topology_, rank_);
  if (summed_by() != SummedBy::messages && config_.granularity != Granularity::tensor) {
    fail(Status::argument, "topology=", config_.topology,
         " sums each tensor by itself: it takes granularity=tensor only");
  }
  return links ? std::move(*links) : Links::assumed(places_);
}

/// All ranks to which this one sends messages.
std::vector<int> Communicator::neighbours() const {
  std::vector<int> ranks = topology_->neighbours(rank_);
  if (host_) {
    for (const RankDimension& dimension : host_->group().between) {
      std::ranges::copy(dimension.peers, std::back_inserter(ranks));
    }
  }
  if (host_mixing_ && !host_mixing_->partners().empty()) {
    for (const int host : host_mixing_->hosts().neighbours(host_mixing_->host())) {
      ranks.push_back(host_mixing_->partners()[static_cast<std::size_t>(host)]);
    }
  }
  std::erase(ranks, rank_);
  std::ranges::sort(ranks);
  ranks.erase(std::unique(ranks.begin(), ranks.end()), ranks.end());
  return ranks;
}

/// The ranks between which small calls take Shortcuts: those that sum by messages, if each has a host of its own.
std::vector<int> Communicator::shortcut_members() const {
  if (config_.shortcuts == "off" || (host_ && !host_->group().even())) return {};
  std::set<std::uint64_t> hosts;
  for (const Place& place : places_) hosts.insert(place.host);
  std::vector<int> members = host_ ? host_->group().owners : owners_of(*topology_);
  if (members.size() != hosts.size() || members.size() < 3) members.clear();
  return members;
}

void Communicator::connect(Bootstrap& bootstrap, Reception reception) {
  const std::vector<int> neighbours = this->neighbours();
  const std::vector<int> members = shortcut_members();
  Connections connections = connect_ranks(bootstrap, config_, places_, {neighbours, members}, std::move(reception));
  if (connections.without_shortcut == rank_) {
    log_.warn(
        "small calls follow the topology, since the network of this rank's neighbours does not lead to all other ",
        "hosts; shortcuts=off spares the attempt");
  }
  const bool has_warned = std::exchange(lacks_rdma_, !connections.rdma_warning.empty());
  if (lacks_rdma_ && !has_warned && rank_ == 0) log_.warn(connections.rdma_warning);
  has_rdma_ = !connections.context.rdma.peers.empty();
  shortcuts_ = std::move(connections.shortcuts);
  lifelines_ = std::move(connections.lifelines);
  endpoint_ = std::move(connections.endpoint);
  fork_guard_.emplace(lifelines_.get());
  start_engine(neighbours);
  engine_->schedule().set_round_trip(connections.round_trip);
  log_.debug("connected to ", neighbours.size(), " neighbours by ", config_.transport);
}

void Communicator::start_engine(const std::vector<int>& neighbours) {
  threads_.emplace(config_.threads > 0 ? config_.threads : cores_for_each(cores_, ranks_on_cores_));
  const Engine::Options options{
      .rank = rank_,
      .timeout_seconds = config_.timeout_seconds,
      .progress_thread = config_.progress_thread,
      .shares_host = std::ranges::any_of(neighbours, [this](int other) { return on_this_host(other); }),
      .has_core = ranks_on_cores_ <= cores_.count,
      .survives = config_.survives,
      .tag_salt = tag_salt_,
      .sleeper = sleeper_};
  engine_ = std::make_unique<Engine>(*endpoint_, lifelines_.get(), options);
  turns_.emplace(*engine_);
}

/// Under inside=nccl.
void Communicator::connect_gpus(Bootstrap& bootstrap) {
  if (summed_by() != SummedBy::nccl) return;
  const RankDimension& group = dimensions_.front();
  Nccl::Member me{static_cast<int>(group.size), static_cast<int>(group.digit)};
  const std::vector<Nccl::Id> ids = all_or_none<Nccl::Id>(bootstrap, [&](Nccl::Id& id) {
    if (!CudaDriver::is_loaded()) {
      fail(Status::unsupported, "topology=", config_.topology, " sums on GPUs, and the program has not loaded CUDA");
    }
    me.gpu = ProgramStream(nullptr, std::nullopt).place();  // of the current device
    if (group.digit == 0) id = Nccl::new_id();
  });
  all_or_none(bootstrap, [&] {
    nccl_ = std::make_unique<Nccl>(ids[static_cast<std::size_t>(group.peers.front())], me,
                                   kConnectingShare / 2 * config_.timeout_seconds);  // it waits twice at most
  });
  gpus_ = std::make_unique<GpuGroup>(*engine_, group, *nccl_);
}

}  // namespace gossamer
