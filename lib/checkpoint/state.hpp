#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "lib/gossip/asynchronous/asynchronous.hpp"
#include "lib/outer/late_result.hpp"
#include "lib/state/tensor_state.hpp"

namespace gossamer {

/// All that one rank's tensor remembers, in terms that need no tensor to be understood. The object refers to the memory
/// of its arrays. docs/reference/methods/states.md describes each field and each array.
struct SavedState {
  struct Array {
    std::string name;
    std::size_t width = sizeof(float);  ///< See Memory.
    ElementRange elements{};            ///< It is empty unless the array belongs to certain elements.
    std::size_t size = 0;               ///< in bytes
    const std::byte* data = nullptr;    ///< It need not be aligned.
    /// Puts the array together, if it has no `data`. A residual that is to be loaded always has data.
    std::function<void(MutableBytes)> write{};

    [[nodiscard]] Bytes bytes() const noexcept { return {data, size}; }
    void copy_to(MutableBytes out) const {
      if (write) return write(out);
      std::ranges::copy(bytes(), out.begin());
    }
  };

  std::string name;
  Shape shape;
  std::string codec;
  std::string mixing;
  std::string outer;

  int rank = 0;  ///< This rank has saved the state. Between a load and a sum it is the rank whose residual was loaded.
  int ranks = 1;
  std::uint64_t id = 0;    ///< Tells the states of one step from each other. It is not saved: the rank serves.
  int residual_ranks = 0;  ///< See TensorState.
  Progress progress;
  Measured measured;
  Asynchronous::State mailbox;

  std::string layout;           ///< TensorCodec::name() for the array "codec". It is empty if there is no such array.
  std::uint64_t placement = 0;  ///< See placement_of().

  // These fields describe the gossip. They are 0 if there is none.
  std::uint64_t mixed = 0;  ///< The mixed vector has so many elements. They are the model's under granularity=model.
  std::uint64_t graph = 0;  ///< See Gossip::graph().
  std::uint64_t fragments = 0;
  int is_late = 0;
  int knows_model = 0;  ///< See CommonModel::is_known().
  int late_stage = 0;   ///< See LateResult.
  std::uint64_t late_fragment = 0;

  std::vector<Array> arrays;

  void add(std::string array, Bytes bytes, std::size_t width = sizeof(float), ElementRange elements = {}) {
    arrays.push_back({std::move(array), width, elements, bytes.size(), bytes.data()});
  }
  /// Null if the state lacks the array.
  [[nodiscard]] const Array* find(std::string_view array) const noexcept {
    const auto found = std::ranges::find(arrays, array, &Array::name);
    return found == arrays.end() ? nullptr : &*found;
  }
  [[nodiscard]] bool has_gossip() const noexcept { return fragments > 0; }
};

}  // namespace gossamer
