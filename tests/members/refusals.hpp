#pragma once

#include <string_view>

/// A program that links refusals.cpp can make the system refuse it a thread, an allocation or a descriptor.
namespace gossamer::test {

enum class Resource { none, thread, allocation, descriptor };

/// `none` for any other word.
[[nodiscard]] Resource resource_named(std::string_view name) noexcept;

/// Counts from now on how often any thread asks for this resource, and refuses request number `k`. A refusal prints the
/// line "refused", and the addresses of its callers. With k = 0 nothing is refused. A negative k stands for a limit:
/// request number −k and all later requests are refused. A signal handler may call this function.
void refuse(Resource resource, long k) noexcept;
/// The number of requests so far.
[[nodiscard]] long requests() noexcept;

}  // namespace gossamer::test
