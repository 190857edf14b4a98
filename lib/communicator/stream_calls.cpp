#include "lib/communicator/stream_calls.hpp"

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "base/start_thread.hpp"
#include "lib/bootstrap/speakers.hpp"
#include "lib/communicator/communicator.hpp"

namespace gossamer {

/// The main thread's variables end before the program's global tensors and communicators, which still come here.
StreamCalls::Count StreamCalls::gates_of_thread() {
  thread_local bool has_ended = false;
  struct OfThread {
    Count gates = std::make_shared<std::atomic<long>>(0);
    ~OfThread() { has_ended = true; }
  };
  if (has_ended) return OfThread().gates;
  thread_local const OfThread kOwn;
  return kOwn.gates;
}

void StreamCalls::stop() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  changed_.notify_all();
  if (thread_.joinable()) thread_.join();
}

void StreamCalls::put(TensorSlot& slot, const ProgramArray& data, const ProgramArray& input, void* stream,
                      std::function<void(const DataRefusal&)> start) {
  if (const std::lock_guard lock(mutex_); !thread_.joinable())
    thread_ = start_thread("for calls on streams", [this] {
      note_caller();
      work();
    });
  Queue& queue = queue_of(slot);
  Call call;
  call.data = data;
  call.start = std::move(start);
  try {
    std::optional<DeviceAllocation> memory;
    if (CudaDriver::is_loaded()) memory = CudaDriver::get().find(data.data);
    if (CudaDriver::is_loaded() && !memory && input.bytes > 0) memory = CudaDriver::get().find(input.data);
    ProgramStream program(stream, memory);
    prepare(slot, queue, program, memory, {data.bytes, input.bytes});
    call.reached = std::make_unique<DeviceEvent>(program.place());
    program.record(*call.reached);
    if (!CudaDriver::get().loads_lazily()) {
      if (program.is_blocking()) call.hold = std::make_unique<DefaultStreamHold>();
      queue.gate->close(program);
      call.gates = gates_of_thread();
      ++*call.gates;
    }
  } catch (const Error& error) {
    call.reached.reset();
    call.hold.reset();
    call.refusal = DataRefusal(error);
  }
  const DataRefusal refusal = call.refusal;
  const bool stream_waits = call.gates != nullptr;
  ++slot.on_streams;
  std::unique_lock lock(mutex_);
  queue.calls.push_back(std::move(call));
  changed_.notify_all();
  if (stream_waits) return;
  if (!refusal) warn_of_lazy_loading();
  await_end(queue, lock);  // after which the program may use the tensor without a stream
  if (refusal) throw Error(refusal.error());
}

void StreamCalls::warn_of_lazy_loading() {
  const Team& team = comm_.team();
  if (std::exchange(has_warned_, true)) return;
  speakers_log(team.log, team.rank == 0, team.size)
      .warn("calls on CUDA streams block until they have ended, since CUDA loads kernels lazily, and a kernel's first ",
            "launch behind a waiting stream would deadlock. With CUDA_MODULE_LOADING=EAGER they return at once");
}

StreamCalls::Queue& StreamCalls::queue_of(TensorSlot& slot) {
  const std::lock_guard lock(mutex_);
  return queues_[&slot];
}

/// Allocates all that a call needs, unless an earlier one has done so. `data`: empty if in host memory.
void StreamCalls::prepare(TensorSlot& slot, Queue& queue, const ProgramStream& stream,
                          const std::optional<DeviceAllocation>& data, Sizes sizes) {
  {
    const std::lock_guard lock(mutex_);
    const bool is_prepared = data && queue.prepared && queue.prepared->shares_context(*data) &&
                             sizes.data <= queue.reserved.data && sizes.input <= queue.reserved.input;
    if (queue.gate && (!data || is_prepared)) return;
  }
  await_calls_of_thread();
  while_idle([&] {
    if (!queue.gate) queue.gate.emplace(stream.place());
    if (!data) return slot.tensor->plan().prepare_host();
    queue.reserved = {std::max(queue.reserved.data, sizes.data), std::max(queue.reserved.input, sizes.input)};
    const bool stays = slot.tensor->plan().prepare_device(*data);
    slot.data.reserve(stays ? 0 : queue.reserved.data, *data);
    if (queue.reserved.input > 0) slot.input.reserve(queue.reserved.input, *data);
    queue.prepared = data;
  });
}

void StreamCalls::await_end(const Queue& queue, std::unique_lock<std::mutex>& lock) {
  while (!queue.calls.empty()) comm_.team().config.idle_hook.wait(changed_, lock);
}

void StreamCalls::while_idle(FunctionRef<void()> work) {
  std::unique_lock lock(mutex_);
  while (std::ranges::any_of(queues_, [](const auto& each) { return !each.second.calls.empty(); })) {
    comm_.team().config.idle_hook.wait(changed_, lock);
  }
  work();
}

void StreamCalls::await_calls_of_thread() {
  while (*gates_of_thread() > 0) {
    comm_.team().config.idle_hook();
    std::this_thread::sleep_for(IdleHook::kInterval);
  }
}

void StreamCalls::wait(TensorSlot& slot) {
  Queue& queue = queue_of(slot);
  std::unique_lock lock(mutex_);
  await_end(queue, lock);
  if (const std::optional<Error> failure = std::exchange(queue.failure, std::nullopt)) throw Error(*failure);
}

void StreamCalls::forget(TensorSlot& slot) {
  std::unique_lock lock(mutex_);
  const auto found = queues_.find(&slot);
  if (found == queues_.end()) return;
  await_end(found->second, lock);
  queues_.erase(found);
}

void StreamCalls::forget_plan(TensorSlot& slot) {
  std::unique_lock lock(mutex_);
  const auto found = queues_.find(&slot);
  if (found == queues_.end()) return;
  await_end(found->second, lock);
  found->second.prepared.reset();
}

void StreamCalls::work() {
  constexpr int kTurnsBeforeSleep = 1000;
  constexpr std::chrono::microseconds kSleep{20};
  std::vector<std::pair<TensorSlot*, Queue*>> busy;
  int idle_turns = 0;
  std::unique_lock lock(mutex_);
  while (true) {
    busy.clear();
    for (auto& [slot, queue] : queues_) {
      if (!queue.calls.empty()) busy.emplace_back(slot, &queue);
    }
    if (busy.empty()) {
      if (stopping_) return;
      changed_.wait(lock);
      continue;
    }
    lock.unlock();
    bool idle = true;
    for (const auto& [slot, queue] : busy) {
      if (advance(*slot, *queue)) idle = false;
    }
    idle_turns = idle ? idle_turns + 1 : 0;
    if (idle_turns > kTurnsBeforeSleep) {
      std::this_thread::sleep_for(kSleep);
    } else if (idle) {
      std::this_thread::yield();
    }
    lock.lock();
  }
}

/// Starts or ends the oldest call if it is time to. Returns whether it was.
bool StreamCalls::advance(TensorSlot& slot, Queue& queue) {
  Call& call = queue.calls.front();
  try {
    if (call.started) {
      if (!comm_.poll(slot)) return false;
      comm_.collect(slot);
      end(slot, queue, std::nullopt);
      return true;
    }
    try {
      if (call.reached && !call.reached->is_reached()) return false;
    } catch (const Error& error) {
      call.refusal = DataRefusal(error);  // the stream has failed, but the other ranks wait for the call
    }
    call.start(call.refusal);
    call.started = true;
  } catch (const Error& error) {
    end(slot, queue, error);
  }
  return true;
}

/// Lets the stream go on. put() has thrown the failure already if the call is not on a stream.
void StreamCalls::end(TensorSlot& slot, Queue& queue, const std::optional<Error>& failure) {
  const Call& call = queue.calls.front();
  const bool on_stream = call.reached != nullptr;
  const Count gates = call.gates;
  if (failure && on_stream) {
    try {
      slot.data.spoil(call.data);
    } catch (const Error&) {
      // There is nothing to spoil: the stream has failed, or the memory was freed.
    }
  }
  {
    const std::lock_guard lock(mutex_);
    // The tensor's memory may be of no use.
    if (failure && failure->status() == Status::unsupported) queue.prepared.reset();
    if (failure && on_stream && !queue.failure) queue.failure = failure;
    queue.calls.pop_front();
    --slot.on_streams;  // before the stream goes on, after which the program may use the tensor
    if (gates) {
      queue.gate->open();
      --*gates;
    }
  }
  changed_.notify_all();
}

}  // namespace gossamer
