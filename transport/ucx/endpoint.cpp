#include "transport/ucx/endpoint.hpp"

#include <fcntl.h>
#include <sched.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <exception>
#include <sstream>
#include <thread>
#include <utility>

#include "base/blob.hpp"
#include "base/fd.hpp"
#include "base/file_limit.hpp"
#include "transport/site.hpp"
#include "transport/ucx/c_defaults.hpp"
#include "transport/ucx/log.hpp"
#include "transport/ucx/tls.hpp"

namespace gossamer::ucx {
namespace {

/// Stands before UCX's bytes in an address, because UCX does not check them.
constexpr std::uint64_t kMagic = 0x7863756D'61736F67;  // "gosamucx"
constexpr double kCloseSeconds = 0.5;                  // Closing waits so long for messages, and again for connections.
constexpr auto kPauseForRoom = std::chrono::microseconds(20);  // A peer takes longer to empty its queue.

Status outcome_of(ucs_status_t status) noexcept {
  switch (status) {
    case UCS_OK:
      return Status::ok;
    case UCS_ERR_MESSAGE_TRUNCATED:
      return Status::corrupt;
    case UCS_ERR_CANCELED:
    case UCS_ERR_CONNECTION_RESET:
    case UCS_ERR_ENDPOINT_TIMEOUT:
    case UCS_ERR_NOT_CONNECTED:
    case UCS_ERR_UNREACHABLE:
    case UCS_ERR_REJECTED:
      return Status::peer;
    default:
      return Status::system;
  }
}

/// Throws `system` when this process can open only few more files: UCX would end the process while starting.
void expect_descriptors() {
  constexpr std::size_t kNeeded = 16;
  std::array<Fd, kNeeded> opened;
  for (std::size_t count = 0; count < kNeeded; ++count) {
    opened[count] = Fd(::open("/dev/null", O_RDONLY | O_CLOEXEC));
    if (opened[count].valid()) continue;
    fail(Status::system, "transport ucx needs ", kNeeded, " file descriptors to start, and this process can open ",
         count, ": ", std::strerror(errno), "; see ulimit -n");
  }
}

/// The end of an error message that says why UCX could not reserve its shared memory; "" when there is enough.
std::string memory_shortage() {
  const std::string lack = lack_of_shared_memory(1);
  return lack.empty() ? "" : sentence("; ", lack, ", or take transport=ucx:tls=self+tcp");
}

/// Buffers are never GPU memory, so that UCX need not look up the kind of memory for every message.
void fill(ucp_request_param_t& params, Operation& operation) noexcept {
  params.op_attr_mask = UCP_OP_ATTR_FIELD_CALLBACK | UCP_OP_ATTR_FIELD_USER_DATA | UCP_OP_ATTR_FIELD_MEMORY_TYPE;
  params.user_data = &operation;
  params.memory_type = UCS_MEMORY_TYPE_HOST;
}

/// Returns the devices of a UCX endpoint. UCX only prints them, in lines such as
/// "lane[0]:  1:sysv/memory.0 md[1] -> … am am_bw#0".
std::string lanes_of(ucp_ep_h ep) {
  char* text = nullptr;
  std::size_t size = 0;
  std::FILE* const stream = ::open_memstream(&text, &size);
  if (stream == nullptr) return "unknown";
  api().ucp_ep_print_info(ep, stream);
  std::fclose(stream);
  std::istringstream lines(std::string(text, size));
  std::free(text);
  std::string lanes;
  for (std::string line; std::getline(lines, line);) {
    const std::size_t lane = line.find("lane[");
    const std::size_t colon = lane == std::string::npos ? lane : line.find(':', line.find("]:") + 2);
    if (colon == std::string::npos) continue;
    const std::string device = line.substr(colon + 1, line.find(' ', colon) - colon - 1);
    if (lanes.find(device) != std::string::npos) continue;
    lanes += (lanes.empty() ? "" : " ") + device;
  }
  return lanes.empty() ? "not connected yet" : lanes;
}

}  // namespace

UcxEndpoint::UcxEndpoint(const EndpointContext& context, FunctionRef<Settings()> settings_of)
    : rank_(context.rank), peers_(static_cast<std::size_t>(context.size)), link_check_(context.rdma) {
  const CDefaults defaults;
  log_to_stderr();
  expect_descriptors();
  settings_ = settings_of();
  const Silence silence(settings_.purpose == Purpose::probe);
  ucp_params_t params{};
  params.field_mask = UCP_PARAM_FIELD_FEATURES | UCP_PARAM_FIELD_NAME;
  params.features = UCP_FEATURE_TAG | UCP_FEATURE_WAKEUP;
  params.name = "gossamer";
  const ucs_status_t status =
      api().ucp_init_version(UCP_API_MAJOR, UCP_API_MINOR, &params, settings_.config, &context_);
  api().ucp_config_release(std::exchange(settings_.config, nullptr));
  if (status != UCS_OK) {
    fail(Status::system, status_sentence(sentence("opening with UCX_TLS=", settings_.tls), status),
         "; ucx_info -d lists the transports of this machine");
  }
  try {
    reads_peers_memory_ = includes_single_copy(settings_.tls);
    if (settings_.registers_buffers) cache_guard_.emplace();
    open_worker();
  } catch (...) {
    release();
    throw;
  }
}

void UcxEndpoint::open_worker() {
  // UCX would get a signal.
  if (settings_.shared_memory && max_file_bytes() < kSharedMemoryBytes)
    fail(Status::system, "transport ucx cannot start", memory_shortage());
  ucp_worker_params_t params{};
  params.field_mask = UCP_WORKER_PARAM_FIELD_THREAD_MODE;
  params.thread_mode = UCS_THREAD_MODE_SERIALIZED;
  ucs_status_t status = api().ucp_worker_create(context_, &params, &worker_);
  if (status != UCS_OK) {
    fail(Status::system, status_sentence(sentence("creating a worker with UCX_TLS=", settings_.tls), status),
         settings_.shared_memory ? memory_shortage() : "");
  }
  status = api().ucp_worker_get_efd(worker_, &event_fd_);
  if (status != UCS_OK) fail(Status::system, status_sentence("asking for an event descriptor", status));
}

std::vector<std::byte> UcxEndpoint::address() const {
  ucp_address_t* address = nullptr;
  std::size_t length = 0;
  const ucs_status_t status = api().ucp_worker_get_address(worker_, &address, &length);
  if (status != UCS_OK) fail(Status::system, status_sentence("asking for the worker's address", status));
  Blob bytes = blob_with(kMagic, Bytes(reinterpret_cast<const std::byte*>(address), length));
  api().ucp_worker_release_address(worker_, address);
  return bytes;
}

void UcxEndpoint::connect(int peer, Bytes address, bool same_host) {
  const CDefaults defaults;
  std::uint64_t magic = 0;
  if (address.size() > sizeof magic) std::memcpy(&magic, address.data(), sizeof magic);
  if (magic != kMagic) {
    fail(Status::argument, "transport ucx: rank ", peer, " sent ", address.size(),
         " bytes that are no UCX address; all ranks must use the same transport");
  }
  auto connection = std::make_unique<Peer>();
  connection->owner = this;
  connection->same_host = same_host;
  // UCX cannot watch a peer over shared memory. Over a network it has to: without the watch a lost connection ends the
  // process.
  connection->watched = settings_.purpose != Purpose::probe && (!same_host || !settings_.shared_memory);
  const Silence silence(settings_.purpose == Purpose::probe);
  ucp_ep_params_t params{};
  params.field_mask =
      UCP_EP_PARAM_FIELD_REMOTE_ADDRESS | UCP_EP_PARAM_FIELD_ERR_HANDLING_MODE | UCP_EP_PARAM_FIELD_ERR_HANDLER;
  params.address = reinterpret_cast<const ucp_address_t*>(address.data() + sizeof magic);
  params.err_mode = connection->watched ? UCP_ERR_HANDLING_MODE_PEER : UCP_ERR_HANDLING_MODE_NONE;
  params.err_handler.cb = &UcxEndpoint::peer_failed;
  params.err_handler.arg = connection.get();
  const ucs_status_t status = api().ucp_ep_create(worker_, &params, &connection->ep);
  if (status != UCS_OK) refuse_route(peer, same_host, status);
  if (settings_.purpose == Purpose::rdma) {
    const ucp_request_param_t plain{};
    void* const request = api().ucp_ep_flush_nbx(connection->ep, &plain);
    if (UCS_PTR_IS_PTR(request)) connection->set_up = request;
  }
  peers_.at(static_cast<std::size_t>(peer)) = std::move(connection);
}

void UcxEndpoint::refuse_route(int peer, bool same_host, ucs_status_t status) const {
  const std::string over = same_host || settings_.devices.empty() ? "" : " over " + settings_.devices;
  std::string advice = "; interface=<device> chooses the network";
  if (settings_.purpose != Purpose::memory_and_tcp) {
    advice = "; transport=tcp does without RDMA";
  } else if (same_host) {
    advice = settings_.shared_memory ? memory_shortage() : "";
    if (advice.empty()) advice = "; ranks that share no memory, as in containers, need transport=ucx:tls=self+tcp";
  }
  fail(Status::system,
       status_sentence(sentence("no route to rank ", peer, " with UCX_TLS=", settings_.tls, over), status), advice);
}

// ---- Messages ------------------------------------------------------------------------------------------------------

UcxEndpoint::Peer& UcxEndpoint::peer_at(int peer) {
  const auto index = static_cast<std::size_t>(peer);
  if (index >= peers_.size() || peers_[index] == nullptr) {
    fail(Status::internal, "transport ucx: rank ", rank_, " is not connected to rank ", peer);
  }
  return *peers_[index];
}

Operation& UcxEndpoint::begin(int peer, bool is_send, Transfer& transfer) {
  Operation& operation = operations_.take();
  operation.transfer = &transfer;
  operation.endpoint = this;
  operation.request = nullptr;
  operation.target = nullptr;
  operation.peer = peer;
  operation.is_send = is_send;
  make_pending(transfer, peer, &operation);
  return operation;
}

void UcxEndpoint::finish_at_once(Operation& operation, Status status, std::size_t bytes) noexcept {
  if (operation.target != nullptr) std::memcpy(operation.target, operation.copy.get(), bytes);
  settle(*operation.transfer, status, bytes);
  operations_.release(operation);
}

void UcxEndpoint::send(int peer, std::uint64_t tag, Bytes data, Transfer& transfer) {
  Peer& to = peer_at(peer);
  Operation& operation = begin(peer, true, transfer);
  if (to.failed) return finish_at_once(operation, Status::peer, 0);
  ucp_request_param_t params{};
  fill(params, operation);
  params.cb.send = &UcxEndpoint::send_done;
  operation.bytes = data.size();
  if (transfer.lent) {
    std::byte* const copy = own_memory(operation, data.size());
    std::ranges::copy(data, copy);
    data = {copy, data.size()};
  }
  if (cache_guard_) cache_guard_->before_transfer(data);
  void* const request = api().ucp_tag_send_nbx(to.ep, data.data(), data.size(), tag, &params);
  if (UCS_PTR_IS_PTR(request)) {
    operation.request = request;
  } else {
    finish_at_once(operation, outcome_of(UCS_PTR_STATUS(request)), data.size());
  }
}

void UcxEndpoint::receive(int peer, std::uint64_t tag, MutableBytes buffer, Transfer& transfer) {
  Peer& from = peer_at(peer);
  Operation& operation = begin(peer, false, transfer);
  // When a receive completes at once, UCX 1.13 does not tell the message's length. Probing for the message beforehand
  // does.
  ucp_tag_recv_info_t info{};
  api().ucp_tag_probe_nb(worker_, tag, ~ucp_tag_t{0}, 0, &info);
  if (transfer.lent) {
    operation.target = buffer.data();
    buffer = {own_memory(operation, buffer.size()), buffer.size()};
  }
  ucp_request_param_t params{};
  fill(params, operation);
  params.cb.recv = &UcxEndpoint::receive_done;
  if (cache_guard_) cache_guard_->before_transfer(buffer);
  void* const request = api().ucp_tag_recv_nbx(worker_, buffer.data(), buffer.size(), tag, ~ucp_tag_t{0}, &params);
  if (!UCS_PTR_IS_PTR(request)) {
    const Status status = outcome_of(UCS_PTR_STATUS(request));
    return finish_at_once(operation, status, status == Status::ok ? info.length : 0);
  }
  operation.request = request;
  // A message that the peer sent before it failed may still match. If there is none, progress() fails this receive.
  if (from.failed) from.failure_unreported = any_failure_unreported_ = true;
}

void UcxEndpoint::send_done(void* request, ucs_status_t status, void* user_data) noexcept {
  Operation& operation = *static_cast<Operation*>(user_data);
  operation.status = outcome_of(status);
  operation.request = nullptr;
  api().ucp_request_free(request);
  operation.endpoint->operations_.complete(operation);
}

void UcxEndpoint::receive_done(void* request, ucs_status_t status, const ucp_tag_recv_info_t* info,
                               void* user_data) noexcept {
  static_cast<Operation*>(user_data)->bytes = outcome_of(status) == Status::ok ? info->length : 0;
  send_done(request, status, user_data);  // The rest is the same for a receive.
}

void UcxEndpoint::peer_failed(void* argument, ucp_ep_h /*ep*/, ucs_status_t /*status*/) noexcept {
  Peer& peer = *static_cast<Peer*>(argument);
  peer.failed = peer.failure_unreported = true;
  peer.owner->any_failure_unreported_ = peer.owner->is_check_due_ = true;
}

std::optional<int> UcxEndpoint::take_lost_peer() noexcept {
  for (std::size_t rank = 0; any_loss_ && rank < peers_.size(); ++rank) {
    Peer* const peer = peers_[rank].get();
    if (peer != nullptr && peer->failed && !std::exchange(peer->loss_taken, true)) return static_cast<int>(rank);
  }
  any_loss_ = false;
  return std::nullopt;
}

void UcxEndpoint::check_link() noexcept {
  any_loss_ = true;
  link_check_.begin([this](int witness) {
    const Peer* const peer = peers_[static_cast<std::size_t>(witness)].get();
    return peer == nullptr || peer->failed ? nullptr : peer->ep;
  });
}

void UcxEndpoint::fail_pending() noexcept {
  any_failure_unreported_ = false;
  if (std::exchange(is_check_due_, false) && settings_.purpose == Purpose::rdma) check_link();
  for (Operation* operation = operations_.in_use(); operation != nullptr;) {
    Operation& current = *operation;
    operation = current.next;
    const Peer& peer = *peers_[static_cast<std::size_t>(current.peer)];
    if (!peer.failure_unreported) continue;
    Transfer* const transfer = std::exchange(current.transfer, nullptr);
    // UCX completes sends to a failed peer by itself, but not receives, as it does not know whose message they wait
    // for.
    if (!current.is_send) api().ucp_request_cancel(worker_, current.request);
    if (transfer != nullptr) settle_and_notify(*transfer, Status::peer, 0);
  }
  for (const auto& peer : peers_) {
    if (peer != nullptr) peer->failure_unreported = false;
  }
}

bool UcxEndpoint::deliver_completed() noexcept {
  if (!operations_.any_completed()) return false;
  if (cache_guard_) cache_guard_->after_transfers();
  while (Operation* const operation = operations_.take_completed()) {
    if (operation->transfer != nullptr) {
      if (operation->target != nullptr) std::memcpy(operation->target, operation->copy.get(), operation->bytes);
      settle_and_notify(*operation->transfer, operation->status, operation->bytes);
    }
    operations_.give_back(*operation);
  }
  return true;
}

bool UcxEndpoint::progress() {
  const bool moved = api().ucp_worker_progress(worker_) != 0;
  // Completed operations come first: a message that has arrived counts, even if its sender failed right after.
  const bool delivered = deliver_completed();
  if (moved || delivered) was_busy_ = false;
  if (!any_failure_unreported_) return moved || delivered;
  fail_pending();
  return true;
}

void UcxEndpoint::abandon(Transfer& transfer) noexcept {
  if (transfer.state != Transfer::State::pending) return;
  Operation& operation = *static_cast<Operation*>(transfer.handle);
  operation.transfer = nullptr;
  transfer.handle = nullptr;
  // Cancelling may call receive_done() at once. A receive that is matched already goes on writing into the buffer.
  if (worker_ != nullptr && !operation.is_send && operation.request != nullptr)
    api().ucp_request_cancel(worker_, operation.request);
}

bool UcxEndpoint::arm() {
  if (operations_.any_completed() || any_failure_unreported_) return false;
  const ucs_status_t status = api().ucp_worker_arm(worker_);
  // UCX has no event for room in a peer's queue in shared memory, and stays busy while a send waits for that room. A
  // sender that spun meanwhile would keep a peer on the same core from making it.
  const bool is_busy = status == UCS_ERR_BUSY;
  if (std::exchange(was_busy_, is_busy) && is_busy) std::this_thread::sleep_for(kPauseForRoom);
  if (is_busy) return false;
  if (status != UCS_OK) fail(Status::system, status_sentence("arming the event descriptor", status));
  // Verbs promise an event only for completions after the arming, and UCX does not look for earlier completions.
  if (settings_.purpose == Purpose::memory_and_tcp) return true;
  return api().ucp_worker_progress(worker_) == 0 && !operations_.any_completed() && !any_failure_unreported_;
}

// ---- The description -----------------------------------------------------------------------------------------------

std::string UcxEndpoint::describe() const {
  const std::lock_guard lock(description_mutex_);
  const bool is_blind = cache_guard_ && cache_guard_->is_cache_blind();
  return sentence("transport ucx: UCX ", api().ucp_get_version_string(), ", TLS ", settings_.tls,
                  settings_.devices.empty() ? "" : ", devices " + settings_.devices,
                  "\n  settings: ", settings_.suggestions, '\n',
                  is_blind ? "  no cache of registrations, since UCX is not told of munmap\n" : "",
                  worker_ == nullptr ? last_routes_ : routes());
}

/// Says in a line for each peer how this rank reaches it.
std::string UcxEndpoint::routes() const {
  std::string text;
  for (std::size_t rank = 0; rank < peers_.size(); ++rank) {
    if (peers_[rank] == nullptr) continue;
    const Peer& peer = *peers_[rank];
    text += sentence("  rank ", rank, ": ", peer.failed ? "failed" : lanes_of(peer.ep),
                     peer.same_host ? ", same host" : ", other host", '\n');
  }
  return text;
}

// ---- The end -------------------------------------------------------------------------------------------------------

void UcxEndpoint::cancel_receives() noexcept {
  for (Operation* operation = operations_.in_use(); operation != nullptr;) {
    Operation& current = *operation;
    operation = current.next;
    current.transfer = nullptr;
    if (current.request != nullptr) api().ucp_request_cancel(worker_, current.request);
  }
}

bool UcxEndpoint::has_operations(const Peer& peer) const noexcept {
  for (const Operation* operation = operations_.in_use(); operation != nullptr; operation = operation->next) {
    if (peers_[static_cast<std::size_t>(operation->peer)].get() == &peer) return true;
  }
  return false;
}

/// A peer is stuck if it has not answered the request for an RDMA connection. Before UCX 1.22 an assertion ends the
/// process when such a connection is closed, or its worker destroyed.
bool UcxEndpoint::is_stuck(const Peer& peer) noexcept {
  return peer.set_up != nullptr && api().ucp_request_check_status(peer.set_up) == UCS_INPROGRESS && !is_at_least(1, 22);
}

bool UcxEndpoint::any_stuck() const noexcept {
  return std::ranges::any_of(peers_, [](const auto& peer) { return peer != nullptr && is_stuck(*peer); });
}

/// A worker with a connection that is stuck is left to the end of the process. Without progress it touches no buffer.
void UcxEndpoint::release() noexcept {
  link_check_.end();
  if (!any_stuck()) {
    for (const auto& peer : peers_) {
      if (peer != nullptr && peer->set_up != nullptr) api().ucp_request_free(peer->set_up);
    }
    if (worker_ != nullptr) api().ucp_worker_destroy(worker_);
    if (context_ != nullptr) api().ucp_cleanup(context_);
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
    if (peer->watched && (peer->failed || (settings_.purpose == Purpose::rdma && has_operations(*peer)))) {
      params.op_attr_mask = UCP_OP_ATTR_FIELD_FLAGS;
      params.flags = UCP_EP_CLOSE_FLAG_FORCE;
    }
    closing.push_back(api().ucp_ep_close_nbx(peer->ep, &params));
  }
  for (void* const request : closing) await_and_free(request, deadline);
}

/// Receives, and throws away, messages without a posted receive. UCX would warn about messages that are left, and their
/// senders may be waiting.
void UcxEndpoint::discard_unexpected(const Deadline& deadline) noexcept {
  ucp_tag_recv_info_t info{};
  while (ucp_recv_desc* const message = api().ucp_tag_probe_nb(worker_, 0, 0, 1, &info)) {
    const ucp_request_param_t params{};
    await_and_free(api().ucp_tag_msg_recv_nbx(worker_, nullptr, 0, message, &params), deadline);
  }
}

void UcxEndpoint::await_and_free(void* request, const Deadline& deadline) noexcept {
  if (!UCS_PTR_IS_PTR(request)) return;
  while (api().ucp_request_check_status(request) == UCS_INPROGRESS && !deadline.expired()) {
    if (api().ucp_worker_progress(worker_) == 0) ::sched_yield();
  }
  api().ucp_request_free(request);
}

/// Ends the receives that copy from another rank's memory, in the middle of which UCX 1.13 cannot destroy the worker.
/// cancel_receives() comes first.
void UcxEndpoint::end_copies(const Deadline& deadline) noexcept {
  const auto any_receive = [this] {
    const Operation* operation = operations_.in_use();
    while (operation != nullptr && operation->is_send) operation = operation->next;
    return operation != nullptr;
  };
  while (any_receive() && !deadline.expired()) {
    if (api().ucp_worker_progress(worker_) == 0) ::sched_yield();
  }
}

/// Closes the connections without a word to the peers. UCX 1.13 ends the process if the worker is destroyed during a
/// rendezvous with a peer that it watches.
///
/// UCX closes in callbacks of the worker. From 1.17 on, a worker that is destroyed before they have run frees their
/// requests twice.
void UcxEndpoint::drop_connections(const Deadline& deadline) noexcept {
  ucp_request_param_t params{};
  params.op_attr_mask = UCP_OP_ATTR_FIELD_FLAGS;
  params.flags = UCP_EP_CLOSE_FLAG_FORCE;
  std::vector<void*> closing;
  closing.reserve(peers_.size());
  for (const auto& peer : peers_) {
    if (peer == nullptr || !peer->watched || is_stuck(*peer)) continue;
    closing.push_back(api().ucp_ep_close_nbx(peer->ep, &params));
  }
  for (void* const request : closing) await_and_free(request, deadline);
  while (!closing.empty() && api().ucp_worker_progress(worker_) != 0 && !deadline.expired()) {
  }
}

/// Only progress and the network's hardware touch buffers: destroying the worker ends both.
void UcxEndpoint::halt() noexcept {
  const std::lock_guard lock(description_mutex_);
  try {
    last_routes_ = routes();
  } catch (const std::exception&) {  // Memory has run out.
  }
  cancel_receives();
  if (includes_single_copy(settings_.tls)) end_copies(Deadline::in(kCloseSeconds));
  drop_connections(Deadline::in(kCloseSeconds));
  release();
}

UcxEndpoint::~UcxEndpoint() {
  if (worker_ == nullptr) return;
  if (settings_.purpose == Purpose::probe) {
    halt();
    return;
  }
  const Deadline deadline = Deadline::in(kCloseSeconds);
  cancel_receives();
  do {
    discard_unexpected(deadline);
    // A send by rendezvous is done when the receiver takes the message, or discards it while closing its own endpoint.
    if (api().ucp_worker_progress(worker_) == 0) ::sched_yield();
  } while ((operations_.in_use() != nullptr || any_stuck()) && !deadline.expired());
  const Deadline last = Deadline::in(kCloseSeconds);
  close_connections(last);
  discard_unexpected(last);
  while (Operation* const operation = operations_.take_completed()) operations_.give_back(*operation);
  release();
}

}  // namespace gossamer::ucx
