#include "transport/mpi/packets.hpp"

#include <cstring>
#include <utility>

#include "base/error.hpp"

namespace gossamer::mpi {
namespace {

constexpr std::uint64_t kFarewellOffset = UINT64_MAX;
constexpr std::uint64_t kFailedTag = 1;  // of a farewell

}  // namespace

std::string error_text(const goss_messages& messages, int code) {
  std::array<char, 1024> text{};
  if (messages.error_string != nullptr) messages.error_string(code, text.data(), text.size());
  return text.front() == '\0' ? sentence("error ", code) : sentence(text.data(), " (error ", code, ")");
}

void Packets::connect(int peer) {
  const auto [place, is_new] = peers_.try_emplace(peer);
  place->second.rank = peer;
  if (is_new) listen(place->second);
}

void Packets::send(int peer, const Head& head, Bytes piece) {
  Peer& to = peers_.at(peer);
  Packet& packet = append(to.out, to);
  ByteWriter front(packet.front);
  front.put(head);
  if (piece.size() <= kShortBytes) {
    front.put_bytes(piece);
    return start_send(packet, head_tag_, front.written());
  }
  const MutableBytes copy = add_long_piece(packet, piece.size());
  start_send(packet, head_tag_, front.written());  // The head travels while the piece is copied.
  std::memcpy(copy.data(), piece.data(), piece.size());
  start_send(packet, piece_tag_, copy);
}

bool Packets::poll(PacketHandler* handler, bool block) {
  bool has_moved = false;
  receive_held_pieces(handler);
  while (Packet* const packet = take_completed(block && !has_moved)) {
    has_moved = true;
    Peer& peer = *packet->peer;
    if (packet == peer.listening) on_head(peer);
    if (std::exchange(packet->is_awaited, false)) --awaited_pieces_;
    hand_over(peer, handler);
    receive_held_pieces(handler);
  }
  return has_moved;
}

void Packets::say_farewell(std::optional<Bytes> cause) {
  if (std::exchange(has_said_farewell_, true)) return;
  const Bytes piece = cause.value_or(Bytes());
  const Head head{.tag = cause ? kFailedTag : 0, .offset = kFarewellOffset, .bytes = piece.size()};
  for (const auto& [rank, peer] : peers_) send(rank, head, piece);
}

void Packets::give_up() noexcept {
  for (std::size_t index = 0; index < owners_.size() && !is_broken_; ++index) {
    if (owners_[index] == owners_[index]->peer->listening) messages_.cancel(channel_, request_at(index));
  }
}

// ---- Packets --------------------------------------------------------------------------------------------------------

Packets::Packet& Packets::append(Queue& queue, Peer& peer) {
  if (spare_packets_.empty()) spare_packets_.emplace_back();
  queue.splice(queue.end(), spare_packets_, spare_packets_.begin());
  queue.back().peer = &peer;
  return queue.back();
}

MutableBytes Packets::add_long_piece(Packet& packet, std::size_t bytes) {
  if (!spare_pieces_.empty()) {
    packet.long_piece = std::move(spare_pieces_.back());
    spare_pieces_.pop_back();
  }
  if (packet.long_piece.size() < bytes) packet.long_piece = std::vector<std::byte>(bytes);
  return MutableBytes(packet.long_piece).first(bytes);
}

void Packets::recycle_first(Queue& queue) {
  std::vector<std::byte>& piece = queue.front().long_piece;
  if (!piece.empty()) spare_pieces_.push_back(std::exchange(piece, {}));
  spare_packets_.splice(spare_packets_.begin(), queue, queue.begin());
}

void Packets::listen(Peer& peer) {
  peer.listening = &append(peer.in, peer);
  start_receive(*peer.listening, head_tag_, peer.listening->front);
}

void Packets::on_head(Peer& peer) {
  Packet& packet = *std::exchange(peer.listening, nullptr);
  const Head head = packet.head();
  if (head.offset == kFarewellOffset) return;
  packet.is_held = head.bytes > kShortBytes;
  if (packet.is_held) held_.push_back(&packet);
  listen(peer);
}

/// MPI matches the messages of one tag in order, so each receive gets the piece of its own head. No piece overtakes an
/// earlier piece of its peer here, since awaited_pieces_ only grows meanwhile.
void Packets::receive_held_pieces(PacketHandler* handler) {
  for (Packet* const packet : held_) {
    packet->is_awaited = handler == nullptr || handler->awaits(packet->peer->rank);
    if (awaited_pieces_ > 0 && !packet->is_awaited) continue;
    start_receive(*packet, piece_tag_, add_long_piece(*packet, packet->head().bytes));
    packet->is_held = false;
    awaited_pieces_ += packet->is_awaited ? 1 : 0;
  }
  std::erase_if(held_, [](const Packet* packet) { return !packet->is_held; });
}

void Packets::hand_over(Peer& peer, PacketHandler* handler) {
  while (!peer.in.empty() && peer.in.front().requests == 0 && !peer.in.front().is_held) {
    const Packet& packet = peer.in.front();
    const Head head = packet.head();
    const Bytes piece = packet.long_piece.empty() ? Bytes(packet.front).subspan(sizeof head) : packet.long_piece;
    if (handler != nullptr && head.offset == kFarewellOffset) {
      handler->on_farewell(peer.rank, head.tag == kFailedTag ? std::optional(piece.first(head.bytes)) : std::nullopt);
    } else if (handler != nullptr) {
      handler->on_packet(peer.rank, head, piece.first(head.bytes));
    }
    recycle_first(peer.in);
  }
  while (!peer.out.empty() && peer.out.front().requests == 0) {
    recycle_first(peer.out);
    if (handler != nullptr) handler->on_sent(peer.rank);
  }
}

// ---- Requests -------------------------------------------------------------------------------------------------------

void Packets::start_send(Packet& packet, int tag, Bytes data) {
  check(messages_.isend(channel_, packet.peer->rank, tag, data.data(), data.size(), add_request(packet)), "MPI_Isend");
}

void Packets::start_receive(Packet& packet, int tag, MutableBytes buffer) {
  check(messages_.irecv(channel_, packet.peer->rank, tag, buffer.data(), buffer.size(), add_request(packet)),
        "MPI_Irecv");
}

void* Packets::add_request(Packet& packet) {
  requests_.resize((owners_.size() + 1) * messages_.request_bytes);
  owners_.push_back(&packet);
  ++packet.requests;
  return request_at(owners_.size() - 1);
}

Packets::Packet* Packets::take_completed(bool block) {
  if (owners_.empty()) return nullptr;
  int index = -1;
  check(messages_.any(channel_, static_cast<int>(owners_.size()), requests_.data(), block ? 1 : 0, &index),
        "MPI_Testany");
  if (index < 0) return nullptr;
  const auto place = static_cast<std::size_t>(index);
  Packet* const packet = std::exchange(owners_.at(place), owners_.back());
  std::memmove(request_at(place), request_at(owners_.size() - 1), messages_.request_bytes);
  owners_.pop_back();
  --packet->requests;
  return packet;
}

void Packets::check(int code, const char* function) {
  if (code == 0) return;
  is_broken_ = true;
  fail(Status::system, "transport mpi: ", function, " has failed: ", error_text(messages_, code));
}

}  // namespace gossamer::mpi
