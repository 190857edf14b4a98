// What the library says of a tensor that is too large, has another's state, or waits for its bundle.
#include <doctest/doctest.h>

#include "lib/plan/tensor_memory.hpp"
#include "tests/support/library_cases.hpp"
#include "tests/support/skip.hpp"

namespace gossamer::test::refusals_test {

TEST_CASE("a tensor beyond the memory is refused at once with its name and size, and the other ranks hear of it") {
  if (!excess_of_memory("", {DType::float32, {std::size_t{1} << 50}}))
    return test::skip("an earlier test has loaded CUDA");
  for (const char* codec : {"identity", "topk"}) {
    ThreadGroup group(2);
    run_ranks(2, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc");
      const std::size_t count = rank == 0 ? 1'000'000'000'000'000 : 10;
      goss_tensor* tensor = nullptr;
      fails(goss_tensor_create(comm.get(), "w", GOSS_FLOAT32, 1, &count, codec, &tensor),
            rank == 0 ? GOSS_ERR_MEMORY : GOSS_ERR_MISMATCH, {"'w'", rank == 0 ? "4000000.0 GB" : "rank 0"}, codec);
      const TensorHandle smaller = make_tensor(comm.get(), "w", {10}, codec);
    });
  }
}

TEST_CASE("an allocation that fails names the tensor and its size") {
  CHECK_THROWS_WITH_AS(allocating_for("w", {DType::float64, {1000, 1000}}, [] { throw std::bad_alloc(); }),
                       doctest::Contains("'w' has 1000000 float64, which are 8.0 MB"), Error);
}

TEST_CASE("the state of another tensor is refused with both names and shapes") {
  struct Other {
    std::string name;
    Dims dims;
    std::string codec;
    goss_dtype dtype;
    std::string says;
  };
  ThreadGroup group(1);
  const CommHandle comm = make_comm(group, 0, "transport=inproc");
  for (const Other& other : std::vector<Other>{
           {"w", {32, 64}, "int8", GOSS_FLOAT32, "with 32 x 64 float32, and the tensor is 'w' with 64 x 32 float32"},
           {"w", {64, 32}, "int8", GOSS_FLOAT16, "saved by 'w' with 64 x 32 float16"},
           {"v", {64, 32}, "int8", GOSS_FLOAT32, "saved by 'v'"}}) {
    const std::vector<std::byte> state =
        save(make_tensor(comm.get(), other.name, other.dims, other.codec, other.dtype).get());
    const TensorHandle tensor = make_tensor(comm.get(), "w", {64, 32}, "int8");
    fails(goss_tensor_load(tensor.get(), state.data(), state.size()), GOSS_ERR_MISMATCH, {other.says}, other.says);
  }
}

TEST_CASE("a blocking call on a bundle times out with the key and the cure") {
  ThreadGroup group(1);
  const CommHandle comm = make_comm(group, 0, "transport=inproc granularity=bundle timeout=0.1");
  const TensorHandle first = make_tensor(comm.get(), "a", {1}, "");
  const TensorHandle second = make_tensor(comm.get(), "b", {1}, "");
  float value = 0;
  fails(goss_allreduce(first.get(), &value, GOSS_SUM), GOSS_ERR_TIMEOUT,
        {"rank 0 has waited", "granularity=bundle", "non-blocking"}, "a blocking call");
}

}  // namespace gossamer::test::refusals_test
