#pragma once

#include <cstddef>
#include <functional>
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

class Pipeline;

/// Options of an all-reduce besides its codec and shape.
struct AllReduceOptions {
  int round = 0;           ///< differs between all-reduces of one call, to keep their messages apart
  bool gathered = false;   ///< every rank gets every rank's payload; no partial sums are sent
  std::size_t budget = 1;  ///< slots take at most a quarter of the tensor, divided by this number
  std::size_t message_bytes = limits::kMessageBytes;
  bool on_device = false;  ///< The tensor is in device memory.
  /// No long messages: slots keep to their share of the tensor, however short that is. A linear codec sums several
  /// arrays for a tensor, and between far hosts many short slabs go at once.
  bool saves_memory = false;
};

/// Buffer and message sizes of an all-reduce, computed before any memory is allocated.
struct AllReducePlan {
  AllReducePlan(const std::vector<RankDimension>& dimensions, Codec& codec, const Shape& shape,
                const AllReduceOptions& options);

  const std::vector<RankDimension>& dimensions;
  Codec& codec;
  int round;
  bool on_device;
  DType dtype;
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
  std::size_t slot_bytes = 0;     ///< of the slots that all pipelines own
  std::size_t pooled_bytes = 0;   ///< of the further slots that a slab borrows from the engine's SlotPool; may be 0
};

/// All-reduce of one array with one codec: reduce-scatter along dimension 1, 2, …, then all-gather along the same
/// dimensions in reverse order. Serves every codec and topology. Made once per tensor, with all the memory that its
/// calls need and do not borrow. Between far hosts a call on host memory may add pipelines, which it frees when it
/// ends.
///
/// Slabs begin and end in their order. Each rank decides for itself how many are under way, but at most
/// Tag::kMaxPipelines are, so that their tags differ.
class AllReduce {
 public:
  using MakeReducer = std::function<std::unique_ptr<Reducer>(Slots&)>;

  /// The plan's dimensions and codec must outlive this object, and so must `shared`. That memory has the plan's
  /// slot_bytes or more, and several all-reduces may use it in turn. If it is null, this object allocates its own.
  /// `make` takes the place of make_reducer(). A tensor on a device needs it, and then only the constructor calls it.
  AllReduce(Engine& engine, AllReducePlan plan, Slots* shared = nullptr, MakeReducer make = {});
  ~AllReduce();

  /// When the coroutine ends, `operands.data` holds the result. If `operands.check_finite` is set, a result that is not
  /// finite makes all ranks throw `numeric`.
  Task run(Call& call, Operands operands);
  /// Bytes of slots that this object has allocated; 0 with `shared` slots.
  [[nodiscard]] std::size_t held_bytes() const noexcept { return own_slots_ ? own_slots_->size() : 0; }

 private:
  [[nodiscard]] std::unique_ptr<Reducer> reducer_in(Slots& slots) const;
  /// The pipeline for the next slab while `busy` slabs are under way; null if there should be no more.
  Pipeline* next(std::size_t busy, Call& call, const Operands& operands);

  Engine& engine_;
  AllReducePlan plan_;
  MakeReducer make_reducer_;
  std::optional<Slots> own_slots_;
  std::vector<std::unique_ptr<Pipeline>> pipelines_;  // The busy ones come first, in the order of their slabs.
};

}  // namespace gossamer
