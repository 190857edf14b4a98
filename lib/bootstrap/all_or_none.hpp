#pragma once

#include <cstddef>
#include <vector>

#include "base/blob.hpp"
#include "base/error.hpp"
#include "base/function_ref.hpp"
#include "lib/bootstrap/bootstrap.hpp"

/// The steps in which ranks make a communicator. All functions are collective and blocking.
namespace gossamer {

/// Another rank has failed, and this one has not.
class OthersError : public Error {
 public:
  using Error::Error;
};

/// Few ranks spend bytes to save round trips. Many ranks tell all others only what all others need.
[[nodiscard]] bool has_many_ranks(const Bootstrap& bootstrap) noexcept;

/// A step that succeeds on all ranks or on none. Returns the blobs that `make` returns on the ranks, in rank order. If
/// `make` throws on any rank, all ranks throw: that rank its own error, the others one that names the rank.
/// Many ranks need a second round trip if a blob has more than `usual_bytes`, which is the same number on all ranks.
std::vector<Blob> gather_blobs(Bootstrap& bootstrap, FunctionRef<Blob()> make, std::size_t usual_bytes = 0);
std::vector<Blob> gather_blobs(Bootstrap& bootstrap, Bytes mine);

/// The same for plain messages. On each rank work(message) does the step and fills the rank's message.
template <typename Message, typename Work>
std::vector<Message> all_or_none(Bootstrap& bootstrap, Work&& work) {
  const auto make = [&] {
    Message mine{};
    work(mine);
    Blob blob;
    append(blob, mine);
    return blob;
  };
  std::vector<Message> messages;
  for (const Blob& blob : gather_blobs(bootstrap, make, sizeof(Message))) {
    messages.push_back(ByteReader(blob).get<Message>());
  }
  return messages;
}

/// The same for a step without messages.
void all_or_none(Bootstrap& bootstrap, FunctionRef<void()> work);

}  // namespace gossamer
