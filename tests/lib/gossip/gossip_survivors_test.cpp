// Gossip methods in rounds in which ranks fail. The test itself carries the messages between the ranks, and so decides
// which messages of a failing rank still arrive, and where.
#include <doctest/doctest.h>

#include <cmath>
#include <numeric>
#include <optional>
#include <random>

#include "lib/checkpoint/migrate.hpp"
#include "lib/gossip/mixer.hpp"
#include "lib/gossip/saved_value.hpp"
#include "lib/gossip/survivors.hpp"
#include "tests/lib/gossip/gossip_cases.hpp"
#include "tests/support/traps.hpp"

namespace gossamer::test::gossip_survivors_test {
namespace {

struct Method {
  std::string mixing;
  std::string codec;
  std::string topology;
};

std::ostream& operator<<(std::ostream& out, const Method& method) {
  return out << method.mixing << ", " << method.codec << ", " << method.topology;
}

/// All ranks of a job. Messages go from one to the other without a transport.
class SimulatedJob {
 public:
  static constexpr std::size_t kRows = 100;
  static constexpr std::size_t kColumns = 330;
  static constexpr std::size_t kCount = kRows * kColumns;

  SimulatedJob(const Method& method, int ranks, std::uint64_t seed)
      : graph_needs_(find_gossip_method(method.mixing).graph),
        topology_(Topology::from_spec(method.topology, std::vector<Place>(static_cast<std::size_t>(ranks)))),
        random_(seed),
        seed_(seed),
        failed_(static_cast<std::size_t>(ranks)) {
    const Shape shape{DType::float32, {kRows, kColumns}};
    for (int rank = 0; rank < ranks; ++rank) {
      models.push_back(normal_values(seed, rank, 0, kCount));
      mixers_.push_back(make_mixer(method.mixing, {shape, method.codec, topology_, rank, true}));
    }
  }

  std::vector<std::vector<float>> models;

  [[nodiscard]] int size() const noexcept { return topology_.size(); }
  [[nodiscard]] bool failed(int rank) const noexcept { return failed_[index(rank)] != 0; }
  [[nodiscard]] std::vector<int> survivors() const {
    std::vector<int> ranks;
    for (int rank = 0; rank < size(); ++rank) {
      if (!failed(rank)) ranks.push_back(rank);
    }
    return ranks;
  }

  /// One round, in the middle of which the ranks `failing` fail: each neighbour still gets some of their messages.
  void round(const std::vector<int>& failing = {}) {
    std::vector<Neighbourhood> arounds(failed_.size());
    std::vector<std::optional<GossipRound>> rounds(failed_.size());
    const std::vector<int> there = survivors();
    for (const int i : there) {
      arounds[index(i)] =
          among_survivors(topology_.at(i, round_), graph_needs_.sums, [&](int rank) { return failed(rank); });
      const Chunk data{reinterpret_cast<std::byte*>(models[index(i)].data()), kCount, 0};
      const auto call = static_cast<std::uint32_t>(round_);
      rounds[index(i)].emplace(
          GossipRound{arounds[index(i)], data,
                      StepContext{{seed_, call, 0}, {seed_, call, static_cast<std::uint32_t>(i) + 1}, 1, 1}, true});
      mixers_[index(i)]->begin(*rounds[index(i)]);
    }
    const std::vector<Deliveries> deliveries = choose_deliveries(arounds, failing);
    const std::size_t messages = mixers_[index(there.front())]->messages();
    for (std::size_t m = 0; m < messages; ++m) deliver(m, arounds, deliveries);
    ++round_;
    for (const int rank : failing) failed_[index(rank)] = 1;
    for (const int i : survivors()) mixers_[index(i)]->end();
  }

  [[nodiscard]] Mixer& mixer(int rank) const { return *mixers_[index(rank)]; }
  [[nodiscard]] double weight(int rank) const { return mixers_[index(rank)]->weight(); }
  /// The weight that the survivors lack: of each failed rank its 1, and what survivors gave to it and did not get back.
  [[nodiscard]] double lost_weight() const {
    double lost = 0;
    for (int other = 0; other < size(); ++other) {
      if (!failed(other)) continue;
      lost += 1;
      for (const int rank : survivors()) lost += mixers_[index(rank)]->given_to(other).value();
    }
    return lost;
  }
  /// The sum of the survivors' models, each times its weight if `by_weight`, element by element.
  [[nodiscard]] std::vector<double> mass(bool by_weight) const {
    std::vector<double> sum(kCount);
    for (const int rank : survivors()) {
      const double w = by_weight ? weight(rank) : 1;
      for (std::size_t i = 0; i < kCount; ++i) sum[i] += w * static_cast<double>(models[index(rank)][i]);
    }
    return sum;
  }

 private:
  /// By in-neighbour of one rank: how many of its messages arrive in a round.
  using Deliveries = std::vector<std::size_t>;

  static std::size_t index(int rank) noexcept { return static_cast<std::size_t>(rank); }

  std::vector<Deliveries> choose_deliveries(const std::vector<Neighbourhood>& arounds,
                                            const std::vector<int>& failing) {
    std::vector<Deliveries> all;
    for (const Neighbourhood& around : arounds) {
      Deliveries& deliveries = all.emplace_back();
      for (const Edge& edge : around.in) {
        const bool fails = std::ranges::find(failing, edge.rank) != failing.end();
        const std::size_t messages = mixers_[index(edge.rank)]->messages();
        deliveries.push_back(fails ? random_() % (messages + 1) : messages);
      }
    }
    return all;
  }

  void deliver(std::size_t message, const std::vector<Neighbourhood>& arounds,
               const std::vector<Deliveries>& deliveries) {
    std::vector<std::vector<std::byte>> payloads(failed_.size());
    for (const int i : survivors()) {
      std::vector<std::byte> slot(mixers_[index(i)]->capacity());
      const Bytes payload = mixers_[index(i)]->encode(message, slot);
      payloads[index(i)].assign(payload.begin(), payload.end());
    }
    for (const int i : survivors()) {
      Mixer& mixer = *mixers_[index(i)];
      std::vector<Note> notes;
      std::vector<Bytes> arrived;
      for (std::size_t j = 0; j < arounds[index(i)].in.size(); ++j) {
        const int from = arounds[index(i)].in[j].rank;
        if (deliveries[index(i)][j] == message) mixer.neighbour_failed(j);
        const bool comes = deliveries[index(i)][j] > message;
        Note note{.weight = comes ? 1.0 : 0.0};
        if (comes && message == 0) mixers_[index(from)]->write_note(note);
        notes.push_back(note);
        arrived.push_back(comes ? Bytes(payloads[index(from)]) : Bytes());
      }
      if (message == 0) notes_.push_back({i, std::move(notes)});
      arrived_.push_back({i, std::move(arrived)});
    }
    // Only now: read_notes() changes a rank's weight, which the notes of all others must tell as it was.
    for (auto& [i, notes] : notes_) mixers_[index(i)]->read_notes(notes, true);
    for (auto& [i, arrived] : arrived_) mixers_[index(i)]->receive(message, arrived);
    notes_.clear();
    arrived_.clear();
  }

  GraphNeeds graph_needs_;
  Topology topology_;
  std::mt19937_64 random_;
  std::uint64_t seed_;
  std::uint64_t round_ = 0;
  std::vector<char> failed_;  // by rank
  std::vector<std::unique_ptr<Mixer>> mixers_;
  // Of the message under way, each with the rank that receives them.
  std::vector<std::pair<int, std::vector<Note>>> notes_;
  std::vector<std::pair<int, std::vector<Bytes>>> arrived_;
};

/// Largest difference of an element.
double difference(const std::vector<double>& a, const std::vector<double>& b) {
  double worst = 0;
  for (std::size_t i = 0; i < a.size(); ++i) worst = std::max(worst, std::abs(a[i] - b[i]));
  return worst;
}

/// The largest distance of a survivor's value from the survivors' mean.
double spread(const SimulatedJob& job) {
  const std::vector<double> sum = job.mass(false);
  const auto ranks = static_cast<double>(job.survivors().size());
  double worst = 0;
  for (const int rank : job.survivors()) {
    for (std::size_t i = 0; i < sum.size(); ++i) {
      worst = std::max(worst,
                       std::abs(static_cast<double>(job.models[static_cast<std::size_t>(rank)][i]) - sum[i] / ranks));
    }
  }
  return worst;
}

std::vector<std::byte> bytes_of(Mixer& mixer) {
  std::vector<std::byte> all;
  for (const Memory& each : mixer.state()) std::ranges::copy(each.bytes, std::back_inserter(all));
  return all;
}

/// Lays the memory out as the formats before GOSSTSR5 had it, and takes it back from their migration.
/// `has_weights_behind`: as a build has saved it that put each weight behind its estimate.
void migrate_choco(Mixer& mixer, const Neighbourhood& around, bool has_weights_behind) {
  const std::vector<Memory> memory = mixer.state();
  std::vector<std::byte> bytes;
  int terms = 0;
  for (const Memory& each : memory) {
    const bool is_term = each.name.starts_with("estimate.");
    bytes.insert(bytes.end() - (is_term && has_weights_behind ? 8 : 0), each.bytes.begin(), each.bytes.end());
    terms += is_term ? 1 : 0;
  }
  REQUIRE(terms >= 2);
  SavedState state;
  ByteReader reader(bytes);
  for (const Memory& each : memory) state.add("method." + each.name, reader.take(each.bytes.size()));
  const Traps traps;
  put_weights_first(state, around);
  for (const Memory& each : memory) state.find("method." + each.name)->copy_to(each.bytes);
}

void check_that_both_orders_load(const SimulatedJob& saving, const Method& method) {
  for (const std::string_view weights : {"auto", "lazy"}) {
    const std::vector<Place> places(static_cast<std::size_t>(saving.size()));
    const Topology loading = Topology::from_spec(method.topology, places, {.weights = weights});
    for (const int rank : saving.survivors()) {
      for (const bool has_weights_behind : {false, true}) {
        INFO(method, ", ", weights, ", rank ", rank, " of ", saving.survivors().size(), ", ", has_weights_behind);
        const std::vector<std::byte> before = bytes_of(saving.mixer(rank));
        migrate_choco(saving.mixer(rank), loading.at(rank, 0), has_weights_behind);
        CHECK((bytes_of(saving.mixer(rank)) == before));
      }
    }
  }
}

constexpr int kRanks = 8;
constexpr std::uint64_t kSeed = 4242;

}  // namespace

TEST_CASE("models that agree stay as they are, whichever messages of a failing rank arrive") {
  for (const Method& method :
       {Method{"average", "identity", "ring"}, Method{"average", "identity", "exponential"},
        Method{"average", "identity", "base:k=1"}, Method{"push-sum", "identity", "exponential"},
        Method{"moniqua:bits=16", "identity", "ring"}, Method{"choco:gamma=1", "identity", "ring"},
        Method{"choco-push-sum:gamma=1", "identity", "exponential"}, Method{"deepsqueeze:eta=1", "identity", "ring"}}) {
    INFO(method << ", seed " << kSeed);
    SimulatedJob job(method, kRanks, kSeed);
    for (std::vector<float>& model : job.models) model = job.models.front();
    const std::vector<float> start = job.models.front();
    job.round();
    job.round({3});
    job.round();
    job.round({6, 0});
    job.round();
    double worst = 0;
    for (const int rank : job.survivors()) {
      const std::vector<float>& model = job.models[static_cast<std::size_t>(rank)];
      for (std::size_t i = 0; i < model.size(); ++i) {
        worst = std::max(worst, static_cast<double>(std::abs(model[i] - start[i])));
      }
    }
    CHECK(worst < 2e-5);
  }
}

TEST_CASE("average and push-sum never leave the range of the initial values") {
  for (const Method& method : {Method{"average", "identity", "ring"}, Method{"average", "identity", "exponential"},
                               Method{"average", "identity", "base:k=1"}, Method{"push-sum", "identity", "ring"},
                               Method{"push-sum", "identity", "exponential"}}) {
    INFO(method << ", seed " << kSeed);
    SimulatedJob job(method, kRanks, kSeed);
    std::vector<float> low = job.models.front();
    std::vector<float> high = low;
    for (const std::vector<float>& model : job.models) {
      for (std::size_t i = 0; i < model.size(); ++i) {
        low[i] = std::min(low[i], model[i]);
        high[i] = std::max(high[i], model[i]);
      }
    }
    for (const std::vector<int>& failing : {std::vector<int>{}, {5}, {}, {1}, {2, 7}, {}, {}}) {
      job.round(failing);
      float outside = 0;
      for (const int rank : job.survivors()) {
        const std::vector<float>& model = job.models[static_cast<std::size_t>(rank)];
        for (std::size_t i = 0; i < model.size(); ++i)
          outside = std::max({outside, low[i] - model[i], model[i] - high[i]});
      }
      CHECK(outside < 1e-6F);
    }
  }
}

TEST_CASE(
    "on symmetric graphs the survivors' mean stays from the round after a failure on, and their models come to it") {
  struct Case {
    Method method;
    double tolerance;  // of the mean, per element
    double left;       // of what the ranks differed by
  };
  for (const Case& one : {Case{{"average", "identity", "torus:2x4"}, 1e-6, 1e-3},
                          Case{{"choco:gamma=1", "identity", "torus:2x4"}, 1e-4, 1e-3},
                          Case{{"choco:gamma=0.3", "topk:ratio=0.3", "torus:2x4"}, 1e-4, 0.1},
                          Case{{"choco:gamma=0.2", "powersgd:rank=8", "complete"}, 1e-4, 0.9},
                          Case{{"deepsqueeze:eta=0.5", "int8", "torus:2x4"}, 1e-4, 0.1},
                          Case{{"moniqua:theta=8,bits=16", "identity", "torus:2x4"}, 1e-3, 1e-3}}) {
    INFO(one.method << ", seed " << kSeed);
    SimulatedJob job(one.method, kRanks, kSeed);
    job.round();
    job.round({2});
    job.round({5});
    const std::vector<double> sum = job.mass(false);
    const double apart = spread(job);
    for (int round = 0; round < 70; ++round) job.round();
    CHECK(difference(job.mass(false), sum) < one.tolerance * static_cast<double>(job.survivors().size()));
    CHECK(spread(job) < one.left * apart);
  }
}

TEST_CASE("the survivors' weights and those that they miss sum to n, and mass changes only when ranks fail") {
  for (const Method& method : {Method{"push-sum", "identity", "exponential"}, Method{"push-sum", "identity", "ring"},
                               Method{"push-sum", "identity", "one-peer-exponential"},
                               Method{"choco-push-sum:gamma=0.5", "identity", "exponential"},
                               Method{"choco-push-sum:gamma=0.2", "topk:ratio=0.2", "exponential"}}) {
    INFO(method << ", seed " << kSeed);
    SimulatedJob job(method, kRanks, kSeed);
    for (const std::vector<int>& failing : {std::vector<int>{}, {}, {4}, {}, {1, 6}, {}, {}}) {
      const std::vector<double> before = job.mass(true);
      job.round(failing);
      double weights = 0;
      for (const int rank : job.survivors()) weights += job.weight(rank);
      CHECK(std::abs(weights + job.lost_weight() - kRanks) < 1e-12);
      CHECK(weights <= kRanks + 1e-12);
      if (failing.empty()) CHECK(difference(job.mass(true), before) < 1e-4);
    }
  }
}

TEST_CASE("cut_off_from() lists the survivors with which a rank can no longer exchange values") {
  const std::vector<Place> places(8);
  const auto cut_off = [&](const char* spec, std::vector<int> failed) {
    const Topology topology = Topology::from_spec(spec, places);
    return cut_off_from(0, topology, [&](int rank) { return std::ranges::find(failed, rank) != failed.end(); });
  };
  CHECK(cut_off("ring", {3}).empty());
  CHECK(cut_off("ring", {2, 5}) == std::vector<int>{3, 4});
  CHECK(cut_off("ring", {1, 7}) == std::vector<int>{2, 3, 4, 5, 6});
  CHECK(cut_off("complete", {1, 2, 3}).empty());
  CHECK(cut_off("exponential", {1, 2}) == std::vector<int>{});
  CHECK(cut_off("exponential", {1, 2, 4}) ==
        std::vector<int>{3, 5, 6, 7});  // rank 0 receives from some of them, but they receive nothing from rank 0
}

TEST_CASE("as long as no rank fails, on_failure=continue changes nothing") {
  for (const gossip::Setting& setting :
       {gossip::Setting{"average"}, gossip::Setting{"push-sum", "identity", "exponential"},
        gossip::Setting{"moniqua:theta=8"}, gossip::Setting{"choco:gamma=0.3", "topk:ratio=0.1"},
        gossip::Setting{"choco:gamma=0.3", "powersgd:rank=2"},
        gossip::Setting{"choco-push-sum:gamma=0.3", "int8", "exponential"},
        gossip::Setting{"deepsqueeze:eta=0.3", "int8"}}) {
    gossip::Setting goes_on = setting;
    goes_on.more = " on_failure=continue";
    INFO(setting.mixing);
    CHECK(gossip::mixed(setting, 5, 8) == gossip::mixed(goes_on, 5, 8));
  }
}

TEST_CASE("choco loads a state with the weights before or behind the neighbours' estimates, also under other weights") {
  // Most values of a sparse estimate are zeros, as the weight of a failed neighbour is.
  for (const Method& method :
       {Method{"choco:gamma=0.3", "int8", "ring"}, Method{"choco:gamma=0.3", "topk:ratio=0.01", "ring"},
        Method{"choco-push-sum:gamma=0.3", "topk:ratio=0.01", "exponential"}}) {
    for (const int ranks : {5, 16}) {
      SimulatedJob saving(method, ranks, 3);
      for (const std::vector<int>& failing : std::vector<std::vector<int>>{{}, {1}, {}}) {
        saving.round(failing);
        check_that_both_orders_load(saving, method);
      }
    }
  }
}

TEST_CASE("choco finds the weights in a state whose estimates are zeros, or cancel") {
  for (const Method& method : {Method{"choco:gamma=0.3", "int8", "ring"}, Method{"choco:gamma=0.3", "identity", "ring"},
                               Method{"choco-push-sum:gamma=0.3", "identity", "exponential"}}) {
    for (const float value : {0.0F, 0.7F}) {
      INFO(value);
      SimulatedJob saving(method, 3, 3);
      for (std::vector<float>& model : saving.models) std::ranges::fill(model, 0.0F);
      saving.models[1][100] = value;
      saving.models[2][100] = -value;
      saving.round();
      check_that_both_orders_load(saving, method);
    }
  }
}

TEST_CASE("choco takes no values of an estimate for a weight, although they have its bits") {
  const Method method{"choco:gamma=0.3", "identity", "ring"};
  const double weight = Topology::from_spec("ring", std::vector<Place>(5), {.weights = "lazy"}).at(0, 0).in[0].weight;
  for (const std::size_t place : {std::size_t{0}, SimulatedJob::kCount - 2}) {
    INFO(place);
    SimulatedJob saving(method, 5, 3);
    for (std::vector<float>& model : saving.models) SavedValue<double>(std::span(model).subspan(place)).set(weight);
    saving.round();
    check_that_both_orders_load(saving, method);
  }
}

TEST_CASE("a rank without living neighbours goes on from a state of choco in either order") {
  for (const char* codec : {"int8", "topk:ratio=0.01"}) {
    for (const bool has_weights_behind : {false, true}) {
      INFO(codec, ", ", has_weights_behind);
      SimulatedJob saving({"choco:gamma=0.3", codec, "ring"}, 5, 3);
      SimulatedJob loading({"choco:gamma=0.3", codec, "ring"}, 5, 3);
      for (SimulatedJob* job : {&saving, &loading}) {
        job->round();
        job->round({1, 4});
        job->round();
      }
      migrate_choco(loading.mixer(0), Topology::from_spec("ring", std::vector<Place>(5)).at(0, 0), has_weights_behind);
      CHECK((has_weights_behind || bytes_of(loading.mixer(0)) == bytes_of(saving.mixer(0))));
      for (SimulatedJob* job : {&saving, &loading}) job->round();
      CHECK((loading.models == saving.models));
    }
  }
}

TEST_CASE("choco leaves a failed neighbour's term as it is, although rounding errors have gathered in the sum") {
  constexpr std::size_t kCount = 1000;
  std::vector<float> drift = normal_values(1, 1, 0, kCount);
  for (float& each : drift) each *= 1e-5F;
  for (int hundredths = 0; hundredths < 200; ++hundredths) {
    INFO(hundredths);
    std::vector<float> term = normal_values(1, 0, 0, 2 + kCount);
    SavedValue<double>(term).set(0);
    term.back() = static_cast<float>(hundredths) / 100;  // the upper half of a weight, if that came last
    const Bytes saved = std::as_bytes(std::span(term));
    const std::vector<std::byte> zeros(kCount * sizeof(float));
    SavedState state;
    state.add("method.estimate", zeros);
    state.add("method.weight", Bytes(zeros).first(sizeof(double)));
    state.add("method.sum", std::as_bytes(std::span(drift)));
    state.add("method.weight.1", saved.first(sizeof(double)));
    state.add("method.estimate.1", saved.subspan(sizeof(double)));
    put_weights_first(state, {{{1, 1.0 / 3}}, {}, 2.0 / 3});
    CHECK(state.find("method.weight.1")->data == saved.data());
  }
}

TEST_CASE("where ranks may fail, the step size auto needs no agreement, and is about the measured one") {
  for (const char* mixing : {"choco", "deepsqueeze"}) {
    std::array<double, 2> gammas{};
    for (const bool survives : {false, true}) {
      ThreadGroup group(2);
      run_ranks(2, [&](int rank) {
        const std::string config = sentence("transport=inproc mixing=", mixing, survives ? " on_failure=continue" : "");
        const CommHandle comm = make_comm(group, rank, config);
        const TensorHandle tensor = make_tensor(comm.get(), "model", {20000}, "topk:ratio=0.1");
        std::vector<float> model = normal_values(1, rank, 0, 20000);
        ok(goss_mix(tensor.get(), model.data()), "goss_mix");
        const std::string text = describe(comm.get());
        if (rank == 0) gammas[survives ? 1 : 0] = std::stod(text.substr(text.find("step size ") + 10));
        ok(goss_barrier(comm.get()), "goss_barrier");
      });
    }
    CHECK(gammas[1] == doctest::Approx(gammas[0]).scale(0).epsilon(0.1));
  }
}

}  // namespace gossamer::test::gossip_survivors_test
