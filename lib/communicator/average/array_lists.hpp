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

 private:
  void warn_of_growth(const Log& log, int model);

  std::mutex mutex_;                                                         // This mutex guards the next fields.
  std::map<std::pair<int, std::uint64_t>, std::vector<TensorSlot*>> lists_;  // The key has the fields of ArrayPlace.
  bool has_warned_ = false;
};

}  // namespace gossamer
