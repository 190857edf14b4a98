#include <algorithm>
#include <cerrno>
#include <optional>
#include <thread>
#include <utility>

#include "base/deadline.hpp"
#include "base/token.hpp"
#include "lib/bootstrap/rendezvous.hpp"
#include "net/device.hpp"
#include "net/frame_stream.hpp"

namespace gossamer {
namespace {

namespace wire = rendezvous_wire;

class MemberBootstrap final : public Bootstrap {
 public:
  MemberBootstrap(const Rendezvous& rendezvous, const Log& log);
  [[nodiscard]] int rank() const noexcept override { return rendezvous_.rank; }
  [[nodiscard]] int size() const noexcept override { return rendezvous_.size; }
  std::vector<std::byte> allgather(Bytes mine) override;
  [[nodiscard]] std::string device() const override { return local_device(stream_->fd()); }

 private:
  [[nodiscard]] std::string root_text() const { return "rank 0 at " + rendezvous_.place(); }
  void join();
  bool joined_at(std::uint16_t port, Deadline& deadline);
  Fd dial(std::uint16_t port, const Deadline& deadline);
  bool welcomed(Deadline& deadline);
  bool responds(Bytes challenge, const wire::Hello& hello, const Deadline& deadline);
  [[noreturn]] void give_up() const;
  std::optional<std::vector<std::byte>> receive(wire::Kind kind, std::size_t bytes, const Deadline& deadline);

  Rendezvous rendezvous_;
  Log log_;
  std::optional<FrameStream> stream_;
  // What has come of the attempts to join:
  bool answered_ = false;            // by the root, on the last connection
  bool met_ = false;                 // the same, on any connection
  std::optional<Error> refusal_;     // by the root of another job, where this one's may listen on another port
  std::string unknown_;              // what the name service says as long as it does not know the address
  std::string stranger_;             // where somebody listens who has not answered as a root does
  std::string last_ = "no address";  // error
};

constexpr double kPatienceSeconds = 3;  // for each address: the next may answer where this one swallows packets

/// Invalid, with errno set, if no connection comes about within `deadline`.
Fd connect_to(const SocketAddress& address, const Deadline& deadline) {
  const Deadline give_up = Deadline::in(std::min(kPatienceSeconds, deadline.remaining_seconds()));
  Fd socket = start_connect(address);
  if (!socket.valid()) return socket;
  for (;;) {
    const int result = connect_result(socket);
    if (result == 0) return socket;
    if (result != EINPROGRESS || give_up.expired()) {
      errno = result == EINPROGRESS ? ETIMEDOUT : result;
      return {};
    }
    pollfd writable{socket.get(), POLLOUT, 0};
    wait_for({&writable, 1}, give_up.remaining_seconds());
  }
}

MemberBootstrap::MemberBootstrap(const Rendezvous& rendezvous, const Log& log) : rendezvous_(rendezvous), log_(log) {
  join();
}

/// Tries again after every failure but a refusal by the root. The root may start later than this rank, its name may
/// resolve only then, and it may drop this connection among many others.
void MemberBootstrap::join() {
  constexpr double kLongestPauseSeconds = 0.5;  // thousands of ranks may ask one name service
  Deadline deadline = Deadline::in(rendezvous_.timeout_seconds);
  for (double pause = 0.05; !deadline.expired(); pause = std::min(2 * pause, kLongestPauseSeconds)) {
    for (const std::uint16_t port : rendezvous_.ports) {
      if (joined_at(port, deadline)) return;
    }
    rendezvous_.expect_wanted();
    std::this_thread::sleep_for(Seconds(std::clamp(deadline.remaining_seconds(), 0.0, pause)));
  }
  give_up();
}

/// False if the root is not to be found on this port yet.
bool MemberBootstrap::joined_at(std::uint16_t port, Deadline& deadline) {
  Fd socket = dial(port, deadline);
  if (!socket.valid()) return false;
  const std::string address = peer_text(socket);
  stream_.emplace(std::move(socket), wire::kLargestFailure);
  answered_ = false;
  try {
    if (welcomed(deadline)) return true;
    last_ = address + " closed the connection";
  } catch (const Error& error) {
    const bool is_refusal = error.status() != Status::corrupt && error.status() != Status::timeout;
    if (answered_ || (is_refusal && rendezvous_.ports.size() == 1)) throw;
    last_ = sentence(address, ": ", error.what());
    if (is_refusal) refusal_ = error;
  }
  if (!answered_) stranger_ = address;
  return false;
}

void MemberBootstrap::give_up() const {
  if (refusal_ && !met_) throw Error(*refusal_);
  if (!unknown_.empty()) {
    fail(Status::system, "MASTER_ADDR=", rendezvous_.address, " is not a known host, and has not become one within ",
         rendezvous_.timeout_seconds, " s: ", unknown_);
  }
  const char* const what = met_ ? " closed the connection and did not answer again" : " did not answer";
  const std::string who = met_ || stranger_.empty()
                              ? ""
                              : sentence("; what listens at ", stranger_,
                                         " is no Gossamer rank, but maybe the store of torch.distributed: set "
                                         "GOSSAMER_PORT to a free port on all ranks");
  fail(Status::timeout, root_text(), what, " within ", rendezvous_.timeout_seconds, " s (last: ", last_, ")", who);
}

/// Tries each address of the root.
Fd MemberBootstrap::dial(std::uint16_t port, const Deadline& deadline) {
  int resolve_error = 0;
  const std::vector<SocketAddress> addresses = resolve(rendezvous_.address, port, resolve_error);
  if (resolve_error != 0) {
    last_ = gai_strerror(resolve_error);
    if (unknown_.empty() && !met_) {
      log_.warn("MASTER_ADDR=", rendezvous_.address, " is not a known host yet (", last_, "); trying again for ",
                rendezvous_.timeout_seconds, " s");
    }
    unknown_ = last_;
    return {};
  }
  unknown_.clear();
  for (const SocketAddress& address : addresses) {
    if (Fd socket = connect_to(address, deadline); socket.valid()) return socket;
    last_ = sentence(address.text(), ": ", errno_text(errno));
    log_.debug("connecting to ", root_text(), ": ", last_);
  }
  return {};
}

/// Introduces this rank and waits for the others. True once all have arrived; false if the connection ends before.
bool MemberBootstrap::welcomed(Deadline& deadline) {
  const bool is_certain = rendezvous_.ports.size() == 1;
  const Deadline patience =
      is_certain ? deadline : Deadline::in(std::min(kPatienceSeconds, deadline.remaining_seconds()));
  if (!is_certain && !receive(wire::ready, 0, patience)) return false;
  wire::Hello hello{wire::kVersion, rendezvous_.rank, rendezvous_.job.id, rendezvous_.size, {}};
  rendezvous_.job.words.copy(hello.job_words.data(), hello.job_words.size() - 1);
  stream_->send(wire::hello, std::as_bytes(std::span(&hello, 1)));
  const std::optional<std::vector<std::byte>> challenge = receive(wire::challenge, sizeof(std::uint64_t), patience);
  if (!challenge) return false;
  answered_ = true;
  // The root may only now have begun to wait for the members, which takes up to `timeout_seconds` again.
  if (!std::exchange(met_, true)) deadline = Deadline::in(rendezvous_.timeout_seconds + wire::kGraceSeconds);
  return responds(*challenge, hello, deadline) && receive(wire::welcome, 0, deadline).has_value();
}

/// Throws `mismatch` if the root does not know the secret. False if the connection ends.
bool MemberBootstrap::responds(Bytes challenge, const wire::Hello& hello, const Deadline& deadline) {
  const Secret& secret = rendezvous_.secret;
  if (!secret.is_set()) {
    stream_->send(wire::response, challenge);
    return true;
  }
  wire::ProvenResponse response{ByteReader(challenge).get<std::uint64_t>(), random_token(), {}};
  const auto said = {challenge, bytes_in(response.nonce), bytes_in(hello)};
  response.proof = secret.prove("member", said);
  stream_->send(wire::response, bytes_in(response));
  const std::optional<std::vector<std::byte>> proof = receive(wire::proof, sizeof(Secret::Proof), deadline);
  if (proof && !secret.confirms(ByteReader(*proof).get<Secret::Proof>(), "root", said)) {
    fail(Status::mismatch, root_text(), " does not know the secret of rank ", rendezvous_.rank);
  }
  return proof.has_value();
}

std::vector<std::byte> MemberBootstrap::allgather(Bytes mine) {
  const std::size_t bytes = mine.size() * static_cast<std::size_t>(rendezvous_.size);
  stream_->accept_up_to(std::max(bytes, wire::kLargestFailure));
  stream_->send(wire::blob, mine);
  auto all = receive(wire::result, bytes, Deadline::in(rendezvous_.timeout_seconds + wire::kGraceSeconds));
  if (!all)
    fail(Status::peer, root_text(), " closed the connection to rank ", rendezvous_.rank, "; it died or gave up");
  return std::move(*all);
}

[[noreturn]] void throw_failure(Bytes payload) {
  ByteReader reader(payload);
  const auto status = reader.get<std::int32_t>();
  const Bytes text = reader.take(reader.remaining());
  const bool known = status > static_cast<int>(Status::ok) && status <= static_cast<int>(Status::internal);
  throw Error(known ? static_cast<Status>(status) : Status::internal,
              std::string(reinterpret_cast<const char*>(text.data()), text.size()));
}

/// The payload of the root's next message, which must have this kind and size. Nothing if the connection ends.
std::optional<std::vector<std::byte>> MemberBootstrap::receive(wire::Kind kind, std::size_t bytes,
                                                               const Deadline& deadline) {
  for (;;) {
    if (std::optional<Frame> frame = stream_->next()) {
      if (frame->kind == wire::failure) throw_failure(frame->payload);
      if (frame->kind == kind && frame->payload.size() == bytes) return std::move(frame->payload);
      fail(Status::corrupt, root_text(), " sent a message that is not due; is it a rank of this job?");
    }
    if (stream_->ended()) return std::nullopt;
    if (deadline.expired()) {
      fail(Status::timeout, root_text(), " did not answer within ", rendezvous_.timeout_seconds, " s");
    }
    stream_->flush();
    pollfd ready{stream_->fd(), static_cast<short>(stream_->wants_write() ? POLLIN | POLLOUT : POLLIN), 0};
    wait_for({&ready, 1}, deadline.remaining_seconds());
  }
}

}  // namespace

std::unique_ptr<Bootstrap> member_rendezvous(const Rendezvous& rendezvous, const Log& log) {
  return std::make_unique<MemberBootstrap>(rendezvous, log);
}

}  // namespace gossamer
