// All-reduces without a registered tensor, and the functions that are called when a request ends. Ranks are threads.
#include <doctest/doctest.h>

#include <atomic>
#include <cmath>
#include <limits>
#include <numeric>

#include "tests/support/library_cases.hpp"
#include "tests/support/warnings.hpp"

namespace gossamer::test::unregistered_test {
namespace {

const std::string kInproc = "transport=inproc min_compress=0 ";

/// Element i of what a rank passes to call `call`: small integers, whose sums are exact.
float value_of(int rank, std::size_t call, std::size_t i) {
  return static_cast<float>((i * 7 + call * 3 + static_cast<std::size_t>(rank) * 5) % 31);
}

std::vector<float> input_of(int rank, std::size_t call, std::size_t count) {
  std::vector<float> values(count);
  for (std::size_t i = 0; i < count; ++i) values[i] = value_of(rank, call, i);
  return values;
}

std::vector<float> sum_of(int ranks, std::size_t call, std::size_t count) {
  std::vector<float> sum(count);
  for (int rank = 0; rank < ranks; ++rank) {
    for (std::size_t i = 0; i < count; ++i) sum[i] += value_of(rank, call, i);
  }
  return sum;
}

goss_status all_reduce(goss_comm* comm, std::vector<float>& data, const char* codec, goss_op op = GOSS_SUM) {
  return goss_comm_allreduce(comm, data.data(), data.data(), data.size(), GOSS_FLOAT32, op, codec);
}

}  // namespace

TEST_CASE("a sum without a tensor is exact unless the call names a codec, wherever the communicator's comes from") {
  const auto is_exact = [](const char* config, const char* codec) {
    std::atomic<int> wrong = 0;
    ThreadGroup group(2);
    run_ranks(2, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, sentence("transport=inproc node=off log=error ", config));
      std::vector<float> data = input_of(rank, 0, 2000);
      std::vector<float> later = data;
      goss_request* request = nullptr;
      ok(all_reduce(comm.get(), data, codec), "goss_comm_allreduce");
      ok(goss_comm_iallreduce(comm.get(), later.data(), later.data(), 2000, GOSS_FLOAT32, GOSS_SUM, codec, &request),
         "goss_comm_iallreduce");
      ok(goss_wait(&request), "goss_wait");
      expect((data == sum_of(2, 0, 2000)) == (later == sum_of(2, 0, 2000)), "only one of the two forms is exact");
      wrong += data != sum_of(2, 0, 2000) ? 1 : 0;
    });
    return wrong == 0;
  };
  CHECK(is_exact("codec=int4", nullptr));
  CHECK(is_exact("codec=int4", "identity"));
  CHECK(is_exact("", ""));
  CHECK_FALSE(is_exact("codec=int4", ""));
  CHECK_FALSE(is_exact("", "int4"));
  const EnvironmentVariable experiment("GOSSAMER_CODEC", "int4");
  CHECK(is_exact("", nullptr));
  CHECK_FALSE(is_exact("", ""));
}

TEST_CASE("all-reduces without a tensor give the sum, for all sizes and numbers of ranks") {
  for (int ranks = 1; ranks <= 8; ++ranks) {
    ThreadGroup group(ranks);
    run_ranks(ranks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, kInproc);
      std::size_t call = 0;
      for (const std::size_t count : {0U, 1U, 2U, 13U, 1000U, 4099U, 13U, 200003U}) {
        const std::vector<float> in = input_of(rank, ++call, count);
        std::vector<float> out(count, -1.0F);
        ok(goss_comm_allreduce(comm.get(), in.data(), out.data(), count, GOSS_FLOAT32, GOSS_SUM, nullptr), "apart");
        expect(out == sum_of(ranks, call, count), ranks, " ranks, ", count, " elements: another sum");
        expect(in == input_of(rank, call, count), "the input has changed");
        std::vector<float> both = in;
        ok(all_reduce(comm.get(), both, "identity"), "in place");
        expect(both == out, ranks, " ranks, ", count, " elements: another sum in place");
      }
    });
  }
}

TEST_CASE("any number of all-reduces without a tensor may be under way, and may be waited for in any order") {
  constexpr int kRanks = 4;
  constexpr std::size_t kCalls = 200;  // more than a tag has call numbers
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kInproc);
    std::vector<std::vector<float>> data;
    std::vector<goss_request*> requests(kCalls);
    for (std::size_t call = 0; call < kCalls; ++call) data.push_back(input_of(rank, call, 10 + call % 3));
    for (std::size_t call = 0; call < kCalls; ++call) {
      std::vector<float>& mine = data[call];
      ok(goss_comm_iallreduce(comm.get(), mine.data(), mine.data(), mine.size(), GOSS_FLOAT32, GOSS_SUM, nullptr,
                              &requests[call]),
         "posted");
    }
    for (std::size_t i = 0; i < kCalls; ++i) {
      const std::size_t call = i * (rank % 2 == 0 ? 1 : 7) % kCalls;  // each rank in an order of its own
      ok(goss_wait(&requests[call]), "waited for");
      expect(data[call] == sum_of(kRanks, call, data[call].size()), "call ", call, " has another sum");
    }
  });
}

TEST_CASE("each all-reduce without a tensor begins anew: the codecs keep nothing, and ranks agree") {
  for (const std::string& codec : every_codec()) {
    ThreadGroup group(3);
    std::vector<std::vector<float>> results(3);
    run_ranks(3, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, kInproc);
      std::vector<float>& result = results[static_cast<std::size_t>(rank)];
      for (std::size_t repeat = 0; repeat < 3; ++repeat) {
        result = input_of(rank, 0, 1500);
        ok(all_reduce(comm.get(), result, codec.c_str(), GOSS_MEAN), codec);
      }
    });
    CHECK_MESSAGE(results[0] == results[1], codec);
    CHECK_MESSAGE(results[0] == results[2], codec);
  }
}

TEST_CASE("several hosts compress the sums of their ranks, also without a tensor") {
  constexpr std::size_t kCount = 5003;
  for (const auto& [ranks, node] : {std::pair{4, 2}, {5, 3}, {5, 2}}) {
    for (const std::string& codec : every_codec()) {
      INFO(codec, ", ", ranks, " ranks, at most ", node, " on a host");
      ThreadGroup group(ranks);
      std::vector<std::vector<float>> results(static_cast<std::size_t>(ranks));
      run_ranks(ranks, [&, node = node](int rank) {
        const CommHandle comm = make_comm(group, rank, sentence(kInproc, "node=", node));
        std::vector<float>& result = results[static_cast<std::size_t>(rank)];
        std::vector<float> first;
        for (std::size_t repeat = 0; repeat < 3; ++repeat) {
          result = input_of(rank, 0, kCount);
          ok(all_reduce(comm.get(), result, codec.c_str()), codec);
          if (codec == "int8") expect(repeat == 0 || result == first, "a call remembers the one before");
          first = result;
        }
      });
      for (const std::vector<float>& result : results) CHECK(same_bits(result, results[0]));
      if (codec != "int8" && codec != "identity") continue;
      const std::vector<float> exact = sum_of(ranks, 0, kCount);
      const float step = codec == "int8" ? 30.0F * static_cast<float>(ranks) / 127 : 0.0F;  // of the largest sums
      float worst = 0;
      for (std::size_t i = 0; i < kCount; ++i) worst = std::max(worst, std::abs(results[0][i] - exact[i]));
      CHECK(worst <= 3 * step);  // hosts round up to three times
    }
  }
}

TEST_CASE("ranks that disagree about an all-reduce without a tensor hear of the difference") {
  struct Case {
    std::size_t count;
    goss_dtype dtype;
    goss_op op;
    const char* codec;
    std::vector<std::string> words;
  };
  const std::vector<Case> cases = {
      {999, GOSS_FLOAT32, GOSS_SUM, "int8", {"999 float32", "1000 float32"}},
      {1000, GOSS_FLOAT64, GOSS_SUM, "int8", {"1000 float64", "1000 float32"}},
      {1000, GOSS_FLOAT32, GOSS_MEAN, "int8", {"(mean)", "(sum)"}},
      {1000, GOSS_FLOAT32, GOSS_SUM, "topk:ratio=0.1", {"codec"}},
  };
  for (const Case& wrong : cases) {
    ThreadGroup group(3);
    run_ranks(3, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, kInproc);
      const Case mine = rank == 1 ? wrong : Case{1000, GOSS_FLOAT32, GOSS_SUM, "int8", {}};
      std::vector<double> data(1000, 0.0);
      fails(goss_comm_allreduce(comm.get(), data.data(), data.data(), mine.count, mine.dtype, mine.op, mine.codec),
            GOSS_ERR_MISMATCH, wrong.words, wrong.words.front());
    });
  }
}

TEST_CASE("data that one rank cannot pass are refused on all ranks, and the next call works") {
  ThreadGroup group(3);
  run_ranks(3, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kInproc);
    std::vector<float> out = input_of(rank, 0, 100);
    const float* in = rank == 2 ? nullptr : out.data();
    fails(goss_comm_allreduce(comm.get(), in, out.data(), 100, GOSS_FLOAT32, GOSS_SUM, nullptr), GOSS_ERR_ARGUMENT,
          {rank == 2 ? "in is NULL" : "rank 2"}, "NULL on one rank");
    expect(out == input_of(rank, 0, 100), "a refused call has changed the data");
    ok(all_reduce(comm.get(), out, nullptr), "the next call");
    expect(out == sum_of(3, 0, 100), "the next call gives another sum");
    fails(all_reduce(comm.get(), out, "int9"), GOSS_ERR_ARGUMENT, {"int9", "int8"}, "an unknown codec");
    fails(goss_comm_allreduce(nullptr, in, out.data(), 1, GOSS_FLOAT32, GOSS_SUM, nullptr), GOSS_ERR_ARGUMENT,
          {"comm is NULL"}, "no communicator");
  });
}

TEST_CASE("a call with wrong arguments on one rank can be made again") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kInproc);
    std::vector<float> data = input_of(rank, 0, 100);
    if (rank == 1) {
      fails(all_reduce(comm.get(), data, "zip"), GOSS_ERR_ARGUMENT, {"zip"}, "wrong codec");
      for (const float* in : {static_cast<const float*>(data.data()), static_cast<const float*>(nullptr)}) {
        fails(goss_comm_allreduce(comm.get(), in, nullptr, 100, GOSS_FLOAT32, GOSS_SUM, nullptr), GOSS_ERR_ARGUMENT,
              {"out is NULL"}, "no result");
      }
    }
    ok(all_reduce(comm.get(), data, nullptr), "once more");
    expect(data == sum_of(2, 0, 100), "another sum");
  });
}

TEST_CASE("data that cannot be used are an error also where another rank has NaN, under nonfinite=spread") {
  for (const int absent : {0, 1}) {
    ThreadGroup group(2);
    run_ranks(2, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, kInproc + "nonfinite=spread");
      std::vector<float> data(100, std::nanf(""));
      const float* in = rank == absent ? nullptr : data.data();
      fails(goss_comm_allreduce(comm.get(), in, data.data(), 100, GOSS_FLOAT32, GOSS_SUM, "int8"), GOSS_ERR_ARGUMENT,
            {rank == absent ? "in is NULL" : "cannot be used"}, "NaN and NULL");
    });
  }
}

TEST_CASE("the memory of many calls at once is given back") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kInproc);
    std::vector<std::vector<float>> data(50, std::vector<float>(1000));
    std::vector<goss_request*> requests(data.size());
    for (std::size_t i = 0; i < data.size(); ++i) {
      ok(goss_comm_iallreduce(comm.get(), data[i].data(), data[i].data(), 1000, GOSS_FLOAT32, GOSS_SUM, nullptr,
                              &requests[i]),
         "posted");
    }
    ok(goss_wait_all(static_cast<int>(requests.size()), requests.data()), "all");
    ok(all_reduce(comm.get(), data[0], nullptr), "one more");
    std::vector<char> text(100000);
    ok(goss_comm_describe(comm.get(), text.data(), text.size()), "describe");
    std::size_t tensors = 0;
    const std::string words(text.data());
    for (std::size_t at = words.find("tensor '"); at != std::string::npos; at = words.find("tensor '", at + 1))
      ++tensors;
    expect(tensors >= 1 && tensors <= 9, tensors, " tensors are kept");
  });
}

/// Reads a value that the progress thread writes. A call of the library would end the request.
__attribute__((no_sanitize("thread"))) float peek_at(const volatile float& value) {
  return value;
}

TEST_CASE("goss_request_notify calls its function once, before goss_wait returns, whenever the call has ended") {
  struct Notes {
    std::atomic<int> calls{0};
    std::atomic<int> status{-1};
  };
  const auto note = [](void* context, goss_status status) {
    static_cast<Notes*>(context)->status = status;
    ++static_cast<Notes*>(context)->calls;
  };
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kInproc);
    const TensorHandle tensor = make_tensor(comm.get(), "w", {1000}, "int8");
    for (int call = 0; call < 200; ++call) {
      const bool nan = call == 150;
      std::vector<float> data(1000, nan && rank == 0 ? std::nanf("") : 1.0F);
      Notes notes;
      goss_request* request = nullptr;
      ok(goss_iallreduce(tensor.get(), data.data(), GOSS_SUM, &request), "posted");
      if (call % 3 == 1) {
        while (peek_at(data[0]) != 2.0F && !nan) std::this_thread::yield();
      }
      ok(goss_request_notify(request, note, &notes), "with a function");
      fails(goss_request_notify(request, note, &notes), GOSS_ERR_ARGUMENT, {"already"}, "a second function");
      const goss_status status = goss_wait(&request);
      expect(status == (nan ? GOSS_ERR_NUMERIC : GOSS_OK), goss_last_error());
      expect(notes.calls == 1 && notes.status == status, "call ", call, ": told ", notes.calls.load(),
             " times, status ", notes.status.load());
    }
    fails(goss_request_notify(nullptr, note, nullptr), GOSS_ERR_ARGUMENT, {"request is NULL"}, "no request");
  });
}

TEST_CASE("nonfinite=spread gives NaN everywhere on every rank, and drops the residual of the old loss scale") {
  for (const std::string codec : {"identity", "int8", "topk:ratio=0.1,ef=on", "dgc", "sgc"}) {
    for (const float bad : {std::nanf(""), std::numeric_limits<float>::infinity()}) {
      ThreadGroup group(3);
      run_ranks(3, [&](int rank) {
        const CommHandle comm = make_comm(group, rank, kInproc + "nonfinite=spread");
        const TensorHandle tensor = make_tensor(comm.get(), "w", {1000}, codec);
        std::vector<float> data = input_of(rank, 0, 1000);
        ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), "finite");
        expect(std::isfinite(data[0]), codec, ": a finite sum became ", data[0]);
        data = input_of(rank, 1, 1000);
        if (rank == 1) data[700] = bad;
        ok(goss_allreduce(tensor.get(), data.data(), GOSS_MEAN), codec);
        for (const float value : data) expect(std::isnan(value), codec, ": ", value, " is not NaN");
        data.assign(1000, 0);
        ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), "zeros");
        expect(data == std::vector<float>(1000), codec, ": earlier gradients are in a sum of zeros");
      });
    }
  }
}

TEST_CASE("NaN changes neither the data nor the residual of a tensor with a lossy codec, wherever the ranks are") {
  for (const char* node : {"off", "2", "on"}) {
    for (const std::size_t count : {300U, 100000U}) {
      INFO("node=", std::string(node), ", ", count, " values");
      ThreadGroup group(4);
      run_ranks(4, [&](int rank) {
        const CommHandle comm = make_comm(group, rank, sentence(kInproc, "node=", node));
        const TensorHandle tensor = make_tensor(comm.get(), "w", {count}, "int8");
        for (std::size_t call = 0; call < 40; ++call) {
          std::vector<float> data = input_of(rank, call, count);
          if (call % 19 != 1) {
            ok(goss_allreduce(tensor.get(), data.data(), GOSS_MEAN), "finite values");
            continue;
          }
          if (rank == 1) data[7] = std::nanf("");
          const std::vector<float> residual = residual_of(tensor.get(), count);
          fails(goss_allreduce(tensor.get(), data.data(), GOSS_MEAN), GOSS_ERR_NUMERIC, {"NaN"}, "NaN");
          if (rank == 1 && std::isnan(data[7])) data[7] = value_of(rank, call, 7);
          expect(data == input_of(rank, call, count), "the data have changed");
          expect(residual_of(tensor.get(), count) == residual, "the residual has changed");
        }
      });
    }
  }
}

TEST_CASE("refused calls block no later one, where hosts have different numbers of ranks") {
  constexpr std::size_t kCount = 20000;
  ThreadGroup group(3);
  run_ranks(3, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc node=2 min_compress=0 timeout=5");
    std::vector<float> data(kCount);
    const auto sum = [&] {
      return goss_comm_allreduce(comm.get(), data.data(), data.data(), kCount, GOSS_FLOAT32, GOSS_SUM, "int8");
    };
    for (int call = 0; call < 7; ++call) {
      std::ranges::fill(data, rank == 0 ? NAN : 1.0F);
      fails(sum(), GOSS_ERR_NUMERIC, {}, "NaN");
    }
    std::ranges::fill(data, 1.0F);
    ok(sum(), "a good call");
    expect(std::abs(data[0] - 3) < 0.1F, "the sum is ", data[0]);
  });
}

TEST_CASE("a call on a communicator that has failed leaves its output as it was") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kInproc + "node=off timeout=5");
    const float in = 1;
    float out = 0;
    const auto sum = [&] { return goss_comm_allreduce(comm.get(), &in, &out, 1, GOSS_FLOAT32, GOSS_SUM, nullptr); };
    ok(sum(), "with the other rank");
    if (rank == 1) return;
    expect(sum() != GOSS_OK, "a sum without the other rank has succeeded");
    out = 7;
    expect(sum() != GOSS_OK && out == 7, "the output is ", out);
  });
}

}  // namespace gossamer::test::unregistered_test
