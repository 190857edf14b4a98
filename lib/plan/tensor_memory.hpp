#pragma once

#include <new>
#include <optional>
#include <string_view>

#include "base/dtype.hpp"
#include "base/error.hpp"

/// Errors of the status `memory` that name a tensor and its size. The name may be empty.
namespace gossamer {

/// "1.5 GB"
[[nodiscard]] std::string size_in_words(double bytes);
/// The bytes of this host's memory and swap.
[[nodiscard]] std::size_t installed_memory() noexcept;

/// Returns an error if the tensor's values alone are more than this process can have.
[[nodiscard]] std::optional<Error> excess_of_memory(std::string_view name, const Shape& shape);

/// Stands for a std::bad_alloc in work on the tensor.
[[nodiscard]] Error lack_of_memory(std::string_view name, const Shape& shape);

/// Returns what `work` returns, and throws lack_of_memory() in place of std::bad_alloc.
template <typename Work>
auto allocating_for(std::string_view name, const Shape& shape, const Work& work) {
  try {
    return work();
  } catch (const std::bad_alloc&) {
    throw lack_of_memory(name, shape);
  }
}

}  // namespace gossamer
