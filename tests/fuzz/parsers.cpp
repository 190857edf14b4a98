#include "tests/fuzz/parsers.hpp"

#include <deque>
#include <thread>

#include "base/byte_planes.hpp"
#include "base/philox.hpp"
#include "lib/bootstrap/rendezvous_acceptor.hpp"
#include "lib/membership/control_messages.hpp"
#include "lib/membership/group/control_inboxes.hpp"
#include "lib/membership/group/local_node.hpp"
#include "tests/fuzz/processes.hpp"
#include "tests/fuzz/script.hpp"
#include "tests/fuzz/user_inputs.hpp"
#include "tests/support/reserved_port.hpp"
#include "transport/tcp/stream.hpp"

namespace gossamer::test::fuzz {
namespace {

// ---- Frames, news and contacts -------------------------------------------------------------------------------------

void read_frames(Bytes input) {
  constexpr std::size_t kLargest = 100;
  auto [near, far] = socket_pair();
  send(far.get(), input.data(), input.size(), MSG_NOSIGNAL);
  far.reset();
  FrameStream stream(std::move(near), kLargest);
  tolerate_errors([&] {
    while (const std::optional<Frame> frame = stream.next()) {
      promise(frame->payload.size() <= kLargest, "no frame exceeds the limit");
    }
    promise(stream.ended(), "a closed stream ends");
  });
}

Input two_frames() {
  auto [near, far] = socket_pair();
  FrameStream stream(std::move(near), 0);
  stream.send(1, {});
  stream.send(2, Input(20));
  Input bytes(100);
  bytes.resize(static_cast<std::size_t>(recv(far.get(), bytes.data(), bytes.size(), 0)));
  return bytes;
}

void read_news(Bytes input) {
  constexpr int kRanks = 5;
  for (const Move& move : moves_in(input)) {
    tolerate_errors([&] { promise(control_wire::decode_failure(move.payload, kRanks).rank < kRanks, "ranks exist"); });
    tolerate_errors([&] { promise(control_wire::decode_answer(move.payload, kRanks).rank < kRanks, "ranks exist"); });
    tolerate_errors([&] { throw rendezvous_wire::error_in(move.payload); });
    tolerate_errors([&] {
      const Contact contact = Contact::from_blob(move.payload);
      promise(Contact::from_blob(contact.blob()).addresses_text() == contact.addresses_text(), "contacts pass on");
    });
  }
}

Input some_news() {
  Input script;
  add_move(script, 0, 0, control_wire::encode(Failure{1, Status::peer, "rank 1 died"}));
  add_move(script, 0, 0, control_wire::encode(control_wire::Answer{1, 2, "a mean"}));
  add_move(script, 0, 0, some_contact().short_blob());
  return script;
}

// ---- The data of transport tcp -------------------------------------------------------------------------------------

enum SegmentMove : std::uint8_t { bytes_come, receive_is_posted, receive_is_abandoned, session_changes, segment_moves };

void read_segments(Bytes input) {
  struct Posted {
    Input buffer;
    Transfer transfer{};
  };
  std::deque<Posted> posted;
  tcp::Inbox inbox(0);
  std::uint64_t session = 0;
  std::array streams{tcp::Stream(ByteStream(Fd())), tcp::Stream(ByteStream(Fd()))};
  const auto is_pending = [](const Posted& each) { return each.transfer.state == Transfer::State::pending; };
  tolerate_errors([&] {
    for (const Move& move : moves_in(input)) {
      if (move.kind % segment_moves == bytes_come) {
        streams[move.who % streams.size()].absorb(inbox, move.payload);
      } else if (move.kind % segment_moves == receive_is_posted) {
        Posted& receive = posted.emplace_back(Posted{Input(move.payload.size())});
        inbox.post(move.who, receive.buffer, receive.transfer);
      } else if (move.kind % segment_moves == session_changes) {
        ++session;
        for (tcp::Stream& stream : streams) {
          stream.suspend();
          stream.resume({session, session});
        }
      } else if (move.who < posted.size() && is_pending(posted[move.who])) {
        inbox.abandon(*static_cast<tcp::Receive*>(static_cast<tcp::Operation*>(posted[move.who].transfer.handle)));
        posted[move.who] = {};
      }
    }
  });
  inbox.fail_all(Status::peer);
  for (const Posted& each : posted) {
    promise(!is_pending(each) && each.transfer.bytes <= each.buffer.size(), "each receive ends within its buffer");
  }
}

Input some_segments() {
  Input script;
  const auto add_segment = [&](unsigned stream, const tcp::Head& head) {
    add_move(script, stream, bytes_come, bytes_in(head));
    add_move(script, stream, bytes_come, Input(head.length));
  };
  add_move(script, 1, receive_is_posted, Input(8));
  add_segment(0, {.tag = 1, .number = 2, .size = 4, .offset = 0, .length = 4, .after = 1});
  add_segment(1, {.tag = 1, .number = 1, .size = 8, .offset = 4, .length = 4, .after = 0});
  add_move(script, 0, receive_is_abandoned);
  add_segment(0, {.tag = 1, .number = 1, .size = 8, .offset = 0, .length = 4, .after = 0});
  add_move(script, 1, receive_is_posted, Input(4));
  add_move(script, 0, session_changes);
  add_segment(0, {.tag = 1, .number = 3, .size = 4, .offset = 0, .length = 4, .after = 0});
  add_segment(0, {.tag = 1, .number = 0, .size = 0, .offset = 0, .length = 0, .after = 0});
  return script;
}

// ---- The rendezvous ------------------------------------------------------------------------------------------------

/// The callers answer the challenges by themselves, since those are random.
void read_arrivals(Bytes input) {
  Rendezvous tree = rendezvous_of(0, 6, 0);
  tree.largest_star = 2;
  tree.radix = 2;
  RendezvousSeats seats(tree);
  RendezvousChildren children(tree);
  RendezvousAcceptor root(tree, kSilent, seats, children);
  std::array<std::optional<Caller>, 6> callers;
  for (const Move& move : moves_in(input)) {
    std::optional<Caller>& caller = callers[move.who % callers.size()];
    if (!caller || move.kind == wire::hello) caller.emplace(root.port());
    caller->stream.send(move.kind, move.payload);
    root.serve(0);
    while (const std::optional<Frame> frame = caller->stream.next()) {
      if (frame->kind == wire::challenge) caller->stream.send(wire::response, frame->payload);
      root.serve(0);
    }
    promise(seats.have_all_arrived() == seats.missing().empty(), "the root counts the ranks rightly");
  }
}

Input some_arrivals() {
  Input script;
  for (const unsigned rank : {1, 2, 3, 4, 5}) {
    add_move(script, rank, wire::hello, bytes_in(hello_of(static_cast<int>(rank), 6)));
    if (rank > 2) add_move(script, rank, rank == 4 ? wire::unattached : wire::attached);
  }
  add_move(script, 1, wire::left, bytes_in(wire::Left{3, 1}));
  return script;
}

void make_exchanges(const Rendezvous& rendezvous) {
  tolerate_errors([&] {
    const auto bootstrap = (rendezvous.rank == 0 ? root_rendezvous : member_rendezvous)(rendezvous, kSilent);
    for (;;) promise(bootstrap->allgather(Input(4)).size() == 8, "an exchange has a blob for each rank");
  });
}

void read_blobs(Bytes input) {
  const ReservedPort port;
  const Rendezvous rendezvous = rendezvous_of(0, 2, port);
  const std::jthread root(make_exchanges, rendezvous);
  Caller member(rendezvous.ports.front());
  take_second_seat(member);
  for (const Move& move : moves_in(input)) member.stream.send(move.kind, move.payload);
}

Input some_blobs() {
  Input blob(sizeof(wire::BlobHead) + 4);
  ByteWriter(blob).put(wire::BlobHead{1, 4});
  Input script;
  add_move(script, 0, wire::last_blobs, blob);
  add_move(script, 0, wire::left, bytes_in(wire::Left{1, 0}));
  return script;
}

/// A member of a star, which follows no invitation.
void read_results(Bytes input) {
  const Fd listener = listen_on_loopback();
  Rendezvous rendezvous = rendezvous_of(1, 2, local_port(listener));
  rendezvous.is_called_off = [] { return true; };
  const std::jthread member(make_exchanges, rendezvous);
  pollfd calling{listener.get(), POLLIN, 0};
  wait_for({&calling, 1}, rendezvous.timeout_seconds);
  FrameStream root(accept_on(listener), wire::kLargestHello);
  wire::await_frame(root, Deadline::in(rendezvous.timeout_seconds));
  for (const Move& move : moves_in(input)) root.send(move.kind, move.payload);
  reset_connection(root);
}

Input some_results() {
  Input script;
  add_move(script, 0, wire::challenge, Input(sizeof(wire::Challenge)));
  add_move(script, 0, wire::welcome);
  add_move(script, 0, wire::present);
  add_move(script, 0, wire::result, Input(8));
  add_move(script, 0, wire::failure, Input(8));
  return script;
}

// ---- Members -------------------------------------------------------------------------------------------------------

using namespace group;  // NOLINT(google-build-using-namespace): most names below are of it

void read_hellos(Bytes input) {
  const Identity self = identity_of(1);
  Fd listener = listen_on_loopback();
  const std::vector ready{listener.get()};
  IncomingHandshakes incoming(self, std::move(listener));
  for (const Move& move : moves_in(input)) {
    Caller caller(incoming.port());
    caller.stream.send(move.kind, move.payload);
    for (const ProvenConnection& connection : incoming.step(ready, [](NodeId, Purpose) { return true; })) {
      promise(connection.id > self.id, "a caller has an id of its own");
    }
  }
}

/// Records what a real caller says to the side that listens.
Input a_hello() {
  const Identity callee = identity_of(1);
  const Identity self = identity_of(2);
  Fd listener = listen_on_loopback();
  const std::vector ready{listener.get()};
  IncomingHandshakes incoming(callee, std::move(listener));
  Caller asker(incoming.port());
  incoming.step(ready, [](NodeId, Purpose) { return true; });
  const Frame challenge = wire::await_frame(asker.stream, Deadline::in(60)).value();
  const Fd recorder = listen_on_loopback();
  OutgoingHandshake caller(self, 1, {Contact{0, local_port(recorder), {}, {}}.candidates(true).front()});
  Fd socket;
  for (; !socket.valid(); socket = accept_on(recorder)) caller.step();
  FrameStream stream(std::move(socket), 1024);
  stream.send(challenge.kind, challenge.payload);
  std::optional<Frame> hello;
  for (; !hello; hello = stream.next()) caller.step();
  Input script;
  add_move(script, 0, hello->kind, hello->payload);
  return script;
}

void read_planes(Bytes input) {
  Blob bytes;
  tolerate_errors([&] { bytes = byte_planes::decode(input); });
  promise(byte_planes::decode(byte_planes::encode(bytes)) == bytes, "bytes come back from their planes");
}

Input some_planes() {
  Blob numbers;
  for (std::uint32_t i = 0; i < 80; ++i) append(numbers, i * i);
  return byte_planes::encode(numbers);
}

void read_link(Bytes input) {
  const Identity self = identity_of(1);
  ControlLink link(self, 2);
  FrameStream other = connect_link(link, false);
  std::vector<Frame> frames;
  tolerate_errors([&] {
    for (const Move& move : moves_in(input)) {
      other.send(move.kind, move.payload);
      link.read(frames, Clock::now());
    }
  });
  std::size_t bytes = 0;
  ControlInboxes inboxes;
  inboxes.open();
  for (const Frame& frame : frames) {
    bytes += frame.payload.size();
    inboxes.take(2, frame);
  }
  promise(bytes <= 4 * input.size(), "a line needs two bits for each byte");
}

Input a_long_frame() {
  const Identity self = identity_of(2);
  ControlLink link(self, 1);
  FrameStream other = connect_link(link, true);
  link.send_long(ControlLink::kFirstKind, std::make_shared<const Blob>(10));
  link.write({});
  ControlInboxes::send(link, 1, control_wire::farewell, {});
  Input script;
  while (const std::optional<Frame> frame = other.next()) add_move(script, 0, frame->kind, frame->payload);
  return script;
}

/// Lets the two ends of a control link find each other.
void connect_links(ControlLink& one, ControlLink& other) {
  one.take_call({0, some_contact(), connect_link(other, false), false, Purpose::way_back});
  other.take_call({0, some_contact(), connect_link(one, false), false, Purpose::way_back});
  std::vector<Frame> frames;
  for (ControlLink* const link : {&one, &other, &one, &other}) {
    link->read(frames, Clock::now());
    link->judge(Seconds(60), Clock::now());
  }
  promise(one.reach() == Reach::alive, "two lines find each other");
}

enum EnvelopeMove : std::uint8_t { envelope_comes, is_founded, votes_to_commit, is_lost, has_died, envelope_moves };

constexpr std::uint64_t kGroup = 1;
constexpr NodeId kNewcomer = 4;

/// The process has the name 1. It is a newcomer, unless its first move founds a group with the names 2 and 3.
void read_envelopes(Bytes input) {
  ControlLinks links(identity_of(1), listen_on_loopback(), "", 60);
  LocalNode node(links);
  const Identity newcomer = identity_of(kNewcomer);
  ControlLink way_to_node(newcomer, 1);
  connect_links(node.links().to(kNewcomer), way_to_node);
  node.links().affiliate({kGroup, {}});
  node.describe_program("", 0);
  node.newcomer().ask_to_join({.step = 0, .holds = true});
  const std::vector<Move> moves = moves_in(input);
  if (!moves.empty() && moves.front().kind == is_founded) {
    const Blob contact = some_contact().blob();
    node.member().found({kGroup, {}}, {{{1, contact}, {2, contact}, {3, contact}}}, std::make_shared<Revocation>());
  }
  for (const Move& move : moves) {
    const NodeId other = 2 + move.who % 3;
    const int kind = move.kind % envelope_moves;
    if (kind == envelope_comes) node.receive(other, move.payload);
    if (kind == votes_to_commit && node.is_member()) node.member().vote_to_commit(node.member().status().invited);
    if (kind == is_lost || kind == has_died) node.serve({{other, kind == is_lost ? Reach::lost : Reach::dead}});
    node.settle();
    const View view = node.member().status().view;
    promise(view.members.size() <= kMostMembers, "a view keeps the limit");
    promise(NodeIds(view.members).size() == view.members.size(), "a member has one rank");
    promise(node.member().contacts().size() <= view.members.size() && node.newcomer().missing_link().size() < 4096,
            "words are short");
    if (const std::optional<std::vector<SnapshotChunk>> chunks =
            node.newcomer().inbox().take(node.newcomer().inbox().transfer().step)) {
      for (const SnapshotChunk& chunk : *chunks) promise(chunk.rank < chunks->size(), "each share has a place");
    }
  }
}

Input envelopes_of(bool is_founder) {
  Input script;
  const auto add = [&](NodeId from, auto content) {
    add_move(script, static_cast<unsigned>(from - 2), envelope_comes, pack(Envelope{kGroup, std::move(content)}));
  };
  const Blob contact = some_contact().short_blob();
  const View second{.number = 2, .members = {1, 2, kNewcomer}, .step = is_founder ? 1U : 0U};
  if (is_founder) {
    add_move(script, 0, is_founded);
    add(kNewcomer, JoinRequest{.program = fnv1a("", 0), .step = 1, .holds = true, .unreached = NodeIds({2})});
    add_move(script, 0, votes_to_commit);
    for (const NodeId member : {2, 3}) add(member, Message(CommitVote{1, 0, {}, {}}));
    add(3, Leave{1, {1, 0}, 1});
    add(2, Begun{1});
    add_move(script, 1, has_died);
    add(2, Message(Promise{.view = 1, .ballot = {1, 1}, .accepted_in = {}, .accepted = {}, .dead = {}, .pending = {}}));
    add(2, Message(Accepted{1, {1, 1}}));
  } else {
    add(2, Roster{{{2, contact}, {3, contact}}});
    add(2, Referral{{kNewcomer, contact}});
    for (const std::uint32_t rank : {0, 1})
      add(2 + rank, SnapshotChunk{{1, 0}, 0, rank, 2, Blob(3), {{{"int8", Blob(2)}}}});
    add(3, Refusal{"another\nprogram"});
    add(2, Message(Decided{second}));
  }
  add(2, Gathered{2, 0, Blob(4)});
  add(2, Message(Prepare{second, {1, 2}}));
  add(2, Message(Accept{second, {1, 2}, {.number = 3, .members = {1, 2}}}));
  return script;
}

template <Input (*Example)()>
std::vector<Input> only() {
  return {Example()};
}

constexpr std::array kParsers = {
    Parser{"frames", read_frames, only<two_frames>},
    Parser{"news", read_news, only<some_news>},
    Parser{"segments", read_segments, only<some_segments>},
    Parser{"arrivals", read_arrivals, only<some_arrivals>},
    Parser{"blobs", read_blobs, only<some_blobs>},
    Parser{"results", read_results, only<some_results>},
    Parser{"hellos", read_hellos, only<a_hello>},
    Parser{"planes", read_planes, only<some_planes>},
    Parser{"line", read_link, only<a_long_frame>},
    Parser{"member", read_envelopes, [] { return std::vector<Input>{envelopes_of(true)}; }},
    Parser{"newcomer", read_envelopes, [] { return std::vector<Input>{envelopes_of(false)}; }},
    Parser{"configuration", read_configuration, some_configurations},
    Parser{"graph", read_graph, some_graphs},
    Parser{"state", read_state, some_states},
    Parser{"pool", read_pool, some_pools},
    Parser{"gradients", read_gradients, some_gradient_files},
};

}  // namespace

std::span<const Parser> parsers() {
  return kParsers;
}

}  // namespace gossamer::test::fuzz
