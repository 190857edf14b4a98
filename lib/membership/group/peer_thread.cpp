#include "lib/membership/group/peer_thread.hpp"

#include <csignal>

#include "base/token.hpp"
#include "lib/bootstrap/all_or_none.hpp"
#include "net/open_files.hpp"

namespace gossamer::group {
namespace {

class ViewBootstrap final : public Bootstrap {
 public:
  ViewBootstrap(PeerThread& thread, Peer& peer, double timeout_seconds)
      : thread_(thread), view_(peer.ballots().view()), rank_(view_.rank_of(peer.name())), seconds_(timeout_seconds) {
    alarm = peer.alarm();
    for (const Name member : view_.members) {
      if (device_.empty() && member != peer.name()) device_ = peer.lines().to(member).way().device;
    }
  }
  [[nodiscard]] int rank() const noexcept override { return rank_; }
  [[nodiscard]] int size() const noexcept override { return static_cast<int>(view_.members.size()); }
  [[nodiscard]] std::string device() const override { return device_; }
  [[nodiscard]] std::vector<Way> ways() const override {
    // Newcomers of one view may still be dialling each other.
    thread_.wait(seconds_, [this](Peer& peer) {
      expect_view();
      const auto is_dialled = [&](Name member) { return member == peer.name() || peer.lines().to(member).can_send(); };
      return std::ranges::all_of(view_.members, is_dialled);
    });
    return thread_.look([this](Peer& peer) {
      std::vector<Way> all;
      for (const Name member : view_.members)
        all.push_back(member == peer.name() ? Way() : peer.lines().to(member).way());
      return all;
    });
  }

  std::vector<std::byte> allgather(Bytes mine) override {
    const Gathered part{view_.number, exchanges_++, {mine.begin(), mine.end()}};
    thread_.with([&](Peer& peer) {
      expect_view();
      peer.contribute(part);
    });
    thread_.wait(seconds_, [&](Peer& peer) {
      expect_view();
      return peer.gathered(part.view, part.exchange).size() >= view_.members.size();
    });
    return thread_.look([&](Peer& peer) { return joined(peer, part); });
  }

 private:
  void expect_view() const {
    if (const std::string reason = alarm->reason(); !reason.empty()) fail(Status::peer, reason);
  }
  Blob joined(Peer& peer, const Gathered& mine) const {
    expect_view();
    const std::map<Name, Blob> parts = std::exchange(peer.gathered(mine.view, mine.exchange), {});
    Blob all;
    for (const Name member : view_.members) {
      const auto part = parts.find(member);
      if (part == parts.end()) {
        fail(Status::timeout, peer.name_of(member), " lives, but has not called goss_step_end within ", seconds_, " s");
      }
      if (part->second.size() != mine.bytes.size()) fail(Status::corrupt, peer.name_of(member), " is out of step");
      all.insert(all.end(), part->second.begin(), part->second.end());
    }
    return all;
  }

  PeerThread& thread_;
  View view_;
  int rank_;
  double seconds_;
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

Identity new_identity(const PeerThread::Options& options) {
  Identity self;
  self.job = options.meeting.job();
  self.name = random_token() | 1;  // not 0
  self.secret = options.secret;
  self.trusts_closes = options.trusts_closes;
  return self;
}

}  // namespace

PeerThread::PeerThread(const Options& options)
    : options_(options),
      wake_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)),
      peer_(new_identity(options), options.meeting.listen(), options.interface, options.patience_seconds,
            options.data_ports) {
  if (!wake_.valid()) fail(Status::system, "cannot create an event descriptor: ", errno_text(errno));
  make_room_for_files(1, "a member of a group", 4 * kMostMembers);
  thread_ = std::thread([this] { run(); });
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
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  eventfd_write(wake_.get(), 1);
  thread_.join();
}

void PeerThread::run() noexcept {
  sigset_t all;
  sigfillset(&all);
  pthread_sigmask(SIG_BLOCK, &all, nullptr);  // signals are for the program's threads
  try {
    serve();
  } catch (...) {
    const std::lock_guard lock(mutex_);
    failure_ = std::current_exception();
    served_.notify_all();
  }
}

void PeerThread::serve() {
  std::unique_lock lock(mutex_);
  while (!stopping_) {
    std::vector<pollfd> ready = peer_.waits_for();
    ready.push_back({wake_.get(), POLLIN, 0});
    const Clock::time_point due = peer_.due();
    lock.unlock();
    wait_for(ready, Seconds(due - Clock::now()).count());
    eventfd_t count = 0;
    if (ready.back().revents != 0) eventfd_read(wake_.get(), &count);
    lock.lock();
    peer_.serve(ready);
    served_.notify_all();
  }
}

bool PeerThread::wait(double seconds, FunctionRef<bool(Peer&)> is_over) {
  constexpr double kSliceSeconds = 0.25;
  const auto has_answer = [&] {
    if (failure_) std::rethrow_exception(failure_);
    return is_over(peer_);
  };
  std::unique_lock lock(mutex_);
  for (double left = seconds; left > 0; left -= kSliceSeconds) {
    if (served_.wait_for(lock, Seconds(std::min(left, kSliceSeconds)), has_answer)) return true;
  }
  return has_answer();
}

void PeerThread::announce_fork(bool is_forking) noexcept {
  try {
    look([&](Peer& peer) { peer.lines().announce_fork(is_forking); });
  } catch (const std::exception&) {
    // A long fork then counts as silence.
  }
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

void PeerThread::found(Bootstrap& founders, std::uint64_t run) {
  const std::vector<Blob> all = gather_blobs(founders, [&] {
    if (!knows_places_) learn_places(options_.timeout_seconds / 2);  // The other founders wait meanwhile.
    const std::string device = options_.interface.empty() ? founders.device() : options_.interface;
    return with([&](Peer& peer) {
      peer.lines().prefer_device(device);
      return pack(Founder{{peer.name(), peer.lines().self().contact.blob()}, run});
    });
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

void PeerThread::feed(Name newcomer, Share share) {
  const std::uint64_t group = look([](Peer& peer) { return peer.group(); });
  auto envelope = std::make_shared<const Blob>(pack(Envelope{group, std::move(share)}));  // while the thread goes on
  with([&](Peer& peer) { peer.feed(newcomer, std::move(envelope)); });
}

std::unique_ptr<Bootstrap> PeerThread::bootstrap(std::uint64_t view) {
  return look([&](Peer& peer) {
    if (peer.ballots().view().number != view) fail(Status::peer, "the members have changed");
    return std::make_unique<ViewBootstrap>(*this, peer, options_.timeout_seconds);
  });
}

}  // namespace gossamer::group
