#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <vector>

#include "compress/codec.hpp"
#include "lib/collectives/dimension.hpp"
#include "lib/collectives/partition.hpp"
#include "lib/collectives/reducer.hpp"
#include "lib/engine/buffer.hpp"
#include "lib/engine/call.hpp"

namespace gossamer {

class Pipelines;
struct AllReducePlan;

/// Options of an all-reduce besides its codec and shape.
struct AllReduceOptions {
  int round = 0;           ///< differs between all-reduces of one call, to keep their messages apart
  bool gathered = false;   ///< every rank gets every rank's payload; no partial sums are sent
  std::size_t budget = 1;  ///< slots take at most a quarter of the tensor, divided by this number
  std::size_t message_bytes = kMessageBytes;
  Slots* slots = nullptr;  ///< memory of slot_bytes or more, which all-reduces use in turn; null: own memory
  /// Makes a pipeline's reducer for a tensor in device memory, which takes its slots from `slots`. Empty: the tensor is
  /// in host memory.
  FunctionRef<std::unique_ptr<Reducer>(const AllReducePlan& plan, Slots& slots)> make_device_reducer{};
};

/// Buffer and message sizes of an all-reduce, computed before any memory is allocated.
struct AllReducePlan {
  AllReducePlan(const std::vector<RankDimension>& dimensions, Codec& codec, const Shape& shape,
                const AllReduceOptions& options);

  const std::vector<RankDimension>& dimensions;
  int round;
  std::size_t element_bytes;
  ReducerKind kind;
  Partition partition;
  ReducerSize reducer;
  bool in_place;                  ///< messages are sent from and received into the tensor, which is in host memory
  bool is_batched = false;        ///< The work on chunks may join a WorkBatch.
  bool framed;                    ///< a message carries several chunks, as a frame: see Pipeline
  std::size_t receive_buffers;    ///< of one pipeline
  std::size_t payload_bytes = 0;  ///< of the longest payload
  std::size_t message_bytes = 0;  ///< of the longest message
  std::size_t longest = 0;        ///< elements that a reducer works on at once: a chunk or, if not framed, a message
  std::size_t slot_bytes = 0;     ///< of all slots of all pipelines
};

/// All-reduce of one array with one codec: reduce-scatter along dimension 1, 2, …, then all-gather along the same
/// dimensions in reverse order. Serves every codec and topology. Made once per tensor, with all the memory its calls
/// need.
class AllReduce {
 public:
  /// `dimensions`, `codec` and `options.slots` must outlive this object.
  AllReduce(Engine& engine, const std::vector<RankDimension>& dimensions, Codec& codec, const Shape& shape,
            const AllReduceOptions& options);
  ~AllReduce();

  /// When the coroutine ends, `operands.data` holds the result. If `operands.check_finite` is set, a result that is not
  /// finite makes all ranks throw `numeric`.
  Task run(Call& call, Operands operands);
  /// Bytes of slots that this object has allocated; 0 with `options.slots`.
  [[nodiscard]] std::size_t held_bytes() const noexcept { return own_slots_ ? own_slots_->size() : 0; }

 private:
  AllReducePlan plan_;
  std::optional<Slots> own_slots_;
  std::unique_ptr<Pipelines> pipelines_;
};

}  // namespace gossamer
