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
    std::uint64_t dtype = 0;
    std::uint64_t rows = 1;
    std::uint64_t columns = 0;
  };

  ArrayLists() = default;
  /// The communicator must still exist.
  ~ArrayLists();
  ArrayLists(ArrayLists&&) = delete;

  /// The span is empty if the list is new, and otherwise stays valid as long as this object.
  [[nodiscard]] std::span<TensorSlot* const> find(int model, std::span<const ArrayShape> shapes);
  /// Collective. Registers the tensors of a new list, which is not empty.
  std::span<TensorSlot* const> add(Communicator& comm, int model, std::span<const ArrayShape> shapes);
  /// Warns once if a list of model 0 returns to its first address after another one: two lists may share residuals.
  void note_address(std::span<TensorSlot* const> list, const void* address);

 private:
  struct Addresses {
    const void* first;
    bool has_left = false;
  };

  void warn_of_growth(const Log& log, int model);

  std::mutex mutex_;                                                         // This mutex guards the next fields.
  std::map<std::pair<int, std::uint64_t>, std::vector<TensorSlot*>> lists_;  // The key has the fields of ArrayPlace.
  bool has_warned_ = false;
  std::map<const TensorSlot*, Addresses> addresses_;  // The key is a list's first tensor.
  bool has_warned_of_sharing_ = false;
};

}  // namespace gossamer
