#include "lib/communicator/steps/state_transfer.hpp"

#include "base/checksum.hpp"
#include "lib/checkpoint/format.hpp"
#include "lib/checkpoint/save.hpp"
#include "lib/outer/move_journal.hpp"

namespace gossamer {

using group::GroupStatus;

// NOLINTBEGIN(misc-use-anonymous-namespace): the Packer would not find these functions there
static auto fields(ArrayLists::ArrayShape& shape) {
  return std::tie(shape.dtype, shape.is_exact, shape.rows, shape.columns);
}
static auto fields(ArrayLists::Description& list) {
  return std::tie(list.model, list.shapes);
}
// NOLINTEND(misc-use-anonymous-namespace)

namespace {

constexpr std::size_t kSmallState = 256 * 1024;  // bytes: up to this size the members wait while a newcomer gets it
constexpr std::uint64_t kStepsToGain = 4;
constexpr std::uint64_t kMostPutOff = 8;  // steps

bool is_mixed(const TensorSlot* slot) {
  return slot->tensor->plan().progress().mixes > 0 || slot->tensor->gossip() != nullptr ||
         slot->tensor->journal() != nullptr;
}

std::vector<std::byte> bytes_of(const SavedState& state) {
  const StateWriter writer(state);
  std::vector<std::byte> bytes(writer.size());
  writer.write(bytes);
  return bytes;
}

/// Adds the common model that this process has followed.
void complete(group::TensorSnapshot& snapshot, Tensor& tensor) {
  if (tensor.journal() == nullptr || tensor.journal()->checksum() != snapshot.followed) {
    fail(Status::corrupt, "the members have another common model of '", tensor.name(), "'");
  }
  SavedState state = read_state(snapshot.state, tensor);
  add_gossip(state, tensor, GossipParts::common);
  snapshot.state = bytes_of(state);
}

/// Each tensor's state comes from one member.
std::vector<group::TensorSnapshot> states_from(std::size_t rank, std::size_t ranks, const Communicator& comm,
                                               bool has_followed) {
  const std::vector<TensorSlot*> slots = comm.tensors().registered();
  std::vector<group::TensorSnapshot> states;
  for (std::size_t i = rank; i < slots.size(); i += ranks) {
    Tensor& tensor = *slots[i]->tensor;
    SavedState state = state_of_sums(tensor);
    std::erase_if(state.arrays, [](const SavedState::Array& each) { return each.name == "residual"; });
    group::TensorSnapshot& snapshot = states.emplace_back(group::TensorSnapshot{tensor.plan().registered_codec(), {}});
    if (has_followed && tensor.journal() != nullptr) snapshot.followed = tensor.journal()->checksum();
    if (!snapshot.followed) add_gossip(state, tensor, GossipParts::common);
    snapshot.state = bytes_of(state);
  }
  return states;
}

}  // namespace

void StateTransfer::drop_uninvited(const GroupStatus& now) {
  std::erase_if(receivers_, [&](const auto& each) {
    return each.second.transfer.view != now.view.number || !now.invited.contains(each.first);
  });
}

StateTransfer::Audiences StateTransfer::audiences() const {
  Audiences all;
  for (const auto& [newcomer, receiver] : receivers_) all[receiver.transfer].insert(newcomer);
  return all;
}

/// When the members wait for some newcomers, the transfers to the others are about to become void.
void StateTransfer::send(group::NodeThread& node, Audiences::value_type audience, const GroupStatus& now, Blob bytes,
                         const Training& training) {
  const Communicator& comm = *training.comm;
  auto& [transfer, to] = audience;
  const bool is_awaited = !now.admitted.empty();
  if (is_awaited) to = to & now.admitted;
  if (to.empty()) return;
  group::SnapshotChunk chunk{.transfer = transfer,
                             .step = now.step,
                             .rank = static_cast<std::uint32_t>(now.rank),
                             .ranks = static_cast<std::uint32_t>(now.view.members.size()),
                             .bytes = std::move(bytes),
                             .tensors = {},
                             .is_awaited = is_awaited};
  const bool is_first = chunk.step == chunk.transfer.step;
  const bool mixes = std::ranges::any_of(comm.tensors().registered(), is_mixed);
  chunk.has_followup = is_awaited && mixes && !is_first;
  if (chunk.has_followup) lacking_followup_[transfer] = to;
  if (is_awaited || (is_first && mixes)) {
    chunk.tensors = states_from(chunk.rank, chunk.ranks, comm, !is_first);
    std::vector<ArrayLists::Description> lists = training.lists.lists_of_members();
    if (chunk.rank == 0) chunk.lists = group::pack(lists);
  }
  node.send_chunk(to, std::move(chunk));
}

void StateTransfer::begin_step(group::NodeThread& node, const GroupStatus& now, Training& training) {
  KeptMemory& kept = training.kept;
  drop_uninvited(now);
  const auto rank = static_cast<std::uint32_t>(now.rank);
  const auto ranks = static_cast<std::uint32_t>(now.view.members.size());
  for (const auto& [transfer, to] : std::exchange(lacking_followup_, {})) {
    node.send_chunk(to, {transfer, now.step + 1, rank, ranks, kept.chunk(rank, ranks, KeptMemory::Blocks::small), {}});
  }
  const group::TransferId transfer{now.view.number, now.step};
  group::NodeIds added;
  for (const group::NodeId newcomer : now.invited) {
    if (receivers_.try_emplace(newcomer, Receiver{transfer}).second) added.insert(newcomer);
  }
  if (!added.empty()) send(node, {transfer, added}, now, kept.chunk(rank, ranks, KeptMemory::Blocks::all), training);
}

/// A chunk begins with a hash of all results, by which the newcomer sees that members have written them alike. The
/// member's own checksum and its part of the results follow.
void StateTransfer::end_step(group::NodeThread& node, const GroupStatus& now, const StepLog::Results& results,
                             const Training& training) {
  drop_uninvited(now);
  if (!any()) return;
  const auto border = [&](int rank) {
    return results.bytes.size() * static_cast<std::size_t>(rank) / now.view.members.size();
  };
  Blob chunk = group::pack(checksum_of(results.bytes));
  append(chunk, results.checksum);
  const Bytes part = Bytes(results.bytes).subspan(border(now.rank), border(now.rank + 1) - border(now.rank));
  chunk.insert(chunk.end(), part.begin(), part.end());
  for (auto& [newcomer, receiver] : receivers_) receiver.result_bytes += results.bytes.size();
  for (const auto& audience : audiences()) send(node, audience, now, chunk, training);
}

bool StateTransfer::is_ready(Receiver& receiver, const group::JoinRequest& request, const Moment& moment) {
  const std::uint64_t step = moment.step;
  if (!request.step || *request.step < receiver.transfer.step) {
    // The state is still on its way. The results behind it must not pile up without end.
    return receiver.result_bytes > 2 * moment.state_bytes && step >= receiver.transfer.step + kStepsToGain;
  }
  const std::uint64_t lag = step - std::min(step, *request.step);
  if (lag < receiver.least_lag) {
    receiver.least_lag = lag;
    receiver.gained_at = step;
  }
  return lag == 0 || step >= receiver.gained_at + kStepsToGain;
}

group::NodeIds StateTransfer::ready(const std::map<group::NodeId, group::JoinRequest>& requests, const Moment& moment) {
  group::NodeIds ready;
  bool any_behind = false;
  bool all_follow = true;
  for (const auto& [newcomer, request] : requests) {
    const auto receiver = receivers_.find(newcomer);
    const bool follows = moment.can_be_followed && request.can_follow && moment.state_bytes > kSmallState;
    all_follow &= follows;
    if (!follows || (receiver != receivers_.end() && is_ready(receiver->second, request, moment))) {
      ready.insert(newcomer);
    } else {
      any_behind |= receiver != receivers_.end();
    }
  }
  // A new view would have to make the owed exchange again, so newcomers wait for the step that applies it. They wait
  // only once, since that step may begin the next exchange.
  has_awaited_exchange_ &= !ready.empty();
  if (moment.owes_exchange && all_follow && !ready.empty() && !std::exchange(has_awaited_exchange_, true)) return {};
  put_off_ = any_behind && all_follow && !ready.empty() ? put_off_ + 1 : 0;
  return put_off_ > 0 && put_off_ <= kMostPutOff ? group::NodeIds() : ready;
}

StateTransfer::JoinedResults StateTransfer::results_in(std::span<const group::SnapshotChunk> chunks) {
  JoinedResults all;
  std::vector<std::uint64_t> hashes;
  for (const group::SnapshotChunk& chunk : chunks) {
    ByteReader reader(chunk.bytes);
    hashes.push_back(reader.get<std::uint64_t>());
    all.checksums.push_back(reader.get<std::uint64_t>());
    append_bytes(all.bytes, reader.take(reader.remaining()));
  }
  if (std::ranges::count(hashes, checksum_of(all.bytes)) != std::ssize(hashes)) {
    fail(Status::corrupt, "the members write their results in different ways");
  }
  return all;
}

std::vector<ArrayLists::Description> StateTransfer::lists_in(std::span<const group::SnapshotChunk> chunks) {
  return group::unpack<std::vector<ArrayLists::Description>>(chunks.front().lists);
}

std::vector<CarriedTensor> StateTransfer::tensors_in(std::span<group::SnapshotChunk> chunks, const Communicator& comm) {
  std::vector<CarriedTensor> carried;
  for (const TensorSlot* const slot : comm.tensors().registered()) {
    std::optional<std::vector<group::TensorSnapshot>>& snapshot = chunks[carried.size() % chunks.size()].tensors;
    const std::size_t place = carried.size() / chunks.size();
    const std::string& name = slot->tensor->name();
    if (!snapshot || place >= snapshot->size()) fail(Status::corrupt, "no state of '", name, "' came");
    if ((*snapshot)[place].followed) complete((*snapshot)[place], *slot->tensor);
    carried.push_back({(*snapshot)[place].codec, read_state((*snapshot)[place].state, *slot->tensor)});
  }
  return carried;
}

}  // namespace gossamer
