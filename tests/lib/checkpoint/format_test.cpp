// A saved state is a safetensors file that describes itself.
#include <doctest/doctest.h>

#include <functional>

#include "tests/support/library_cases.hpp"
#include "tests/support/saved_states.hpp"

namespace gossamer::test::format_test {
namespace {

const Dims kDims = {7, 11};
constexpr std::size_t kCount = 77;

void mix(goss_tensor* tensor, int rank, int calls) {
  for (int call = 0; call < calls; ++call) {
    std::vector<float> model = normal_values(3, rank, call, kCount);
    ok(goss_mix(tensor, model.data()), "goss_mix");
  }
}

void on_two_ranks(const std::string& config, const std::function<void(goss_comm*, int)>& body) {
  ThreadGroup group(2);
  run_ranks(2,
            [&](int rank) { body(make_comm(group, rank, "transport=inproc min_compress=0 " + config).get(), rank); });
}

}  // namespace

TEST_CASE("the header of a state names the tensor, its codec and outer step as parsed, its ranks and its counters") {
  CHECK_NOTHROW(on_two_ranks("mixing=mean every=2 outer=nesterov:momentum=0.50", [](goss_comm* comm, int rank) {
    const TensorHandle tensor = make_tensor(comm, "layer \"1\"\n", kDims, "topk:ratio=1e-1");
    mix(tensor.get(), rank, 5);
    const OpenedState state(save(tensor.get()));
    const std::map<std::string, std::string> expected = {
        {"format", "GOSSTSR5"},   {"name", "layer \"1\"\n"},
        {"dtype", "float32"},     {"shape", "[7,11]"},
        {"mixing", "mean"},       {"outer", "nesterov:momentum=0.5,rate=0.7"},
        {"rank", sentence(rank)}, {"ranks", "2"},
        {"mixes", "5"},           {"residual.elements", "[0,77]"}};
    for (const auto& [key, value] : expected) expect(state.metadata.at(key) == value, key, "=", state.metadata.at(key));
    const std::string& codec = state.metadata.at("codec");
    expect(codec.starts_with("topk:") && codec.find(",ratio=0.1,") != std::string::npos, codec);
    expect(state.floats("residual") == residual_of(tensor.get(), kCount), "the residual differs");
    expect(state.floats("model").size() == kCount && state.floats("momentum").size() == kCount, "no common model");
  }));
}

TEST_CASE("a buffer for one state has room for the later ones") {
  for (const std::string config : {"mixing=mean outer=adaptive every=2 fragments=2 late=1", "mixing=choco"}) {
    CHECK_NOTHROW(on_two_ranks(config, [](goss_comm* comm, int rank) {
      const TensorHandle tensor = make_tensor(comm, "w", kDims, "int8");
      mix(tensor.get(), rank, 1);
      const std::size_t bytes = save(tensor.get()).size();
      for (const int calls : {1, 1, 1, 111}) {
        mix(tensor.get(), rank, calls);
        expect(save(tensor.get()).size() == bytes, "the size has changed");
      }
    }));
  }
}

TEST_CASE("a name that is not UTF-8, a scalar and an empty tensor have states") {
  CHECK_NOTHROW(on_two_ranks("", [](goss_comm* comm, int) {
    for (const Dims& dims : {Dims{}, Dims{0, 3}}) {
      const TensorHandle tensor = make_tensor(comm, "caf\xe9", dims, "int8");
      const std::vector<std::byte> state = save(tensor.get());
      expect(OpenedState(state).metadata.at("shape") == (dims.empty() ? "[]" : "[0,3]"), "another shape");
      load(tensor.get(), state);
    }
  }));
}

TEST_CASE("an edited state loads under checksum=none, unless its header is nonsense") {
  CHECK_NOTHROW(on_two_ranks("mixing=mean outer=nesterov every=2 fragments=2 late=1", [](goss_comm* comm, int rank) {
    const TensorHandle tensor = make_tensor(comm, "w", kDims, "int4");
    mix(tensor.get(), rank, 7);
    const std::vector<std::byte> before = save(tensor.get());
    for (const auto& [key, value] :
         std::vector<std::pair<std::string, std::string>>{{"format", "GOSSTSR6"},
                                                          {"dtype", "int8"},
                                                          {"shape", "[7,"},
                                                          {"ranks", "0"},
                                                          {"rank", "-1"},
                                                          {"calls", "many"},
                                                          {"late.stage", "9"},
                                                          {"late.correction.elements", "[0,77]"},
                                                          {"fragment.0.residual.elements", "[0,5]"},
                                                          {"model.elements", "[1,77]"},
                                                          {"model.elements", "[18446744073709551615,77]"}}) {
      OpenedState state(before);
      state.metadata[key] = value;
      const std::vector<std::byte> edited = state.edited();
      fails(goss_tensor_load(tensor.get(), edited.data(), edited.size()), GOSS_ERR_CORRUPT, {}, key + "=" + value);
      expect(save(tensor.get()) == before, "a refused load has left a trace");
    }
    ok(goss_tensor_reset(tensor.get()), "goss_tensor_reset");
    load(tensor.get(), OpenedState(before).edited());
    expect(save(tensor.get()) == before, "the edited state has not arrived");
  }));
}

}  // namespace gossamer::test::format_test
