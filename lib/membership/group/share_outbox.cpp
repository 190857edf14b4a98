#include "lib/membership/group/share_outbox.hpp"

namespace gossamer::group {
namespace {

/// A relay passes on whole parcels only, so long parcels come late. But each parcel is work for the port's thread.
std::size_t parcel_bytes(std::size_t share_bytes) noexcept {
  return std::clamp<std::size_t>(share_bytes / 256, 16'000, 1'000'000);
}

bool confirms(const JoinRequest& request, const PackedShare::Part& part) noexcept {
  return part.rank < request.parcels.size() && part.number < request.parcels[part.rank];
}

}  // namespace

PackedShare::PackedShare(std::uint64_t group, const Audience& audience, Share share)
    : transfer(share.transfer), step(share.step), is_awaited(share.forecast.number > 0), newcomers(audience.newcomers) {
  constexpr std::size_t kFewBytes = 1'000;  // For so few bytes a detour costs more than a copy for each newcomer.
  if (!audience.parcels) {
    parts.push_back(std::make_shared<Part>(Part{pack(Envelope{group, std::move(share)})}));
    return;
  }
  const Blob all = pack(share);
  share.bytes = Blob();
  const std::size_t each = parcel_bytes(all.size());
  std::uint64_t number = audience.parcels->fetch_add((all.size() + each - 1) / each);
  for (ByteReader reader(all); reader.remaining() > 0; ++number) {
    const Bytes bytes = reader.take(std::min(each, reader.remaining()));
    const auto turn = static_cast<std::ptrdiff_t>((number + share.rank) % newcomers.size());
    const Name relay = bytes.size() > kFewBytes && !is_awaited ? newcomers.begin()[turn] : 0;
    Parcel parcel{transfer, share.rank, number, reader.remaining(), relay, newcomers, {bytes.begin(), bytes.end()}};
    parts.push_back(std::make_shared<Part>(Part{pack(Envelope{group, std::move(parcel)}), share.rank, number, relay}));
  }
}

void ShareOutbox::begin(Name newcomer, TransferId transfer, const JoinRequest& request) {
  forget(newcomer);
  receivers_.emplace(newcomer, Receiver{transfer, request});
}

void ShareOutbox::add(const PackedShare& share) {
  for (auto& [newcomer, receiver] : receivers_) {
    if (receiver.transfer != share.transfer || !share.newcomers.contains(newcomer)) continue;
    receiver.is_late |= share.is_awaited && receiver.request.step < share.step - 1;
    bypass_relays(newcomer, receiver);
    for (const auto& part : share.parts) {
      receiver.unsent.push_back({share.step, part, can_relay(part->relay, receiver)});
    }
    send_due(newcomer, receiver);
  }
}

void ShareOutbox::hear(Name newcomer, const JoinRequest& request) {
  const auto found = receivers_.find(newcomer);
  if (found == receivers_.end()) return;
  Receiver& receiver = found->second;
  receiver.request = request;
  for (auto& [relay, items] : receiver.relayed) {
    while (!items.empty() && request.transfer == receiver.transfer && confirms(request, *items.front().part))
      items.pop_front();
  }
  bypass_relays(newcomer, receiver);
  send_due(newcomer, receiver);
}

void ShareOutbox::forget(Name newcomer) {
  if (receivers_.erase(newcomer) == 0) return;
  std::erase_if(outgoing_, [&](const Outgoing& each) { return each.to == newcomer; });
  for (auto& [other, receiver] : receivers_) bypass_relays(other, receiver);
}

bool ShareOutbox::can_relay(Name relay, const Receiver& receiver) const {
  const auto found = receivers_.find(relay);
  return !receiver.is_late && found != receivers_.end() && found->second.transfer == receiver.transfer &&
         receiver.request.relays.contains(relay);
}

void ShareOutbox::bypass_relays(Name newcomer, Receiver& receiver) {
  for (auto& [relay, items] : receiver.relayed) {
    if (can_relay(relay, receiver)) continue;
    for (; !items.empty(); items.pop_front()) send(newcomer, items.front());
  }
}

/// A parcel goes to its relay as soon as any newcomer needs it. So no newcomer waits for the program of another.
void ShareOutbox::send_due(Name newcomer, Receiver& receiver) {
  const bool has_state = receiver.transfer.step <= receiver.request.step;
  for (; !receiver.unsent.empty(); receiver.unsent.pop_front()) {
    const Item& item = receiver.unsent.front();
    if (item.step != receiver.transfer.step && !has_state) return;
    const Name relay = item.part->relay;
    const bool is_relayed = item.may_be_relayed && can_relay(relay, receiver);
    if (is_relayed) receiver.relayed[relay].push_back(item);
    send(is_relayed ? relay : newcomer, item);
  }
}

void ShareOutbox::send(Name to, const Item& item) {
  if (to == item.part->relay && std::exchange(item.part->is_with_relay, true)) return;
  outgoing_.push_back({to, {item.part, &item.part->envelope}});
}

}  // namespace gossamer::group
