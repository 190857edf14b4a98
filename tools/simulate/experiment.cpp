#include "tools/simulate/experiment.hpp"

#include <algorithm>
#include <cstring>

#include "base/deadline.hpp"
#include "lib/api/guard.hpp"
#include "tools/simulate/subject_calls.hpp"

namespace gossamer::simulation {
namespace {

// Shorter tensors may travel with the ranks' comparison of their calls.
constexpr std::size_t kShortestDryRun = std::size_t{256} << 10;
constexpr double kUsualBootstrapRounds = 4;  // This number only moves the progress bar.

/// "12 x direct(2)", "ring(4) ring(8)"
std::string words_for(const std::vector<RankDimension>& dimensions) {
  std::string text;
  for (auto first = dimensions.begin(); first != dimensions.end();) {
    const std::string name = first->describe();
    const auto end = std::find_if(first, dimensions.end(), [&](const auto& each) { return each.describe() != name; });
    text += sentence(text.empty() ? "" : ", ", end - first > 1 ? sentence(end - first, " x ") : "", name);
    first = end;
  }
  return text.empty() ? "no messages" : text;
}

std::string route_of(const Team& team, bool mixes) {
  const bool in_memory = mixes ? team.host_mixing.has_value() : team.host != nullptr;
  const std::string first = in_memory ? sentence(team.host->group().ranks.size, " ranks in shared memory, then ") : "";
  return first + (mixes ? team.topology->spec() : words_for(in_memory ? team.host->group().between : team.dimensions));
}

/// Runs an experiment. All ranks share this object, which is safe since they take turns.
class Laboratory {
 public:
  explicit Laboratory(const Experiment& experiment)
      : experiment_(experiment), cluster_(experiment.cluster), world_(cluster_) {
    outcome_.timings.resize(experiment.subjects.size());
  }

  Outcome run(Observer observer) {
    const auto watch = [&] {
      if (observer) observer(activity_, part_done());
    };
    world_.run([this](Rank& rank) { run_rank(rank); }, watch);
    return outcome_;
  }

 private:
  void run_rank(Rank& rank);
  void note_making(Rank& rank, const Team& team);
  void time_subject(Rank& rank, goss_comm& comm, std::size_t number);
  void begin_call(const Subject& subject, bool is_first);
  void note_call(Timing& timing) const;
  void compare_bits(Rank& rank, Bytes values, Timing& timing);

  [[nodiscard]] double bytes_of_call() const;
  [[nodiscard]] double part_done() const;
  [[nodiscard]] Counts counts_of_call(int rank) const;

  const Experiment& experiment_;
  const Cluster& cluster_;
  const double processor_at_start_ = processor_seconds();
  const double memory_at_start_ = resident_bytes();
  World world_;
  Outcome outcome_;

  // These members describe the call under way.
  std::vector<Counts> before_;  // By rank.
  double call_seconds_ = 0;
  Bytes values_of_rank_0_;

  // These members serve the observer.
  std::string activity_ = "making the communicator";
  int calls_begun_ = 0;
  double expected_bytes_ = 1;
};

/// Rank 0 keeps the books between two barriers, while all other ranks wait.
template <typename Work>
void while_all_wait(Rank& rank, const Work& work) {
  rank.barrier();
  if (rank.number() == 0) work();
  rank.barrier();
}

void Laboratory::run_rank(Rank& rank) {
  const Comm comm = rank.connect(experiment_.config);
  while_all_wait(rank, [&] { note_making(rank, comm->communicator->team()); });
  for (std::size_t number = 0; number < experiment_.subjects.size(); ++number) time_subject(rank, *comm, number);
}

void Laboratory::note_making(Rank& rank, const Team& team) {
  const Counts& counts = rank.counts();
  const double held = std::max(resident_bytes() - memory_at_start_, 0.0) / cluster_.ranks;
  outcome_.making = {.seconds = rank.now(),
                     .processor_seconds = (processor_seconds() - processor_at_start_) / cluster_.ranks,
                     .memory_bytes = held + static_cast<double>(counts.largest_bootstrap_round),
                     .bootstrap_rounds = counts.bootstrap_rounds,
                     .bootstrap_bytes = counts.bootstrap_bytes,
                     .route = route_of(team, experiment_.mixes)};
}

void Laboratory::time_subject(Rank& rank, goss_comm& comm, std::size_t number) {
  const Subject& subject = experiment_.subjects[number];
  Timing& timing = outcome_.timings[number];
  SubjectCalls calls(rank, comm, subject, experiment_.mixes);
  for (int call = -experiment_.warmup; call < experiment_.calls; ++call) {
    calls.prepare();
    while_all_wait(rank, [&] { begin_call(subject, call == -experiment_.warmup); });
    const double start = rank.now();
    calls.call();
    call_seconds_ = std::max(call_seconds_, rank.now() - start);
    if (call >= 0) while_all_wait(rank, [&] { note_call(timing); });
  }
  if (!experiment_.mixes && !subject.is_dry) compare_bits(rank, calls.values(), timing);
}

void Laboratory::begin_call(const Subject& subject, bool is_first) {
  activity_ = sentence(subject.bytes, " B by ", subject.codec);
  expected_bytes_ =
      std::max(is_first ? 2.0 * static_cast<double>(subject.bytes) * cluster_.hosts() : bytes_of_call(), 1.0);
  ++calls_begun_;
  before_.clear();
  for (int rank = 0; rank < cluster_.ranks; ++rank) before_.push_back(world_.counts(rank));
  call_seconds_ = 0;
}

Counts Laboratory::counts_of_call(int rank) const {
  const Counts& now = world_.counts(rank);
  const Counts& before = before_[static_cast<std::size_t>(rank)];
  return {.messages_sent = now.messages_sent - before.messages_sent,
          .bytes_sent = now.bytes_sent - before.bytes_sent,
          .bytes_to_other_hosts = now.bytes_to_other_hosts - before.bytes_to_other_hosts};
}

void Laboratory::note_call(Timing& timing) const {
  Counts most;
  std::vector<std::uint64_t> of_host(static_cast<std::size_t>(cluster_.hosts()));
  for (int rank = 0; rank < cluster_.ranks; ++rank) {
    const Counts counts = counts_of_call(rank);
    most.messages_sent = std::max(most.messages_sent, counts.messages_sent);
    most.bytes_sent = std::max(most.bytes_sent, counts.bytes_sent);
    of_host[static_cast<std::size_t>(cluster_.host_of(rank))] += counts.bytes_to_other_hosts;
  }
  const double calls = experiment_.calls;
  timing.seconds += call_seconds_ / calls;
  timing.bytes_sent += static_cast<double>(most.bytes_sent) / calls;
  timing.messages += static_cast<double>(most.messages_sent) / calls;
  timing.wire_seconds += static_cast<double>(std::ranges::max(of_host)) / cluster_.link.bytes_per_second / calls;
}

void Laboratory::compare_bits(Rank& rank, Bytes values, Timing& timing) {
  while_all_wait(rank, [&] {
    values_of_rank_0_ = values;
    timing.bits = Timing::Bits::same;
  });
  if (!values.empty() && std::memcmp(values.data(), values_of_rank_0_.data(), values.size()) != 0) {
    timing.bits = Timing::Bits::different;
  }
  rank.barrier();
}

double Laboratory::bytes_of_call() const {
  double bytes = 0;
  for (int rank = 0; rank < cluster_.ranks; ++rank) bytes += static_cast<double>(counts_of_call(rank).bytes_sent);
  return bytes;
}

/// Making the communicator counts as much as one call.
double Laboratory::part_done() const {
  const double of_step = calls_begun_ > 0
                             ? bytes_of_call() / expected_bytes_
                             : static_cast<double>(world_.counts(0).bootstrap_rounds) / kUsualBootstrapRounds;
  const double steps = 1 + static_cast<double>(experiment_.subjects.size()) * (experiment_.warmup + experiment_.calls);
  return (calls_begun_ + std::min(of_step, 1.0)) / steps;
}

}  // namespace

Outcome run_experiment(const Experiment& experiment, Observer observer) {
  return Laboratory(experiment).run(observer);
}

bool has_fixed_payloads(std::string_view codec) {
  constexpr std::size_t kSide = 1024;
  const CodecChoice choice = make_codec(codec, {DType::float32, {kSide, kSide}});
  Codec* const stepwise = choice.codec->stepwise();
  if (stepwise == nullptr || choice.automatic || choice.gathered || choice.dense_calls > 0) return false;
  const bool adapts = stepwise->mergeable() != nullptr || stepwise->sparse() != nullptr || stepwise->grain() > 1;
  return !adapts && stepwise->maxima().empty() &&
         stepwise->typical_payload(kSide * kSide) == stepwise->max_payload(kSide * kSide);
}

std::string obstacle_to_dry_run(const Experiment& experiment, const Subject& subject) {
  if (experiment.mixes) return "gossip has no dry run";
  if (subject.bytes < kShortestDryRun) return sentence("a dry run needs at least ", kShortestDryRun, " bytes");
  if (has_fixed_payloads(subject.codec)) return {};
  return sentence(
      "a dry run needs a codec with payloads of fixed lengths, such as identity, bf16, int8 or int4, and not ",
      subject.codec);
}

}  // namespace gossamer::simulation
