#include "lib/communicator/communicator.hpp"

#include <algorithm>
#include <cmath>

#include "lib/config/launcher.hpp"
#include "lib/gossip/survivors.hpp"

namespace gossamer {
namespace {

std::string list_of(const std::vector<int>& ranks) {
  std::string text;
  for (const int rank : ranks) text += sentence(" ", rank);
  return text;
}

void expect_not_busy(const TensorSlot& slot) {
  if (slot.busy || slot.on_streams > 0)
    fail(Status::argument, "a call on '", slot.tensor->name(), "' is under way; wait for it first");
}

}  // namespace

Communicator::~Communicator() {
  stream_calls_.stop();
  for (const auto& slot : tensors_) end_gossip(*slot);
  if (engine_ && lifelines_) {
    lifelines_->farewell();
    // Neighbours may still need messages of this rank: it stays until they have said farewell, too.
    const double seconds = std::min(config_.timeout_seconds, 5.0);
    if (!engine_->fatal_failure()) engine_->linger(seconds, [this] { return lifelines_->all_said_farewell(); });
  }
  if (nccl_ && engine_ && engine_->fatal_failure()) nccl_->abort();  // a rank that has failed would be waited for
  engine_.reset();
  endpoint_.reset();
}

bool Communicator::on_this_host(int rank) const noexcept {
  return places_[static_cast<std::size_t>(rank)].host == places_[static_cast<std::size_t>(rank_)].host;
}

std::string Communicator::describe() const {
  std::string text = sentence("gossamer ", goss_version(), ", rank ", rank_, " of ", size_, "\n",
                              "config: ", config_.common(), " timeout=", config_.timeout_seconds,
                              " progress=", config_.progress_thread ? "thread" : "polling", "\n");
  text += "topology: " + topology_->spec();
  for (const Dimension& dimension : topology_->dimensions()) text += " " + dimension.describe();
  text += sentence(", spectral gap ", topology_->spectral_gap());
  if (!links_text_.empty()) text += "\nlinks: " + links_text_;
  if (codec_costs_) text += "\ncodecs: " + codec_costs_->work_text();
  if (!topology_->reason().empty()) text += "\nchosen: " + topology_->reason();
  if (host_) text += "\nall-reduces: " + host_->group().describe();
  if (const std::string shortcuts = shortcuts_.describe(); !shortcuts.empty()) text += "\nshortcuts: " + shortcuts;
  if (host_mixing_) {
    text += sentence("\ngossip: the ", host_->group().ranks.size, " ranks of a host take their mean, then ",
                     host_->group().hosts, " hosts mix, spectral gap ", host_mixing_->spectral_gap());
  }
  text += "\nneighbours:";
  for (const int neighbour : neighbours()) {
    text += sentence(" ", neighbour, on_this_host(neighbour) ? " (same host)" : " (other host)");
  }
  text += "\n" + endpoint_->describe() + "\n";
  for (const Failure& failure : engine_->failures()) text += "failed: " + failure.sentence + "\n";
  if (const std::vector<int> ranks = ranks_cut_off(); !ranks.empty()) {
    text += sentence("cut off by deaths, no longer mixed with:", list_of(ranks), "\n");
  }
  std::lock_guard lock(mutex_);
  for (const auto& slot : tensors_) {
    if (slot->destroyed) continue;
    const bool in_use = slot->busy || slot->on_streams > 0;
    std::string details = in_use ? "a call under way" : slot->tensor->describe();
    if (const std::string copies = in_use ? "" : slot->data.describe(); !copies.empty()) {
      details += (details.empty() ? "" : ", ") + copies;
    }
    text += sentence("tensor '", slot->tensor->name(), "': ", slot->tensor->shape().count(), " ",
                     name_of(slot->tensor->shape().dtype), ", codec ", slot->tensor->codec_spec(),
                     slot->chosen.empty() ? "" : " (chosen: " + slot->chosen + ")", ", ", slot->memory_bytes,
                     " bytes held", details.empty() ? "" : ", ", details, "\n");
  }
  return text;
}

TensorTotals Communicator::totals() const {
  std::lock_guard lock(mutex_);
  TensorTotals sum = past_;
  for (const auto& slot : tensors_) {
    if (!slot->destroyed) sum.add(slot->totals);  // a call may be changing the tensor's own totals
  }
  return sum;
}

double Communicator::residual_norm() const {
  std::lock_guard lock(mutex_);
  double squares = 0;
  for (const auto& slot : tensors_) {
    if (slot->destroyed || slot->busy || slot->on_streams > 0) continue;
    const double norm = slot->tensor->residual_norm();
    squares += norm * norm;
  }
  return std::sqrt(squares);
}

// ---- Failures ------------------------------------------------------------------------------------------------------

void Communicator::check_launcher(bool in_mpi) const {
  if (!(config_.survives || config_.shrinks) || rank_ != 0) return;
  const std::string warning = launcher_warning(in_mpi, config_.survives ? "on_failure=continue" : "on_failure=shrink");
  if (!warning.empty()) log_.warn(warning);
}

void Communicator::expect_working() const {
  if (const std::optional<Failure> failure = engine_->fatal_failure()) {
    fail(failure->status, "the communicator has failed: ", failure->sentence);
  }
}

std::optional<Failure> Communicator::failure() const {
  engine_->poll_failures();
  return engine_->fatal_failure();
}

std::vector<int> Communicator::failed_ranks() const {
  engine_->poll_failures();
  return engine_->failed_ranks();
}

/// Ranks with which this rank no longer mixes, because all ways between them lead through failed ranks.
std::vector<int> Communicator::ranks_cut_off() const {
  const std::vector<Failure> failures = engine_->failures();
  if (failures.empty()) return {};
  return cut_off_from(rank_, *topology_,
                      [&](int rank) { return std::ranges::find(failures, rank, &Failure::rank) != failures.end(); });
}

/// Logs the failures that the communicator survives: no call returns them.
void Communicator::log_failures() {
  if (!engine_->any_failed()) return;
  const std::vector<Failure> failures = engine_->failures();
  {
    std::lock_guard lock(mutex_);
    if (logged_failures_ == failures.size()) return;
    for (; logged_failures_ < failures.size(); ++logged_failures_) {
      log_.warn(failures[logged_failures_].sentence, "; gossip goes on without it");
    }
  }
  if (const std::vector<int> ranks = ranks_cut_off(); !ranks.empty()) {
    log_.warn("deaths have cut this rank off from others, with which it no longer mixes:", list_of(ranks));
  }
}

// ---- Calls ---------------------------------------------------------------------------------------------------------

void Communicator::begin_call(TensorSlot& slot, const char* operation, Form form) {
  expect_working();
  std::lock_guard lock(mutex_);
  if (form != Form::on_stream) expect_not_busy(slot);
  slot.busy = true;
  slot.operation = operation;
  if (trace_) slot.started = Clock::now();
}

void Communicator::expect_idle(const TensorSlot& slot) const {
  std::lock_guard lock(mutex_);
  expect_not_busy(slot);
}

void Communicator::expect_no_calls() const {
  std::lock_guard lock(mutex_);
  for (const auto& slot : tensors_) {
    if (!slot->destroyed) expect_not_busy(*slot);
  }
}

bool Communicator::poll(TensorSlot& slot) {
  if (!slot.job.done.load(std::memory_order_acquire)) engine_->progress();
  return slot.job.done.load(std::memory_order_acquire);
}

void Communicator::collect(TensorSlot& slot, ProgramStream* stream) {
  engine_->wait(slot.job);
  slot.job.task = Task();
  log_failures();
  if (trace_) slot.tensor->trace(*trace_, slot.operation, slot.started);
  Status status = slot.job.status;
  std::string sentence = status == Status::ok ? std::string() : slot.job.sentence;
  try {
    // After `numeric` an uncompressed tensor holds the sum that is not finite; others are as they were.
    if (status == Status::ok || status == Status::numeric) slot.data.write_back(stream);
    if (status == Status::peer) slot.data.set_aside();
  } catch (const Error& error) {
    status = error.status();
    sentence = error.what();
  }
  {
    std::lock_guard lock(mutex_);
    slot.totals = slot.tensor->totals();
    slot.memory_bytes = slot.tensor->memory_bytes() + slot.data.memory_bytes();
    slot.busy = false;
    if (slot.unregistered != nullptr) free_.push_back(&slot);
  }
  if (status != Status::ok) throw Error(status, sentence);
}

void Communicator::barrier() {
  const std::lock_guard one_at_a_time(nameless_mutex_);
  expect_working();
  Call call(*engine_, "");
  call.begin("barrier", Tag::of_call(Tensor::id_of(""), nameless_calls_++));
  std::vector<std::byte> records(static_cast<std::size_t>(size_));
  gather(call, records);
  std::lock_guard lock(mutex_);
  past_.traffic += call.traffic;
}

}  // namespace gossamer
