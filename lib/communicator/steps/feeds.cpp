#include "lib/communicator/steps/feeds.hpp"

#include "lib/tensor/checkpoint.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kSmallState = 256 * 1024;  // bytes: up to this size the members wait while a newcomer is fed
constexpr std::uint64_t kStepsToGain = 4;
constexpr std::uint64_t kMostPutOff = 8;  // steps

/// Each tensor's state comes from one member.
std::vector<group::HandedTensor> states_from(std::size_t rank, std::size_t ranks, const Communicator& comm) {
  const std::vector<TensorSlot*> slots = comm.tensors().registered();
  std::vector<group::HandedTensor> states;
  group::Blob own;
  for (std::size_t i = rank; i < slots.size(); i += ranks) {
    Tensor& tensor = *slots[i]->tensor;
    save_state(tensor, own);
    states.push_back(
        {tensor.plan().registered_codec(), state_in(own, tensor).for_newcomer(Checkpoint(tensor).portable_floats())});
  }
  return states;
}

}  // namespace

Standing::Standing(group::Peer& peer)
    : view(peer.ballots().view()),
      rank(view.rank_of(peer.name())),
      step(peer.ballots().step()),
      is_out(peer.is_out()),
      is_changing(peer.ballots().is_ending() || !peer.ballots().admitted().empty()),
      invited(peer.ballots().invited()),
      admitted(peer.ballots().admitted()) {}

void Feeds::drop_uninvited(const Standing& now) {
  std::erase_if(fed_, [&](const auto& each) {
    return each.second.feed.view != now.view.number || !now.invited.contains(each.first);
  });
}

void Feeds::send(group::PeerThread& peer, group::Name to, const Standing& now, group::Blob bytes,
                 const Communicator& comm) {
  group::Share share{.feed = fed_.at(to).feed,
                     .step = now.step,
                     .rank = static_cast<std::uint32_t>(now.rank),
                     .ranks = static_cast<std::uint32_t>(now.view.members.size()),
                     .bytes = std::move(bytes),
                     .tensors = {}};
  if (now.admitted.contains(to)) share.tensors = states_from(share.rank, share.ranks, comm);
  peer.feed(to, std::move(share));
}

void Feeds::begin_step(group::PeerThread& peer, const Standing& now, KeptMemory& kept, const Communicator& comm) {
  drop_uninvited(now);
  for (const group::Name newcomer : now.invited) {
    if (!fed_.try_emplace(newcomer, Fed{{now.view.number, now.step}}).second) continue;
    send(peer, newcomer, now, kept.share(static_cast<std::size_t>(now.rank), now.view.members.size()), comm);
  }
}

/// A share is a hash of all results, by which the newcomer sees that members have written them alike, and a part.
void Feeds::end_step(group::PeerThread& peer, const Standing& now, Bytes results, const Communicator& comm) {
  drop_uninvited(now);
  if (!any()) return;
  const auto border = [&](int rank) {
    return results.size() * static_cast<std::size_t>(rank) / now.view.members.size();
  };
  group::Blob share = group::pack(checksum_of(results));
  const Bytes part = results.subspan(border(now.rank), border(now.rank + 1) - border(now.rank));
  share.insert(share.end(), part.begin(), part.end());
  for (auto& [newcomer, fed] : fed_) {
    fed.result_bytes += results.size();
    send(peer, newcomer, now, share, comm);
  }
}

bool Feeds::is_ready(Fed& fed, const group::Knock& knock, std::uint64_t step) const {
  if (!knock.step || *knock.step < fed.feed.step) {
    // The state is still on its way. The results behind it must not pile up without end.
    return fed.result_bytes > 2 * state_bytes && step >= fed.feed.step + kStepsToGain;
  }
  const std::uint64_t lag = step - std::min(step, *knock.step);
  if (lag < fed.least_lag) {
    fed.least_lag = lag;
    fed.gained_at = step;
  }
  return lag == 0 || step >= fed.gained_at + kStepsToGain;
}

group::Names Feeds::ready(const group::Peer& peer, std::uint64_t step, bool can_be_followed) {
  group::Names ready;
  bool any_behind = false;
  bool all_follow = true;
  for (const auto& [newcomer, visitor] : peer.visitors()) {
    if (!peer.lines().data().reach(newcomer)) continue;
    const auto fed = fed_.find(newcomer);
    const bool follows = can_be_followed && visitor.knock.can_follow && state_bytes > kSmallState;
    all_follow &= follows;
    if (!follows || (fed != fed_.end() && is_ready(fed->second, visitor.knock, step))) {
      ready.insert(newcomer);
    } else {
      any_behind |= fed != fed_.end();
    }
  }
  put_off_ = any_behind && all_follow && !ready.empty() ? put_off_ + 1 : 0;
  return put_off_ > 0 && put_off_ <= kMostPutOff ? group::Names() : ready;
}

group::Blob Feeds::results_in(std::span<const group::Share> shares) {
  group::Blob all;
  std::vector<std::uint64_t> hashes;
  for (const group::Share& share : shares) {
    ByteReader reader(share.bytes);
    hashes.push_back(reader.get<std::uint64_t>());
    const Bytes part = reader.take(reader.remaining());
    all.insert(all.end(), part.begin(), part.end());
  }
  if (std::ranges::count(hashes, checksum_of(all)) != std::ssize(hashes)) {
    fail(Status::corrupt, "the members write their results in different ways");
  }
  return all;
}

std::vector<CarriedTensor> Feeds::tensors_in(std::span<const group::Share> shares, const Communicator& comm) {
  std::vector<CarriedTensor> carried;
  for (const TensorSlot* const slot : comm.tensors().registered()) {
    const std::optional<std::vector<group::HandedTensor>>& handed = shares[carried.size() % shares.size()].tensors;
    const std::size_t place = carried.size() / shares.size();
    const std::string& name = slot->tensor->name();
    if (!handed || place >= handed->size()) fail(Status::corrupt, "no state of '", name, "' came");
    carried.push_back({(*handed)[place].codec, SavedState((*handed)[place].state, name)});
  }
  return carried;
}

}  // namespace gossamer
