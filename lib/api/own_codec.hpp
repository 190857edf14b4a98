#pragma once

#include <atomic>
#include <bit>
#include <memory>
#include <optional>
#include <shared_mutex>
#include <string>

#include "compress/codec.hpp"
#include "gossamer/gossamer.h"

namespace gossamer {

/// What a registered codec can do wrong without an error.
enum class Harm : unsigned { growing_residual, raw_payloads, replaced };

/// The harms of one codec in all tensors. Any thread may use this object.
class Harms {
 public:
  void note(Harm harm) noexcept { noted_ |= 1U << static_cast<unsigned>(harm); }
  /// Returns each harm that has been noted, but only once.
  std::optional<Harm> take() noexcept {
    const unsigned fresh = noted_ & ~taken_;
    if (fresh == 0) return std::nullopt;
    const unsigned bit = 1U << std::countr_zero(fresh);
    if ((taken_.fetch_or(bit) & bit) != 0) return std::nullopt;
    return static_cast<Harm>(std::countr_zero(fresh));
  }

 private:
  // Order of memory: these bits only choose who warns, and need no order.
  std::atomic<unsigned> noted_ = 0;
  std::atomic<unsigned> taken_ = 0;
};

/// A codec that the program has registered.
struct CodecDefinition {
  std::string name;
  std::string version;
  goss_codec given{};  ///< Its texts are not valid any more.

  std::shared_mutex mutex;  ///< A callback runs under a shared lock.
  bool is_withdrawn = false;

  // Order of memory: this flag only leads to a warning, and needs no order.
  std::atomic<bool> is_replaced = false;  ///< A later codec has the same name.
  Harms harms;

  /// See CodecEntry::take_warning.
  std::string take_warning();
};

/// The adapter from the program's callbacks to a Codec. It trusts none of their results.
std::unique_ptr<Codec> make_own_codec(std::shared_ptr<CodecDefinition> definition, const Shape& shape);

}  // namespace gossamer
