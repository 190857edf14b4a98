#include "lib/pool/stream_hop.hpp"

#include "lib/engine/tag.hpp"

namespace gossamer {
namespace {

// Deals in lock-step have the call number 0. Two ranks are peers in only one hop, so tags need not tell the hop.
enum class StreamKind : std::uint64_t { rows = 1, models = 3 };

StopAndWait::Tags stream_tags(const StreamShared& shared, StreamKind kind, int sender, int receiver) {
  const auto call = static_cast<std::uint64_t>(kind);
  return {Tag::of_call(shared.tag_id, call).from_rank(Phase::push, sender),
          Tag::of_call(shared.tag_id, call + 1).from_rank(Phase::push, receiver)};
}

MessageBuffer buffer_for_rows(const StreamShared& shared) {
  return {shared.engine.memory(), shared.message_rows * shared.row_bytes};
}

}  // namespace

StreamHop::Downstream::Downstream(StreamShared& shared, int peer, std::size_t index)
    : destination(index),
      sent(buffer_for_rows(shared)),
      rows(shared.engine, peer, stream_tags(shared, StreamKind::rows, shared.engine.rank(), peer), shared.traffic),
      models(shared.engine, peer, stream_tags(shared, StreamKind::models, peer, shared.engine.rank()), shared.traffic) {
}

StreamHop::Upstream::Upstream(StreamShared& shared, int peer)
    : wants_models(shared.model_tree.children.contains(peer)),
      received(buffer_for_rows(shared)),
      rows(shared.engine, peer, stream_tags(shared, StreamKind::rows, peer, shared.engine.rank()), shared.traffic),
      models(shared.engine, peer, stream_tags(shared, StreamKind::models, shared.engine.rank(), peer), shared.traffic) {
}

StreamHop::StreamHop(StreamShared& shared, DealHop route, CounterRandom random)
    : shared_(shared), route_(std::move(route)), random_(random), batches_(route_.destinations.size()) {
  for (std::size_t index = 0; index < route_.destinations.size(); ++index) {
    const DealHop::Destination& peer = route_.destinations[index];
    if (route_.gets_rows(index)) batches_[index].buffer = buffer_for_rows(shared);
    if (index > 0 && route_.gets_rows(index)) {
      Downstream& link = downstream_.emplace_back(shared, peer.rank, index);
      link.models.open(model_buffer(link));
      ends_.insert(ends_.end(), {&link.rows, &link.models});
    }
    if (index > 0 && peer.sends_rows) {
      Upstream& link = upstream_.emplace_back(shared, peer.rank);
      link.rows.open(link.received.bytes());
      ends_.insert(ends_.end(), {&link.rows, &link.models});
    }
  }
}

bool StreamHop::poll() noexcept {
  bool has_moved = false;
  for (StopAndWait* const end : ends_) has_moved |= end->poll();
  return has_moved;
}

// ---- Rows -----------------------------------------------------------------------------------------------------------

bool StreamHop::sort_rows(RowQueue& queue) {
  const std::uint64_t before = sorted_;
  const std::size_t row_bytes = shared_.row_bytes;
  for (bool has_room = true; has_room && !queue.empty();) {
    const Bytes rows = queue.front();
    std::size_t count = 0;
    for (; count * row_bytes < rows.size(); ++count, ++sorted_) {
      Batch& batch = batches_[route_.destination_of(random_.below(route_.capacity(), sorted_))];
      has_room = batch.bytes < batch.buffer.bytes().size();
      if (!has_room) break;
      std::memcpy(&batch.buffer.bytes()[batch.bytes], &rows[count * row_bytes], row_bytes);
      batch.bytes += row_bytes;
    }
    queue.pop(count);
  }
  return sorted_ != before;
}

bool StreamHop::send_rows(RowQueue& queue, bool is_last) {
  bool has_moved = sort_rows(queue);
  has_moved |= is_last && queue.empty() && !std::exchange(has_sorted_all_, true);
  for (Downstream& link : downstream_) {
    Batch& batch = batches_[link.destination];
    if (!link.rows.is_ready() || (batch.bytes == 0 && !has_sorted_all_)) continue;
    std::swap(link.sent, batch.buffer);
    link.rows.send(link.sent.bytes().first(std::exchange(batch.bytes, 0)));
    has_moved = true;
  }
  return has_moved;
}

bool StreamHop::receive_from(Upstream& link, RowQueue& queue, bool has_room) const {
  const std::optional<std::size_t> bytes = link.rows.arrived();
  if (!bytes || (*bytes > 0 && !has_room)) return false;
  if (*bytes % shared_.row_bytes != 0) {
    fail(Status::corrupt, "rows of ", shared_.row_bytes, " bytes arrived as ", *bytes, " bytes");
  }
  queue.push(link.received.bytes().first(*bytes));
  link.rows.acknowledge(link.received.bytes());
  return true;
}

bool StreamHop::receive_rows(RowQueue& queue, std::size_t bound) {
  bool has_moved = false;
  const std::size_t senders = upstream_.size() + 1;
  for (std::size_t turn = 0, first = next_sender_; turn < senders; ++turn) {
    const std::size_t sender = (first + turn) % senders;
    const bool has_room = queue.size() < bound;
    if (sender < upstream_.size()) {
      if (!receive_from(upstream_[sender], queue, has_room)) continue;
    } else {
      Batch& staying = batches_.front();
      if (staying.bytes == 0 || !has_room) continue;
      queue.push(staying.buffer.bytes().first(staying.bytes));
      staying.bytes = 0;
    }
    if (has_room) next_sender_ = sender + 1;
    has_moved = true;
  }
  return has_moved;
}

bool StreamHop::has_received_all() const noexcept {
  const auto has_ended = [](const Upstream& link) { return link.rows.has_ended(); };
  return has_sorted_all_ && batches_.front().bytes == 0 && std::ranges::all_of(upstream_, has_ended);
}

// ---- Models, and the trainers' end ----------------------------------------------------------------------------------

MutableBytes StreamHop::model_buffer(Downstream& link) {
  if (link.models.peer() != shared_.model_tree.parent) return {};
  link.next_model = std::make_shared<MessageBuffer>(shared_.engine.memory(), shared_.model_message_bytes);
  return link.next_model->bytes();
}

bool StreamHop::receive_model(Downstream& link) {
  const std::optional<std::size_t> bytes = link.models.arrived();
  if (!bytes) return false;
  if (*bytes > 0 && *bytes != shared_.model_message_bytes) {
    fail(Status::corrupt, "a model's message of ", shared_.model_message_bytes, " bytes arrived as ", *bytes, " bytes");
  }
  if (*bytes > 0) shared_.newest_model = link.next_model;
  link.models.acknowledge(*bytes > 0 ? model_buffer(link) : MutableBytes());
  return true;
}

/// A model that is published while the last is under way replaces all that wait. The newest model goes before the end.
bool StreamHop::pass_upstream(bool is_stopped) {
  bool has_moved = false;
  for (Downstream& link : downstream_) has_moved |= receive_model(link);
  for (Upstream& link : upstream_) {
    if (!link.models.is_ready()) continue;
    const bool is_due = link.wants_models && link.sent_model != shared_.newest_model && !link.rows.has_ended();
    if (!is_due && !is_stopped && !link.rows.has_ended()) continue;
    if (is_due) link.sent_model = shared_.newest_model;
    link.models.send(is_due ? link.sent_model->bytes() : MutableBytes());
    has_moved = true;
  }
  return has_moved;
}

bool StreamHop::have_trainers_finished(bool is_stopped) const noexcept {
  const auto has_ended = [](const Downstream& link) { return link.models.has_ended(); };
  return (is_stopped || !route_.gets_rows(0)) && std::ranges::all_of(downstream_, has_ended);
}

// ---- Who is awaited -------------------------------------------------------------------------------------------------

std::optional<int> StreamHop::slow_peer() const noexcept {
  const auto is_slow = [](const Downstream& link) { return !link.rows.is_ready() && !link.rows.is_closed(); };
  const auto link = std::ranges::find_if(downstream_, is_slow);
  return link == downstream_.end() ? std::nullopt : std::optional(link->rows.peer());
}

std::optional<int> StreamHop::open_peer() const noexcept {
  const auto link = std::ranges::find_if(upstream_, [](const Upstream& each) { return !each.rows.has_ended(); });
  if (link != upstream_.end()) return link->rows.peer();
  const auto end = std::ranges::find_if_not(ends_, &StopAndWait::is_closed);
  return end == ends_.end() ? std::nullopt : std::optional((*end)->peer());
}

Flight* StreamHop::failed_flight() noexcept {
  const auto end = std::ranges::find_if(ends_, [](StopAndWait* each) { return each->failed_flight() != nullptr; });
  return end == ends_.end() ? nullptr : (*end)->failed_flight();
}

}  // namespace gossamer
