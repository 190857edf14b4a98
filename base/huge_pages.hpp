#pragma once

#include <cstddef>
#include <vector>

namespace gossamer {

/// For large memory that has not been touched yet: the faults of small pages take longer than filling it. The function
/// does nothing for less than 4 MiB, or where the system has no transparent huge pages.
void ask_for_huge_pages(void* memory, std::size_t bytes) noexcept;

/// Like resize(), for a vector that may be as large as a model.
template <typename T>
void resize_in_huge_pages(std::vector<T>& values, std::size_t count) {
  if (count > values.capacity()) {
    values.reserve(count);
    ask_for_huge_pages(values.data(), count * sizeof(T));
  }
  values.resize(count);
}

}  // namespace gossamer
