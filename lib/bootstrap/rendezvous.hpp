#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "base/log.hpp"
#include "lib/bootstrap/bootstrap.hpp"

namespace gossamer {

/// Where the ranks of a job meet, and which of them this process is.
struct Rendezvous {
  int rank = 0;
  int size = 2;  ///< at least 2
  JobIdentity job;
  std::string address;  ///< of the root's host, or its name: MASTER_ADDR
  /// The root listens on the first that is free, and members look for it on all. At least one.
  std::vector<std::uint16_t> ports;
  double timeout_seconds = 30;
  Secret secret{};
  std::function<bool()> is_called_off{};  ///< see EnvBootstrapOptions

  /// "node1:29500", or "node1:40123,51000" where the root may listen on several ports.
  [[nodiscard]] std::string place() const;
  /// Throws `timeout` if is_called_off().
  void expect_wanted() const;
};

/// The bootstraps that env_bootstrap() makes, with the contract it documents: a TCP star whose root is rank 0, through
/// which every allgather() goes. No other part of Gossamer gives a rank a special role, and this one ends before the
/// first collective.
std::unique_ptr<Bootstrap> root_rendezvous(const Rendezvous& rendezvous, const Log& log);
/// Of a rank other than 0.
std::unique_ptr<Bootstrap> member_rendezvous(const Rendezvous& rendezvous, const Log& log);

/// What root and members say, as frames of a FrameStream. A member sends hello, then a response to the root's
/// challenge, then one blob for each allgather(). The root sends a challenge to each member, welcome when all have
/// come, then one result for each allgather(). In place of any of these, and as its last frame, the root may send a
/// failure, which has the same form in all versions.
///
/// With a secret the response is a ProvenResponse, which the root answers by its own proof.
///
/// Where the root may listen on several ports, it speaks first, by ready. Behind the other ports may be programs of
/// anybody, such as UCX, which ends a process that gets bytes it does not expect: members say nothing to them.
namespace rendezvous_wire {

enum Kind : std::uint32_t {
  hello = 1,
  welcome = 2,
  blob = 3,
  result = 4,
  failure = 5,
  challenge = 6,
  response = 7,
  ready = 8,
  proof = 9
};

constexpr std::uint32_t kVersion = 2;

struct Hello {
  std::uint32_t version;  ///< first in all versions
  std::int32_t rank;
  std::uint64_t job;
  std::int32_t size;
  std::array<char, 124> job_words;  ///< for messages; cut if longer
};

struct ProvenResponse {
  std::uint64_t challenge;
  std::uint64_t nonce;
  Secret::Proof proof;  ///< in the role "member", of both numbers and the hello; the root's likewise, as "root"
};

/// Bytes of a hello in any version.
constexpr std::size_t kLargestHello = 1024;
constexpr std::size_t kLargestBlob = std::size_t{1} << 20;
/// Bytes of a failure: the status, then the sentence.
constexpr std::size_t kLargestFailure = 4096;
/// How much longer members wait than the root, so that they hear its sentence, which names the missing ranks.
constexpr double kGraceSeconds = 1;

}  // namespace rendezvous_wire
}  // namespace gossamer
