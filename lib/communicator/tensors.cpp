// How tensors are registered and destroyed.
#include <algorithm>
#include <array>

#include "lib/communicator/communicator.hpp"
#include "lib/plan/levels/memory_sum.hpp"
#include "lib/plan/sums/gathered_sum.hpp"
#include "lib/tensor/fragments.hpp"
#include "lib/tensor/groups/group_tensor.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kLongestBundled = 4096;  // elements; to copy more takes as long as messages of their own

/// What a rank tells the others of a tensor that it registers.
struct Record {
  std::int32_t rank = 0;
  std::int32_t dtype = 0;
  std::uint64_t count = 0;
  std::uint64_t dims = 0;   // hash
  std::uint64_t codec = 0;  // hash of the spec
  std::uint32_t id = 0;
  std::uint32_t refused = 0;    // 1: this rank cannot register the tensor
  std::array<char, 96> name{};  // cut if longer

  static Record of(const Registration& wanted) {
    const std::vector<std::size_t>& dims = wanted.shape.dims;
    const std::string& spec = wanted.choice.spec;
    Record record{.dtype = static_cast<std::int32_t>(wanted.shape.dtype),
                  .count = wanted.shape.count(),
                  .dims = fnv1a(reinterpret_cast<const char*>(dims.data()), dims.size() * sizeof(std::size_t)),
                  .codec = fnv1a(spec.data(), spec.size()),
                  .id = Tensor::id_of(wanted.name),
                  .refused = wanted.refusal.empty() ? 0U : 1U};
    wanted.name.copy(record.name.data(), record.name.size() - 1);
    return record;
  }
  /// Whether both are of the same tensor, whatever the rank.
  [[nodiscard]] bool same(const Record& other) const noexcept {
    return id == other.id && dtype == other.dtype && count == other.count && dims == other.dims && codec == other.codec;
  }
};

/// A record without a name is that of a rank that registers fewer tensors.
[[noreturn]] void fail_for_difference(const Record& mine, const Record& theirs) {
  const std::string both = sentence("rank ", theirs.rank, " registers '", theirs.name.data(), "' ");
  const auto type = [](const Record& r) { return name_of(static_cast<DType>(r.dtype)); };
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
  fail(Status::mismatch, both, "with ", theirs.dims != mine.dims ? "other dims" : "another codec", " than rank ",
       mine.rank);
}

void expect_registered(const Registration& wanted) {
  if (!wanted.refusal.empty()) fail(Status::argument, "'", wanted.name, "': ", wanted.refusal);
}

}  // namespace

/// The tensor's own, and those that its fragments and shares would have.
std::vector<std::string> Communicator::names_of(const std::string& name) const {
  std::vector<std::string> names = {name, GroupTensor::share_of(name)};
  for (std::size_t i = 0; config_.gossip().in_fragments() && i < config_.fragments; ++i) {
    names.push_back(Fragments::name_of(name, i));
    names.push_back(GroupTensor::share_of(names.back()));
  }
  return names;
}

void Communicator::check_name(const std::string& name) const {
  if (name.empty()) fail(Status::argument, "a tensor needs a name of at least one character");
  std::lock_guard lock(mutex_);
  for (const std::string& each : names_of(name)) {
    const auto place = names_.find(Tensor::id_of(each));
    if (place == names_.end()) continue;
    if (place->second == each) fail(Status::argument, "a tensor named '", each, "' exists already");
    fail(Status::argument, "the names '", each, "' and '", place->second, "' have the same 32-bit hash; rename one");
  }
}

/// With mutex_ locked.
void Communicator::take_name(const std::string& name) {
  for (const std::string& each : names_of(name)) names_.emplace(Tensor::id_of(each), each);
}

/// With mutex_ locked.
void Communicator::free_name(const std::string& name) {
  for (const std::string& each : names_of(name)) names_.erase(Tensor::id_of(each));
}

/// Takes the name and chooses the codec, or notes why this rank cannot register the tensor.
void Communicator::prepare(Registration& wanted) {
  if (!wanted.refusal.empty()) return;
  try {
    check_name(wanted.name);
    const std::string_view spec = choose_codec(wanted.codec, wanted.shape, &wanted.reason);
    wanted.choice = wanted.codec.empty()
                        ? make_common_codec(spec, wanted.shape, config_.min_compress, leaves(), &wanted.reason)
                        : make_codec(spec, wanted.shape, config_.min_compress);
  } catch (const Error& error) {
    if (error.status() != Status::argument) throw;
    wanted.refusal = error.what();
    return;
  }
  const std::lock_guard lock(mutex_);
  take_name(wanted.name);
  wanted.has_name = true;
}

/// All ranks hear of a refusal before this one throws. `wanted`: null if this rank registers fewer tensors than others.
void Communicator::agree_on_tensor(Call& call, const Registration* wanted) {
  Record mine = wanted == nullptr ? Record() : Record::of(*wanted);
  mine.rank = rank_;
  std::vector<Record> all(static_cast<std::size_t>(size_));
  all[own_record(dimensions_)] = mine;
  gather(call, all);
  if (wanted != nullptr) expect_registered(*wanted);
  for (const Record& theirs : all) {
    if (theirs.refused != 0) {
      fail(Status::mismatch, "rank ", theirs.rank, " could not register '", theirs.name.data(),
           "'; its goss_last_error() says why");
    }
    if (!theirs.same(mine)) fail_for_difference(mine, theirs);
  }
}

/// Ranks whose tensors differ go through them one by one, and fail at the first difference.
void Communicator::agree_on_tensors(Call& call, const std::vector<Registration>& wanted) {
  struct Summary {
    std::uint64_t tensors = 0;
    std::uint64_t hash = 0;
  };
  Summary mine{.tensors = wanted.size()};
  for (const Registration& each : wanted) {
    const Record record = Record::of(each);
    mine.hash = fnv1a(reinterpret_cast<const char*>(&record), sizeof record, mine.hash);
  }
  std::vector<Summary> all(static_cast<std::size_t>(size_));
  all[own_record(dimensions_)] = mine;
  gather(call, all);
  if (std::ranges::any_of(all, [&](const Summary& theirs) { return theirs.hash != mine.hash; })) {
    const std::uint64_t most = std::ranges::max_element(all, {}, &Summary::tensors)->tensors;
    for (std::size_t i = 0; i < most; ++i) agree_on_tensor(call, i < wanted.size() ? &wanted[i] : nullptr);
  }
  std::ranges::for_each(wanted, expect_registered);
}

World Communicator::world() const noexcept {
  return {.engine = *engine_,
          .topology = *topology_,
          .dimensions = dimensions_,
          .shortcuts = shortcuts_,
          .rank = rank_,
          .size = size_,
          .seed = config_.seed,
          .nonfinite_is_error = config_.nonfinite_is_error,
          .gossip = config_.gossip(),
          .survives = config_.survives,
          .message_bytes = config_.message_bytes,
          .host_mixing = host_mixing_ ? &*host_mixing_ : nullptr,
          .make_tensor = [this](auto&&... arguments) {
            return make_tensor(std::forward<decltype(arguments)>(arguments)...);
          }};
}

/// How the ranks of the topology's first dimension sum.
SummedBy Communicator::summed_by() const noexcept {
  return dimensions_.empty() ? SummedBy::messages : dimensions_.front().summed_by;
}

/// Whether a lossy codec compresses the sums of a host's ranks, and not what each of them has. A single host compresses
/// nothing then.
bool Communicator::compresses_sums(const std::string& codec) const {
  if (!host_) return false;
  return config_.node == Node::on || (host_->group().hosts > 1 && !find_codec(Spec::parse(codec).name).for_each_rank);
}

/// A tensor that goes by itself.
std::unique_ptr<Tensor> Communicator::make_tensor(const TensorIdentity& identity, const Shape& shape,
                                                  CodecChoice choice, std::shared_ptr<HostBoard> board) const {
  World world = this->world();
  world.board = std::move(board);
  const bool by_nccl = summed_by() == SummedBy::nccl;
  if (!by_nccl && (is_uncompressed(*choice.codec) || !compresses_sums(choice.spec))) {
    return std::make_unique<Tensor>(world, identity, shape, std::move(choice));
  }
  const bool alone = by_nccl ? dimensions_.size() == 1 : host_->group().hosts == 1;  // one group compresses nothing
  const std::size_t shares = by_nccl ? dimensions_.front().size : host_->group().sharing;
  const std::string spec = alone ? "identity" : GroupTensor::codec_of_shares(choice.spec, shape, shares);
  TensorIdentity registered = identity;
  registered.codec = choice.spec;
  if (!by_nccl && spec == "identity") {
    return std::make_unique<Tensor>(world, std::move(registered), shape, make_codec(spec, shape));
  }
  GroupTensor::Inside inside;
  if (by_nccl) {
    inside = {std::make_unique<GpuSum>(*gpus_, shape), {dimensions_.begin() + 1, dimensions_.end()}, &gpus_->gpu()};
  } else {
    inside = {std::make_unique<MemorySum>(world.board, shape), host_->group().between};
  }
  return std::make_unique<GroupTensor>(world, registered, shape, spec, std::move(inside));
}

/// A member of the group of tensors that travel as one. Null if the tensor goes by itself: under granularity=tensor,
/// registered after the first call on the group, or not of the kind that the configuration groups.
std::unique_ptr<Tensor> Communicator::join_group(const TensorIdentity& identity, const Shape& shape,
                                                 const std::string& codec, const std::shared_ptr<HostBoard>& board) {
  if (config_.granularity == Granularity::tensor) return nullptr;
  if (config_.granularity == Granularity::bundle) {
    if (codec != "identity" || shape.dtype != DType::float32 || shape.count() > kLongestBundled) return nullptr;
  } else {
    const Shape vector{DType::float32, {std::max<std::size_t>(shape.count(), 1)}};
    const bool exact = compresses_sums(codec) && host_->group().hosts == 1;
    if (exact || make_codec(codec, vector).spec == "identity") return nullptr;
  }
  std::unique_ptr<ModelGroup>& group = models_[codec];
  if (!group) {
    group = std::make_unique<ModelGroup>(world(), codec);
    take_name(group->name());
  }
  const bool was_rounding = !group->cause_of_rounding().empty();
  std::unique_ptr<Tensor> member = group->add(identity, shape, board);
  if (const std::string cause = group->cause_of_rounding(); !cause.empty() && !was_rounding && rank_ == 0) {
    log_.warn("goss_mix rounds the float64 tensors to float32, since under granularity=model they travel with '", cause,
              "', which is not float64: give that tensor another codec, or leave granularity= out");
  }
  return member;
}

/// Released versions compressed all that the codec takes. Only a tensor that goes by itself opens the states that they
/// saved of it when it is uncompressed, see load().
Leaves Communicator::leaves() const noexcept {
  const bool alone = summed_by() == SummedBy::messages && config_.granularity == Granularity::tensor;
  return alone ? Leaves::not_shrunk : Leaves::refused;
}

/// The memory in which the ranks of a host make the calls on a tensor.
HostBoard::Layout Communicator::board_layout(const Registration& wanted) const {
  const CodecChoice& choice = wanted.choice;
  const bool sums =
      is_uncompressed(*choice.codec) || choice.dense_calls > 0 || compresses_sums(choice.spec) || host_mixing_;
  // Or perhaps the board is for many tensors, or for fragments.
  const bool alone = config_.granularity == Granularity::tensor && !config_.gossip().in_fragments();
  const HostGroup& group = host_->group();
  const std::size_t bytes = alone ? MemorySum::slot_bytes(group, wanted.shape) : MemorySum::slot_bytes(group);
  const std::size_t most = GatheredSum::most_bytes(size_);
  const std::size_t shown = !alone ? most : wanted.shape.bytes() <= most ? wanted.shape.bytes() : 0;
  return board_layout(sums ? bytes : 0, shown);
}

/// A tensor on whose name and form the ranks have agreed. `board`: null where ranks share no memory.
TensorSlot& Communicator::add_tensor(Registration& wanted, std::shared_ptr<HostBoard> board) {
  auto slot = std::make_unique<TensorSlot>(*this, config_.copies_device_memory);
  if (!wanted.reason.empty()) log_.info("codec ", wanted.choice.spec, " for '", wanted.name, "': ", wanted.reason);
  slot->chosen = std::move(wanted.reason);
  slot->codec = wanted.codec;
  const std::lock_guard lock(mutex_);
  const TensorIdentity identity{wanted.name, generations_[Tensor::id_of(wanted.name)]++};
  slot->tensor = join_group(identity, wanted.shape, wanted.choice.spec, board);
  if (!slot->tensor) slot->tensor = make_tensor(identity, wanted.shape, std::move(wanted.choice), std::move(board));
  slot->memory_bytes = slot->tensor->memory_bytes();
  tensors_.push_back(std::move(slot));
  return *tensors_.back();
}

/// Registers all tensors or, if it throws, none.
std::vector<TensorSlot*> Communicator::register_tensors(Call& call, std::vector<Registration> wanted, bool are_alike) {
  std::vector<TensorSlot*> made;
  try {
    for (Registration& each : wanted) prepare(each);
    if (are_alike) {
      std::ranges::for_each(wanted, expect_registered);
    } else if (call.name().empty()) {
      agree_on_tensors(call, wanted);
    } else {
      agree_on_tensor(call, &wanted.front());
    }
    std::vector<std::shared_ptr<HostBoard>> boards(wanted.size());
    if (host_ && !wanted.empty()) {
      std::vector<HostBoard::Layout> layouts;
      for (const Registration& each : wanted) layouts.push_back(board_layout(each));
      const std::string& first = wanted.front().name;
      boards = open_boards(call, wanted.size() == 1 ? "'" + first + "'" : "'" + first + "' and others", layouts);
    }
    for (std::size_t i = 0; i < wanted.size(); ++i) made.push_back(&add_tensor(wanted[i], std::move(boards[i])));
  } catch (...) {
    for (TensorSlot* const slot : made) destroy_tensor(*slot);
    const std::lock_guard lock(mutex_);
    for (std::size_t i = made.size(); i < wanted.size(); ++i) {
      if (wanted[i].has_name) free_name(wanted[i].name);
    }
    throw;
  }
  return made;
}

TensorSlot& Communicator::create_tensor(std::string name, const Shape& shape, std::string_view codec) {
  expect_working();
  check_name(name);  // the other ranks hear nothing of a name that is in use
  Call call(*engine_, name);
  call.begin("registration", Tag::of_call(Tensor::id_of(name), 63));
  std::vector<Registration> wanted;
  wanted.push_back({std::move(name), shape, std::string(codec)});
  return *register_tensors(call, std::move(wanted)).front();
}

std::vector<TensorSlot*> Communicator::create_tensors(std::vector<Registration> wanted) {
  const std::lock_guard one_at_a_time(nameless_mutex_);
  expect_working();
  Call call(*engine_, "");
  call.begin("registration of tensors", Tag::of_call(Tensor::id_of(""), 63));
  return register_tensors(call, std::move(wanted));
}

/// Ends what goes on between the calls on a tensor.
void Communicator::end_gossip(TensorSlot& slot) noexcept {
  slot.tensor->wait_for_exchange();
  if (!slot.tensor->has_mailbox()) return;
  engine_->submit(slot.job, slot.tensor->home(), slot.tensor->close_mailbox(), true);
  engine_->wait(slot.job);
  slot.job.task = Task();
}

/// Takes a slot whose tensor is of no use any more out of tensors_. Returns null if messages may still arrive in the
/// tensor's memory: the slot then stays until the communicator ends. With mutex_ locked.
std::unique_ptr<TensorSlot> Communicator::drop(TensorSlot& slot) {
  past_.add(slot.tensor->totals());
  slot.destroyed = true;
  if (engine_->fatal_failure() || engine_->any_failed() || slot.tensor->has_mailbox()) return nullptr;
  const auto place = std::ranges::find(tensors_, &slot, &std::unique_ptr<TensorSlot>::get);
  std::unique_ptr<TensorSlot> owned = std::move(*place);
  tensors_.erase(place);
  return owned;
}

void Communicator::destroy_tensor(TensorSlot& slot) {
  stream_calls_.forget(slot);
  engine_->wait(slot.job);
  end_gossip(slot);
  slot.job.task = Task();
  std::unique_ptr<TensorSlot> owned;
  {
    const std::lock_guard lock(mutex_);
    free_name(slot.tensor->name());
    owned = drop(slot);
  }
  if (owned) stream_calls_.while_idle([&] { owned.reset(); });
}

}  // namespace gossamer
