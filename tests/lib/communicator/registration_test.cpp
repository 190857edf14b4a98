// Several tensors that are registered in one agreement: goss_tensor_create_all().
#include <doctest/doctest.h>

#include <atomic>

#include "tests/support/library_cases.hpp"

namespace gossamer::test::registration_test {
namespace {

struct Wanted {
  std::string name;
  std::vector<std::size_t> dims;
  std::string codec = "identity";
  goss_dtype dtype = GOSS_FLOAT32;
};

/// Leaves `tensors` empty if the call fails.
goss_status try_all(goss_comm* comm, const std::vector<Wanted>& wanted, std::vector<TensorHandle>& tensors) {
  std::vector<goss_tensor_descriptor> descriptors;
  for (const Wanted& each : wanted) {
    descriptors.push_back({sizeof(goss_tensor_descriptor), each.name.c_str(), each.dtype,
                           static_cast<int>(each.dims.size()), each.dims.data(), each.codec.c_str()});
  }
  std::vector<goss_tensor*> made(wanted.size(), nullptr);
  const goss_status status =
      goss_tensor_create_all(comm, static_cast<int>(wanted.size()), descriptors.data(), made.data());
  for (goss_tensor* const tensor : made) {
    expect((tensor != nullptr) == (status == GOSS_OK), "an output was set on failure");
    if (tensor != nullptr) tensors.emplace_back(tensor);
  }
  return status;
}

std::vector<TensorHandle> make_all(goss_comm* comm, const std::vector<Wanted>& wanted) {
  std::vector<TensorHandle> tensors;
  ok(try_all(comm, wanted, tensors), "goss_tensor_create_all");
  return tensors;
}

/// The tensor sums over all ranks.
void expect_working(goss_tensor* tensor, int ranks, int rank) {
  std::vector<float> data(goss_tensor_count(tensor), static_cast<float>(rank + 1));
  ok(goss_allreduce(tensor, data.data(), GOSS_SUM), "all-reduce");
  const auto sum = static_cast<float>(ranks * (ranks + 1)) / 2;
  for (const float value : data) expect(value == sum, "the sum is ", value, " instead of ", sum);
}

const std::vector<Wanted> kThree = {{"a", {10}}, {"b", {4, 5}, "int8"}, {"c", {7}}};

}  // namespace

TEST_CASE("tensors registered together give the same bits, residuals and states as those registered one by one") {
  for (const int ranks : {1, 2, 3, 4, 8}) {
    for (const std::string config : {"", "granularity=model", "granularity=bundle", "node=on"}) {
      CAPTURE(ranks);
      CAPTURE(config);
      const std::vector<Wanted> wanted = {
          {"a", {300}}, {"b", {40, 50}, "int8"}, {"c", {2000}, "topk:ratio=0.1"}, {"d", {40, 50}, "powersgd:rank=2"}};
      ThreadGroup group(ranks);
      run_ranks(ranks, [&](int rank) {
        const CommHandle one = make_comm(group, rank, "transport=inproc min_compress=0 " + config);
        const CommHandle other = make_comm(group, rank, "transport=inproc min_compress=0 " + config);
        std::vector<TensorHandle> together = make_all(one.get(), wanted);
        std::vector<TensorHandle> alone;
        for (const Wanted& each : wanted) alone.push_back(make_tensor(other.get(), each.name, each.dims, each.codec));
        for (int call = 0; call < 3; ++call) {
          std::vector<std::vector<float>> results;
          for (std::vector<TensorHandle>* const tensors : {&together, &alone}) {
            std::vector<std::vector<float>> data;
            std::vector<goss_request*> requests(wanted.size());
            for (std::size_t i = 0; i < wanted.size(); ++i) {
              data.push_back(normal_values(7, rank, call, count_of(wanted[i].dims)));
            }
            for (std::size_t i = 0; i < wanted.size(); ++i) {
              ok(goss_iallreduce((*tensors)[i].get(), data[i].data(), GOSS_MEAN, &requests[i]), "all-reduce");
            }
            ok(goss_wait_all(static_cast<int>(requests.size()), requests.data()), "goss_wait_all");
            results.insert(results.end(), data.begin(), data.end());
          }
          for (std::size_t i = 0; i < wanted.size(); ++i) {
            expect(same_bits(results[i], results[i + wanted.size()]), "other results of ", wanted[i].name);
          }
        }
        for (std::size_t i = 0; i < wanted.size(); ++i) {
          expect(save(together[i].get()) == save(alone[i].get()), "another state of ", wanted[i].name);
          load(together[i].get(), save(alone[i].get()));
        }
      });
    }
  }
}

TEST_CASE(
    "ranks that register other tensors are told the rank, the tensor and the difference, and none is registered") {
  struct Case {
    std::vector<Wanted> theirs;
    std::vector<std::string> says;
  };
  const std::vector<Case> cases = {
      {{{"a", {10}}, {"b", {4, 6}, "int8"}, {"c", {7}}}, {"'b'", "24"}},
      {{{"a", {10}}, {"b", {5, 4}, "int8"}, {"c", {7}}}, {"'b'", "dims"}},
      {{{"a", {10}}, {"b", {4, 5}, "bf16"}, {"c", {7}}}, {"'b'", "codec"}},
      {{{"a", {10}}, {"b", {4, 5}, "int8"}, {"c", {7}, "identity", GOSS_FLOAT64}}, {"'c'", "float64"}},
      {{{"a", {10}}, {"c", {7}}, {"b", {4, 5}, "int8"}}, {"'b'", "'c'"}},
      {{{"a", {10}}, {"b", {4, 5}, "int8"}}, {"'c'"}},
      {{{"a", {10}}, {"b", {4, 5}, "int8"}, {"c", {7}}, {"d", {1}}}, {"'d'"}},
      {{}, {"'a'"}},
  };
  for (const Case& each : cases) {
    for (int odd = 0; odd < 3; ++odd) {
      ThreadGroup group(3);
      run_ranks(3, [&](int rank) {
        const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0");
        std::vector<TensorHandle> tensors;
        const goss_status status = try_all(comm.get(), rank == odd ? each.theirs : kThree, tensors);
        std::vector<std::string> words = each.says;
        words.push_back(sentence("rank ", odd));
        fails(status, GOSS_ERR_MISMATCH, words, "registration");
        tensors = make_all(comm.get(), kThree);
        expect_working(tensors[0].get(), 3, rank);
      });
    }
  }
}

TEST_CASE("what one rank refuses, no rank registers, and all name that rank and the tensor") {
  for (const Wanted& bad : {Wanted{"b", {4, 5}, "zip"}, Wanted{"b", {4, 5}, "int8", static_cast<goss_dtype>(7)},
                            Wanted{"a", {4, 5}, "int8"}, Wanted{"", {4, 5}, "int8"}, Wanted{"taken", {4, 5}, "int8"}}) {
    ThreadGroup group(3);
    run_ranks(3, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0");
      const TensorHandle taken = make_tensor(comm.get(), "taken", {3}, "identity");
      std::vector<Wanted> wanted = kThree;
      if (rank == 2) wanted[1] = bad;
      std::vector<TensorHandle> tensors;
      const goss_status status = try_all(comm.get(), wanted, tensors);
      fails(status, rank == 2 ? GOSS_ERR_ARGUMENT : GOSS_ERR_MISMATCH,
            {"'" + bad.name + "'", rank == 2 ? "" : "rank 2"}, "registration");
      tensors = make_all(comm.get(), kThree);
      expect_working(tensors[2].get(), 3, rank);
    });
  }
}

TEST_CASE("of two threads that register one name at once, exactly one gets the tensor") {
  for (const int ranks : {1, 2}) {
    ThreadGroup group(ranks);
    run_ranks(ranks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc");
      for (int trial = 0; trial < 50; ++trial) {
        std::vector<TensorHandle> tensors(2);
        std::atomic<int> ready = 0;
        run_ranks(2, [&](int thread) {
          const std::size_t dims[] = {64, 4096};  // The codec takes some time to make, so the threads overlap.
          goss_tensor* made = nullptr;
          for (++ready; ready < 2;) std::this_thread::yield();
          const goss_status status = goss_tensor_create(comm.get(), "w", GOSS_FLOAT32, 2, dims, "dgc", &made);
          if (status != GOSS_OK) fails(status, GOSS_ERR_ARGUMENT, {"exists already"}, "the later thread");
          tensors[static_cast<std::size_t>(thread)].reset(made);
        });
        expect(!tensors[0] != !tensors[1], "both threads or neither have the tensor in trial ", trial);
      }
    });
  }
}

TEST_CASE("descriptors of a later version may be longer") {
  struct Later {
    goss_tensor_descriptor known;
    void* more;
  };
  ThreadGroup group(1);
  const CommHandle comm = make_comm(group, 0, "transport=inproc");
  const std::size_t dims[] = {6};
  std::vector<Later> descriptors;
  for (const char* const name : {"a", "b"}) {
    descriptors.push_back({{sizeof(Later), name, GOSS_FLOAT32, 1, dims, nullptr}, nullptr});
  }
  goss_tensor* tensors[2] = {};
  REQUIRE(goss_tensor_create_all(comm.get(), 2, &descriptors[0].known, tensors) == GOSS_OK);
  CHECK(goss_tensor_count(tensors[1]) == 6);
  for (goss_tensor* const tensor : tensors) goss_tensor_destroy(tensor);

  CHECK(goss_tensor_create_all(comm.get(), 0, nullptr, nullptr) == GOSS_OK);
  CHECK(goss_tensor_create_all(comm.get(), -1, &descriptors[0].known, tensors) == GOSS_ERR_ARGUMENT);
  CHECK(goss_tensor_create_all(comm.get(), 2, nullptr, tensors) == GOSS_ERR_ARGUMENT);
  CHECK(goss_tensor_create_all(comm.get(), 2, &descriptors[0].known, nullptr) == GOSS_ERR_ARGUMENT);
  CHECK(goss_tensor_create_all(nullptr, 2, &descriptors[0].known, tensors) == GOSS_ERR_ARGUMENT);
  descriptors[0].known.struct_size = 0;
  CHECK(goss_tensor_create_all(comm.get(), 2, &descriptors[0].known, tensors) == GOSS_ERR_ARGUMENT);
}

}  // namespace gossamer::test::registration_test
