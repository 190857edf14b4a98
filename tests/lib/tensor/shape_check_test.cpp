// goss_tensor_check_shape: what a binding hears of an array that differs from its tensor.
#include <doctest/doctest.h>

#include "tests/support/library_cases.hpp"
#include "tests/support/warnings.hpp"

namespace gossamer::test::shape_check_test {
namespace {

goss_status check_shape(const TensorHandle& tensor, const Dims& dims) {
  return goss_tensor_check_shape(tensor.get(), static_cast<int>(dims.size()), dims.data());
}

/// Returns the words of the refusal, or "" if the array fits.
std::string refusal_of(const Dims& of_tensor, const Dims& of_array) {
  ThreadGroup group(1);
  const CommHandle comm = make_comm(group, 0, "transport=inproc");
  const TensorHandle tensor = make_tensor(comm.get(), "w", of_tensor, "");
  const goss_status status = check_shape(tensor, of_array);
  CHECK((status == GOSS_OK || status == GOSS_ERR_ARGUMENT));
  return status == GOSS_OK ? "" : goss_last_error();
}

}  // namespace

TEST_CASE("arrays with the tensor's elements and rows fit") {
  const std::vector<std::pair<Dims, Dims>> fitting = {{{20, 30}, {20, 30}},
                                                      {{20, 30}, {600}},
                                                      {{600}, {20, 30}},
                                                      {{20, 30}, {1, 600}},
                                                      {{20, 30}, {600, 1}},
                                                      {{1, 20, 30}, {20, 30}},
                                                      {{20, 30}, {1, 20, 1, 30}},
                                                      {{8, 3, 3}, {8, 9}},
                                                      {{}, {1, 1}},
                                                      {{1}, {}},
                                                      {{0, 5}, {7, 0}}};
  for (const auto& [tensor, array] : fitting) CHECK(refusal_of(tensor, array) == "");
}

TEST_CASE("a longer or a transposed array is refused") {
  for (const Dims& array : {Dims{30, 20}, Dims{601}, Dims{21, 30}, Dims{SIZE_MAX, 2}}) {
    const std::string text = refusal_of({20, 30}, array);
    INFO(text);
    CHECK(text.find("'w' has 600 elements with the row-major dims (20, 30)") != std::string::npos);
    CHECK(text.find(sentence("with (", array.front())) != std::string::npos);
  }
}

TEST_CASE("a shorter array is refused each time, unless it is this rank's shard") {
  const CapturedStderr captured;
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc");
    const std::size_t rows = rank == 0 ? 1 : 4;
    const TensorHandle tensor = make_sharded(comm.get(), "w", {{5, 6, 7}, rows}, "");
    for (const Dims& dims : {Dims{5, 6, 7}, Dims{rows, 6, 7}, Dims{rows * 42}})
      ok(check_shape(tensor, dims), "a shard");
    for (const Dims& dims : {Dims{2, 6, 7}, Dims{0}, Dims{}}) {
      fails(check_shape(tensor, dims), GOSS_ERR_ARGUMENT, {"'w' has 210 elements"}, "a short array");
    }
    fails(goss_tensor_check_shape(tensor.get(), 1, nullptr), GOSS_ERR_ARGUMENT, {"dims is NULL"}, "no dims");
  });
  CHECK(captured.text().find("'w'") == std::string::npos);
}

}  // namespace gossamer::test::shape_check_test
