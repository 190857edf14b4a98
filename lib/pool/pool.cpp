#include "lib/pool/pool.hpp"

#include <cstdlib>
#include <exception>

#include "base/number.hpp"
#include "lib/config/rules.hpp"
#include "lib/plan/tensor_memory.hpp"
#include "lib/team/further_connections.hpp"

namespace gossamer {
namespace {

/// Throws `memory` if the pools of this host's ranks are more than the host has.
void expect_memory(const Team& team, std::span<const std::uint64_t> capacities, const PoolSpec& spec) {
  double bytes = 0;
  for (int rank = 0; rank < team.size; ++rank) {
    const auto rows = static_cast<double>(capacities[static_cast<std::size_t>(rank)]);
    if (team.is_on_this_host(rank)) bytes += rows * static_cast<double>(spec.row_bytes);
  }
  const auto installed = static_cast<double>(installed_memory());
  if (bytes <= installed) return;
  fail(Status::memory, "this rank's pool has the capacity ", spec.capacity, " for rows of ", spec.row_bytes,
       " bytes. The ranks of this host need ", size_in_words(bytes), " together, and the host has ",
       size_in_words(installed), ": take a smaller capacity");
}

/// Each rank has random streams of its own. Where a communicator has one rank, the launcher tells the processes apart.
std::uint32_t rank_for_sampling(const Team& team) {
  if (team.size > 1) return static_cast<std::uint32_t>(team.rank);
  for (const char* const name : {"RANK", "OMPI_COMM_WORLD_RANK", "PMI_RANK", "PMIX_RANK", "SLURM_PROCID"}) {
    if (const char* const rank = std::getenv(name)) return parse_number<std::uint32_t>(rank).value_or(0);
  }
  return 0;
}

std::vector<int> peers_in(const std::vector<DealHop>& hops) {
  std::vector<int> peers;
  for (const DealHop& hop : hops) {
    for (std::size_t to = 1; to < hop.destinations.size(); ++to) peers.push_back(hop.destinations[to].rank);
  }
  return peers;
}

}  // namespace

Pool::Pool(Communicator& comm, std::uint32_t number, FunctionRef<PoolSpec()> spec) : comm_(comm) {
  const Team& team = comm.team();
  expect_allowed(Refused::pool, {team.config});
  const auto random = [&](std::uint32_t use) {
    return RandomStream{team.config.seed, 2 * number + use, rank_for_sampling(team) + 1};
  };
  PoolRanks ranks;
  {
    TeamCall call(team, CallHeader::Kind::pool);
    call.differences(0, error_of([&] { spec_ = spec(); }));
    ranks = compare_specs(call, spec_);
    const std::optional<Error> lack = error_of([&] {
      expect_memory(team, ranks.capacities, spec_);
      const Lock lock(mutex_);
      reservoir_.emplace(spec_, random(0));
    });
    call.differences(0, lack, "has no memory for the capacity of its pool");
    std::vector<DealHop> hops = deal_hops(team.rank, ranks.capacities);
    connect_further(call, peers_in(hops), "a pool needs connections beside those of the topology");
    all_to_all_.emplace(std::move(hops), random(1), team.engine->memory(), spec_.row_bytes);
  }
  reset(0);
  const std::string name = sentence("pool #", number + 1);
  slot_ = &comm.create_tensor({name, {DType::float64, {0}}, "identity"});
  if (!spec_.is_stream) return;
  added_to_stream_.emplace(spec_.row_bytes);
  given_.emplace(spec_.row_bytes);
  stream_.emplace(PoolStream::Setup{team, spec_, ranks, queue_watch_, name, random(1)});
}

Pool::~Pool() {
  const Team& team = comm_.team();
  const std::optional<Error> error = error_of([&] {
    if (only_gives()) wait_for_deals();
    if (!stream_ || !stream_->is_open() || team.engine->has_failed()) return;
    if (std::uncaught_exceptions() == 0) return finish();
    team.engine->abort({team.rank, Status::peer, sentence("rank ", team.rank, " has left a stream by an exception")});
  });
  if (error) team.log.warn(error->what());
  stream_.reset();
  comm_.destroy_tensor(*slot_);
}

// ---- Rows -----------------------------------------------------------------------------------------------------------

std::size_t Pool::size() {
  const Lock lock(mutex_);
  take_arrived();
  return reservoir_->size();
}

void Pool::expect_room(std::size_t count) const {
  if (stream_ && spec_.capacity > 0 && count > 0) {
    fail(Status::argument, "rank ", comm_.team().rank,
         " has a capacity, and so is a trainer of the stream: add rows on ", "ranks with the capacity 0");
  }
  if (has_finished_ && count > 0) fail(Status::argument, "this rank has finished: add rows before goss_pool_finish");
  const std::size_t most = PoolSpec::kMaxWaitingBytes / spec_.row_bytes;
  const std::size_t waiting = stream_ ? added_to_stream_->size() : added_->size();
  if (count <= most - std::min(most, waiting)) return;
  fail(Status::argument, waiting, " rows wait for the next deal, and ", count, " more would exceed the limit of ", most,
       " rows, which are 1 GiB: add fewer rows, or deal more often");
}

void Pool::add(std::size_t count, FunctionRef<Bytes()> rows) {
  const Lock lock(mutex_);
  expect_room(count);
  stream_ ? added_to_stream_->push(rows()) : buffer_rows(rows());
}

void Pool::add_in_lock_step(Bytes rows) {
  const Lock lock(mutex_);
  buffer_rows(rows);
}

void Pool::buffer_rows(Bytes rows) {
  const std::size_t before = added_->size();
  try {
    for (std::size_t at = 0; at < rows.size(); at += spec_.row_bytes) added_->add(&rows[at]);
  } catch (...) {
    added_->cut_to(before);
    throw;
  }
}

void Pool::draw(MutableBytes rows) {
  const Lock lock(mutex_);
  take_arrived();
  if (reservoir_->size() == 0 && !rows.empty()) {
    fail(Status::argument, "the pool of rank ", comm_.team().rank, " is empty",
         spec_.capacity == 0 ? ", since its capacity is 0: draw only on ranks that have a capacity"
         : stream_           ? ": draw only when its count is above 0, or let the deals wait for rows by min_rows"
                             : sentence(" after ", deals_, " deals: draw only when its count is above 0"));
  }
  for (std::size_t at = 0; at < rows.size(); at += spec_.row_bytes) {
    std::memcpy(&rows[at], reservoir_->draw(), spec_.row_bytes);
  }
}

// ---- Deals ----------------------------------------------------------------------------------------------------------

void Pool::deal() {
  const std::lock_guard one_at_a_time(call_mutex_);
  stream_ ? deal_in_stream() : deal_in_lock_step();
}

void Pool::deal_in_lock_step() {
  if (only_gives()) return queue_deal(Communicator::Form::non_blocking);
  queue_deal(Communicator::Form::blocking);
  comm_.wait(*slot_);
  const Lock lock(mutex_);
  take_arrived();
}

TensorSlot* Pool::start_deal() {
  if (stream_) fail(Status::argument, "a stream's rows travel without requests: call goss_pool_deal");
  const std::lock_guard one_at_a_time(call_mutex_);
  queue_deal(Communicator::Form::non_blocking);
  return only_gives() ? nullptr : slot_;
}

/// The job's own waits have the timeout.
void Pool::wait_for_room() {
  const Team& team = comm_.team();
  const auto has_room = [this] { return queue_.memory_bytes() <= PoolSpec::kMaxWaitingBytes; };
  queue_watch_.note_bytes(queue_.memory_bytes());
  if (has_room()) return;
  queue_watch_.note_wait();
  const TimeBlocked::Span blocked(team.observations->blocked);
  while (!has_room()) {
    team.engine->linger(team.config.timeout_seconds, has_room);
    team.expect_working();
  }
}

void Pool::queue_deal(Communicator::Form form) {
  comm_.team().expect_working();
  only_gives() ? wait_for_room() : wait_for_deals();
  {
    const Lock lock(mutex_);
    SendBuffers next = all_to_all_->buffers_for(deals_ + 1);
    const bool needs_job = queue_.push(deals_, *added_);
    added_ = std::move(next);
    ++deals_;
    if (!needs_job) return;
  }
  wait_for_deals();
  comm_.start(*slot_, "deal", form, [this] { return make_queued_deals(slot_->tensor->plan().call()); });
  const Lock lock(mutex_);
  has_dealt_ = true;
}

Task Pool::make_queued_deals(Call& call) {
  for (std::optional<DealQueue::Deal> next = queue_.pop(); next; next = queue_.pop()) {
    call.begin("deal", Tag::of_call(slot_->tensor->plan().id(), 0));
    co_await all_to_all_->run(call, next->number, std::move(next->buffers));
    comm_.tensors().add_traffic(call.traffic);
  }
}

/// The rows of a deal come into the reservoir only when the program has ended the request. So the batches do not depend
/// on the speed of the network.
void Pool::take_arrived() {
  if (!has_dealt_ || !comm_.tensors().is_idle(*slot_)) return;
  has_dealt_ = false;
  const std::vector<Rows> arrived = all_to_all_->take_arrived();
  reservoir_->put_each([&](const auto& visit) { for_each_in_turn(arrived, visit); });
}

/// Afterwards no deal is under way. Throws `argument` if the program has a request.
void Pool::wait_for_deals() {
  if (only_gives() && !comm_.tensors().is_idle(*slot_)) comm_.wait(*slot_);
  comm_.tensors().expect_idle(*slot_);
  const Lock lock(mutex_);
  take_arrived();
}

// ---- Streams --------------------------------------------------------------------------------------------------------

PoolStream& Pool::stream(std::string_view call) {
  if (!stream_) fail(Status::argument, call, " needs a stream: make the pool with the option stream");
  return *stream_;
}

void Pool::deal_in_stream() {
  if (!stream_->is_open()) return;
  if (spec_.capacity == 0) {
    if (!given_->empty()) stream_->give(*given_);  // An error has ended the last deal.
    {
      const Lock lock(mutex_);
      std::swap(given_, added_to_stream_);
    }
    stream_->give(*given_);
  } else {
    stream_->take([this](RowQueue& arrived) { keep(arrived); }, [this] { return size() >= spec_.min_rows; });
  }
  comm_.tensors().add_traffic(stream_->take_traffic());
}

void Pool::keep(RowQueue& arrived) {
  const Lock lock(mutex_);
  while (!arrived.empty()) {
    const Bytes rows = arrived.front();
    reservoir_->put(rows);
    arrived.pop(rows.size() / spec_.row_bytes);
  }
}

void Pool::finish() {
  PoolStream& own = stream("goss_pool_finish");
  const std::lock_guard one_at_a_time(call_mutex_);
  {
    const Lock lock(mutex_);
    has_finished_ = true;
  }
  if (spec_.capacity == 0) deal_in_stream();
  own.finish([this](RowQueue& arrived) { keep(arrived); });
  comm_.tensors().add_traffic(own.take_traffic());
}

// ---- Saved states ---------------------------------------------------------------------------------------------------

SavedPool::Header Pool::header() const {
  const Team& team = comm_.team();
  return {.row_bytes = spec_.row_bytes,
          .capacity = spec_.capacity,
          .keeps_newest = spec_.keeps_newest ? 1U : 0U,
          .rank = static_cast<std::uint64_t>(team.rank),
          .ranks = static_cast<std::uint64_t>(team.size),
          .deals = deals_,
          .got = reservoir_->counts.got,
          .drawn = reservoir_->counts.drawn,
          .kept = reservoir_->size(),
          .waiting = added_->size()};
}

/// A giver's deals may be under way. Their receivers save only when they have got these rows.
void Pool::save(FunctionRef<MutableBytes(std::size_t)> room) {
  const std::lock_guard one_at_a_time(call_mutex_);
  if (!only_gives()) wait_for_deals();
  const Lock lock(mutex_);
  const MutableBytes out = room(header().bytes());
  if (out.empty()) return;
  SavedPool::write(out, header(), [this](ByteWriter& writer) {
    mutex_.assume_held();
    const auto put = [&](const std::byte* row) { writer.put_bytes({row, spec_.row_bytes}); };
    for (std::size_t row = 0; row < reservoir_->size(); ++row) put((*reservoir_)[row]);
    added_->for_each(put);
  });
}

void Pool::load(FunctionRef<Bytes()> states) {
  const std::lock_guard one_at_a_time(call_mutex_);
  std::vector<SavedPool> saved;
  LoadedPools mine;
  const std::optional<Error> refusal = error_of([&] {
    wait_for_deals();
    const Lock lock(mutex_);
    const SavedPool::Header now = header();
    saved = SavedPool::all_in(states());
    mine = LoadedPools::of(saved);
    for (const SavedPool& state : saved) {
      const SavedPool::Header& then = state.header;
      if (then.row_bytes != now.row_bytes) {
        fail(Status::mismatch, "the state has rows of ", then.row_bytes, " bytes, and the pool of ", now.row_bytes);
      }
      const bool is_own = saved.size() == 1 && then.rank == now.rank && then.ranks == now.ranks;
      mine.unchanged = is_own && then.capacity == now.capacity && then.keeps_newest == now.keeps_newest ? 1 : 0;
    }
  });
  const LoadedPools all = [&] {
    TeamCall call(comm_.team(), CallHeader::Kind::pool_load);
    call.differences(0, refusal, "cannot load its states of the pool");
    return LoadedPools::of_all(call.gather(mine));
  }();
  reset(all.deals);
  all.unchanged == all.ranks ? restore(saved.front()) : redistribute(saved, all);
  for (const SavedPool& state : saved) add_in_lock_step(state.waiting);
  if (!stream_) return;
  deal_in_lock_step();  // No later deal would move these rows.
  wait_for_deals();
}

void Pool::reset(std::uint64_t deals) {
  const Lock lock(mutex_);
  reservoir_->clear();
  deals_ = deals;
  added_ = all_to_all_->buffers_for(deals);
}

void Pool::restore(const SavedPool& own) {
  const Lock lock(mutex_);
  reservoir_->put(own.kept);
  reservoir_->counts = {own.header.got, own.header.drawn};
}

/// The rows travel in slices, so that they keep their ages, and few rows are under way. Afterwards they stand for all
/// rows that the saved pools had got, or later rows would displace too many of them.
void Pool::redistribute(std::span<const SavedPool> states, const LoadedPools& all) {
  constexpr std::size_t kSlices = 16;
  for (std::size_t slice = 0; slice < kSlices; ++slice) {
    for (const SavedPool& state : states) {
      const auto start = [&](std::size_t number) { return state.header.kept * number / kSlices * spec_.row_bytes; };
      add_in_lock_step(state.kept.subspan(start(slice), start(slice + 1) - start(slice)));
    }
    deal_in_lock_step();
    wait_for_deals();
  }
  const Lock lock(mutex_);
  std::uint64_t& got = reservoir_->counts.got;
  const double stands_for = all.kept == 0 ? 1 : static_cast<double>(all.got) / static_cast<double>(all.kept);
  got = std::max(got, static_cast<std::uint64_t>(std::min(stands_for * static_cast<double>(got), 0x1p63)));
}

}  // namespace gossamer
