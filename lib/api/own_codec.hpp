#pragma once

#include <memory>
#include <shared_mutex>
#include <string>

#include "compress/codec.hpp"
#include "gossamer/gossamer.h"

namespace gossamer {

/// A codec that the program has registered.
struct CodecDefinition {
  std::string name;
  std::string version;
  goss_codec given{};  ///< Its texts are not valid any more.

  std::shared_mutex mutex;  ///< A callback runs under a shared lock.
  bool is_withdrawn = false;
};

/// The adapter from the program's callbacks to a Codec. It trusts none of their results.
std::unique_ptr<Codec> make_own_codec(std::shared_ptr<CodecDefinition> definition, const Shape& shape,
                                      bool has_error_feedback);

}  // namespace gossamer
