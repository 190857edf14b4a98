#include "lib/membership/group/peer_thread.hpp"

#include <csignal>

#include "lib/bootstrap/all_or_none.hpp"
#include "net/open_files.hpp"

namespace gossamer::group {
namespace {

class ViewBootstrap final : public Bootstrap {
 public:
  ViewBootstrap(PeerThread& thread, Peer& peer, double timeout_seconds, ViewEntry& entry)
      : thread_(thread),
        view_(peer.ballots().view()),
        rank_(view_.rank_of(peer.name())),
        seconds_(timeout_seconds),
        entry_(entry) {
    alarm = peer.alarm();
    port = thread.port();
    for (const Name member : view_.members) {
      if (device_.empty() && member != peer.name()) device_ = peer.lines().to(member).device();
    }
  }
  [[nodiscard]] int rank() const noexcept override { return rank_; }
  [[nodiscard]] int size() const noexcept override { return static_cast<int>(view_.members.size()); }
  [[nodiscard]] std::string device() const override { return device_; }
  [[nodiscard]] bool is_of_view() const noexcept override { return true; }
  void allow_timeouts(int count) noexcept override { timeouts_ = count; }

  std::vector<std::byte> allgather(Bytes mine) override {
    const double seconds = seconds_ * std::exchange(timeouts_, 1);
    const Gathered part{view_.number, exchanges_++, blob_with(entry_.checksum, mine)};
    thread_.with([&](Peer& peer) {
      expect_view();
      peer.contribute(part);
    });
    const auto is_complete = [&](Peer& peer) {
      expect_view();
      return std::ranges::all_of(view_.members, [&](Name member) { return peer.gathered(member, part) != nullptr; });
    };
    thread_.wait(seconds, is_complete);
    return thread_.look([&](Peer& peer) { return joined(peer, part, seconds); });
  }

 private:
  void expect_view() const {
    if (const std::string reason = alarm->reason(); !reason.empty()) fail(Status::peer, reason);
  }
  Blob joined(Peer& peer, const Gathered& mine, double waited_seconds) const {
    expect_view();
    Blob all;
    for (const Name member : view_.members) {
      const Blob* const part = peer.gathered(member, mine);
      if (part == nullptr) {
        fail(Status::timeout, peer.name_of(member), " lives, but has not called goss_step_end within ", waited_seconds,
             " s");
      }
      if (part->size() != mine.bytes.size()) fail(Status::corrupt, peer.name_of(member), " is out of step");
      ByteReader reader(*part);
      entry_.checksums_differ |= reader.get<std::uint64_t>() != entry_.checksum;
      append_bytes(all, reader.take(reader.remaining()));
    }
    return all;
  }

  PeerThread& thread_;
  View view_;
  int rank_;
  double seconds_;
  int timeouts_ = 1;  // See allow_timeouts().
  ViewEntry& entry_;
  std::string device_;
  std::uint64_t exchanges_ = 0;
};

struct Founder {
  Address address;
  std::uint64_t run = 0;
};

auto fields(Founder& founder) {
  return std::tie(founder.address, founder.run);
}

std::shared_ptr<Port> open_port(const PeerThread::Options& options) {
  make_room_for_files(1, "a member of a group", 4 * kMostMembers);
  Identity self = options.identity;
  self.job = options.meeting.job();
  return std::make_shared<Port>(std::move(self), options.meeting.listen(), options.interface, options.patience_seconds);
}

Lines& lines_of(Port& port) {
  const std::lock_guard lock(port.mutex());
  return port.lines();
}

}  // namespace

PeerThread::PeerThread(const Options& options) : options_(options), port_(open_port(options)), peer_(lines_of(*port_)) {
  const std::lock_guard lock(port_->mutex());
  port_->set_protocol(
      Port::Protocol{[this](const auto& events) { peer_.serve(events); }, [this] { return peer_.due(); }});
}

PeerThread::~PeerThread() {
  constexpr double kFarewellSeconds = 2;
  try {
    wait(kFarewellSeconds, [](Peer& peer) { return !peer.is_leaving() || peer.has_left(); });
    with([](Peer& peer) { peer.leave(); });
    wait(kFarewellSeconds, [](Peer& peer) {
      const auto is_told = [&](const auto& each) { return each.second.is_flushed() || !each.second.of_member; };
      return !peer.is_member() || std::ranges::all_of(peer.lines().all(), is_told);
    });
  } catch (const std::exception&) {
    // The others then take this process for dead.
  }
  const std::lock_guard lock(port_->mutex());
  port_->set_protocol(std::nullopt);
  if (port_->has_lines()) port_->lines().resign();
}

bool PeerThread::wait(double seconds, FunctionRef<bool(Peer&)> is_over) {
  return port_->wait(
      seconds, [&] { return is_over(peer_); }, options_.idle_hook);
}

void PeerThread::learn_places(double seconds) {
  auto places = looking_up_.run([meeting = options_.meeting] { return meeting.places(); }, seconds);
  if (!places) return;
  look([&](Peer& peer) { peer.lines().scout().set_places(std::move(*places), options_.meeting.is_fixed()); });
  knows_places_ = true;
}

void PeerThread::search(double seconds) {
  learn_places(seconds);
  with([](Peer& peer) { peer.lines().scout().search(); });
}

void PeerThread::search_again(const Log& log) {
  try {
    learn_places(kMomentSeconds);
  } catch (const Error& error) {
    if (!std::exchange(has_warned_, true))
      log.warn("looks for the group only where it has been before: ", error.what());
  }
  with([](Peer& peer) { peer.lines().scout().search(); });
}

void PeerThread::found(Bootstrap& founders, std::uint64_t run) {
  const std::vector<Blob> all = gather_blobs(founders, [&] {
    if (!knows_places_) learn_places(options_.timeout_seconds / 2);  // The other founders wait meanwhile.
    return look([&](Peer& peer) { return pack(Founder{{peer.name(), peer.lines().self().contact.blob()}, run}); });
  });
  // Nobody goes on before all know the group: what a founder says in it would be lost on the others.
  all_or_none(founders, [&] {
    Roster roster;
    Affiliation affiliation;
    std::size_t runs = 0;
    for (const Blob& each : all) {
      const auto founder = unpack<Founder>(each);
      roster.members.push_back(founder.address);
      if (runs < affiliation.runs.size() && !affiliation.has_run(founder.run)) affiliation.runs[runs++] = founder.run;
    }
    affiliation.group = roster.members.front().name;
    with([&](Peer& peer) { peer.found(affiliation, roster, founders.alarm); });
  });
}

void PeerThread::publish(const Log& log) {
  try {
    const auto write = [meeting = options_.meeting, members = look([](Peer& peer) { return peer.contacts(); })] {
      meeting.publish(members);
      return true;
    };
    if (!options_.meeting.is_fixed()) publishing_.run(write, kMomentSeconds);
  } catch (const Error& error) {
    log.warn(error.what());
  }
}

void PeerThread::send_share(const Names& newcomers, Share share) {
  const std::uint64_t group = look([](Peer& peer) { return peer.group(); });
  PackedShare packed{share.transfer, share.step, nullptr};
  packed.envelope = std::make_shared<const Blob>(pack(Envelope{group, std::move(share)}));  // while the thread goes on
  with([&](Peer& peer) { peer.send_share(newcomers, packed); });
}

std::unique_ptr<Bootstrap> PeerThread::bootstrap(std::uint64_t view, ViewEntry& entry) {
  return look([&](Peer& peer) {
    if (peer.ballots().view().number != view) fail(Status::peer, "the members have changed");
    return std::make_unique<ViewBootstrap>(*this, peer, options_.timeout_seconds, entry);
  });
}

}  // namespace gossamer::group
