// Memory that the ranks of a host share.
#include <algorithm>

#include "lib/bootstrap/all_or_none.hpp"
#include "lib/communicator/communicator.hpp"
#include "lib/device/cuda_driver.hpp"
#include "lib/gossip/registry.hpp"
#include "lib/plan/levels/memory_sum.hpp"
#include "lib/tensor/agreement_exchange.hpp"

namespace gossamer {

/// Makes host_, unless node=off, or node=auto and some ranks cannot share memory or use GPUs: there, each GPU
/// compresses its own tensors.
void Communicator::share_memory(Bootstrap& bootstrap, const Links& links) {
  if (config_.node == Node::off || summed_by() != SummedBy::messages) return;
  HostGroup group = HostGroup::of(rank_, *topology_, places_, links, {config_.ranks_of_node, config_.ranks_of_cache});
  if (group.largest == 1) return;
  struct Offer {
    HostRanks::Contact contact;
    bool has_gpu = false;
  };
  const std::vector<Offer> offers = all_or_none<Offer>(bootstrap, [&](Offer& mine) {
    host_ = std::make_unique<HostRanks>(std::move(group), sleeper_, arrays_);
    mine = {host_->contact(), CudaDriver::is_loaded()};
  });
  const bool must = config_.node == Node::on;
  std::string refusal = !must && std::ranges::any_of(offers, &Offer::has_gpu) ? "the program uses GPUs" : "";
  std::vector<HostRanks::Contact> contacts;
  for (const Offer& offer : offers) contacts.push_back(offer.contact);
  const std::vector<char> refused = all_or_none<char>(bootstrap, [&](char& mine) {
    try {
      if (refusal.empty()) host_->join(contacts);
    } catch (const Error& error) {
      if (must) throw;
      refusal = error.what();
    }
    mine = refusal.empty() ? 0 : 1;
  });
  if (std::ranges::count(refused, 0) == size_) {
    host_->hide();
    return mix_by_hosts(links);
  }
  log_.info("ranks of a host exchange messages: ", refusal.empty() ? "another rank cannot share memory" : refusal);
  sleeper_ = std::make_shared<Sleeper>();  // the old one may show in the memory that goes now
  host_.reset();
}

/// Makes host_mixing_, if the configuration's kind of gossip goes between hosts and its graph is one for hosts, too.
void Communicator::mix_by_hosts(const Links& links) {
  const HostGroup& group = host_->group();
  const GossipMethod& method = find_gossip_method(config_.mixing);
  const auto* const rounds = std::get_if<NeighbourRounds>(&method.kind);
  if (group.hosts == 1 || config_.survives || rounds == nullptr) return;
  std::string obstacle;
  if (!group.even() && rounds->wants_even_hosts) {
    obstacle = sentence("mixing=", method.name, " needs the same number of ranks on each host");
  } else {
    try {
      Topology hosts = graph_of_hosts(config_.topology, group.leaders(), {config_.weights, config_.seed, &links});
      check_graph("gossip between hosts", method.graph, hosts);
      host_mixing_.emplace(std::move(hosts), group);
    } catch (const Error& error) {
      if (error.status() != Status::argument) throw;
      obstacle = error.what();
    }
  }
  if (host_mixing_ && config_.node != Node::on && !host_mixing_->keeps_up_with(*topology_)) {
    host_mixing_.reset();
    obstacle = "hosts of different sizes might come together more slowly; node=on lets them mix";
  }
  if (!host_mixing_) log_.info("gossip goes between all ranks, not between hosts: ", obstacle);
}

/// Makes memory for the ranks of each host; for this rank alone where ranks share none. If that fails on one rank, all
/// ranks throw. `call`: what the ranks are doing. `purpose`: for which they need the memory.
std::unique_ptr<SharedRegion> Communicator::open_region(Call& call, const std::string& purpose, std::size_t bytes) {
  struct Offer {
    OpenFile file;
    std::int32_t failed = 0;  ///< a Status
  };
  const int first = host_ ? host_->group().ranks.peers.front() : rank_;
  std::unique_ptr<SharedRegion> region;
  std::optional<Error> error;
  std::vector<Offer> offers(static_cast<std::size_t>(size_));
  const auto offer_of = [&](int rank) -> Offer& { return offers[own_record(dimensions_of(*topology_, rank))]; };
  const auto attempt = [&](FunctionRef<void()> work) {
    try {
      work();
    } catch (const Error& failure) {
      error = failure;
      offer_of(rank_).failed = static_cast<std::int32_t>(failure.status());
    }
    gather(call, offers);
    if (error) throw Error(*error);
    for (int rank = 0; rank < size_; ++rank) {
      const std::int32_t failed = offer_of(rank).failed;
      if (failed == 0) continue;
      fail(static_cast<Status>(failed), "rank ", rank, " has no shared memory for ", purpose,
           "; its goss_last_error() says why");
    }
  };
  attempt([&] {
    if (rank_ != first) return;
    region = std::make_unique<SharedRegion>(bytes);
    offer_of(rank_).file = region->file();
  });
  const OpenFile file = offer_of(first).file;
  attempt([&] {
    if (rank_ != first) region = std::make_unique<SharedRegion>(file, bytes);
  });
  region->hide();
  return region;
}

/// `shown_bytes`: of data that come with each rank's record.
HostBoard::Layout Communicator::board_layout(std::size_t slot_bytes, std::size_t shown_bytes) const {
  return {AgreementExchange::board_bytes(host_->group().hosts, shown_bytes), slot_bytes,
          MemorySum::slots(host_->group())};
}

/// All in one region, which stays until the last of them is gone.
std::vector<std::shared_ptr<HostBoard>> Communicator::open_boards(Call& call, const std::string& purpose,
                                                                  const std::vector<HostBoard::Layout>& layouts) {
  const std::size_t ranks = host_->group().ranks.size;
  std::size_t bytes = 0;
  for (const HostBoard::Layout& layout : layouts) bytes += layout.region_bytes(ranks);
  const std::shared_ptr<SharedRegion> region = open_region(call, purpose, bytes);
  std::vector<std::shared_ptr<HostBoard>> boards;
  std::size_t offset = 0;
  for (const HostBoard::Layout& layout : layouts) {
    boards.push_back(std::make_shared<HostBoard>(*engine_, *host_, layout, region, offset));
    offset += layout.region_bytes(ranks);
  }
  return boards;
}

std::byte* Communicator::allocate(std::size_t bytes) {
  const std::lock_guard one_at_a_time(nameless_mutex_);
  expect_working();
  std::vector<std::uint64_t> asked(static_cast<std::size_t>(size_));
  const auto asked_by = [&](int rank) -> std::uint64_t& { return asked[own_record(dimensions_of(*topology_, rank))]; };
  asked_by(rank_) = bytes;
  Call call(*engine_, "");
  call.begin("goss_alloc", Tag::of_call(Tensor::id_of(""), 63));
  gather(call, asked);
  for (int rank = 0; rank < size_; ++rank) {
    if (asked_by(rank) == bytes) continue;
    fail(Status::mismatch, "rank ", rank, " calls goss_alloc for ", asked_by(rank), " bytes, rank ", rank_, " for ",
         bytes);
  }
  const std::size_t ranks = host_ ? host_->group().ranks.size : 1;
  const std::size_t place = host_ ? host_->group().ranks.digit : 0;
  return arrays_.add(open_region(call, "goss_alloc", SharedArrays::region_bytes(ranks, bytes)), place, bytes);
}

}  // namespace gossamer
