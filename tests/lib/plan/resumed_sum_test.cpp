// Sums that the survivors of a team make again. The oracles are the laws of error feedback, and survivors that have
// kept nothing.
#include <doctest/doctest.h>

#include <numeric>

#include "lib/collectives/kept_payloads.hpp"
#include "tests/support/lockstep_tensor.hpp"

namespace gossamer::test::resumed_sum_test {
namespace {

struct Loss {
  int former_size;
  std::vector<int> survivors;
  std::size_t count = 100003;
  std::string codec = "int8";
  Op op = Op::mean;

  [[nodiscard]] std::unique_ptr<LockstepTensor> tensor_of(const std::vector<int>& former_ranks) const {
    const LockstepTensor::Network network{
        .ranks = static_cast<int>(former_ranks.size()), .round_trip = kFarTrip, .shortcuts = true};
    auto tensor = std::make_unique<LockstepTensor>(network, Dims{count}, codec);
    for (const int rank : former_ranks) tensor->data.push_back(normal_values(5, rank, 0, count));
    std::ranges::fill(tensor->ops, op);
    return tensor;
  }
  [[nodiscard]] std::vector<int> everybody() const {
    std::vector<int> ranks(static_cast<std::size_t>(former_size));
    std::iota(ranks.begin(), ranks.end(), 0);
    return ranks;
  }
  [[nodiscard]] std::vector<KeptPayloads> nothing_kept() const { return std::vector<KeptPayloads>(everybody().size()); }

  /// Makes the former team's sum, which must have its usual bits.
  [[nodiscard]] std::vector<KeptPayloads> all_kept() const {
    std::vector<KeptPayloads> kept = nothing_kept();
    const auto usual = tensor_of(everybody());
    const auto keeping = tensor_of(everybody());
    for (std::size_t rank = 0; rank < kept.size(); ++rank) keeping->tensors[rank].plan().set_attempt({&kept[rank]});
    usual->all_reduce();
    keeping->all_reduce();
    expect_same(*usual, *keeping);
    return kept;
  }

  [[nodiscard]] std::unique_ptr<LockstepTensor> resuming(std::vector<KeptPayloads>& kept) const {
    auto tensor = tensor_of(survivors);
    for (std::size_t rank = 0; rank < survivors.size(); ++rank) {
      tensor->team(rank).former = FormerTeam{everybody(), survivors};
      tensor->tensors[rank].plan().set_attempt({&kept[static_cast<std::size_t>(survivors[rank])], true});
    }
    return tensor;
  }

  /// All survivors must get the same bits. The result and the residuals must add up to the survivors' inputs.
  [[nodiscard]] std::unique_ptr<LockstepTensor> resumed(std::vector<KeptPayloads> kept) const {
    auto tensor = resuming(kept);
    const std::vector<std::vector<float>> inputs = tensor->data;
    tensor->all_reduce();
    expect(tensor->all_return(Status::ok) && tensor->stray_messages() == 0, "the call has not ended well");
    std::vector<float> lost = tensor->data.front();
    for (float& each : lost) each *= op == Op::mean ? static_cast<float>(survivors.size()) : 1;
    std::vector<float> residual(count);
    for (std::size_t rank = 0; rank < inputs.size(); ++rank) {
      expect(same_bits(tensor->data[rank], tensor->data.front()), "rank ", rank, " has other bits than rank 0");
      copy_residual(tensor->tensors[rank], residual);
      for (std::size_t i = 0; i < count; ++i) lost[i] += residual[i] - inputs[rank][i];
    }
    for (const float each : lost) expect(std::abs(each) < 1e-4F, each, " of a sum is lost");
    return tensor;
  }

  static void expect_same(LockstepTensor& one, LockstepTensor& other) {
    for (std::size_t rank = 0; rank < one.data.size(); ++rank) {
      expect(same_bits(one.data[rank], other.data[rank]) && one.state(rank) == other.state(rank), "rank ", rank,
             " has other bits");
    }
  }
};

double bytes_sent(LockstepTensor& all) {
  double bytes = 0;
  for (Tensor& tensor : all.tensors) bytes += static_cast<double>(tensor.plan().totals().traffic.sent);
  return bytes;
}

TEST_CASE("a resumed sum is the survivors' sum, at any size and after any loss") {
  for (Loss loss : {Loss{4, {1, 2, 3}}, Loss{5, {4, 0, 2}}, Loss{7, {0, 2, 3, 6}}, Loss{8, {0, 1, 2, 3, 4, 5, 6}},
                    Loss{13, {1, 5, 12}}, Loss{4, {0, 3}}, Loss{3, {1}}}) {
    for (const std::size_t count : {0U, 1U, 7U, 1009U, 32768U, 40009U}) {
      INFO(loss.survivors.size(), " of ", loss.former_size, " ranks, ", count, " values");
      loss.count = count;
      loss.op = loss.op == Op::sum ? Op::mean : Op::sum;
      CHECK_NOTHROW(Loss::expect_same(*loss.resumed(loss.all_kept()), *loss.resumed(loss.nothing_kept())));
    }
  }
}

TEST_CASE("of a resumed reduce-scatter only the lost ranks' chunks travel") {
  for (const char* codec :
       {"int8", "int8:rounding=stochastic,block=100", "int4", "dettmers8:ef=on", "efsign", "onebit"}) {
    INFO(std::string(codec));
    const Loss loss{.former_size = 5, .survivors = {0, 2, 3, 4}, .codec = codec};
    const double share = bytes_sent(*loss.resumed(loss.all_kept())) / bytes_sent(*loss.resumed(loss.nothing_kept()));
    CHECK(std::abs(share - (1 + 1.0 / 5) / 2) < 0.02);
  }
}

TEST_CASE("payloads that are cut short, or are those of another sum, travel again") {
  const Loss loss{5, {0, 2, 3, 4}};
  const auto oracle = loss.resumed(loss.nothing_kept());
  std::vector<KeptPayloads> kept = loss.all_kept();
  kept[2].place(0, 4).back() ^= std::byte{1};
  std::ranges::fill(kept[0].place(0, 3).subspan(1000), std::byte{0});
  CHECK_NOTHROW(Loss::expect_same(*loss.resumed(std::move(kept)), *oracle));
  for (const Loss& other : {Loss{8, {}}, Loss{.former_size = 5, .survivors = {}, .op = Op::sum}}) {
    CHECK_NOTHROW(Loss::expect_same(*loss.resumed(other.all_kept()), *oracle));
  }
}

TEST_CASE("a NaN in a resumed sum changes nothing") {
  const Loss loss{5, {0, 2, 3, 4}};
  std::vector<KeptPayloads> kept = loss.all_kept();
  const auto tensor = loss.resuming(kept);
  tensor->data[1][7] = std::nanf("");
  const std::vector<std::vector<float>> inputs = tensor->data;
  std::deque<Snapshot> snapshots;  // With these the other ranks begin their sums at once.
  for (std::size_t rank = 0; rank < inputs.size(); ++rank) {
    TensorState& state = tensor->tensors[rank].plan().state();
    state.lent = &snapshots.emplace_back(state.snapshot(std::as_bytes(std::span(inputs[rank]))));
  }
  tensor->all_reduce();
  CHECK(tensor->all_return(Status::numeric));
  CHECK(tensor->stray_messages() == 0);
  for (std::size_t rank = 0; rank < inputs.size(); ++rank) {
    CHECK(same_bits(tensor->data[rank], inputs[rank]));
    CHECK(residual_norm(tensor->tensors[rank]) == 0);
  }
}

}  // namespace
}  // namespace gossamer::test::resumed_sum_test
