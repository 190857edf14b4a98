// Reduce-scatters and all-gathers against plain sums and copies, and their laws, refusals and saved states.
#include <doctest/doctest.h>

#include <algorithm>
#include <bit>
#include <cmath>
#include <limits>
#include <numeric>

#include "tests/support/library_cases.hpp"

namespace gossamer::test::shards_test {
namespace {

using Floats = std::vector<float>;
using States = std::vector<std::vector<std::byte>>;
constexpr float kNaN = std::numeric_limits<float>::quiet_NaN();

/// A matrix, and how many of its rows each rank owns.
struct Layout {
  Dims rows;
  std::size_t columns = 1;

  [[nodiscard]] int ranks() const { return static_cast<int>(rows.size()); }
  [[nodiscard]] std::size_t before(int rank) const { return std::reduce(rows.begin(), rows.begin() + rank) * columns; }
  [[nodiscard]] std::size_t count(int rank) const { return before(rank + 1) - before(rank); }
  [[nodiscard]] std::size_t count() const { return before(ranks()); }
  [[nodiscard]] Dims dims() const { return {count() / columns, columns}; }
  template <typename T>
  [[nodiscard]] std::vector<T> shard(const std::vector<T>& whole, int rank) const {
    return {whole.data() + before(rank), whole.data() + before(rank + 1)};
  }
};

/// What a rank's thread works with.
struct Rank {
  const Layout& layout;
  ThreadGroup& group;
  goss_comm* comm;
  int rank;

  [[nodiscard]] std::size_t index() const { return static_cast<std::size_t>(rank); }
  [[nodiscard]] TensorHandle tensor(const std::string& name, const std::string& codec,
                                    goss_dtype dtype = GOSS_FLOAT32) const {
    return make_sharded(comm, name, {layout.dims(), layout.rows[index()]}, codec, dtype);
  }
  [[nodiscard]] Floats scatter(const TensorHandle& tensor, const Floats& data, goss_op op = GOSS_SUM) const {
    Floats shard(layout.count(rank), kNaN);
    ok(goss_reduce_scatter(tensor.get(), data.data(), 0, shard.data(), op), "goss_reduce_scatter");
    return shard;
  }
  /// Gives this rank's rows of `whole`.
  [[nodiscard]] Floats gather(const TensorHandle& tensor, const Floats& whole) const {
    Floats data(layout.count(), kNaN);
    ok(goss_allgather(tensor.get(), layout.shard(whole, rank).data(), data.data(), 0), "goss_allgather");
    return data;
  }
  [[nodiscard]] Floats gradient(int call) const { return normal_values(3, rank, call, layout.count()); }
  /// The arrays of all ranks, one after the other.
  template <typename T>
  [[nodiscard]] std::vector<T> of_all(const std::vector<T>& mine) const {
    std::vector<T> all(mine.size() * layout.rows.size());
    group.all_gather(rank, mine.data(), all.data(), mine.size() * sizeof(T));
    return all;
  }
};

void on_ranks(const Layout& layout, const std::string& config, const std::function<void(const Rank&)>& body) {
  INFO(layout.ranks(), " ranks, ", layout.count(), " elements, ", config);
  ThreadGroup group(layout.ranks());
  CHECK_NOTHROW(run_ranks(layout.ranks(), [&](int rank) {
    const std::string transport = config.find("transport=") == std::string::npos ? "transport=inproc " : "";
    const CommHandle comm = make_comm(group, rank, transport + "min_compress=0 log=error " + config);
    body({layout, group, comm.get(), rank});
  }));
}

double distance(const Floats& a, const Floats& b) {
  double squares = 0;
  for (std::size_t i = 0; i < a.size(); ++i) squares += std::pow(static_cast<double>(a[i]) - b[i], 2);
  return std::sqrt(squares);
}

// ---- Exact calls ----------------------------------------------------------------------------------------------------

/// The bits of a whole number from 0 to 255, which every type holds exactly.
template <typename Bits>
Bits bits_of(std::size_t number, goss_dtype dtype) {
  const auto single = std::bit_cast<std::uint32_t>(static_cast<float>(number));
  if (dtype == GOSS_FLOAT64) return static_cast<Bits>(std::bit_cast<std::uint64_t>(static_cast<double>(number)));
  if (dtype == GOSS_FLOAT16 && number > 0) return static_cast<Bits>((single >> 13) - ((127 - 15) << 10));
  return static_cast<Bits>(dtype == GOSS_FLOAT32 ? single : single >> 16);
}

/// The data have gaps if `stride` is not 0. With `in_place` the shard is this rank's rows in the data.
template <typename Bits>
void check_exact(const Rank& me, goss_dtype dtype, std::size_t stride, bool in_place) {
  const Layout& layout = me.layout;
  const auto gap = static_cast<Bits>(~Bits{0});
  const auto start = [&](int rank) {
    return stride == 0 ? layout.before(rank) : static_cast<std::size_t>(rank) * stride;
  };
  const auto filled = [&](int first, int last) {  // with the sums over these ranks
    std::vector<Bits> data(start(layout.ranks()) + 1, gap);
    for (int owner = 0; owner < layout.ranks(); ++owner) {
      for (std::size_t i = 0; i < layout.count(owner); ++i) {
        std::size_t sum = 0;
        for (int rank = first; rank <= last; ++rank)
          sum += ((layout.before(owner) + i) * 7 + static_cast<std::size_t>(rank) * 5) % 31;
        data[start(owner) + i] = bits_of<Bits>(sum, dtype);
      }
    }
    return data;
  };
  const TensorHandle tensor = me.tensor("t", "identity", dtype);
  const std::vector<Bits> input = filled(me.rank, me.rank);
  const std::vector<Bits> sums = filled(0, layout.ranks() - 1);
  std::vector<Bits> data = input;
  std::vector<Bits> apart(layout.count(me.rank));
  Bits* const shard = in_place ? &data[start(me.rank)] : apart.data();
  goss_request* request = nullptr;
  ok(in_place ? goss_ireduce_scatter(tensor.get(), data.data(), stride, shard, GOSS_SUM, &request)
              : goss_reduce_scatter(tensor.get(), data.data(), stride, shard, GOSS_SUM),
     "reduce-scatter");
  ok(goss_wait(&request), "reduce-scatter");
  expect(std::equal(shard, shard + apart.size(), &sums[start(me.rank)]), "wrong sums of type ", int{dtype});
  expect(in_place || data == input, "the reduce-scatter has changed its input");
  ok(in_place ? goss_iallgather(tensor.get(), shard, data.data(), stride, &request)
              : goss_allgather(tensor.get(), shard, data.data(), stride),
     "all-gather");
  ok(goss_wait(&request), "all-gather");
  expect(data == sums, "the all-gather of type ", int{dtype}, " gives other values, or fills gaps");
}

void check_every_type(const Rank& me) {
  const std::size_t stride = std::ranges::max(me.layout.rows) * me.layout.columns + 3;
  check_exact<std::uint32_t>(me, GOSS_FLOAT32, 0, false);
  check_exact<std::uint64_t>(me, GOSS_FLOAT64, stride, false);
  check_exact<std::uint16_t>(me, GOSS_FLOAT16, 0, true);
  check_exact<std::uint16_t>(me, GOSS_BFLOAT16, stride, true);
}

// ---- Compressed calls -----------------------------------------------------------------------------------------------

const Layout kUnequal = {{40, 0, 33, 1, 57}, 131};
/// No memory is shared; hosts have two ranks, two ranks and one rank; hosts have three and two ranks.
const std::vector<std::string> kHosts = {"node=off", "node=2", "node=3"};

/// Every codec that a sharded tensor takes, with error feedback.
std::vector<std::string> sharded_codecs() {
  std::vector<std::string> specs = {"powersgd:rank=2,half=on,plus=2", "topk:ratio=0.05,dense_calls=1"};
  for (int i = 0; goss_codec_name(i) != nullptr; ++i) {
    const std::string name = goss_codec_name(i);
    const bool is_refused =
        name == "signsgd" || name == "signum" || name == "dgc" || name == "sgc" || name == "variance";
    if (!is_refused) specs.push_back(name + ":ef=on");
  }
  return specs;
}

/// Adds what the rank owes to each element: its inputs, less its results.
void add_calls(const Rank& me, const TensorHandle& tensor, int first, int last, std::vector<double>& owed) {
  for (int call = first; call < last; ++call) {
    const Floats data = me.gradient(call);
    const Floats shard = me.scatter(tensor, data, call % 2 == 0 ? GOSS_SUM : GOSS_MEAN);
    const double factor = call % 2 == 0 ? 1 : me.layout.ranks();
    for (std::size_t i = 0; i < data.size(); ++i) owed[i] += data[i];
    for (std::size_t i = 0; i < shard.size(); ++i) owed[me.layout.before(me.rank) + i] -= factor * shard[i];
  }
}

/// What all ranks owe lies in their residuals.
void expect_conservation(const Rank& me, const TensorHandle& tensor, std::vector<double> owed,
                         const std::string& what) {
  const Floats residual = residual_of(tensor.get(), owed.size());
  for (std::size_t i = 0; i < owed.size(); ++i) owed[i] -= residual[i];
  const std::vector<double> all = me.of_all(owed);
  const Floats residuals = me.of_all(residual);
  const double largest =
      std::max(10.0F, std::abs(std::ranges::max(residuals, {}, [](float each) { return std::abs(each); })));
  for (std::size_t i = 0; i < owed.size(); ++i) {
    double lost = 0;
    for (std::size_t at = i; at < all.size(); at += owed.size()) lost += all[at];
    expect(std::abs(lost) < 64 * 0x1p-24 * largest, what, " loses ", lost, " of element ", i);
  }
}

void expect_agreement(const Rank& me, const Floats& data, const std::string& what) {
  Floats all = me.of_all(data);
  all.resize(data.size());
  expect(same_bits(data, all), what, ": other bits than rank 0");
}

/// Weights that move a little in each step.
Floats weights_at(const Layout& layout, int step) {
  Floats weights = normal_values(5, 0, 0, layout.count());
  for (int each = 1; each <= step; ++each) {
    const Floats change = normal_values(5, 0, each, weights.size());
    for (std::size_t i = 0; i < weights.size(); ++i) weights[i] += 0.01F * change[i];
  }
  return weights;
}

}  // namespace

TEST_CASE("uncompressed calls give exact sums and copies, for unequal and empty shards of every type") {
  const Dims rows = {3, 0, 7, 1, 0, 13, 2, 5};
  for (std::ptrdiff_t ranks = 1; ranks <= 8; ++ranks) {
    for (const std::string config : {"node=off", "node=on", "node=3", "node=off topology=hypercube transport=tcp"}) {
      on_ranks({{rows.begin(), rows.begin() + ranks}, 11}, config, check_every_type);
    }
  }
  for (const std::string config : {"node=off", "node=on", "node=2 transport=tcp", "node=off shortcuts=far"}) {
    on_ranks({{0, 0, 0}}, config, check_every_type);
    on_ranks({{0, 1, 0}}, config, check_every_type);
    on_ranks({{70, 29, 0, 31}, 1009}, config + " message_kib=16", check_every_type);
  }
  on_ranks({{300, 0, 227}, 1009}, "node=on", check_every_type);
  on_ranks({{300, 0, 227}, 1009}, "node=off", check_every_type);
  on_ranks({{70, 29, 0, 31, 5, 64}, 1009}, "node=on caches=3", check_every_type);
}

TEST_CASE("each value is encoded once by its rank, and its owner adds the decoded values to its own") {
  const Layout layout = {{8, 16, 0, 24}, 256};
  on_ranks(layout, "node=off", [](const Rank& me) {
    const TensorHandle tensor = me.tensor("g", "int8:ef=off");
    const Floats shard = me.scatter(tensor, me.gradient(0));
    Floats wanted(shard.size());
    const std::size_t count = shard.size();
    for (int rank = 0; rank < me.layout.ranks(); ++rank) {
      Floats part = me.layout.shard(normal_values(3, rank, 0, me.layout.count()), me.rank);
      std::size_t bytes = 0;
      if (rank != me.rank) ok(goss_codec_apply("int8", part.data(), part.data(), 1, &count, 0, &bytes), "int8");
      for (std::size_t i = 0; i < count; ++i) wanted[i] += part[i];
    }
    for (std::size_t i = 0; i < count; ++i)
      expect(std::abs(shard[i] - wanted[i]) < 1e-5, "element ", i, " is ", shard[i]);
    const auto sent = static_cast<double>(stats_of(tensor.get()).bytes_sent);
    const auto values = static_cast<double>(me.layout.count() - count);
    expect(sent > values && sent < 1.1 * values, sent, " bytes for ", values, " values");
  });
}

TEST_CASE("the ranks of one host compress nothing") {
  on_ranks(kUnequal, "node=auto", [](const Rank& me) {
    const TensorHandle lossy = me.tensor("lossy", "topk:ratio=0.01");
    const TensorHandle exact = me.tensor("exact", "identity");
    for (int call = 0; call < 2; ++call) {
      expect(same_bits(me.scatter(lossy, me.gradient(call)), me.scatter(exact, me.gradient(call))), "sums differ");
      expect(me.gather(lossy, weights_at(me.layout, call)) == weights_at(me.layout, call), "weights differ");
    }
  });
}

TEST_CASE("with every codec, sums and residuals together hold all that the inputs held") {
  for (const std::string& hosts : kHosts) {
    on_ranks(kUnequal, hosts, [](const Rank& me) {
      for (const std::string& codec : sharded_codecs()) {
        const TensorHandle tensor = me.tensor("g", codec);
        std::vector<double> owed(me.layout.count());
        add_calls(me, tensor, 0, 3, owed);
        expect_conservation(me, tensor, owed, codec);
      }
    });
  }
}

TEST_CASE("with every codec all ranks gather the same bits, and unchanged shards send nothing") {
  for (const std::string& hosts : kHosts) {
    on_ranks(kUnequal, hosts, [&](const Rank& me) {
      const std::vector<Floats> weights = {weights_at(me.layout, 0), weights_at(me.layout, 1),
                                           weights_at(me.layout, 2)};
      for (const std::string& codec : sharded_codecs()) {
        const TensorHandle tensor = me.tensor("w", codec);
        expect(me.gather(tensor, weights[0]) == weights[0], codec, ": the first all-gather is not exact");
        static_cast<void>(me.gather(tensor, weights[1]));
        const Floats forward = me.gather(tensor, weights[2]);
        expect_agreement(me, forward, codec);
        const std::uint64_t sent = stats_of(tensor.get()).bytes_sent;
        expect(same_bits(me.gather(tensor, weights[2]), forward), codec, ": the backward pass has other weights");
        const std::uint64_t more = stats_of(tensor.get()).bytes_sent - sent;
        expect(hosts != "node=off" || codec == "identity:ef=on" || more == 4 * 16, codec, " sends ", more,
               " bytes, not only headers");
      }
    });
  }
}

TEST_CASE("the error of gathered weights is a part of one step's change, however many steps there are") {
  on_ranks({{16, 16, 16}, 256}, "node=off", [](const Rank& me) {
    const double step = distance(weights_at(me.layout, 0), weights_at(me.layout, 1));
    for (const auto& [codec, part] :
         {std::pair("int8", 0.02), std::pair("int4", 0.3), std::pair("topk:ratio=0.1", 3.0)}) {
      const TensorHandle tensor = me.tensor("w", codec);
      for (int call = 0; call < 20; ++call) {
        const Floats weights = weights_at(me.layout, call);
        const double error = distance(me.gather(tensor, weights), weights);
        expect(error < part * step, codec, " is off by ", error / step, " steps in call ", call);
      }
    }
  });
}

TEST_CASE("under no codec does an all-gather take the known weights further from the shards") {
  on_ranks({{64, 64}, 96}, "node=off", [](const Rank& me) {
    const std::vector<Floats> weights = {weights_at(me.layout, 0), weights_at(me.layout, 1), weights_at(me.layout, 2)};
    for (const std::string& codec : sharded_codecs()) {
      const TensorHandle tensor = me.tensor("w", codec);
      Floats known = me.gather(tensor, weights[0]);
      for (std::size_t call = 1; call < weights.size(); ++call) {
        const double before = distance(known, weights[call]);
        known = me.gather(tensor, weights[call]);
        expect(distance(known, weights[call]) <= 1.001 * before, codec, " goes from ", before, " to ",
               distance(known, weights[call]));
      }
    }
  });
}

TEST_CASE("large shards in many messages keep both laws") {
  on_ranks({{300, 0, 227}, 1009}, "node=off", [](const Rank& me) {
    const TensorHandle gradients = me.tensor("g", "int8");
    std::vector<double> owed(me.layout.count());
    add_calls(me, gradients, 0, 1, owed);
    expect_conservation(me, gradients, owed, "int8");
    const Floats data = me.gradient(0);
    expect(me.scatter(me.tensor("a", "int8:ef=off"), data) == me.scatter(me.tensor("b", "int8"), data),
           "a first sum needs no residual");
    const TensorHandle weights = me.tensor("w", "int8");
    const Floats first = me.gather(weights, weights_at(me.layout, 0));
    const Floats wanted = weights_at(me.layout, 1);
    const Floats second = me.gather(weights, wanted);
    expect_agreement(me, second, "int8");
    expect(distance(second, wanted) < 0.02 * distance(first, wanted) && me.gather(weights, wanted) == second,
           "wrong weights");
  });
}

TEST_CASE("compressed calls take every type, and data with gaps") {
  for (const std::string& hosts : kHosts) {
    on_ranks(kUnequal, hosts + " message_kib=16", [](const Rank& me) {
      const std::size_t stride = 60 * me.layout.columns;
      const TensorHandle gradients = me.tensor("g", "int8", GOSS_FLOAT64);
      const TensorHandle weights = me.tensor("w", "int8", GOSS_BFLOAT16);
      constexpr std::uint16_t kGap = 0xffff;
      for (std::size_t call = 1; call <= 2; ++call) {
        const std::vector<double> data(5 * stride, me.rank * static_cast<double>(call));
        std::vector<double> means(me.layout.count(me.rank));
        ok(goss_reduce_scatter(gradients.get(), data.data(), stride, means.data(), GOSS_MEAN), "doubles");
        for (const double mean : means)
          expect(std::abs(mean - 2.0 * static_cast<double>(call)) < 1e-5, "a mean is ", mean);
        const auto value = [&](std::size_t rank) { return bits_of<std::uint16_t>(rank + 10 * call, GOSS_BFLOAT16); };
        std::vector<std::uint16_t> all(5 * stride, kGap);
        ok(goss_allgather(weights.get(), std::vector(means.size(), value(me.index())).data(), all.data(), stride),
           "bfloat16");
        for (std::size_t i = 0; i < all.size(); ++i) {
          expect(all[i] == (i % stride < me.layout.count(static_cast<int>(i / stride)) ? value(i / stride) : kGap),
                 "element ", i);
        }
      }
    });
  }
}

TEST_CASE("NaN in one rank's input, or an overflow in one shard, gives NUMERIC on all ranks") {
  for (const std::string hosts : {"node=off", "node=2", "node=on"}) {
    for (const Layout& layout : {kUnequal, Layout{{1, 300, 0}, 1000}}) {
      on_ranks(layout, hosts, [&](const Rank& me) {
        for (const std::string codec : {"identity", "int8"}) {
          const TensorHandle tensor = me.tensor("g", codec);
          Floats shard = me.scatter(tensor, me.gradient(0));
          const Floats residual = residual_of(tensor.get(), me.layout.count());
          Floats data = me.gradient(1);
          if (me.rank == 1) data[0] = kNaN;
          fails(goss_reduce_scatter(tensor.get(), data.data(), 0, shard.data(), GOSS_SUM), GOSS_ERR_NUMERIC, {"'g'"},
                codec);
          expect(residual == residual_of(tensor.get(), residual.size()), "NaN has changed the residual");
          data[0] = 2e38F;
          fails(goss_reduce_scatter(tensor.get(), data.data(), 0, shard.data(), GOSS_SUM), GOSS_ERR_NUMERIC,
                {"overflow"}, codec);
          ok(goss_tensor_reset(tensor.get()), "goss_tensor_reset");
          for (const float each : me.scatter(tensor, me.gradient(2)))
            expect(std::isfinite(each), "the next call gives ", each);
        }
      });
    }
  }
  on_ranks(kUnequal, "node=2 nonfinite=spread", [](const Rank& me) {
    const auto tensor = me.tensor("g", "int8");
    Floats data = me.gradient(0);
    static_cast<void>(me.scatter(tensor, data));
    if (me.rank == 2) data.back() = kNaN;
    for (const float each : me.scatter(tensor, data)) expect(std::isnan(each), "nonfinite=spread gives ", each);
    for (const float each : me.scatter(tensor, Floats(data.size()))) expect(each == 0, "an old residual gives ", each);
  });
}

TEST_CASE("an all-gather copies NaN, unless it compresses") {
  on_ranks(kUnequal, "node=2", [](const Rank& me) {
    Floats weights = weights_at(me.layout, 0);
    const TensorHandle lossy = me.tensor("lossy", "int8");
    const Floats before = me.gather(lossy, weights);
    weights.back() = kNaN;
    expect(same_bits(me.gather(me.tensor("exact", "identity"), weights), weights), "NaN is not copied");
    Floats data(weights.size());
    fails(goss_allgather(lossy.get(), me.layout.shard(weights, me.rank).data(), data.data(), 0), GOSS_ERR_NUMERIC,
          {"rank 4"}, "NaN");
    expect(me.gather(lossy, before) == before, "NaN has changed the state");
  });
}

TEST_CASE("one rank's wrong arrays are refused on all ranks, and the next call works") {
  for (const std::string hosts : {"node=off", "node=2", "node=on"}) {
    on_ranks(kUnequal, hosts, [](const Rank& me) {
      for (const std::string codec : {"identity", "int8:ef=off"}) {
        const TensorHandle tensor = me.tensor("t", codec);
        Floats data = me.gradient(0);
        Floats shard = me.scatter(tensor, data);
        const Floats wanted = shard;
        const bool is_wrong = me.rank == 2;
        const auto refused = [&](goss_status status, const std::string& word) {
          fails(status, GOSS_ERR_ARGUMENT, {is_wrong ? word : "rank 2"}, codec);
        };
        refused(goss_reduce_scatter(tensor.get(), data.data(), is_wrong ? 5 : 0, shard.data(), GOSS_SUM),
                "stride is 5");
        refused(goss_reduce_scatter(tensor.get(), data.data(), 0, is_wrong ? data.data() : shard.data(), GOSS_SUM),
                "overlaps");
        expect(me.scatter(tensor, data) == wanted, "a refused call has changed the next call");
        refused(goss_reduce_scatter(tensor.get(), is_wrong ? nullptr : data.data(), 0, shard.data(), GOSS_SUM),
                "data is NULL");
        refused(goss_allgather(tensor.get(), is_wrong ? nullptr : shard.data(), data.data(), 0), "shard is NULL");
        expect(me.gather(tensor, weights_at(me.layout, 0)) == weights_at(me.layout, 0), "the next all-gather is wrong");
      }
    });
  }
}

TEST_CASE("registrations and calls that do not suit a sharded tensor name the cure") {
  on_ranks({{2, 3}, 4}, "node=off", [](const Rank& me) {
    const Dims dims = me.layout.dims();
    goss_tensor* made = nullptr;
    const auto create = [&](int ndim, std::size_t rows, const char* codec) {
      return goss_tensor_create_sharded(me.comm, "t", GOSS_FLOAT32, ndim, dims.data(), rows, codec, &made);
    };
    const std::size_t rows = me.layout.rows[me.index()];
    fails(create(2, 2, ""), GOSS_ERR_MISMATCH, {"5 rows", "own 4"}, "too few rows");
    fails(create(2, SIZE_MAX, ""), GOSS_ERR_MISMATCH, {"5 rows"}, "too many rows");
    fails(create(0, 1, ""), GOSS_ERR_ARGUMENT, {"needs rows"}, "a scalar");
    fails(create(2, rows, "signsgd"), GOSS_ERR_UNSUPPORTED, {"signsgd", "sharded"}, "a vote");
    const TensorHandle sharded = me.tensor("t", "int8");
    const TensorHandle plain = make_tensor(me.comm, "plain", dims, "");
    Floats data(me.layout.count(), static_cast<float>(me.rank));
    Floats shard(me.layout.count(me.rank));
    fails(goss_allreduce(sharded.get(), data.data(), GOSS_SUM), GOSS_ERR_UNSUPPORTED, {"goss_tensor_create"},
          "all-reduce");
    fails(goss_mix(sharded.get(), data.data()), GOSS_ERR_UNSUPPORTED, {"is sharded"}, "mix");
    fails(goss_push(sharded.get(), data.data()), GOSS_ERR_UNSUPPORTED, {"is sharded"}, "push");
    fails(goss_allgather(plain.get(), shard.data(), data.data(), 0), GOSS_ERR_UNSUPPORTED,
          {"goss_tensor_create_sharded"}, "plain");
    fails(goss_broadcast(sharded.get(), data.data(), 1), GOSS_ERR_UNSUPPORTED, {"is sharded"}, "broadcast");
    std::size_t offset = 0;
    std::size_t count = 0;
    ok(goss_tensor_shard(sharded.get(), 1, &offset, &count), "goss_tensor_shard");
    expect(offset == 8 && count == 12, "rank 1 has ", count, " elements from ", offset);
  });
  on_ranks({{2, 3}}, "transport=tcp on_failure=shrink patience=20", [](const Rank& me) {
    const std::size_t rows = 5;
    goss_tensor* made = nullptr;
    fails(goss_tensor_create_sharded(me.comm, "t", GOSS_FLOAT32, 1, &rows, me.layout.rows[me.index()], "", &made),
          GOSS_ERR_UNSUPPORTED, {"on_failure=shrink", "sharded"}, "shrink");
  });
}

TEST_CASE("ranks that make different calls get MISMATCH") {
  for (const auto& [hosts, columns] :
       {std::pair("node=off", 40000U), std::pair("node=off", 4U), std::pair("node=on", 40000U)}) {
    on_ranks({{2, 3}, columns}, hosts, [](const Rank& me) {
      const TensorHandle tensor = me.tensor("t", "identity");
      Floats data = me.gradient(0);
      Floats shard(me.layout.count(me.rank));
      fails(me.rank == 0 ? goss_reduce_scatter(tensor.get(), data.data(), 0, shard.data(), GOSS_MEAN)
                         : goss_allgather(tensor.get(), shard.data(), data.data(), 0),
            GOSS_ERR_MISMATCH, {"reduce-scatter (mean)", "all-gather"}, "different calls");
    });
  }
}

TEST_CASE("a loaded state goes on with the same bits") {
  for (const std::string& hosts : kHosts) {
    on_ranks(kUnequal, hosts, [](const Rank& me) {
      for (const std::string codec : {"int8:rounding=stochastic", "topk:ratio=0.05", "powersgd:rank=2", "threshold"}) {
        std::vector<Floats> results;
        States states;
        for (const bool resumes : {false, true}) {
          const TensorHandle gradients = me.tensor("g", codec);
          const TensorHandle weights = me.tensor("w", codec);
          for (int call = 0; call < 2 && !resumes; ++call) {
            static_cast<void>(me.scatter(gradients, me.gradient(call)));
            static_cast<void>(me.gather(weights, weights_at(me.layout, call)));
          }
          if (!resumes) states = {save(gradients.get()), save(weights.get())};
          if (resumes) load(gradients.get(), states[0]);
          if (resumes) load(weights.get(), states[1]);
          results.push_back(me.scatter(gradients, me.gradient(2)));
          results.push_back(me.gather(weights, weights_at(me.layout, 1)));
          results.push_back(me.gather(weights, weights_at(me.layout, 2)));
        }
        for (std::size_t i = 0; i < 3; ++i)
          expect(same_bits(results[i], results[i + 3]), codec, ": result ", i, " differs");
      }
    });
  }
}

TEST_CASE("states resume on other ranks, hosts and shards: no residual is lost, and weights begin exactly") {
  States gradients(5);
  States weights(5);
  std::vector<double> residuals(kUnequal.count());
  on_ranks(kUnequal, "node=2", [&](const Rank& me) {
    const TensorHandle g = me.tensor("g", "topk:ratio=0.05");
    const TensorHandle w = me.tensor("w", "int4");
    for (int call = 0; call < 2; ++call) {
      static_cast<void>(me.scatter(g, me.gradient(call)));
      static_cast<void>(me.gather(w, weights_at(me.layout, call)));
    }
    gradients[me.index()] = save(g.get());
    weights[me.index()] = save(w.get());
    const Floats all = me.of_all(residual_of(g.get(), residuals.size()));
    for (std::size_t i = 0; i < all.size() && me.rank == 0; ++i) residuals[i % residuals.size()] += all[i];
  });
  REQUIRE(std::ranges::max(residuals) > 1);
  for (const Dims& rows : {Dims{131}, Dims{100, 31}, Dims{1, 40, 0, 33, 57}, Dims{20, 20, 20, 20, 20, 31}}) {
    for (const std::string hosts : {"node=off", "node=3"}) {
      on_ranks({rows, kUnequal.columns}, hosts, [&](const Rank& me) {
        const TensorHandle g = me.tensor("g", "topk:ratio=0.05");
        const TensorHandle w = me.tensor("w", "int4");
        for (std::size_t saver = me.index() % 5; saver < 5; saver += rows.size()) load(g.get(), gradients[saver]);
        load(w.get(), weights[me.index() % 5]);
        std::vector<double> owed = me.rank == 0 ? residuals : std::vector<double>(residuals.size());
        add_calls(me, g, 2, 4, owed);
        expect_conservation(me, g, owed, "resuming");
        expect(me.gather(w, weights_at(me.layout, 2)) == weights_at(me.layout, 2), "the weights are not exact");
      });
    }
  }
}

}  // namespace gossamer::test::shards_test
