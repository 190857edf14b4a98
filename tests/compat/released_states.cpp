#include "tests/compat/released_states.hpp"

#include <cmath>
#include <fstream>
#include <sstream>

#include "base/number.hpp"
#include "tests/support/thread_host.hpp"

namespace gossamer::test {
namespace {

constexpr int kCallsBefore = 3;
constexpr int kCallsAfter = 2;
constexpr std::size_t kEvery = 5;  // elements of a result, of which one is kept

/// Multiples of 1/64 up to 2; few are large, as in gradients.
float value_of(int rank, int call, std::size_t i) {
  std::uint64_t hash = 0x9e3779b97f4a7c15ULL *
                       (1 + i + 1000 * static_cast<std::uint64_t>(call) + 100000 * static_cast<std::uint64_t>(rank));
  hash ^= hash >> 29;
  hash *= 0xbf58476d1ce4e5b9ULL;
  hash ^= hash >> 32;
  hash *= 0x94d049bb133111ebULL;
  hash ^= hash >> 29;
  const double unit = static_cast<double>(hash % 255) - 127;
  return static_cast<float>(std::floor(unit * unit * unit / (127.0 * 127.0) + 0.5) / 64);
}

bool is_sharded(const ReleasedCase& each) {
  return each.call == "reduce-scatter" || each.call == "allgather";
}

/// Rank 0 owns most rows of a sharded tensor, and each other rank owns three.
TensorHandle tensor_of(const ReleasedCase& each, goss_comm* comm) {
  if (!is_sharded(each))
    return make_tensor(comm, each.tensor, each.dims, each.codec, each.is_float64 ? GOSS_FLOAT64 : GOSS_FLOAT32);
  const std::size_t rows = goss_comm_rank(comm) > 0 ? 3 : each.dims[0] - 3 * static_cast<std::size_t>(each.ranks - 1);
  return make_sharded(comm, each.tensor, {each.dims, rows}, each.codec);
}

/// A reduce-scatter or an all-gather in place.
void call_sharded(const ReleasedCase& each, goss_tensor* tensor, float* data) {
  std::size_t offset = 0;
  std::size_t count = 0;
  ok(goss_tensor_shard(tensor, -1, &offset, &count), "goss_tensor_shard");
  float* const shard = data + offset;
  ok(each.call == "allgather" ? goss_allgather(tensor, shard, data, 0)
                              : goss_reduce_scatter(tensor, data, 0, shard, GOSS_SUM),
     each.text());
}

/// Gradients for all-reduces; otherwise models, which have a part in common.
std::vector<float> data_of(const ReleasedCase& each, int rank, int call) {
  std::vector<float> data(count_of(each.dims));
  for (std::size_t i = 0; i < data.size(); ++i) {
    data[i] = each.call == "allreduce" ? value_of(rank, call, i) : value_of(9, 0, i) + value_of(rank, call, i) / 4;
  }
  return data;
}

/// Without rounds, one rank pushes after the other, so that the result is always the same.
void push_in_turns(goss_comm* comm, goss_tensor* tensor, float* data) {
  for (int turn = 0; turn < goss_comm_size(comm); ++turn) {
    if (turn == goss_comm_rank(comm)) ok(goss_push(tensor, data), "push");
    ok(goss_barrier(comm), "barrier");
  }
  int messages = 0;
  ok(goss_pull(tensor, data, &messages), "pull");
  ok(goss_barrier(comm), "barrier");
}

std::vector<float> make_call(const ReleasedCase& each, goss_comm* comm, goss_tensor* tensor, int number) {
  std::vector<float> data = data_of(each, goss_comm_rank(comm), number);
  if (each.is_float64) {
    std::vector<double> doubles(data.begin(), data.end());
    ok(goss_mix(tensor, doubles.data()), each.text());
    std::ranges::transform(doubles, data.begin(), [](double value) { return static_cast<float>(value); });
  } else if (each.call == "allreduce") {
    ok(goss_allreduce(tensor, data.data(), number % 2 == 0 ? GOSS_MEAN : GOSS_SUM), each.text());
  } else if (is_sharded(each)) {
    call_sharded(each, tensor, data.data());
  } else if (each.call == "mix") {
    ok(goss_mix(tensor, data.data()), each.text());
  } else {
    push_in_turns(comm, tensor, data.data());
  }
  return data;
}

std::string words_of(const Dims& dims) {
  std::string text;
  for (const std::size_t dim : dims) text += sentence(text.empty() ? "" : "x", dim);
  return text;
}

Dims dims_of(const std::string& text) {
  Dims dims;
  std::istringstream words(text);
  for (std::string word; std::getline(words, word, 'x');) dims.push_back(parse_number<std::size_t>(word).value());
  return dims;
}

/// All ranks get the same sums, so that only those of rank 0 are kept.
std::size_t kept_results(const ReleasedCase& each) {
  if (!each.has_results) return 0;
  return each.call == "allreduce" ? 1 : static_cast<std::size_t>(each.ranks);
}

template <typename Body>
void on_ranks_of(const ReleasedCase& each, const std::string& more, const Body& body) {
  ThreadGroup group(each.ranks);
  run_ranks(each.ranks, [&](int rank) {
    const int per_host = (each.ranks + each.hosts - 1) / each.hosts;
    if (each.hosts > 1) expect(move_to_host(sentence("host", rank / per_host)), "no host names for threads");
    const CommHandle comm =
        make_comm(group, rank, sentence("transport=inproc min_compress=0 seed=11 ", each.config, " ", more));
    body(comm.get(), static_cast<std::size_t>(rank));
  });
}

}  // namespace

std::vector<ReleasedCase> cases_to_release() {
  std::vector<ReleasedCase> cases;
  for (int i = 0; goss_codec_name(i) != nullptr; ++i)
    cases.push_back({.call = "allreduce", .codec = goss_codec_name(i)});
  for (const auto& [codec, config] : std::vector<std::pair<std::string, std::string>>{
           {"identity", "mixing=average"},
           {"topk:ratio=0.1", "mixing=mean"},
           {"identity", "mixing=push-sum topology=exponential"},
           {"int8", "mixing=choco"},
           {"topk:ratio=0.1", "mixing=choco-push-sum topology=exponential"},
           {"int8", "mixing=deepsqueeze"},
           {"int8", "mixing=dcd"},
           {"int8:rounding=stochastic", "mixing=ecd"},
           {"identity", "mixing=moniqua:theta=4"},
           {"identity", "mixing=powergossip"},
           {"identity", "mixing=moshpit topology=complete"},
           {"identity", "mixing=mean outer=slowmo:beta=0.7 every=2"},
           {"identity", "mixing=mean outer=bmuf"},
           {"int4", "mixing=mean outer=nesterov every=2 fragments=2 late=1"},
           {"identity", "mixing=mean outer=nesterov"},
           {"identity", "mixing=mean outer=iso"},
           {"identity", "mixing=mean outer=adaptive"},
           {"identity", "mixing=mean outer=adaptive every=2 fragments=2 late=1"}}) {
    cases.push_back({.call = "mix", .codec = codec, .config = config});
  }
  for (const std::string config : {"outer=nesterov", "outer=nesterov every=2 fragments=2 late=1", "granularity=model",
                                   "granularity=model outer=nesterov"}) {
    cases.push_back({.call = "mix", .codec = "int4", .config = "mixing=mean " + config, .is_float64 = true});
  }
  for (const std::string config : {"mixing=choco:gamma=0.5", "mixing=choco-push-sum:gamma=0.5 topology=exponential"})
    cases.push_back({.call = "mix", .ranks = 4, .codec = "topk:ratio=0.1", .config = config + " on_failure=continue"});
  cases.push_back({.call = "push", .codec = "identity"});
  cases.push_back({.call = "push", .codec = "identity", .config = "mixing=pairwise", .has_results = false});
  cases.push_back({.call = "allreduce", .ranks = 4, .hosts = 2, .codec = "topk:ratio=0.05"});
  cases.push_back({.call = "mix", .ranks = 4, .hosts = 2, .codec = "int8", .config = "mixing=choco"});
  for (const std::string call : {"reduce-scatter", "allgather"}) {
    for (const std::string codec : {"int8", "topk:ratio=0.1", "powersgd:rank=2"}) {
      cases.push_back({.call = call, .codec = codec, .config = "node=off"});
      cases.push_back({.call = call, .ranks = 4, .hosts = 2, .codec = codec});
    }
  }
  return cases;
}

std::vector<ReleasedCase> read_released(const std::filesystem::path& folder) {
  std::ifstream index(folder / "cases.txt");
  std::ifstream file(folder / "states.bin", std::ios::binary);
  expect(index && file, folder.string(), " has no cases.txt or no states.bin");
  std::vector<ReleasedCase> cases;
  for (std::string line; std::getline(index, line);) {
    if (line.starts_with('#')) continue;
    std::vector<std::string> words;
    std::istringstream parts(line);
    for (std::string word; std::getline(parts, word, '\t');) words.push_back(word);
    const bool is_float64 = words.size() == 9 && words.back() == "float64";
    expect(words.size() == 8 || is_float64, folder.string(), "/cases.txt: ", line);
    ReleasedCase& each = cases.emplace_back(ReleasedCase{words[0], parse_number<int>(words[1]).value(),
                                                         parse_number<int>(words[2]).value(), words[3],
                                                         dims_of(words[4]), words[5], words[6], words[7] == "results"});
    each.is_float64 = is_float64;
    for (int rank = 0; rank < each.ranks; ++rank) {
      std::uint64_t bytes = 0;
      file.read(reinterpret_cast<char*>(&bytes), sizeof bytes);
      each.states.emplace_back(bytes);
      file.read(reinterpret_cast<char*>(each.states.back().data()), static_cast<std::streamsize>(bytes));
    }
    for (std::size_t i = 0; i < kept_results(each); ++i) {
      each.results.emplace_back(kCallsAfter * ((count_of(each.dims) + kEvery - 1) / kEvery));
      file.read(reinterpret_cast<char*>(each.results.back().data()),
                static_cast<std::streamsize>(each.results.back().size() * sizeof(float)));
    }
    expect(static_cast<bool>(file), folder.string(), "/states.bin ends early");
  }
  return cases;
}

void write_released(const std::filesystem::path& folder, const std::vector<ReleasedCase>& cases) {
  std::filesystem::create_directories(folder);
  std::ofstream index(folder / "cases.txt");
  std::ofstream file(folder / "states.bin", std::ios::binary);
  index << "# call, ranks, hosts, tensor, dims, codec, configuration, whether results follow, type if not float32\n";
  for (const ReleasedCase& each : cases) {
    index << each.call << '\t' << each.ranks << '\t' << each.hosts << '\t' << each.tensor << '\t' << words_of(each.dims)
          << '\t' << each.codec << '\t' << each.config << '\t' << (each.has_results ? "results" : "state")
          << (each.is_float64 ? "\tfloat64\n" : "\n");
    for (const std::vector<std::byte>& state : each.states) {
      const std::uint64_t bytes = state.size();
      file.write(reinterpret_cast<const char*>(&bytes), sizeof bytes);
      file.write(reinterpret_cast<const char*>(state.data()), static_cast<std::streamsize>(bytes));
    }
    for (std::size_t i = 0; i < kept_results(each); ++i) {
      file.write(reinterpret_cast<const char*>(each.results[i].data()),
                 static_cast<std::streamsize>(each.results[i].size() * sizeof(float)));
    }
  }
}

std::vector<float> run_released_rank(ReleasedCase& each, goss_comm* comm, bool writes) {
  std::vector<std::byte>& state = each.states[static_cast<std::size_t>(goss_comm_rank(comm))];
  const TensorHandle tensor = tensor_of(each, comm);
  for (int call = 0; writes && call < kCallsBefore; ++call) make_call(each, comm, tensor.get(), call);
  if (writes) {
    state = save(tensor.get());
  } else {
    load(tensor.get(), state);
  }
  if (each.call != "allreduce") ok(goss_barrier(comm), "barrier");
  std::vector<float> results;
  for (int call = 0; call < kCallsAfter; ++call) {
    const std::vector<float> data = make_call(each, comm, tensor.get(), kCallsBefore + call);
    for (std::size_t i = 0; i < data.size(); i += kEvery) results.push_back(data[i]);
  }
  return results;
}

std::vector<std::vector<float>> run_released(ReleasedCase& each, const std::string& more) {
  const bool writes = each.states.empty();
  if (writes) each.states.resize(static_cast<std::size_t>(each.ranks));
  std::vector<std::vector<float>> results(static_cast<std::size_t>(each.ranks));
  on_ranks_of(each, more,
              [&](goss_comm* comm, std::size_t rank) { results[rank] = run_released_rank(each, comm, writes); });
  return results;
}

std::vector<std::vector<std::byte>> saved_again(const ReleasedCase& each) {
  std::vector<std::vector<std::byte>> states(each.states.size());
  on_ranks_of(each, "", [&](goss_comm* comm, std::size_t rank) {
    const TensorHandle tensor = tensor_of(each, comm);
    load(tensor.get(), each.states[rank]);
    states[rank] = save(tensor.get());
  });
  return states;
}

}  // namespace gossamer::test
