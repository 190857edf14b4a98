// Every pair of features is refused by the table of rules, or keeps both laws.
#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <set>
#include <sstream>

#include "tests/support/library_cases.hpp"

namespace gossamer::test::rules_test {
namespace {

constexpr int kRanks = 4;
constexpr std::size_t kCount = 1103;
const std::vector<std::string> kFeatures = {"codec=int8",
                                            "codec=topk:ratio=0.1",
                                            "codec=int8:dense_calls=1",
                                            "codec=bf16",
                                            "codec=auto",
                                            "granularity=bundle",
                                            "granularity=model",
                                            "node=2",
                                            "node=on",
                                            "node=off",
                                            "topology=torus:2x2",
                                            "mixing=mean",
                                            "mixing=choco",
                                            "mixing=push-sum",
                                            "mixing=pairwise",
                                            "mixing=mean every=2 fragments=2 late=1",
                                            "late=1",
                                            "staleness=1",
                                            "every=2",
                                            "outer=nesterov",
                                            "mixing=mean outer=iso",
                                            "on_failure=continue",
                                            "on_failure=shrink",
                                            "nonfinite=spread",
                                            "progress=polling"};

std::set<std::string> keys_of(const std::string& words) {
  std::set<std::string> keys;
  std::istringstream stream(words);
  for (std::string word; stream >> word;) keys.insert(word.substr(0, word.find('=')));
  return keys;
}

bool names(const std::string& message, const std::string& feature) {
  return std::ranges::any_of(keys_of(feature),
                             [&](const std::string& key) { return message.find(key) != std::string::npos; });
}

/// What a rank has seen of two tensors, one behind the other.
struct Seen {
  std::string refusal;
  std::vector<double> owed =
      std::vector<double>(2 * kCount);  ///< The inputs of the all-reduces, less the last residual.
  std::vector<float> sums;              ///< The results of both all-reduces.
  std::vector<double> rounding = std::vector<double>(2 * kCount);  ///< The most that these inputs may lose.
  std::vector<float> model;
  std::vector<float> mixed;
  goss_status mix_status = GOSS_OK;
  std::vector<float> gathered;  ///< The sums of a sharded tensor; empty if that tensor is refused.
  std::vector<float> kept;      ///< That tensor's residual.
};

/// Tensors that travel together need all their calls posted first. Returns the status of the first call that is
/// refused.
template <typename Post>
goss_status on_both(const std::array<TensorHandle, 2>& tensors, std::vector<float>& data, Post post) {
  std::array<goss_request*, 2> requests{};
  for (std::size_t i = 0; i < 2; ++i) {
    if (const goss_status status = post(tensors[i].get(), &data[i * kCount], &requests[i]); status != GOSS_OK)
      return status;
  }
  ok(goss_wait_all(2, requests.data()), "goss_wait_all");
  return GOSS_OK;
}

/// Each rank owns a quarter of 4 · kCount elements. Sums of ones and residuals must add up to the number of ranks.
void use_shards(goss_comm* comm, Seen& seen) {
  const std::size_t count = kRanks * kCount;
  goss_tensor* made = nullptr;
  const goss_status status = goss_tensor_create_sharded(comm, "shards", GOSS_FLOAT32, 1, &count, kCount, "", &made);
  const TensorHandle tensor(made);
  if (status != GOSS_OK)
    return fails(status, GOSS_ERR_UNSUPPORTED, {"on_failure=shrink", "sharded"}, "a sharded tensor");
  seen.gathered.assign(count, 1);
  std::vector<float> shard(kCount);
  ok(goss_reduce_scatter(made, seen.gathered.data(), 0, shard.data(), GOSS_SUM), "goss_reduce_scatter");
  seen.kept = residual_of(made, count);
  ok(goss_allgather(made, shard.data(), seen.gathered.data(), 0), "goss_allgather");
}

void use(goss_comm* comm, int rank, Seen& seen) {
  use_shards(comm, seen);
  const std::array tensors = {make_tensor(comm, "a", {kCount}, ""), make_tensor(comm, "b", {kCount}, "")};
  const auto sum = [](goss_tensor* tensor, float* data, goss_request** request) {
    return goss_iallreduce(tensor, data, GOSS_SUM, request);
  };
  // bf16, which codec=auto may choose, has no error feedback. Each rank may round a partial sum, by 2^-8 of it.
  const double rounding = codec_of(comm, "a") == "bf16" ? kRanks * 0x1p-8 : 0;
  for (int call = 0; call < 2; ++call) {
    std::vector<float> data = normal_values(1, rank, call, 2 * kCount);
    for (std::size_t i = 0; i < data.size(); ++i) {
      seen.owed[i] += data[i];
      seen.rounding[i] += rounding * std::abs(data[i]);
    }
    ok(on_both(tensors, data, sum), "goss_iallreduce");
    seen.sums.insert(seen.sums.end(), data.begin(), data.end());
  }
  for (std::size_t k = 0; k < 2; ++k) {
    const std::vector<float> residual = residual_of(tensors[k].get(), kCount);
    for (std::size_t i = 0; i < kCount; ++i) seen.owed[k * kCount + i] -= residual[i];
    ok(goss_tensor_reset(tensors[k].get()), "goss_tensor_reset");
    ok(goss_mix_flush(tensors[k].get()), "goss_mix_flush");
  }
  seen.mixed = seen.model = normal_values(2, rank, 0, 2 * kCount);
  seen.mix_status = on_both(tensors, seen.mixed, goss_imix);
  ok(goss_barrier(comm), "goss_barrier");
}

void expect_laws(const std::vector<Seen>& ranks) {
  const Seen& first = ranks.front();
  expect(first.mix_status == GOSS_OK || first.mix_status == GOSS_ERR_UNSUPPORTED, goss_status_string(first.mix_status));
  for (const Seen& seen : ranks) {
    expect(same_bits(seen.sums, first.sums), "ranks have different sums");
    expect(same_bits(seen.gathered, first.gathered), "ranks have gathered different shards");
    expect(seen.mix_status == first.mix_status, "only some ranks refuse goss_mix");
    expect(seen.mix_status == GOSS_OK || seen.mixed == seen.model, "a refused mix has changed a model");
  }
  for (std::size_t i = 0; i < first.gathered.size(); ++i) {
    double lost = kRanks - static_cast<double>(first.gathered[i]);
    for (const Seen& seen : ranks) lost -= seen.kept[i];
    expect(std::abs(lost) < 1e-4, "a reduce-scatter loses ", lost, " of element ", i);
  }
  for (std::size_t i = 0; i < 2 * kCount; ++i) {
    double lost = -static_cast<double>(first.sums[i]) - first.sums[2 * kCount + i];
    double rounding = 0;
    double moved = 0;
    for (const Seen& seen : ranks) {
      lost += seen.owed[i];
      rounding += seen.rounding[i];
      moved += static_cast<double>(seen.mixed[i]) - seen.model[i];
    }
    expect(std::abs(lost) < 1e-4 + rounding, "all-reduces lose ", lost, " of element ", i);
    expect(std::abs(moved) < 1e-4, "a mix moves the sum of the models by ", moved, " in element ", i);
  }
}

/// Returns whether the pair works.
bool try_pair(const std::string& a, const std::string& b) {
  const bool shrinks = (a + b).find("shrink") != std::string::npos;
  const std::string config =
      sentence(shrinks ? "transport=tcp patience=20" : "transport=inproc", " log=error ", a, " ", b);
  std::vector<Seen> ranks(kRanks);
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    Seen& seen = ranks[static_cast<std::size_t>(rank)];
    const goss_bootstrap bootstrap = group.bootstrap(rank);
    goss_comm* comm = nullptr;
    const goss_status status = goss_comm_create(&bootstrap, config.c_str(), &comm);
    const CommHandle owned(comm);
    if (status == GOSS_OK) return use(comm, rank, seen);
    seen.refusal = goss_last_error();
    expect(status == GOSS_ERR_ARGUMENT && names(seen.refusal, a) && names(seen.refusal, b), seen.refusal);
  });
  if (ranks.front().refusal.empty()) expect_laws(ranks);
  return ranks.front().refusal.empty();
}

}  // namespace

TEST_CASE("each pair of features is refused at creation by a message with both keys, or keeps both laws") {
  int working = 0;
  int refused = 0;
  for (auto a = kFeatures.begin(); a != kFeatures.end(); ++a) {
    for (auto b = a + 1; b != kFeatures.end(); ++b) {
      if (keys_of(*a + " " + *b).size() < keys_of(*a).size() + keys_of(*b).size()) continue;
      INFO(*a, " with ", *b);
      CHECK_NOTHROW(++(try_pair(*a, *b) ? working : refused));
    }
  }
  CHECK(refused > 0);
  CHECK(working > 10 * refused);
}

}  // namespace gossamer::test::rules_test
