// Checks that result bits and saved bytes stay what they are, for combinations of codecs, hosts, granularities, calls
// and settings. It uses the C API only, so it runs against any version of the library.
//
//   combinations         prints one line for each combination.
//   combinations FILE    prints the lines that differ from those in FILE, and exits with 1 if there are any.
//
// A line names the combination. It then gives the status that refuses the combination, or else the statuses that
// occurred, a hash of all ranks' statuses and results, and a hash of their saved states and residuals.
//
// To record the lines anew, run `build/release/tests/combinations > tests/compat/combinations.txt`. Do so when you add
// a combination or change a refusal, and see in the diff that no hash has changed.
//
// What does not repeat exactly is left out: goss_push and goss_pull, whatever is chosen by measured times, and codecs
// that multiply matrices. Gossip between neighbours rounds differently without fused multiply-add, so processors that
// lack it do not compare those lines, and must not record the file.
#include <sched.h>

#include <algorithm>
#include <barrier>
#include <bit>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <limits>
#include <random>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "gossamer/gossamer.h"

namespace {

using Bytes = std::vector<std::byte>;

// ---- The combinations ----

enum class Call { allreduce, without_tensor, mix };

/// Which tensors are registered. A model that is mixed as one vector refuses 16 bits, and keeps the precision of
/// float64 only if all its tensors have that type.
enum class Types { all, wide, float64, bfloat16 };

struct Setup {
  std::size_t ranks = 0;
  std::string config;

  [[nodiscard]] bool has(std::string_view word) const { return config.find(word) != std::string::npos; }
  [[nodiscard]] Setup with(const std::string& words) const {
    return {ranks, words.empty() ? config : config + " " + words};
  }
  [[nodiscard]] std::string text() const { return "ranks=" + std::to_string(ranks) + " " + config; }
};

struct Combination {
  Call call;
  Setup saving;
  Setup loading;  ///< The run goes on under this setup after it has saved its states.
  Types types;

  [[nodiscard]] std::string text() const {
    constexpr const char* kCalls[] = {"allreduce ", "without_tensor ", "mix "};
    constexpr const char* kTypes[] = {"", "wide ", "float64 ", "bfloat16 "};
    return std::string(kCalls[static_cast<int>(call)]) + kTypes[static_cast<int>(types)] + saving.text() +
           (loading.text() == saving.text() ? "" : " -> " + loading.text());
  }
};

using Words = std::vector<std::string>;
using Setups = std::vector<Setup>;

/// Returns each setup with each of the alternatives.
Setups operator*(const Setups& setups, const Words& alternatives) {
  Setups product;
  for (const Setup& setup : setups) {
    for (const std::string& words : alternatives) product.push_back(setup.with(words));
  }
  return product;
}

const Setup kApart{4, "node=off"};
const Setup kOneHost{3, "node=on"};
const Setup kEvenHosts{4, "node=2"};
const Setup kUnevenHosts{3, "node=2"};
const Setups kNodes = {kApart, kOneHost, kEvenHosts, kUnevenHosts};
const Setups kMainNodes = {{3, "node=off"}, kEvenHosts};

const Words kCodecs = {"codec=identity",
                       "codec=int8",
                       "codec=topk:ratio=0.1",
                       "codec=topk:ratio=0.1,reduce=auto",
                       "codec=terngrad",
                       "codec=randomk:ratio=0.25",
                       "codec=int8:dense_calls=2",
                       "codec=dgc:ratio=0.1",
                       "codec=variance"};
const Words kMainCodecs = {"codec=identity", "codec=int8"};
const Words kGroupings = {"codec=identity granularity=bundle", "codec=int8 granularity=bundle",
                          "codec=int8:rounding=stochastic granularity=model"};
const Words kSettings = {"nonfinite=pass", "nonfinite=spread", "on_failure=continue", "on_failure=shrink",
                         "topology=torus:2x2"};
const std::string kOuter = "mixing=mean every=2 outer=nesterov";
const std::string kLate = "mixing=mean every=4 fragments=2 late=2 outer=nesterov";
const Words kMeans = {"mixing=mean", kOuter, "mixing=mean every=4 fragments=2", kLate};
const std::string kChoco = "mixing=choco:gamma=0.5";
const Words kNeighbours = {"mixing=average", "mixing=push-sum", kChoco + " codec=int8"};

class Combinations {
 public:
  Combinations() {
    add_allreduces();
    add_means();
    add_gossip();
    add_settings();
    add_restarts();
  }
  [[nodiscard]] const std::vector<Combination>& all() const { return all_; }

 private:
  void add(Call call, const Setup& saving, const Setup& loading, Types types = Types::all) {
    if (types == Types::all && call == Call::mix && saving.has("granularity=model")) types = Types::wide;
    const Combination combination{call, saving, loading, types};
    if (names_.insert(combination.text()).second) all_.push_back(combination);
  }
  void add(Call call, const Setups& setups, Types types = Types::all) {
    for (const Setup& setup : setups) add(call, setup, setup, types);
  }

  void add_allreduces() {
    add(Call::allreduce, kNodes * kCodecs);
    add(Call::allreduce, kNodes * kGroupings);
    add(Call::allreduce, Setups{{3, "node=off"}, kEvenHosts} * kCodecs * Words{"granularity=model"});
    add(Call::allreduce, Setups{{2, "node=off"}} * kCodecs * Words{"granularity=bundle"});
    add(Call::allreduce,
        Setups{{1, "node=auto"}, {3, "node=auto"}, {5, "node=2"}, {4, "node=on caches=2"}} * kMainCodecs);
    add(Call::allreduce, kMainNodes * kMainCodecs * Words{"message_kib=4", "progress=polling"});
    add(Call::allreduce, kMainNodes * Words{"codec=randomk:ratio=0.25 seed=7", "codec=bf16", "codec=signsgd",
                                            "codec=int8:reduce=allgather", "codec=gtopk:ratio=0.1"});
    add(Call::allreduce, {kOneHost.with("codec=identity message_kib=4")});
    add(Call::without_tensor, kNodes * kMainCodecs);
    add(Call::without_tensor, Setups{kUnevenHosts} * kCodecs);
    add(Call::without_tensor, Setups{{2, "node=off"}} * kGroupings);
  }

  void add_means() {
    add(Call::mix, kNodes * kMeans * kMainCodecs);
    add(Call::mix, Setups{{2, "node=off"}} * Words{kOuter, kLate} * kCodecs);
    add(Call::mix, Setups{{2, "node=off"}, kUnevenHosts} * kMeans * kGroupings);
    add(Call::mix, Setups{kEvenHosts} * Words{kOuter, kLate} * Words{"codec=randomk:ratio=0.25"});
    add(Call::mix,
        Setups{{2, "node=off codec=int8"}} * Words{"mixing=mean every=3 every_from=2", "mixing=mean every=2 late=1",
                                                   "mixing=mean outer=slowmo", "mixing=mean every=2 outer=bmuf"});
    const Setups models = kMainNodes * Words{kOuter, kLate} * Words{"codec=int8 granularity=model"};
    add(Call::mix, models, Types::float64);
    add(Call::mix, {models.front()}, Types::bfloat16);
  }

  void add_gossip() {
    add(Call::mix, kNodes * kNeighbours);
    add(Call::mix, Setups{{3, "node=off " + kChoco}} * kCodecs);
    add(Call::mix, kMainNodes * kNeighbours * Words{"every=2 outer=slowmo"});
    add(Call::mix, Setups{{2, "node=off"}} * kNeighbours * Words{"granularity=bundle", "granularity=model", "late=1"});
    add(Call::mix, Setups{kApart, kEvenHosts} * Words{"mixing=moshpit topology=moshpit:2x2"} * kMainCodecs);
    add(Call::mix,
        Setups{kApart} * Words{"mixing=average topology=one-peer-exponential", "mixing=average codec=int8",
                               "mixing=push-sum topology=star weights=out-uniform", "mixing=choco codec=int8"});
  }

  void add_settings() {
    add(Call::allreduce, Setups{kApart, kEvenHosts} * kMainCodecs * kSettings);
    add(Call::allreduce,
        Setups{kOneHost, kUnevenHosts} * Words{"codec=int8"} * Words(kSettings.begin(), kSettings.end() - 1));
    add(Call::allreduce, Setups{kApart} * Words{kGroupings.front(), kGroupings.back()} * kSettings);
    add(Call::allreduce, Setups{{2, "node=off"}} * kCodecs * Words{"nonfinite=spread", "on_failure=shrink"});
    add(Call::allreduce, Setups{kApart} * kCodecs * Words{"topology=torus:2x2"});
    add(Call::without_tensor, Setups{kApart} * Words{"codec=int8"} * kSettings);
    add(Call::mix, Setups{kApart} * Words{"mixing=mean", kOuter + " codec=int8", kLate + " codec=int8"} * kSettings);
    add(Call::mix, Setups{kApart} * kNeighbours * kSettings);
    add(Call::mix, Setups{kEvenHosts} * Words{kOuter + " codec=int8 on_failure=shrink",
                                              kOuter + " codec=int8 granularity=model on_failure=shrink",
                                              kChoco + " codec=int8 on_failure=continue"});
  }

  /// These runs load their states on another number of ranks, on other hosts, or with other error feedback.
  void add_restarts() {
    const std::pair<Setup, Setup> moves[] = {{{3, "node=off"}, {2, "node=off"}},
                                             {{2, "node=off"}, {3, "node=off"}},
                                             {kApart, kEvenHosts},
                                             {kEvenHosts, kApart},
                                             {kEvenHosts, kUnevenHosts},
                                             {{3, "node=off"}, kOneHost}};
    for (const auto& [from, to] : moves) {
      for (const char* words : {"codec=int8", "codec=dgc:ratio=0.1", "codec=topk:ratio=0.1 granularity=model"}) {
        add(Call::allreduce, from.with(words), to.with(words));
      }
      for (const std::string& words : {kOuter, kLate, kChoco + " outer=slowmo"}) {
        add(Call::mix, from.with(words + " codec=int8"), to.with(words + " codec=int8"));
      }
    }
    for (const Setup& setup : kMainNodes)
      add(Call::allreduce, setup.with("codec=int8:ef=off"), setup.with("codec=int8"));
  }

  std::vector<Combination> all_;
  std::set<std::string> names_;
};

// ---- Inputs and hashes ----

constexpr std::uint64_t scramble(std::uint64_t word) {
  word = (word + 0x9e3779b97f4a7c15U) * 0xbf58476d1ce4e5b9U;
  return word ^ (word >> 29);
}

struct Hash {
  void add(std::uint64_t word) { value = scramble(value ^ word); }
  void add(std::span<const std::byte> bytes) {
    add(bytes.size());
    std::uint64_t word = 0;
    for (; bytes.size() >= sizeof word; bytes = bytes.subspan(sizeof word)) {
      std::memcpy(&word, bytes.data(), sizeof word);
      add(word);
    }
    for (const std::byte each : bytes) add(std::to_integer<std::uint64_t>(each));
  }
  [[nodiscard]] std::string text() const {
    char digits[17];
    std::snprintf(digits, sizeof digits, "%016llx", static_cast<unsigned long long>(value));
    return digits;
  }

  std::uint64_t value = 0;
};

/// Returns the next number of a sequence, between -1 and 1. It has 40 bits, so that sums of floats are rounded.
constexpr double draw(std::uint64_t& state) {
  state = scramble(state);
  return static_cast<double>(static_cast<std::int64_t>(state) >> 24) * 0x1p-39;
}

/// A tensor's description and this rank's values.
struct Array {
  const char* name;
  goss_dtype dtype;
  std::vector<std::size_t> dims;
  Bytes data = Bytes(count() * width());

  [[nodiscard]] std::size_t count() const { return dims.size() == 2 ? dims[0] * dims[1] : dims[0]; }
  [[nodiscard]] std::size_t width() const { return dtype == GOSS_FLOAT64 ? 8 : dtype == GOSS_FLOAT32 ? 4 : 2; }

  void add(std::size_t index, double value) {
    if (dtype == GOSS_FLOAT64) return put(index, get<double>(index) + value);
    if (dtype == GOSS_FLOAT32) return put(index, get<float>(index) + static_cast<float>(value));
    const float sum = std::bit_cast<float>(std::uint32_t{get<std::uint16_t>(index)} << 16) + static_cast<float>(value);
    put(index, static_cast<std::uint16_t>(std::bit_cast<std::uint32_t>(sum) >> 16));
  }
  template <typename Value>
  [[nodiscard]] Value get(std::size_t index) const {
    Value value;
    std::memcpy(&value, data.data() + index * sizeof value, sizeof value);
    return value;
  }
  template <typename Value>
  void put(std::size_t index, Value value) {
    std::memcpy(data.data() + index * sizeof value, &value, sizeof value);
  }
};

/// The last three arrays are too short to be compressed. Where it matters, the matrix is too long for a bundle or for
/// the sum of small calls, or takes several messages.
std::vector<Array> arrays_of(Types types, const Setup& setup) {
  const std::size_t rows = setup.has("message_kib") ? 600 : setup.has("bundle") || setup.has("identity") ? 62 : 31;
  if (types == Types::float64) return {{"matrix", GOSS_FLOAT64, {16, 67}}, {"doubles", GOSS_FLOAT64, {131}}};
  if (types == Types::bfloat16) return {{"halves", GOSS_BFLOAT16, {259}}};
  std::vector<Array> arrays = {{"matrix", GOSS_FLOAT32, {rows, 67}}, {"odd", GOSS_FLOAT32, {517}},
                               {"doubles", GOSS_FLOAT64, {131}},     {"halves", GOSS_BFLOAT16, {259}},
                               {"small", GOSS_FLOAT32, {7}},         {"bias", GOSS_FLOAT32, {33}},
                               {"empty", GOSS_FLOAT32, {0}}};
  if (types == Types::wide) std::erase_if(arrays, [](const Array& array) { return array.width() == 2; });
  return arrays;
}

// ---- One rank ----

/// What a rank has seen, and what it leaves for the run that goes on from its checkpoint.
struct Outcome {
  goss_status refusal = GOSS_OK;
  std::set<int> statuses;
  Hash results;
  Hash states;
  std::vector<Array> arrays;
  std::vector<Bytes> saved;
};

/// What the threads of one communicator share.
struct Meeting {
  explicit Meeting(const Setup& wanted) : setup(wanted), barrier(std::ssize(offers)) {}

  const Setup& setup;
  std::string config;
  std::vector<const void*> offers = std::vector<const void*>(setup.ranks);
  std::barrier<> barrier;
};

class Rank {
 public:
  Rank(const Combination& combination, Meeting& meeting, std::size_t rank, Outcome& outcome)
      : call_(combination.call), setup_(meeting.setup), meeting_(meeting), rank_(rank), out_(outcome) {
    out_.arrays = arrays_of(combination.types, setup_);
    const goss_bootstrap bootstrap{static_cast<int>(rank), static_cast<int>(setup_.ranks), allgather, this};
    out_.refusal = goss_comm_create(&bootstrap, meeting.config.c_str(), &comm_);
    for (const Array& array : out_.arrays) {
      if (out_.refusal != GOSS_OK) break;
      out_.refusal = goss_tensor_create(comm_, array.name, array.dtype, static_cast<int>(array.dims.size()),
                                        array.dims.data(), nullptr, &tensors_.emplace_back());
    }
  }
  Rank(const Rank&) = delete;
  Rank& operator=(const Rank&) = delete;
  /// No rank leaves while another one still makes calls.
  ~Rank() {
    meeting_.barrier.arrive_and_wait();
    for (goss_tensor* tensor : tensors_) goss_tensor_destroy(tensor);
    goss_comm_destroy(comm_);
  }

  /// Runs from the start to the checkpoint. A refusal counts alike at creation, at registration and in the first round.
  void begin() {
    if (out_.refusal != GOSS_OK) return;
    round();
    for (const goss_status status : {GOSS_ERR_ARGUMENT, GOSS_ERR_UNSUPPORTED}) {
      if (out_.statuses.contains(status)) out_.refusal = status;
    }
    if (out_.refusal != GOSS_OK) return;
    rounds();
    broadcast();
    flush();
    rounds_with_nan();
    rounds();
    save();
  }

  /// Runs from the checkpoint to the end. The states are dealt out as docs/c_api.md says.
  void resume(const std::vector<Outcome>& before) {
    if (out_.refusal != GOSS_OK) return;
    round_ = 100;
    out_.arrays = before[rank_ % before.size()].arrays;
    for (std::size_t old = rank_ % before.size(); old < before.size(); old += setup_.ranks) {
      for (std::size_t i = 0; i < tensors_.size(); ++i) {
        note(goss_tensor_load(tensors_[i], before[old].saved[i].data(), before[old].saved[i].size()));
      }
    }
    save();
    rounds();
    set_residuals();
    save();
    rounds();
    save();
    for (goss_tensor* tensor : tensors_) note(goss_tensor_reset(tensor));
    flush();
    round();
    save();
  }

 private:
  static int allgather(void* context, const void* mine, void* all, std::size_t bytes) {
    const Rank& self = *static_cast<Rank*>(context);
    self.meeting_.offers[self.rank_] = mine;
    self.meeting_.barrier.arrive_and_wait();
    for (std::size_t rank = 0; rank < self.setup_.ranks && bytes > 0; ++rank) {
      std::memcpy(static_cast<std::byte*>(all) + rank * bytes, self.meeting_.offers[rank], bytes);
    }
    self.meeting_.barrier.arrive_and_wait();
    return 0;
  }

  void note(goss_status status) {
    out_.statuses.insert(status);
    out_.results.add(static_cast<std::uint64_t>(status));
  }
  void note_data() {
    for (const Array& array : out_.arrays) out_.results.add(array.data);
  }

  [[nodiscard]] std::uint64_t seed(std::size_t array, std::uint64_t purpose) const {
    return round_ << 24 | rank_ << 16 | array << 8 | purpose;
  }

  /// A model moves on from where it is, and a gradient is new in each round.
  void make_inputs() {
    for (std::size_t i = 0; i < out_.arrays.size(); ++i) {
      Array& array = out_.arrays[i];
      if (call_ != Call::mix) std::ranges::fill(array.data, std::byte{0});
      std::uint64_t state = seed(i, 0);
      for (std::size_t at = 0, count = array.count(); at < count; ++at) array.add(at, draw(state));
    }
  }

  /// Returns a float from 0 to 1/4 for each element of an array.
  [[nodiscard]] std::vector<float> small_floats(std::size_t array, std::uint64_t purpose) const {
    std::uint64_t state = seed(array, purpose);
    std::vector<float> values(out_.arrays[array].count());
    for (float& value : values) value = static_cast<float>((draw(state) + 1) / 8);
    return values;
  }

  /// Makes the round's call on an array. The call blocks if `request` is null.
  goss_status start(std::size_t i, goss_request** request) {
    Array& array = out_.arrays[i];
    void* const data = array.data.data();
    const goss_op op = round_ % 2 == 0 ? GOSS_MEAN : GOSS_SUM;
    if (call_ == Call::mix) return request ? goss_imix(tensors_[i], data, request) : goss_mix(tensors_[i], data);
    if (call_ == Call::without_tensor) {
      return request ? goss_comm_iallreduce(comm_, data, data, array.count(), array.dtype, op, "", request)
                     : goss_comm_allreduce(comm_, data, data, array.count(), array.dtype, op, "");
    }
    if (setup_.has("variance") && i < 2 && round_ % 4 != 0) {
      note(goss_tensor_second_moments(tensors_[i], small_floats(i, 1).data()));
    }
    return request ? goss_iallreduce(tensors_[i], data, op, request) : goss_allreduce(tensors_[i], data, op);
  }

  /// Makes one call on each array. It is of no account whether a failure comes from the call or from goss_wait.
  void exchange() {
    const bool in_step = setup_.has("on_failure=shrink");
    const bool blocks = round_ % 3 == 1 && !setup_.has("granularity");
    goss_step step{};
    if (in_step) note(goss_step_begin(comm_, &step));
    std::vector<goss_request*> requests(tensors_.size());
    std::vector<goss_status> statuses;
    for (std::size_t i = 0; i < requests.size(); ++i) statuses.push_back(start(i, blocks ? nullptr : &requests[i]));
    for (std::size_t i = 0; i < requests.size(); ++i) note(requests[i] ? goss_wait(&requests[i]) : statuses[i]);
    if (in_step) note(goss_step_end(comm_));
    note_data();
    ++round_;
  }

  void round() {
    make_inputs();
    exchange();
  }

  /// Makes enough rounds for each fragment to have its turn.
  void rounds() {
    for (int left = setup_.has("every=4") ? 5 : 2; left > 0; --left) round();
  }

  /// The last rank has NaN in its first array until an exchange has seen it. All ranks then take back their values.
  void rounds_with_nan() {
    const std::vector<Array> sound = out_.arrays;
    for (int left = setup_.has("every=4") ? 4 : setup_.has("every=") ? 3 : 1; left > 0; --left) {
      make_inputs();
      if (rank_ + 1 == setup_.ranks) out_.arrays.front().add(5, std::numeric_limits<double>::quiet_NaN());
      exchange();
      out_.arrays = sound;
    }
  }

  void broadcast() {
    make_inputs();
    for (std::size_t i = 0; i < tensors_.size(); ++i) {
      note(goss_broadcast(tensors_[i], out_.arrays[i].data.data(), static_cast<int>((i + 1) % setup_.ranks)));
    }
    note_data();
  }

  void flush() {
    if (call_ != Call::mix) return;
    for (goss_tensor* tensor : tensors_) note(goss_mix_flush(tensor));
    round();
  }

  void set_residuals() {
    for (std::size_t i = 0; i < tensors_.size(); ++i) {
      if (out_.arrays[i].count() > 0) note(goss_tensor_set_residual(tensors_[i], small_floats(i, 2).data()));
    }
  }

  void save() {
    out_.saved.clear();
    for (goss_tensor* tensor : tensors_) {
      std::size_t bytes = 0;
      note(goss_tensor_save(tensor, nullptr, 0, &bytes));
      Bytes& state = out_.saved.emplace_back(bytes);
      note(goss_tensor_save(tensor, state.data(), state.size(), &bytes));
      out_.states.add(state);
      std::vector<float> residual(goss_tensor_count(tensor) + 1);
      note(goss_tensor_residual(tensor, residual.data()));
      out_.states.add(std::as_bytes(std::span(residual)));
      double weight = 0;
      note(goss_tensor_weight(tensor, &weight));
      out_.states.add(std::bit_cast<std::uint64_t>(weight));
    }
  }

  Call call_;
  const Setup& setup_;
  Meeting& meeting_;
  std::size_t rank_;
  Outcome& out_;
  goss_comm* comm_ = nullptr;
  std::vector<goss_tensor*> tensors_;
  std::uint64_t round_ = 0;
};

// ---- All ranks ----

/// Runs the ranks of one communicator as threads. They resume from `before`, unless that is empty.
std::vector<Outcome> run(const Combination& combination, const Setup& setup, const std::vector<Outcome>& before) {
  Meeting meeting(setup);
  meeting.config = setup.config + " threads=1 min_compress=64 timeout=60 log=error";
  std::filesystem::path members;
  if (setup.has("on_failure=shrink")) {
    // A name and a meeting file of its own keep the group apart from all other groups on this host.
    const std::string job = "combinations" + std::to_string(std::random_device()());
    members = std::filesystem::temp_directory_path() / job;
    meeting.config += " transport=tcp interface=lo patience=60 job=" + job + " meet='" + members.string() + "'";
  } else {
    meeting.config += " transport=inproc";
  }
  std::vector<Outcome> outcomes(setup.ranks);
  std::vector<std::thread> threads;
  for (std::size_t number = 0; number < setup.ranks; ++number) {
    threads.emplace_back([&, number] {
      Rank rank(combination, meeting, number, outcomes[number]);
      before.empty() ? rank.begin() : rank.resume(before);
    });
  }
  for (std::thread& thread : threads) thread.join();
  if (!members.empty()) std::filesystem::remove(members);
  return outcomes;
}

std::string line_of(const Combination& combination) {
  std::set<int> statuses;
  Hash results;
  Hash states;
  std::vector<Outcome> outcomes;
  for (const Setup* setup : {&combination.saving, &combination.loading}) {
    outcomes = run(combination, *setup, outcomes);
    for (const Outcome& outcome : outcomes) {
      if (outcome.refusal != GOSS_OK) return combination.text() + " | refused " + std::to_string(outcome.refusal);
      statuses.insert(outcome.statuses.begin(), outcome.statuses.end());
      results.add(outcome.results.value);
      states.add(outcome.states.value);
    }
  }
  std::string line = combination.text() + " | statuses";
  for (const int status : statuses) line += " " + std::to_string(status);
  return line + " results " + results.text() + " states " + states.text();
}

/// Tells whether this processor should give the line that was recorded.
bool is_comparable(const std::string& line) {
  if (!line.starts_with("mix ") || line.find("mixing=mean") != std::string::npos) return true;
#if defined(__x86_64__)
  return __builtin_cpu_supports("avx2") && __builtin_cpu_supports("fma");
#else
  return false;
#endif
}

/// Prints the lines that only one side has, in the manner of diff, and returns their number.
std::size_t compare(const Words& recorded, const Words& lines) {
  std::size_t differences = 0;
  const auto print_missing = [&](char sign, const Words& these, const Words& others) {
    for (const std::string& line : these) {
      if (!is_comparable(line) || std::ranges::find(others, line) != others.end()) continue;
      std::printf("%c %s\n", sign, line.c_str());
      ++differences;
    }
  };
  print_missing('-', recorded, lines);
  print_missing('+', lines, recorded);
  return differences;
}

/// Rings go by the NUMA node on which each thread happens to run, so all threads must stay on one core. Waiting ranks
/// then also spin less.
void stay_on_this_core() {
  cpu_set_t cores;
  CPU_ZERO(&cores);
  CPU_SET(static_cast<std::size_t>(sched_getcpu()), &cores);
  if (sched_setaffinity(0, sizeof cores, &cores) != 0) std::perror("sched_setaffinity");
}

}  // namespace

int main(int argc, char** argv) {
  const bool compares = argc > 1;
  Words recorded;
  if (compares) {
    std::ifstream file(argv[1]);
    for (std::string line; std::getline(file, line);) recorded.push_back(line);
  }
  if (argc > 2 || (compares && recorded.empty())) {
    std::fprintf(stderr, "usage: combinations [FILE], where FILE has the lines of an earlier run\n");
    return 2;
  }
  stay_on_this_core();
  // Otherwise hwloc loads its plugins and explores the machine for each communicator, which takes half of the time.
  setenv("HWLOC_PLUGINS_PATH", "", 1);
  setenv("HWLOC_SYNTHETIC", "pu:1", 1);
  Words lines;
  const Combinations combinations;
  for (const Combination& combination : combinations.all()) {
    lines.push_back(line_of(combination));
    if (compares) continue;
    std::puts(lines.back().c_str());
    std::fflush(stdout);
  }
  return compares && compare(recorded, lines) > 0 ? 1 : 0;
}
