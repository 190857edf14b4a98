#pragma once

#include <atomic>
#include <condition_variable>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>

#include "base/error.hpp"
#include "base/function_ref.hpp"
#include "lib/device/default_stream.hpp"
#include "lib/device/host_view.hpp"
#include "lib/plan/sum_request.hpp"

namespace gossamer {

class Communicator;
struct TensorSlot;

/// Calls that a program has put on its CUDA streams. A call begins when its stream has come to it, and what follows on
/// the stream waits for the call's end. The calls on one tensor run one after the other. A thread looks after them, so
/// that nothing else waits. That thread allocates no device or pinned memory, and gives the program's streams no work:
/// either could mean to wait for a stream that waits for the thread.
///
/// If CUDA loads kernels lazily, the program's next launch could mean the same. The caller then waits for the call's
/// end, and no stream does.
class StreamCalls {
 public:
  explicit StreamCalls(Communicator& comm) noexcept : comm_(comm) {}

  /// Returns when all calls have ended. To be called before this object and the communicator's engine are destroyed.
  void stop();

  /// `data`: the array that the call changes. If the call fails, all its bytes become 0xFF. `input` is a second array,
  /// or empty. `start` starts the call, as Communicator::start(); it may throw. If the call cannot be put on the
  /// stream, it is made at once with data that all ranks refuse, and this function throws when it has ended.
  void put(TensorSlot& slot, const ProgramArray& data, const ProgramArray& input, void* stream,
           std::function<void(const DataRefusal&)> start);
  /// Blocks until the calls on a tensor have ended. Throws the first failure since the last time.
  void wait(TensorSlot& slot);
  /// Waits until all calls on all tensors have ended, and lets nobody put another one until `work` has ended: to be
  /// used for work that allocates or frees device or pinned memory. CUDA may then wait for all streams, also for those
  /// that wait for a call, and keep the call from the device meanwhile.
  void while_idle(FunctionRef<void()> work);
  /// Waits until no stream waits for a call that this thread has put, on any communicator. The calls of other threads
  /// may be those of other ranks, which wait for this rank.
  void await_calls_of_thread();
  /// Returns when the calls on a tensor have ended, and forgets the tensor.
  void forget(TensorSlot& slot);
  /// Returns when the calls on a tensor have ended. The next call prepares the plan anew. A failure stays for wait().
  void forget_plan(TensorSlot& slot);

 private:
  // Order of memory: such a count publishes no data, and needs no order.
  using Count = std::shared_ptr<std::atomic<long>>;
  /// The number of gates that the calling thread has closed, and that are not open yet.
  static Count gates_of_thread();

  struct Call {
    ProgramArray data;
    std::function<void(const DataRefusal&)> start;
    std::unique_ptr<DeviceEvent> reached;     ///< by the stream; null if the call is not on it
    DataRefusal refusal;                      ///< why the call is not on the stream
    std::unique_ptr<DefaultStreamHold> hold;  ///< null unless the stream is a blocking one
    Count gates;                              ///< of the thread that has closed the gate; null if no stream waits
    bool started = false;
  };
  /// The bytes of a call's two arrays.
  struct Sizes {
    std::size_t data = 0;
    std::size_t input = 0;
  };
  struct Queue {
    std::list<Call> calls;  ///< The oldest call is the first. The thread uses that call without the mutex.
    std::optional<StreamGate> gate;
    std::optional<DeviceAllocation> prepared;  ///< the place of data for which the tensor has its memory
    Sizes reserved;
    std::optional<Error> failure;
  };

  Queue& queue_of(TensorSlot& slot);
  void prepare(TensorSlot& slot, Queue& queue, const ProgramStream& stream, const std::optional<DeviceAllocation>& data,
               Sizes sizes);
  void warn_of_lazy_loading();
  void await_end(const Queue& queue, std::unique_lock<std::mutex>& lock);
  // The thread's.
  void work();
  bool advance(TensorSlot& slot, Queue& queue);
  void end(TensorSlot& slot, Queue& queue, const std::optional<Error>& failure);

  Communicator& comm_;
  std::mutex mutex_;                 // guards the queues, but not their first calls, which are the thread's
  std::condition_variable changed_;  // the number of calls
  std::map<TensorSlot*, Queue> queues_;
  bool stopping_ = false;
  bool has_warned_ = false;
  std::jthread thread_;  // since the first call
};

}  // namespace gossamer
