// A codec for all tensors of a communicator: those that it does not take, or would not shrink, go uncompressed.
#include <doctest/doctest.h>

#include <cmath>

#include "compress/common_codec.hpp"
#include "tests/compress/codec_cases.hpp"
#include "tests/support/library_cases.hpp"

namespace gossamer::test::common_codec_test {
namespace {

/// What ordinary networks have: heads for energies and forces, biases, norms, convolutions, position embeddings.
const std::vector<Dims>& ordinary_shapes() {
  static const std::vector<Dims> shapes = {{},        {1},           {1000},        {1, 4096}, {3, 4096},    {4096, 1},
                                           {4096, 3}, {1, 197, 192}, {64, 3, 7, 7}, {64, 64},  {1, 1, 1024}, {0, 7}};
  return shapes;
}

/// Every codec, and options whose size a small tensor does not have.
std::vector<std::string> common_codecs() {
  std::vector<std::string> specs = law_specs();
  specs.insert(specs.end(), {"powersgd:rank=100", "gradzip:rank=100", "lowrank:rank=100", "powersgd:rank=4,plus=3",
                             "powersgd:rank=4,half=on", "gradiveq:slice=4096,dims=4096", "sketch:k=100000,columns=5000",
                             "qsgd:bucket=1048576", "dgc:ratio=1", "atomo:basis=svd"});
  return specs;
}

TensorHandle make_common(goss_comm* comm, const std::string& name, const Dims& dims, goss_dtype dtype = GOSS_FLOAT32) {
  goss_tensor* tensor = nullptr;
  ok(goss_tensor_create(comm, name.c_str(), dtype, static_cast<int>(dims.size()), dims.data(), nullptr, &tensor), name);
  return TensorHandle(tensor);
}

}  // namespace

TEST_CASE("every codec can be a communicator's: tensors of any ordinary shape and type are summed") {
  for (const std::string& codec : common_codecs()) {
    for (const std::string more : {"", " granularity=model"}) {
      INFO(codec, more);
      ThreadGroup group(2);
      run_ranks(2, [&](int rank) {
        const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0 codec=" + codec + more);
        for (const Dims& dims : ordinary_shapes()) {
          for (const goss_dtype dtype : {GOSS_FLOAT32, GOSS_BFLOAT16}) {
            std::string name = sentence("w", static_cast<int>(dtype));
            for (const std::size_t dim : dims) name += sentence('x', dim);
            const TensorHandle tensor = make_common(comm.get(), name, dims, dtype);
            std::vector<float> zeros(count_of(dims));
            ok(goss_allreduce(tensor.get(), zeros.data(), GOSS_SUM), name);
          }
        }
      });
    }
  }
}

TEST_CASE("a communicator's codec leaves alone what it cannot shrink, and says so; named for one tensor it refuses") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc codec=powersgd:rank=4");
    const TensorHandle forces = make_common(comm.get(), "forces", {3, 4096});
    const TensorHandle embedding = make_common(comm.get(), "pos_embed", {1, 197, 192});
    const TensorHandle square = make_common(comm.get(), "square", {6, 200});
    const TensorHandle layer = make_common(comm.get(), "layer", {192, 192});
    std::vector<float> data(3 * 4096, 0.1F + static_cast<float>(rank));
    ok(goss_allreduce(forces.get(), data.data(), GOSS_SUM), "forces");
    expect(data[5] == 0.1F + 1.1F, "the sum is not exact: ", data[5]);
    const std::string text = describe(comm.get());
    for (const char* line :
         {"'forces': 12288 float32, codec identity (chosen: powersgd:rank=4 would not shrink it)",
          "'pos_embed': 37824 float32, codec identity (chosen:", "'square': 1200 float32, codec powersgd:rank=4,",
          "'layer': 36864 float32, codec powersgd:"}) {
      expect(text.find(line) != std::string::npos, "no ", line, " in ", text);
    }
    const std::size_t dims[] = {3, 4096};
    goss_tensor* tensor = nullptr;
    fails(goss_tensor_create(comm.get(), "named", GOSS_FLOAT32, 2, dims, "powersgd:rank=4", &tensor), GOSS_ERR_ARGUMENT,
          {"rank=4", "3 x 4096"}, "a rank above the smaller side");
  });
}

TEST_CASE("a tensor is left uncompressed for what its calls send: half=on sends one factor of two") {
  const Shape shape{DType::float32, {20, 60}};
  const auto spec_for = [&](const std::string& spec) { return make_common_codec(spec, shape, 0).spec; };
  CHECK(spec_for("powersgd:rank=15") == "powersgd:rank=15");  // 15 (20 + 60) = 20 · 60
  CHECK(spec_for("powersgd:rank=16") == "identity");
  CHECK(spec_for("powersgd:rank=20,half=on") == "powersgd:rank=20,half=on");
}

TEST_CASE("tensors that their communicator's codec would not shrink get the residuals that they had under that codec") {
  struct Case {
    std::string codec, config;
    Dims dims;
  };
  const std::string large = "powersgd:rank=16";  // 16 (20 + 60) > 20 · 60
  for (const Case& each :
       {Case{large, "", {20, 60}}, Case{large, "granularity=bundle", {20, 60}},
        Case{large, "granularity=model", {20, 60}}, Case{"int8:ef=on", "granularity=model min_compress=0", {1}}}) {
    INFO(each.codec, " ", each.config);
    const std::string config = "transport=inproc " + each.config;
    ThreadGroup group(2);
    run_ranks(2, [&](int rank) {
      const auto call = [&](goss_tensor* tensor, int number) {
        std::vector<float> data = normal_values(5, rank, number, count_of(each.dims));
        ok(goss_allreduce(tensor, data.data(), GOSS_MEAN), "allreduce");
        return data;
      };
      std::vector<std::byte> state;
      std::vector<float> residual;
      {
        const CommHandle comm = make_comm(group, rank, config);
        const TensorHandle tensor = make_tensor(comm.get(), "w", each.dims, each.codec);
        call(tensor.get(), 0);
        state = save(tensor.get());
        residual = residual_of(tensor.get(), count_of(each.dims));
      }
      const CommHandle comm = make_comm(group, rank, config + " codec=" + each.codec);
      const TensorHandle tensor = make_common(comm.get(), "w", each.dims);
      ok(goss_tensor_load(tensor.get(), state.data(), state.size()), "load");
      expect(residual_of(tensor.get(), count_of(each.dims)) == residual, "the residual has not arrived");
      call(tensor.get(), 1);
    });
  }
}

}  // namespace gossamer::test::common_codec_test
