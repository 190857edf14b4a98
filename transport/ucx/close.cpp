#include <sched.h>

#include <algorithm>
#include <exception>

#include "transport/ucx/endpoint.hpp"
#include "transport/ucx/own_settings.hpp"
#include "transport/ucx/tls.hpp"

namespace gossamer::ucx {
namespace {

constexpr double kCloseSeconds = 0.5;  // most time for messages, and again for connections

}  // namespace

void UcxEndpoint::cancel_receives() noexcept {
  for (Operation* operation = operations_.in_use(); operation != nullptr;) {
    Operation& current = *operation;
    operation = current.next;
    current.transfer = nullptr;
    if (current.request != nullptr) ucp_request_cancel(worker_, current.request);
  }
}

bool UcxEndpoint::has_operations(const Peer& peer) const noexcept {
  for (const Operation* operation = operations_.in_use(); operation != nullptr; operation = operation->next) {
    if (peers_[static_cast<std::size_t>(operation->peer)].get() == &peer) return true;
  }
  return false;
}

/// Whether the peer has not answered the request for an RDMA connection. Before UCX 1.22 an assertion ends the process
/// when such a connection is closed, or its worker destroyed.
bool UcxEndpoint::is_stuck(const Peer& peer) noexcept {
  return peer.set_up != nullptr && ucp_request_check_status(peer.set_up) == UCS_INPROGRESS && !is_at_least(1, 22);
}

bool UcxEndpoint::any_stuck() const noexcept {
  return std::ranges::any_of(peers_, [](const auto& peer) { return peer != nullptr && is_stuck(*peer); });
}

/// A worker with a connection that is stuck is left to the end of the process. Without progress it touches no buffer.
void UcxEndpoint::release() noexcept {
  link_check_.end();
  if (!any_stuck()) {
    for (const auto& peer : peers_) {
      if (peer != nullptr && peer->set_up != nullptr) ucp_request_free(peer->set_up);
    }
    if (worker_ != nullptr) ucp_worker_destroy(worker_);
    if (context_ != nullptr) ucp_cleanup(context_);
  }
  worker_ = nullptr;
  context_ = nullptr;
}

/// Closing a connection flushes it, which hands buffered bytes to a peer that still makes progress. Peers that do not
/// answer before the deadline lose theirs.
void UcxEndpoint::close_connections(const Deadline& deadline) noexcept {
  std::vector<void*> closing;
  closing.reserve(peers_.size());
  for (const auto& peer : peers_) {
    if (peer == nullptr || is_stuck(*peer)) continue;
    ucp_request_param_t params{};
    // Only force ends a rendezvous with a peer that has gone without a trace.
    if (peer->watched && (peer->failed || (purpose_ == Purpose::rdma && has_operations(*peer)))) {
      params.op_attr_mask = UCP_OP_ATTR_FIELD_FLAGS;
      params.flags = UCP_EP_CLOSE_FLAG_FORCE;
    }
    void* const request = ucp_ep_close_nbx(peer->ep, &params);
    if (UCS_PTR_IS_PTR(request)) closing.push_back(request);
  }
  for (void* const request : closing) {
    await(request, deadline);
    ucp_request_free(request);
  }
}

/// Receives, and throws away, messages without a posted receive. UCX would warn about messages that are left, and their
/// senders may be waiting.
void UcxEndpoint::discard_unexpected(const Deadline& deadline) noexcept {
  ucp_tag_recv_info_t info{};
  while (ucp_recv_desc* const message = ucp_tag_probe_nb(worker_, 0, 0, 1, &info)) {
    const ucp_request_param_t params{};
    void* const request = ucp_tag_msg_recv_nbx(worker_, nullptr, 0, message, &params);
    if (!UCS_PTR_IS_PTR(request)) continue;
    await(request, deadline);
    ucp_request_free(request);
  }
}

void UcxEndpoint::await(void* request, const Deadline& deadline) noexcept {
  while (ucp_request_check_status(request) == UCS_INPROGRESS && !deadline.expired()) {
    if (ucp_worker_progress(worker_) == 0) ::sched_yield();
  }
}

/// After cancel_receives(): ends the receives that copy from another rank's memory, in the middle of which UCX 1.13
/// cannot destroy the worker.
void UcxEndpoint::end_copies(const Deadline& deadline) noexcept {
  const auto any_receive = [this] {
    const Operation* operation = operations_.in_use();
    while (operation != nullptr && operation->is_send) operation = operation->next;
    return operation != nullptr;
  };
  while (any_receive() && !deadline.expired()) {
    if (ucp_worker_progress(worker_) == 0) ::sched_yield();
  }
}

/// Without a word to the peers. UCX 1.13 ends the process if the worker is destroyed during a rendezvous with a peer
/// that it watches.
void UcxEndpoint::drop_connections() noexcept {
  ucp_request_param_t params{};
  params.op_attr_mask = UCP_OP_ATTR_FIELD_FLAGS;
  params.flags = UCP_EP_CLOSE_FLAG_FORCE;
  for (const auto& peer : peers_) {
    if (peer == nullptr || !peer->watched || is_stuck(*peer)) continue;
    void* const request = ucp_ep_close_nbx(peer->ep, &params);
    if (UCS_PTR_IS_PTR(request)) ucp_request_free(request);
  }
}

/// Only progress and the network's hardware touch buffers: destroying the worker ends both.
void UcxEndpoint::halt() noexcept {
  const std::lock_guard lock(description_mutex_);
  try {
    last_routes_ = routes();
  } catch (const std::exception&) {  // out of memory
  }
  cancel_receives();
  if (includes_single_copy(tls_)) end_copies(Deadline::in(kCloseSeconds));
  drop_connections();
  release();
}

UcxEndpoint::~UcxEndpoint() {
  if (worker_ == nullptr) return;
  if (purpose_ == Purpose::probe) {
    halt();
    return;
  }
  const Deadline deadline = Deadline::in(kCloseSeconds);
  cancel_receives();
  do {
    discard_unexpected(deadline);
    // A send by rendezvous is done when the receiver takes the message, or discards it while closing its own endpoint.
    if (ucp_worker_progress(worker_) == 0) ::sched_yield();
  } while ((operations_.in_use() != nullptr || any_stuck()) && !deadline.expired());
  const Deadline last = Deadline::in(kCloseSeconds);
  close_connections(last);
  discard_unexpected(last);
  while (Operation* const operation = operations_.take_completed()) operations_.give_back(*operation);
  release();
}

}  // namespace gossamer::ucx
