#include "tools/perf/plain_messages.hpp"

#include <algorithm>

#include "lib/api/guard.hpp"
#include "lib/bootstrap/all_or_none.hpp"
#include "lib/config/config.hpp"
#include "tools/perf/input.hpp"

namespace gossamer::tools {
namespace {

/// Lets the ranks of a session connect once more.
class SessionBootstrap final : public Bootstrap {
 public:
  explicit SessionBootstrap(Session& session) : session_(session) { carrier = comm_of(session.comm()).team().carrier; }
  [[nodiscard]] int rank() const noexcept override { return session_.rank(); }
  [[nodiscard]] int size() const noexcept override { return session_.size(); }
  std::vector<std::byte> allgather(Bytes mine) override {
    std::vector<double> numbers(mine.size());
    std::ranges::transform(mine, numbers.begin(), [](std::byte byte) { return static_cast<double>(byte); });
    const std::vector<double> all = session_.gather(numbers);
    std::vector<std::byte> bytes(all.size());
    std::ranges::transform(all, bytes.begin(), [](double number) { return static_cast<std::byte>(number); });
    return bytes;
  }

 private:
  Session& session_;
};

}  // namespace

PlainMessages::PlainMessages(Session& session, const PerfOptions& options)
    : topology_(*comm_of(session.comm()).team().topology), rank_(session.rank()) {
  Config config = Config::parse(options.communicator_config());
  config.secret = comm_of(session.comm()).team().config.secret;
  SessionBootstrap bootstrap(session);
  const std::vector<Place> places = all_or_none<Place>(bootstrap, [](Place& mine) { mine = this_place(); });
  const std::vector<int> neighbours = topology_.neighbours(rank_);
  connections_ = connect_ranks(bootstrap, config, places, {neighbours});
  engine_ = std::make_unique<Engine>(memory_, *connections_.endpoint, nullptr,
                                     Engine::Options{.rank = rank_,
                                                     .timeout_seconds = config.timeout_seconds,
                                                     .progress_thread = false,
                                                     .shares_host = connections_.context.any_same_host});
  call_ = std::make_unique<Call>(*engine_, "links");
  session.barrier();
}

void PlainMessages::call(std::byte* data, CaseTensors& tensors, goss_dtype dtype) {
  const Neighbourhood around = topology_.at(rank_, rounds_);
  call_->begin("exchange", Tag::of_call(0, rounds_++));
  const Bytes bytes(data, tensors.count() * element_size(dtype));
  Job job;
  engine_->submit(job, *call_, exchange(*call_, around, bytes), true);
  engine_->wait(job);
  job.task = Task();
  if (job.status != Status::ok) throw Error(job.status, job.sentence);
}

Task PlainMessages::exchange(Call& call, const Neighbourhood& around, Bytes data) {
  const std::size_t count = around.in.size() + around.out.size();
  while (flights_.size() < count) flights_.emplace_back(call.engine);
  arrived_.resize(std::max(arrived_.size(), around.in.size()));
  for (std::size_t j = 0; j < around.in.size(); ++j) {
    arrived_[j].resize(std::max(arrived_[j].size(), data.size()));
    flights_[j].receive(around.in[j].rank, call.tag.from_rank(Phase::mix, around.in[j].rank), arrived_[j]);
  }
  for (std::size_t j = 0; j < around.out.size(); ++j) {
    flights_[around.in.size() + j].send(around.out[j].rank, call.tag.from_rank(Phase::mix, rank_), data, call.traffic);
  }
  for (std::size_t i = 0; i < count; ++i) co_await flights_[i].done(call);
}

}  // namespace gossamer::tools
