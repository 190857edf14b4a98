// All-reduces on the streams of a simulated device. Its streams do nothing until somebody asks how far they are.
#include <atomic>
#include <cmath>
#include <limits>
#include <thread>

#include "tests/support/device_cases.hpp"
#include "tests/support/members.hpp"
#include "tests/support/warnings.hpp"

namespace gossamer::test::device_streams_test {
namespace {

constexpr int kRanks = 3;
constexpr int kCalls = 5;
constexpr unsigned kNonBlocking = 1;
const Dims kDims = {48, 50};
const std::size_t kCount = count_of(kDims);
const std::string kConfig = "transport=inproc min_compress=0 ";

/// A stream of the program's.
class Stream {
 public:
  /// `flags` 0: one that the default stream waits for.
  explicit Stream(unsigned flags = kNonBlocking) {
    ok_driver(cuda().set_context(nullptr));
    ok_driver(cuda().create_stream(&handle_, flags));
  }
  ~Stream() { cuda().destroy_stream(handle_); }
  Stream(const Stream&) = delete;
  Stream& operator=(const Stream&) = delete;
  [[nodiscard]] void* handle() const { return handle_; }
  /// Copies an array when the stream has come to it, as a kernel would write it.
  void copy(float* to, const float* from) {
    struct Copy {
      float* to;
      const float* from;
      std::size_t bytes;
    };
    const Copy work = {to, from, kCount * sizeof(float)};
    const auto run = [](void* arguments) {
      const Copy& its = *static_cast<const Copy*>(arguments);
      std::memcpy(its.to, its.from, its.bytes);
    };
    ok_driver(cuda().enqueue(handle_, run, &work, sizeof work));
  }
  /// What follows waits until `number` is 1.
  void await(std::uint32_t& number) {
    ok_driver(cuda().await_value(handle_, reinterpret_cast<std::uintptr_t>(&number), 1, 0));
  }
  void synchronise() { ok_driver(cuda().synchronise(handle_)); }

 private:
  static void ok_driver(int result) { expect(result == 0, "the simulated driver returns ", result); }
  void* handle_ = nullptr;
};

/// The gradient of call `i`. That of rank 1 has a NaN in call `bad`.
std::vector<float> gradient(int rank, int i, int bad) {
  std::vector<float> values = normal_values(7, rank, i, kCount);
  if (rank == 1 && i == bad) values[17] = std::numeric_limits<float>::quiet_NaN();
  return values;
}

struct Results {
  std::vector<std::vector<float>> sums;  ///< one for each call; empty if it failed
  std::vector<float> residual;
  bool operator==(const Results&) const = default;
};

/// What every rank has after kCalls all-reduces by the host.
std::vector<Results> by_host(const std::string& codec, int bad = kCalls) {
  std::vector<Results> all(kRanks);
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig);
    const TensorHandle tensor = make_tensor(comm.get(), "w", kDims, codec);
    Results& mine = all[static_cast<std::size_t>(rank)];
    for (int i = 0; i < kCalls; ++i) {
      std::vector<float> data = gradient(rank, i, bad);
      const goss_status status = goss_allreduce(tensor.get(), data.data(), GOSS_MEAN);
      expect(status == (i == bad ? GOSS_ERR_NUMERIC : GOSS_OK), "call ", i, ": ", goss_last_error());
      mine.sums.push_back(i == bad ? std::vector<float>() : data);
    }
    mine.residual = residual_of(tensor.get(), kCount);
  });
  return all;
}

bool all_nan(const std::vector<float>& values) {
  return std::ranges::all_of(values, [](float value) { return std::isnan(value); });
}

/// The same by streams: each rank gives its stream all gradients, all-reduces and copies of their results before the
/// stream begins. `on_stream(rank)`: the others call goss_allreduce.
std::vector<Results> by_stream(const std::string& codec, int bad = kCalls, bool mixed = false) {
  std::vector<Results> all(kRanks);
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig);
    const TensorHandle tensor = make_tensor(comm.get(), "w", kDims, codec);
    Results& mine = all[static_cast<std::size_t>(rank)];
    Array<float> data(std::vector<float>(kCount), true);
    std::vector<std::unique_ptr<Array<float>>> gradients;
    std::vector<std::unique_ptr<Array<float>>> sums;
    for (int i = 0; i < kCalls; ++i) {
      gradients.push_back(std::make_unique<Array<float>>(gradient(rank, i, bad), true));
      sums.push_back(std::make_unique<Array<float>>(std::vector<float>(kCount), true));
    }
    if (mixed && rank == 0) {
      for (int i = 0; i < kCalls; ++i) {
        ok(goss_allreduce(tensor.get(), gradients[static_cast<std::size_t>(i)]->data(), GOSS_MEAN), "by the host");
        mine.sums.push_back(gradients[static_cast<std::size_t>(i)]->values());
      }
    } else {
      Stream stream;
      std::uint32_t begin = 0;
      stream.await(begin);
      for (int i = 0; i < kCalls; ++i) {
        stream.copy(data.data(), gradients[static_cast<std::size_t>(i)]->data());
        ok(goss_allreduce_on(tensor.get(), data.data(), GOSS_MEAN, stream.handle()), "on a stream");
        stream.copy(sums[static_cast<std::size_t>(i)]->data(), data.data());
      }
      fails(goss_allreduce(tensor.get(), data.data(), GOSS_MEAN), GOSS_ERR_ARGUMENT, {"under way"}, "a busy tensor");
      std::atomic_ref(begin).store(1);
      stream.synchronise();
      const goss_status status = goss_tensor_wait(tensor.get());
      expect(status == (bad < kCalls ? GOSS_ERR_NUMERIC : GOSS_OK), "after the calls: ", goss_last_error());
      ok(goss_tensor_wait(tensor.get()), "a failure is returned once");
      for (int i = 0; i < kCalls; ++i) {
        const std::vector<float> sum = sums[static_cast<std::size_t>(i)]->values();
        expect(i != bad || all_nan(sum), "a failed call leaves data that are no NaN");
        mine.sums.push_back(i == bad ? std::vector<float>() : sum);
      }
    }
    mine.residual = residual_of(tensor.get(), kCount);
  });
  return all;
}

}  // namespace

TEST_CASE("five all-reduces in a row on a stream, before it begins, have the results and residuals of goss_allreduce") {
  load_gpu();
  for (const std::string codec : {"int8", "identity", "topk:ratio=0.1", "int8:dense_calls=2", "efsign"}) {
    INFO("codec ", codec, ", seed 7");
    const std::vector<Results> expected = by_host(codec);
    const bool all_ranks = by_stream(codec) == expected;
    CHECK(all_ranks);
    const bool some_ranks = by_stream(codec, kCalls, true) == expected;
    CHECK(some_ranks);
  }
}

TEST_CASE("NaN in a call on a stream: the result is NaN on all ranks, and the calls before and after are as ever") {
  load_gpu();
  for (const std::string codec : {"int8", "topk:ratio=0.1", "efsign"}) {
    INFO("codec ", codec, ", seed 7");
    const bool same = by_stream(codec, 2) == by_host(codec, 2);
    CHECK(same);
  }
}

TEST_CASE("the error of a call on a stream outlasts a change of members, and later calls work") {
  load_gpu();
  const std::string config = members::shrinking("min_compress=0 node=off");
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, config);
    const TensorHandle tensor = make_tensor(comm.get(), "w", kDims, "int8");
    Stream stream;
    const auto sum_of = [&](const std::vector<float>& values) {
      Array<float> data(values, true);
      ok(goss_allreduce_on(tensor.get(), data.data(), GOSS_SUM, stream.handle()), "goss_allreduce_on");
      stream.synchronise();
      return data.values();
    };
    expect(all_nan(sum_of(gradient(rank, 0, 0))), "a NaN is summed");
    while (goss_comm_size(comm.get()) == kRanks) {
      members::begin(comm.get());
      ok(goss_step_end(comm.get()), "goss_step_end");
      if (rank == 0) return;
    }
    fails(goss_tensor_wait(tensor.get()), GOSS_ERR_NUMERIC, {"rank 1"}, "the call before the change");
    expect(sum_of(std::vector<float>(kCount, 1)) == std::vector<float>(kCount, 2), "the sum afterwards is wrong");
    ok(goss_tensor_wait(tensor.get()), "the call after the change");
    members::begin(comm.get());  // No member may leave during another member's sum.
    ok(goss_step_end(comm.get()), "goss_step_end");
  });
}

TEST_CASE("goss_wait_on: what follows on the stream finds the result") {
  load_gpu();
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig);
    for (const std::string codec : {"int8", "efsign"}) {
      const TensorHandle tensor = make_tensor(comm.get(), codec, kDims, codec);
      const TensorHandle other = make_tensor(comm.get(), codec + " on the host", kDims, codec);
      Stream stream;
      Array<float> copy(std::vector<float>(kCount), true);
      for (int i = 0; i < 3; ++i) {
        Array<float> data(gradient(rank, i, kCalls), true);
        std::vector<float> expected = gradient(rank, i, kCalls);
        ok(goss_allreduce(other.get(), expected.data(), GOSS_SUM), codec);
        goss_request* request = nullptr;
        ok(goss_iallreduce(tensor.get(), data.data(), GOSS_SUM, &request), codec);
        cuda().set_stream(stream.handle(), 0, 1);
        fails(goss_wait_on(&request, stream.handle()), GOSS_ERR_UNSUPPORTED, {"graph"}, "a stream that is captured");
        cuda().set_stream(stream.handle(), 0, 0);
        ok(goss_wait_on(&request, stream.handle()), codec);
        expect(request == nullptr, "the request is still there");
        stream.copy(copy.data(), data.data());
        stream.synchronise();
        expect(copy.values() == expected, "the stream does not find the result of ", codec);
      }
    }
  });
}

TEST_CASE("a stream of another device, or one that is captured, fails the call on all ranks, and later calls work") {
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig);
    const TensorHandle tensor = make_tensor(comm.get(), "w", kDims, "int8");
    Stream stream;
    Array<float> data(std::vector<float>(kCount, 1.0F), true);
    const auto call = [&] { return goss_allreduce_on(tensor.get(), data.data(), GOSS_SUM, stream.handle()); };
    const auto check = [&](int device, int capturing, goss_status expected, const char* words) {
      if (rank == 1) {
        cuda().set_stream(stream.handle(), device, capturing);
        fails(call(), expected, {words}, "the rank itself");
        cuda().set_stream(stream.handle(), 0, 0);
        expect(data.values() == std::vector<float>(kCount, 1.0F), "the refused data have changed");
        ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), "the host instead of the stream");
      } else {
        const std::vector<float> ones(kCount, 1.0F);
        ok(call(), "another rank");
        fails(goss_tensor_wait(tensor.get()), expected, {"rank 1"}, "another rank");
        expect(all_nan(data.values()), "the other ranks would go on with their own gradients");
        cuda().copy(data.data(), ones.data(), kCount * sizeof(float));
        ok(call(), "afterwards");
      }
      ok(goss_tensor_wait(tensor.get()), "afterwards");
      expect(data.values() == std::vector<float>(kCount, 3.0F), "the sum afterwards is wrong");
      const std::vector<float> ones(kCount, 1.0F);
      cuda().copy(data.data(), ones.data(), kCount * sizeof(float));
    };
    check(1, 0, GOSS_ERR_ARGUMENT, "of device 1");
    check(0, 1, GOSS_ERR_UNSUPPORTED, "graph");
  });
}

TEST_CASE("calls on the default stream, and on one that it waits for, do not wait for themselves") {
  load_gpu();
  ThreadGroup group(1);
  const CommHandle comm = make_comm(group, 0, kConfig);
  Stream blocking(0);
  for (const std::string codec : {"int8", "efsign"}) {
    for (void* const stream : {static_cast<void*>(nullptr), blocking.handle()}) {
      const TensorHandle tensor = make_tensor(comm.get(), "w", kDims, codec);
      Array<float> data(std::vector<float>(kCount, 1.0F), true);
      ok(goss_allreduce_on(tensor.get(), data.data(), GOSS_SUM, stream), codec);
      CHECK(cuda().synchronise(nullptr) == 0);
      ok(goss_tensor_wait(tensor.get()), codec);
    }
  }
}

TEST_CASE("a call of the host does not wait for an all-reduce on a blocking stream, which other ranks make later") {
  load_gpu();
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig + "timeout=20");
    Stream blocking(0);
    const std::vector<float> ones(kCount, 1.0F);
    for (const std::string codec : {"int8", "efsign"}) {
      const TensorHandle first = make_tensor(comm.get(), "on a stream", kDims, codec);
      const TensorHandle second = make_tensor(comm.get(), "by the host", kDims, codec);
      Array<float> on_stream(ones, true);
      Array<float> by_host(std::vector<float>(kCount), true);
      const auto put = [&] {
        ok(goss_allreduce_on(first.get(), on_stream.data(), GOSS_MEAN, blocking.handle()), codec);
      };
      put();  // allocates, and therefore comes in the same order on all ranks
      ok(goss_tensor_wait(first.get()), codec);
      cuda().copy_late(by_host.data(), ones.data(), kCount * sizeof(float));
      if (rank == 0) put();
      ok(goss_allreduce(second.get(), by_host.data(), GOSS_MEAN), codec);
      if (rank == 1) put();
      ok(goss_tensor_wait(first.get()), codec);
      expect(by_host.values() == ones, "the host's call has not found what was copied before it");
      expect(on_stream.values() == ones, "the mean on the stream is wrong");
    }
  });
}

TEST_CASE("if a rank never calls, the streams of the others go on after the timeout, and later calls say so") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig + "timeout=1");
    const TensorHandle tensor = make_tensor(comm.get(), "w", kDims, "int8");
    if (rank == 0) {
      Stream stream;
      Array<float> data(std::vector<float>(kCount, 1.0F), true);
      ok(goss_allreduce_on(tensor.get(), data.data(), GOSS_SUM, stream.handle()), "before the timeout");
      stream.synchronise();
      expect(all_nan(data.values()), "the stream goes on with this rank's gradient");
      fails(goss_tensor_wait(tensor.get()), GOSS_ERR_TIMEOUT, {"rank 1"}, "the call");
      fails(goss_allreduce_on(tensor.get(), data.data(), GOSS_SUM, stream.handle()), GOSS_ERR_TIMEOUT, {"rank 1"},
            "a later call");
    }
    group.barrier();
  });
}

TEST_CASE("more tensors than the device has hardware queues may be under way on a stream") {
  load_gpu();
  constexpr int kTensors = 12;
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig);
    Stream stream;
    std::vector<TensorHandle> tensors;
    std::vector<std::unique_ptr<Array<float>>> data;
    for (int i = 0; i < kTensors; ++i) {
      const std::string codec = i % 3 == 0 ? "identity" : i % 3 == 1 ? "int8" : "topk:ratio=0.1";
      tensors.push_back(make_tensor(comm.get(), "w" + std::to_string(i), kDims, codec));
      data.push_back(std::make_unique<Array<float>>(std::vector<float>(kCount, 1.0F), true));
    }
    const auto sum_all = [&] {
      for (std::size_t i = 0; i < tensors.size(); ++i) {
        ok(goss_allreduce_on(tensors[i].get(), data[i]->data(), GOSS_MEAN, stream.handle()), "on a stream");
      }
    };
    sum_all();  // the first calls allocate, and therefore wait for each other
    std::uint32_t begin = 0;
    stream.await(begin);
    sum_all();
    std::atomic_ref(begin).store(1);
    stream.synchronise();
    for (const TensorHandle& tensor : tensors) ok(goss_tensor_wait(tensor.get()), "all calls");
    expect(data.front()->values() == std::vector<float>(kCount, 1.0F), "the mean is wrong");
  });
}

TEST_CASE("streams go on though CUDA waits for them whenever memory is allocated or freed") {
  load_gpu();
  cuda().set_allocations_wait(1);
  ThreadGroup group(1);
  run_ranks(1, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig);
    for (const std::string codec : {"int8", "efsign", "topk:ratio=0.1", "int8:dense_calls=2"}) {
      Stream stream;
      Array<float> data(std::vector<float>(kCount, 1.0F), true);
      Array<float> others(std::vector<float>(kCount, 1.0F), true);
      const TensorHandle tensor = make_tensor(comm.get(), "w", kDims, codec);
      TensorHandle other = make_tensor(comm.get(), "other", kDims, codec);
      const auto sum = [&](const TensorHandle& its, Array<float>& values) {
        return goss_allreduce_on(its.get(), values.data(), GOSS_SUM, stream.handle());
      };
      ok(sum(tensor, data), codec);
      ok(sum(other, others), codec);
      for (int i = 0; i < 3; ++i) ok(sum(tensor, data), codec);
      other.reset();
      ok(sum(tensor, data), codec);
      const TensorHandle refused = make_tensor(comm.get(), "refused", kDims, codec);
      cuda().set_stream(stream.handle(), 0, 1);
      fails(sum(refused, others), GOSS_ERR_UNSUPPORTED, {"graph"}, "a stream that is captured");
      cuda().set_stream(stream.handle(), 0, 0);
      ok(goss_tensor_wait(tensor.get()), codec);
    }
  });
  cuda().set_allocations_wait(0);
}

TEST_CASE("under lazy loading a kernel may have its first launch behind an all-reduce, and one line names the cure") {
  load_gpu();
  cuda().set_lazy_loading(1);
  const CapturedStderr log;
  ThreadGroup group(1);
  run_ranks(1, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig);
    const TensorHandle tensor = make_tensor(comm.get(), "w", kDims, "int8");
    Stream stream;
    Array<float> bad(gradient(1, 0, 0), true);
    Array<float> data(std::vector<float>(kCount, 1.0F), true);
    ok(goss_allreduce_on(tensor.get(), data.data(), GOSS_SUM, stream.handle()), "the first step");
    const int unused = 0;
    const auto new_kernel = [](void* /*arguments*/) {};
    expect(cuda().enqueue(stream.handle(), new_kernel, &unused, sizeof unused) == 0, "the launch fails");
    ok(goss_allreduce_on(tensor.get(), bad.data(), GOSS_SUM, stream.handle()), "a call that fails later");
    fails(goss_tensor_wait(tensor.get()), GOSS_ERR_NUMERIC, {"rank 0"}, "the second step");
    expect(data.values() == std::vector<float>(kCount, 1.0F) && all_nan(bad.values()), "the results are wrong");
  });
  cuda().set_lazy_loading(0);
  const std::string text = log.text();
  CHECK(text.find("CUDA_MODULE_LOADING=EAGER") != std::string::npos);
  CHECK(text.find("CUDA_MODULE_LOADING") == text.rfind("CUDA_MODULE_LOADING"));
}

TEST_CASE("a communicator neither allocates nor frees while a stream waits for another communicator") {
  load_gpu();
  cuda().set_allocations_wait(1);
  ThreadGroup group(1);
  run_ranks(1, [&](int rank) {
    const CommHandle first = make_comm(group, rank, kConfig);
    const TensorHandle busy = make_tensor(first.get(), "w", kDims, "int8");
    CommHandle second = make_comm(group, rank, kConfig);
    TensorHandle destroyed = make_tensor(second.get(), "destroyed", kDims, "int8");
    goss_tensor* const left = make_tensor(second.get(), "left to the communicator", kDims, "int8").release();
    Stream stream;
    Array<float> data(std::vector<float>(kCount, 1.0F), true);
    const auto sum = [&](goss_tensor* tensor) {
      ok(goss_allreduce_on(tensor, data.data(), GOSS_SUM, stream.handle()), "goss_allreduce_on");
    };
    const auto while_stream_waits = [&](const std::function<void()>& work) {
      std::uint32_t begin = 0;
      stream.await(begin);
      sum(busy.get());
      const std::jthread later([&begin] {
        std::this_thread::sleep_for(std::chrono::milliseconds(50));
        std::atomic_ref(begin).store(1);
      });
      work();
      stream.synchronise();
    };
    sum(busy.get());
    sum(left);
    while_stream_waits([&] { sum(destroyed.get()); });
    while_stream_waits([&] { destroyed.reset(); });
    while_stream_waits([&] { second.reset(); });
    ok(goss_tensor_wait(busy.get()), "all calls");
  });
  cuda().set_allocations_wait(0);
}

TEST_CASE("granularity=model: a stream cannot run the calls of a model, which end together, one after the other") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig + "granularity=model");
    const TensorHandle a = make_tensor(comm.get(), "a", kDims, "int8");
    const TensorHandle b = make_tensor(comm.get(), "b", kDims, "int8");
    Stream stream;
    Array<float> first(std::vector<float>(kCount, 1.0F), true);
    Array<float> second(std::vector<float>(kCount, 1.0F), true);
    fails(goss_allreduce_on(a.get(), first.data(), GOSS_SUM, stream.handle()), GOSS_ERR_UNSUPPORTED,
          {"granularity=model", "goss_iallreduce"}, "part of a model");
    std::vector<goss_request*> requests(2);
    ok(goss_iallreduce(a.get(), first.data(), GOSS_SUM, &requests[0]), "the host instead");
    ok(goss_iallreduce(b.get(), second.data(), GOSS_SUM, &requests[1]), "the host instead");
    ok(goss_wait_all(2, requests.data()), "the host instead");
    expect(first.values() == std::vector<float>(kCount, 2.0F), "the sum is wrong");
  });
}

TEST_CASE("reduce-scatters and all-gathers on a stream give the host's bits, and leave gaps alone") {
  constexpr std::size_t kRows = 16;
  const std::size_t own = kRows * kDims[1];
  const std::size_t stride = own + 7;
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    Stream stream;
    const CommHandle comm = make_comm(group, rank, kConfig);
    std::vector<std::vector<float>> results;
    for (const bool on_stream : {false, true}) {
      const TensorHandle gradients = make_sharded(comm.get(), "g", {kDims, kRows}, "int8");
      const TensorHandle weights = make_sharded(comm.get(), "w", {kDims, kRows}, "int8");
      Array<float> shard(std::vector<float>(own), on_stream);
      Array<float> all(std::vector<float>(kRanks * stride, -1), on_stream);
      for (int i = 0; i < 3; ++i) {
        Array<float> data(gradient(rank, i, on_stream ? 2 : kCalls), on_stream);
        if (on_stream) {
          ok(goss_reduce_scatter_on(gradients.get(), data.data(), 0, shard.data(), GOSS_MEAN, stream.handle()),
             "scatter");
          ok(goss_allgather_on(weights.get(), shard.data(), all.data(), stride, stream.handle()), "gather");
          stream.synchronise();
        } else {
          ok(goss_reduce_scatter(gradients.get(), data.data(), 0, shard.data(), GOSS_MEAN), "scatter");
          ok(goss_allgather(weights.get(), shard.data(), all.data(), stride), "gather");
        }
        results.push_back(all.values());
      }
      expect(goss_tensor_wait(gradients.get()) == (on_stream ? GOSS_ERR_NUMERIC : GOSS_OK), goss_last_error());
    }
    expect(same_bits(results[0], results[3]) && same_bits(results[1], results[4]), "the stream gives other bits");
    for (std::size_t i = 0; i < results.back().size(); ++i) {
      expect(i % stride < own ? std::isnan(results.back()[i]) : results.back()[i] == -1, "element ", i,
             " after a failure");
    }
  });
}

}  // namespace gossamer::test::device_streams_test
