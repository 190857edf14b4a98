#include <sys/socket.h>

#include <algorithm>
#include <numeric>
#include <optional>
#include <utility>

#include "base/deadline.hpp"
#include "lib/bootstrap/rendezvous_acceptor.hpp"
#include "lib/bootstrap/some_ranks.hpp"
#include "net/device.hpp"

namespace gossamer {
namespace {

namespace wire = rendezvous_wire;

class RootBootstrap final : public Bootstrap {
 public:
  RootBootstrap(const Rendezvous& rendezvous, const Log& log);
  [[nodiscard]] int rank() const noexcept override { return 0; }
  [[nodiscard]] int size() const noexcept override { return rendezvous_.size; }
  std::vector<std::byte> allgather(Bytes mine) override;
  [[nodiscard]] std::string device() const override;

 private:
  void gather_members();
  void collect(std::vector<std::byte>& all, std::size_t bytes);
  std::optional<std::vector<std::byte>> next_blob(int rank, std::size_t bytes);
  void distribute(Bytes all);
  [[noreturn]] void give_up(Status status, const std::string& why);

  [[nodiscard]] RendezvousMember& member(int rank) { return members_[static_cast<std::size_t>(rank)]; }
  [[nodiscard]] std::string name_of(int rank) { return sentence("rank ", rank, " (", member(rank).address, ")"); }

  Rendezvous rendezvous_;
  Log log_;
  std::vector<RendezvousMember> members_;  // by rank
  int exchange_ = 0;                       // number of the last allgather()
};

RootBootstrap::RootBootstrap(const Rendezvous& rendezvous, const Log& log) : rendezvous_(rendezvous), log_(log) {
  gather_members();
  for (RendezvousMember& member : members_) {
    if (member.stream) member.stream->send(wire::welcome, {});
  }
}

void RootBootstrap::gather_members() {
  RendezvousAcceptor acceptor(rendezvous_, log_);
  rendezvous_.ports = {acceptor.port()};
  const Deadline deadline = Deadline::in(rendezvous_.timeout_seconds);
  constexpr double kTurnSeconds = 0.1;
  while (!acceptor.missing().empty() && !deadline.expired()) {
    rendezvous_.expect_wanted();
    acceptor.serve(std::min(deadline.remaining_seconds(), kTurnSeconds));
  }
  const std::vector<int> missing = acceptor.missing();
  members_ = acceptor.take_members();
  if (missing.empty()) return;
  give_up(Status::timeout, sentence(some_of(missing, rendezvous_.size), " did not arrive at ", rendezvous_.place(),
                                    " within ", rendezvous_.timeout_seconds, " s", acceptor.incidents()));
}

std::vector<std::byte> RootBootstrap::allgather(Bytes mine) {
  ++exchange_;
  std::vector<std::byte> all(mine.size() * members_.size());
  std::copy(mine.begin(), mine.end(), all.begin());
  collect(all, mine.size());
  distribute(all);
  return all;
}

std::string RootBootstrap::device() const {
  for (const RendezvousMember& member : members_) {
    std::string device = member.stream ? local_device(member.stream->fd()) : "";
    if (!device.empty()) return device;
  }
  return {};
}

void RootBootstrap::collect(std::vector<std::byte>& all, std::size_t bytes) {
  const Deadline deadline = Deadline::in(rendezvous_.timeout_seconds);
  std::vector<int> missing(members_.size() - 1);
  std::iota(missing.begin(), missing.end(), 1);
  const auto arrived = [&](int rank) {
    const std::optional<std::vector<std::byte>> blob = next_blob(rank, bytes);
    if (!blob) return false;
    std::copy(blob->begin(), blob->end(), all.begin() + static_cast<std::ptrdiff_t>(bytes) * rank);
    return true;
  };
  for (;;) {
    std::erase_if(missing, arrived);
    if (missing.empty()) return;
    if (deadline.expired()) {
      give_up(Status::timeout, sentence(some_of(missing, rendezvous_.size), " did not take part in exchange ",
                                        exchange_, " of the bootstrap within ", rendezvous_.timeout_seconds, " s"));
    }
    std::vector<pollfd> ready;
    for (int rank : missing) ready.push_back({member(rank).stream->fd(), POLLIN, 0});
    wait_for(ready, deadline.remaining_seconds());
  }
}

std::optional<std::vector<std::byte>> RootBootstrap::next_blob(int rank, std::size_t bytes) {
  FrameStream& stream = *member(rank).stream;
  std::optional<Frame> frame;
  try {
    frame = stream.next();
  } catch (const Error& error) {
    give_up(error.status(), sentence(name_of(rank), " confused the bootstrap: ", error.what()));
  }
  if (!frame && stream.ended()) {
    give_up(Status::peer, sentence(name_of(rank), " died or gave up before exchange ", exchange_, " of the bootstrap"));
  }
  if (!frame) return std::nullopt;
  if (frame->kind != wire::blob || frame->payload.size() != bytes) {
    give_up(Status::mismatch, sentence(name_of(rank), " brought ", frame->payload.size(), " bytes to exchange ",
                                       exchange_, " of the bootstrap, rank 0 ", bytes));
  }
  return std::move(frame->payload);
}

void RootBootstrap::distribute(Bytes all) {
  const Deadline deadline = Deadline::in(rendezvous_.timeout_seconds);
  for (RendezvousMember& member : members_) {
    if (member.stream) member.stream->send(wire::result, all);
  }
  for (;;) {
    std::vector<pollfd> ready;
    std::vector<int> slow;
    for (int rank = 1; rank < rendezvous_.size; ++rank) {
      FrameStream& stream = *member(rank).stream;
      stream.flush();
      if (!stream.wants_write()) continue;
      ready.push_back({stream.fd(), POLLOUT, 0});
      slow.push_back(rank);
    }
    if (slow.empty()) return;
    if (deadline.expired()) {
      give_up(Status::timeout, sentence(some_of(slow, rendezvous_.size), " did not take the result of exchange ",
                                        exchange_, " of the bootstrap within ", rendezvous_.timeout_seconds, " s"));
    }
    wait_for(ready, deadline.remaining_seconds());
  }
}

bool has_left(FrameStream& stream) {
  try {
    while (stream.next()) continue;
  } catch (const Error&) {
    return true;
  }
  return stream.ended();
}

/// Tells every member, then throws the same failure.
void RootBootstrap::give_up(Status status, const std::string& why) {
  std::vector<FrameStream> leaving;
  for (RendezvousMember& member : members_) {
    if (!member.stream) continue;
    send_failure(*member.stream, status, why);
    if (!member.stream->wants_write()) shutdown(member.stream->fd(), SHUT_WR);
    leaving.push_back(std::move(*member.stream));
  }
  // To close a socket with unread input resets the connection, which may destroy the message on its way. So this reads
  // on until the members have closed their ends, but not for long: some may be busy elsewhere.
  const Deadline deadline = Deadline::in(wire::kGraceSeconds);
  for (;;) {
    std::erase_if(leaving, has_left);
    if (leaving.empty() || deadline.expired()) break;
    std::vector<pollfd> ready;
    for (const FrameStream& stream : leaving) ready.push_back({stream.fd(), POLLIN, 0});
    wait_for(ready, deadline.remaining_seconds());
  }
  throw Error(status, why);
}

}  // namespace

std::string Rendezvous::place() const {
  std::string text = address;
  for (const std::uint16_t port : ports) text += (port == ports.front() ? ":" : ",") + std::to_string(port);
  return text;
}

void Rendezvous::expect_wanted() const {
  if (is_called_off && is_called_off()) fail(Status::timeout, "the rendezvous at ", place(), " was called off");
}

std::unique_ptr<Bootstrap> root_rendezvous(const Rendezvous& rendezvous, const Log& log) {
  return std::make_unique<RootBootstrap>(rendezvous, log);
}

}  // namespace gossamer
