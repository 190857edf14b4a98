#pragma once

#include <map>
#include <mutex>
#include <span>
#include <vector>

#include "lib/communicator/communicator.hpp"

namespace gossamer {

/// Owns the tensors of goss_allreduce_arrays: those of each model and each list of shapes that the program has passed.
/// Any thread may call the member functions.
class ArrayLists {
 public:
  /// A vector has one row. Saved states depend on the bytes of this struct.
  struct ArrayShape {
    std::uint32_t dtype = 0;
    std::uint32_t is_exact = 0;
    std::uint64_t rows = 1;
    std::uint64_t columns = 0;
  };
  /// A list of the program, without its absent arrays. Saved states depend on the tensors' names, which say nothing of
  /// the places. So lists that differ only in their places have the same tensors.
  struct Description {
    int model = 0;
    std::vector<ArrayShape> shapes{};
    std::vector<int> places{};  ///< See AverageList.

    [[nodiscard]] std::size_t place_of(std::size_t array) const noexcept {
      return places.empty() ? array : static_cast<std::size_t>(places[array]);
    }
  };

  ArrayLists() = default;
  /// The communicator must still exist.
  ~ArrayLists();
  ArrayLists(ArrayLists&&) = delete;

  /// The span is empty if the list is new, and otherwise stays valid until the list is freed.
  [[nodiscard]] std::span<TensorSlot* const> find(const Description& list);
  /// Collective. Registers the tensors of a new list, which is not empty.
  std::span<TensorSlot* const> add(Communicator& comm, const Description& list);
  /// Destroys the tensors of all lists of a model. Throws `argument`, and destroys nothing, if a tensor is busy.
  void free(int model);
  /// Warns once if different arrays may share the residuals of `slots`. `address` is that of the first array.
  void watch_sharing(std::span<TensorSlot* const> slots, const Description& list, const void* address);

 private:
  /// How the program has passed a list in its first call.
  struct FirstCall {
    const void* address;
    std::vector<int> places;
    bool has_left_address = false;
  };

  void warn_of_growth(const Log& log, int model);

  std::mutex mutex_;                                                         // This mutex guards the next fields.
  std::map<std::pair<int, std::uint64_t>, std::vector<TensorSlot*>> lists_;  // The key has the fields of ArrayPlace.
  bool has_warned_ = false;
  std::map<const TensorSlot*, FirstCall> first_calls_;  // The key is a list's first tensor.
  bool has_warned_of_sharing_ = false;
};

}  // namespace gossamer
