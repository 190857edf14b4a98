#include "lib/comparison/thread_ring.hpp"

#include <algorithm>
#include <barrier>
#include <future>
#include <map>
#include <optional>
#include <thread>

#include "base/error.hpp"
#include "base/quotes.hpp"
#include "lib/config/config.hpp"
#include "lib/team/team_call.hpp"

namespace gossamer {
namespace {

void expect_ok(goss_status status) {
  if (status != GOSS_OK) fail(static_cast<Status>(status), goss_last_error());
}

/// Every key gets its value by `==`, which the environment does not override.
std::string ring_config(std::string_view codec) {
  const std::map<std::string_view, std::string_view> own = {
      {"codec", codec}, {"transport", "inproc"}, {"topology", "ring"},    {"node", "off"},   {"shortcuts", "off"},
      {"threads", "1"}, {"log", "error"},        {"progress", "polling"}, {"timeout", "600"}};
  std::string text;
  for (const Key& key : config_keys()) {
    const auto found = own.find(key.name);
    text += sentence(key.name, "==", quoted(found == own.end() ? key.fallback : found->second), " ");
  }
  return text;
}

/// The all-gather by which threads make their communicators.
class Meeting {
 public:
  explicit Meeting(std::size_t ranks) : gate_(static_cast<std::ptrdiff_t>(ranks)), blobs_(ranks) {}

  goss_status create(std::size_t rank, const std::string& config, goss_comm** comm) {
    Seat seat{*this, rank};
    const goss_bootstrap bootstrap{static_cast<int>(rank), static_cast<int>(blobs_.size()), allgather, &seat};
    return goss_comm_create(&bootstrap, config.c_str(), comm);
  }

 private:
  struct Seat {
    Meeting& meeting;
    std::size_t rank;
  };

  static int allgather(void* context, const void* mine, void* all, std::size_t bytes) {
    const auto& [meeting, rank] = *static_cast<const Seat*>(context);
    meeting.blobs_[rank] = static_cast<const std::byte*>(mine);
    meeting.gate_.arrive_and_wait();
    auto* next = static_cast<std::byte*>(all);
    for (const std::byte* const blob : meeting.blobs_) next = std::copy_n(blob, bytes, next);
    meeting.gate_.arrive_and_wait();
    return 0;
  }

  std::barrier<> gate_;
  std::vector<const std::byte*> blobs_;
};

}  // namespace

ThreadRing::ThreadRing(int ranks, std::string_view codec, std::vector<Shape> shapes)
    : shapes_(std::move(shapes)), ranks_(static_cast<std::size_t>(ranks)) {
  std::size_t longest = 0;
  for (const Shape& shape : shapes_) longest = std::max(longest, means_.emplace_back(shape.bytes()).size());
  for (Rank& rank : ranks_) {
    rank.tensors.resize(shapes_.size());
    rank.stats.resize(shapes_.size());
    rank.values.resize(longest);
  }
  try {
    connect(codec);
  } catch (...) {
    disconnect();
    throw;
  }
}

ThreadRing::~ThreadRing() {
  disconnect();
}

void ThreadRing::connect(std::string_view codec) {
  const std::string config = ring_config(codec);
  std::vector<std::string> names;
  names.reserve(shapes_.size());
  std::vector<goss_tensor_descriptor> descriptors;
  for (const Shape& shape : shapes_) {
    descriptors.push_back({sizeof(goss_tensor_descriptor), names.emplace_back(sentence(names.size())).c_str(),
                           static_cast<goss_dtype>(shape.dtype), static_cast<int>(shape.dims.size()), shape.dims.data(),
                           nullptr});
  }
  Meeting meeting(ranks_.size());
  on_all_ranks([&](std::size_t number) {
    Rank& rank = ranks_[number];
    expect_ok(meeting.create(number, config, &rank.comm));
    expect_ok(goss_tensor_create_all(rank.comm, static_cast<int>(descriptors.size()), descriptors.data(),
                                     rank.tensors.data()));
  });
}

/// Threads have no control connections, so no communicator waits for the others.
void ThreadRing::disconnect() noexcept {
  for (Rank& rank : ranks_) goss_comm_destroy(std::exchange(rank.comm, nullptr));
}

/// No rank begins before all threads exist, since it would wait for a missing rank.
void ThreadRing::on_all_ranks(FunctionRef<void(std::size_t)> work) const {
  std::vector<std::optional<Error>> errors(ranks_.size());
  {
    std::vector<std::jthread> threads;
    std::promise<void> all_exist;  // If a thread cannot be made, its end breaks the promise.
    const std::shared_future<void> start = all_exist.get_future();
    threads.reserve(ranks_.size());
    for (std::size_t rank = 0; rank < ranks_.size(); ++rank) {
      threads.emplace_back([&errors, work, start, rank] {
        errors[rank] = error_of([&] {
          start.get();
          work(rank);
        });
      });
    }
    all_exist.set_value();
  }
  std::erase_if(errors, [](const std::optional<Error>& error) { return !error; });
  const auto is_of_peer = [](const std::optional<Error>& error) { return error && error->status() == Status::peer; };
  if (!errors.empty()) throw Error(std::ranges::min(errors, {}, is_of_peer).value());
}

void ThreadRing::average(FunctionRef<void(std::size_t, std::size_t, MutableBytes)> fill) {
  on_all_ranks([&](std::size_t number) {
    Rank& rank = ranks_[number];
    for (std::size_t i = 0; i < shapes_.size(); ++i) {
      const MutableBytes values =
          number == 0 ? MutableBytes(means_[i]) : MutableBytes(rank.values).first(means_[i].size());
      fill(number, i, values);
      expect_ok(goss_allreduce(rank.tensors[i], values.data(), GOSS_MEAN));
      rank.stats[i].struct_size = sizeof(goss_stats);
      expect_ok(goss_tensor_stats(rank.tensors[i], &rank.stats[i]));
    }
  });
}

double ThreadRing::bytes_sent(std::size_t tensor) const noexcept {
  double sum = 0;
  for (const Rank& rank : ranks_) sum += static_cast<double>(rank.stats[tensor].bytes_sent);
  return sum / static_cast<double>(ranks_.size());
}

double ThreadRing::squared_residual(std::size_t tensor) const noexcept {
  double sum = 0;
  for (const Rank& rank : ranks_) sum += rank.stats[tensor].residual_norm * rank.stats[tensor].residual_norm;
  return sum / static_cast<double>(ranks_.size());
}

}  // namespace gossamer
