#pragma once

#include <set>

#include "net/acceptor.hpp"
#include "net/connector.hpp"

namespace gossamer {

/// These are the handshakes by which one rank connects to others. The side that connects says a token that only the
/// bootstrap tells, and the other side answers by another one. Anybody else is turned away. No function blocks.
///
/// NAT or a firewall may let only one of two ranks connect. So one rank has the first turn, and the other rank tries a
/// moment later. If both get through at once, the connection of the first turn is kept.
class RankHandshakes {
 public:
  struct Hello {
    std::uint64_t token;  ///< This is the token of the rank that listens.
    std::int32_t rank;    ///< This rank connects.
    std::uint32_t index;  ///< The connections of two ranks are numbered from 0.
  };
  /// A rank that has the second turn never reports a failure. The first turn reports it after a wait for the second.
  enum class Turn { only, first, second };
  struct Outcome {
    int rank;
    FrameStream stream;
    bool is_first_outgoing = false;
    std::string no_route = {};  ///< If the rank was not reached, this says what its addresses have answered.
  };
  /// An admission gets each hello with the right token. It returns the answer, or nothing to turn the hello away.
  using Admission = std::function<std::optional<std::uint64_t>(int rank, std::uint32_t index)>;

  /// `acceptor` must outlive this object, and take frames of the size of a Hello. Others must say `token`. With a
  /// secret the connections go by TLS, as far as `use` says. The caller waits for `timeout_seconds`.
  RankHandshakes(Acceptor& acceptor, std::uint64_t token, const Secret& secret, double timeout_seconds,
                 TlsUse use = TlsUse::always);

  /// Begins to connect to `rank`, which must reply to `hello` by the token `answer`.
  void connect(int rank, std::vector<SocketAddress> candidates, const Hello& hello, std::uint64_t answer, Turn turn);
  /// Continues all handshakes, and returns those that have ended. The accepted connections come first.
  std::vector<Outcome> step(const Admission& admit);
  /// While this is true, step() is due from time to time even if no descriptor is ready.
  [[nodiscard]] bool is_connecting() const noexcept { return !outgoing_.empty(); }
  /// Returns Connector::report() for `rank`, or an empty text if this rank is not connecting to it.
  [[nodiscard]] std::string report(int rank) const;
  /// Returns the descriptors that step() waits for.
  [[nodiscard]] std::vector<pollfd> waits_for() const;

 private:
  struct Outgoing {
    int rank;
    std::uint32_t index;
    Turn turn;
    Connector connector;
    Clock::time_point since = Clock::now();
    int tries = 1;
  };
  [[nodiscard]] std::string report_of(const Outgoing& outgoing) const;
  bool is_over(Outgoing& outgoing, std::vector<Outcome>& outcomes);
  [[nodiscard]] bool has_first_hello_under_way(int rank);
  bool begins_tls(FrameStream& stream, const Frame& first) const;
  bool answer_hello(FrameStream& stream, const Admission& admit, std::vector<Outcome>& outcomes);

  Acceptor& acceptor_;
  std::uint64_t token_;
  Secret secret_;
  TlsUse use_;
  double second_turn_seconds_;  // The first turn waits so long for the second turn.
  std::list<Outgoing> outgoing_;
  std::set<std::pair<int, std::uint32_t>> answered_;  // These are the ranks and indices of the connections made.
  std::string refusal_;                               // This says why the last caller's handshake of TLS has failed.
};

}  // namespace gossamer
