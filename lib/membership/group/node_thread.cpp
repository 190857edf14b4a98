#include "lib/membership/group/node_thread.hpp"

#include "base/descriptors.hpp"
#include "lib/bootstrap/all_or_none.hpp"
#include "net/open_files.hpp"

namespace gossamer::group {
namespace {

class ViewBootstrap final : public Bootstrap {
 public:
  ViewBootstrap(NodeThread& thread, LocalNode& node, double timeout_seconds, ViewEntry& entry)
      : thread_(thread),
        view_(node.member().status().view),
        rank_(view_.rank_of(node.id())),
        seconds_(timeout_seconds),
        entry_(entry) {
    revocation = node.member().revocation();
    listener = thread.listener();
    for (const NodeId member : view_.members) {
      if (device_.empty() && member != node.id()) device_ = node.links().to(member).connections().device();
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
    thread_.with([&](LocalNode& node) {
      expect_view();
      node.member().contribute(part);
    });
    NodeId missing = 0;
    const auto is_complete = [&](LocalNode& node) {
      expect_view();
      return std::ranges::all_of(view_.members, [&](NodeId member) {
        missing = member;
        if (node.member().gathered(member, part) != nullptr) return true;
        // Before its first step this member does not miss those who have left.
        if (node.has_left(member)) fail(Status::peer, node.member().name_of(member), " has left");
        return false;
      });
    };
    for (double left = seconds; left > 0 && !thread_.wait(std::min(left, 1.0), is_complete); left -= 1) {
      if (!entry_.on_missing) continue;
      entry_.on_missing(thread_.look([&](LocalNode& node) { return node.member().name_of(missing); }));
    }
    return thread_.look([&](LocalNode& node) { return joined(node, part, seconds); });
  }

 private:
  void expect_view() const {
    if (const std::string reason = revocation->reason(); !reason.empty()) fail(Status::peer, reason);
  }
  Blob joined(LocalNode& node, const Gathered& mine, double waited_seconds) const {
    expect_view();
    Blob all;
    for (const NodeId member : view_.members) {
      const Blob* const part = node.member().gathered(member, mine);
      if (part == nullptr) {
        fail(Status::timeout, node.member().name_of(member), " lives, but has not called goss_step_end within ",
             waited_seconds, " s");
      }
      if (part->size() != mine.bytes.size()) fail(Status::corrupt, node.member().name_of(member), " is out of step");
      ByteReader reader(*part);
      entry_.checksums_differ |= reader.get<std::uint64_t>() != entry_.checksum;
      append_bytes(all, reader.take(reader.remaining()));
    }
    return all;
  }

  NodeThread& thread_;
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

std::shared_ptr<NodeListener> open_listener(const NodeThread::Options& options) {
  reserve_standard_descriptors();
  make_room_for_files(1, "a member of a group", 4 * kMostMembers);
  Identity self = options.identity;
  self.job = options.seeds.job();
  return std::make_shared<NodeListener>(std::move(self), options.seeds.listen(options.binding), options.interface,
                                        options.patience_seconds);
}

ControlLinks& links_of(NodeListener& listener) {
  const Lock lock(listener.mutex());
  return listener.links();
}

}  // namespace

NodeThread::NodeThread(const Options& options)
    : options_(options), listener_(open_listener(options)), node_(links_of(*listener_)) {
  const Lock lock(listener_->mutex());
  const auto take = [this](const std::vector<ControlLinks::Event>& events) {
    listener_->mutex().assume_held();
    node_.serve(events);
  };
  const auto due = [this] {
    listener_->mutex().assume_held();
    return node_.due();
  };
  listener_->set_protocol(NodeListener::Protocol{take, due});
}

NodeThread::~NodeThread() {
  constexpr double kLeaveSeconds = 2;
  try {
    wait(kLeaveSeconds, [](LocalNode& node) { return !node.is_about_to_leave(); });
    with([](LocalNode& node) { node.leave(); });
    wait(kLeaveSeconds, [](LocalNode& node) {
      const auto is_told = [&](const auto& each) { return each.second.is_flushed() || !each.second.of_member; };
      return !node.is_member() || std::ranges::all_of(node.links().all(), is_told);
    });
  } catch (const std::exception&) {
    // The others then take this process for dead.
  }
  const Lock lock(listener_->mutex());
  listener_->set_protocol(std::nullopt);
  if (listener_->has_links()) listener_->links().resign();
}

bool NodeThread::wait(double seconds, FunctionRef<bool(LocalNode&)> is_over) {
  const auto has_answer = [&] {
    listener_->mutex().assume_held();
    return is_over(node_);
  };
  for (double left = seconds;; left -= kInterruptionSeconds) {
    if (listener_->wait(std::min(left, kInterruptionSeconds), has_answer, options_.idle_hook)) return true;
    expect_no_interruption();
    if (left <= kInterruptionSeconds) return false;
  }
}

std::string NodeThread::where_it_looks() const {
  return options_.seeds.words() + (trouble_of_seeds_.empty() ? "" : " (" + trouble_of_seeds_ + ")");
}

void NodeThread::learn_seeds(double seconds) {
  auto found = looking_up_.run([seeds = options_.seeds] { return seeds.look_up(); }, seconds);
  if (!found) return;
  look([&](LocalNode& node) {
    node.links().prober().set_seeds(std::move(found->addresses), options_.seeds.is_fixed());
  });
  trouble_of_seeds_ = std::move(found->trouble);
  knows_seeds_ = true;
}

void NodeThread::search(double seconds) {
  learn_seeds(seconds);
  with([](LocalNode& node) { node.links().prober().search(); });
}

void NodeThread::search_again(const Log& log) {
  try {
    learn_seeds(kMomentSeconds);
  } catch (const Error& error) {
    if (!std::exchange(has_warned_, true))
      log.warn("looks for the group only where it has been before: ", error.what());
  }
  with([](LocalNode& node) { node.links().prober().search(); });
}

void NodeThread::found(Bootstrap& founders, std::uint64_t run) {
  const std::vector<Blob> all = gather_blobs(founders, [&] {
    if (!knows_seeds_) learn_seeds(options_.timeout_seconds / 2);  // The other founders wait meanwhile.
    return look([&](LocalNode& node) { return pack(Founder{{node.id(), node.links().self().contact.blob()}, run}); });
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
    affiliation.group = roster.members.front().id;
    with([&](LocalNode& node) { node.member().found(affiliation, roster, founders.revocation); });
  });
}

void NodeThread::publish(const Log& log) {
  try {
    const auto write = [seeds = options_.seeds,
                        members = look([](LocalNode& node) { return node.member().contacts(); })] {
      seeds.publish(members);
      return true;
    };
    if (!options_.seeds.is_fixed()) publishing_.run(write, kMomentSeconds);
  } catch (const Error& error) {
    log.warn(error.what());
  }
}

void NodeThread::send_chunk(const NodeIds& newcomers, SnapshotChunk chunk) {
  const std::uint64_t group = look([](LocalNode& node) { return node.group(); });
  PackedChunk packed{chunk.transfer, chunk.step, nullptr};
  packed.envelope = std::make_shared<const Blob>(pack(Envelope{group, std::move(chunk)}));  // while the thread goes on
  with([&](LocalNode& node) { node.member().send_chunk(newcomers, packed); });
}

std::unique_ptr<Bootstrap> NodeThread::bootstrap(std::uint64_t view, ViewEntry& entry) {
  return look([&](LocalNode& node) {
    if (node.member().status().view.number != view) fail(Status::peer, "the members have changed");
    return std::make_unique<ViewBootstrap>(*this, node, options_.call_timeout_seconds, entry);
  });
}

}  // namespace gossamer::group
