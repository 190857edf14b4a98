#include "gpu/gpu_network.hpp"

#include <cublas_v2.h>
#include <cuda_runtime_api.h>

#include <array>
#include <stdexcept>
#include <string>
#include <utility>

#include "gpu/kernels.hpp"

namespace surrogate {
namespace {

void check(int error) {
  if (error == cudaSuccess) return;
  throw std::runtime_error(std::string("--device: ") + cudaGetErrorString(static_cast<cudaError_t>(error)));
}
void check_blas(cublasStatus_t status) {
  if (status != CUBLAS_STATUS_SUCCESS) {
    throw std::runtime_error("--device: cuBLAS returns " + std::to_string(static_cast<int>(status)));
  }
}

/// Floats in device memory.
class Floats {
 public:
  explicit Floats(std::size_t count) : count_(count) {
    check(cudaMalloc(reinterpret_cast<void**>(&data_), count * sizeof(float)));
  }
  ~Floats() { cudaFree(data_); }
  Floats(Floats&& other) noexcept : data_(std::exchange(other.data_, nullptr)), count_(other.count_) {}
  Floats& operator=(Floats&& other) noexcept {
    std::swap(data_, other.data_);
    std::swap(count_, other.count_);
    return *this;
  }

  [[nodiscard]] float* data() const { return data_; }
  [[nodiscard]] std::size_t size() const { return count_; }

 private:
  float* data_ = nullptr;
  std::size_t count_;
};

class GpuNetwork final : public Network {
 public:
  GpuNetwork(const std::vector<int>& widths, std::uint64_t seed, double momentum) : Network(widths, seed, momentum) {
    check(cudaStreamCreateWithFlags(&stream_, cudaStreamNonBlocking));
    check_blas(cublasCreate(&blas_));
    check_blas(cublasSetStream(blas_, stream_));
    for (const int width : widths) activations_.push_back({width, Floats(0)});
    for (const Layer& layer : model().layers()) {
      layers_.push_back(
          {Part(static_cast<std::size_t>(layer.weight.size())), Part(static_cast<std::size_t>(layer.bias.size()))});
    }
    store();
  }
  ~GpuNetwork() override {
    cudaStreamSynchronize(stream_);
    cublasDestroy(blas_);
    cudaStreamDestroy(stream_);
  }
  GpuNetwork(const GpuNetwork&) = delete;
  GpuNetwork& operator=(const GpuNetwork&) = delete;

  double backpropagate(const Samples& batch, const std::function<void(int)>& ready) override {
    const Eigen::RowVectorXf error = forward(batch.features) - batch.energy;
    const Eigen::RowVectorXf slope = 2 * error / static_cast<float>(batch.atoms());
    to_gpu(signal_, slope.data(), slope.size());
    for (int l = static_cast<int>(layers_.size()) - 1; l >= 0; --l) {
      const auto at = static_cast<std::size_t>(l);
      const Activations& input = activations_[at];
      const int outputs = activations_[at + 1].width;
      // cuBLAS has matrices by columns: to it, a weight is inputs × outputs.
      multiply({input.values.data(), input.width, false}, {signal_.data(), outputs, true}, layers_[at].weight.gradient,
               {input.width, outputs, atoms_});
      multiply({signal_.data(), outputs, false}, {ones_.data(), atoms_, false}, layers_[at].bias.gradient,
               {outputs, 1, atoms_});
      ready(l);
      if (l == 0) break;
      const std::size_t count = static_cast<std::size_t>(input.width) * static_cast<std::size_t>(atoms_);
      grow(below_, count);
      multiply({layers_[at].weight.parameters.data(), input.width, false}, {signal_.data(), outputs, false}, below_,
               {input.width, atoms_, outputs});
      check(gpu::unbend(stream_, below_.data(), input.values.data(), count));
      std::swap(signal_, below_);
    }
    return error.cast<double>().squaredNorm();
  }

  double squared_error(const Samples& samples) override {
    return (forward(samples.features) - samples.energy).cast<double>().squaredNorm();
  }

  void update(int layer) override {
    for (Part* part : parts_of(layer)) {
      check(gpu::update(stream_,
                        {part->parameters.data(), part->gradient.data(), part->first.data(), part->second.data(),
                         part->parameters.size()},
                        adam().step()));
    }
  }

  Arrays parameters(int layer) override {
    check(cudaStreamSynchronize(stream_));
    const auto [weight, bias] = parts_of(layer);
    return {weight->parameters.data(), bias->parameters.data()};
  }
  Arrays gradient(int layer) override {
    check(cudaStreamSynchronize(stream_));
    const auto [weight, bias] = parts_of(layer);
    return {weight->gradient.data(), bias->gradient.data()};
  }
  Arrays second_moments(int layer) override {
    check(cudaStreamSynchronize(stream_));
    const auto [weight, bias] = parts_of(layer);
    return {weight->second.data(), bias->second.data()};
  }

  void fetch() override { copy_all(false); }
  void store() override { copy_all(true); }

 private:
  /// A layer's weight or bias.
  struct Part {
    explicit Part(std::size_t count) : parameters(count), gradient(count), first(count), second(count) {}
    Floats parameters, gradient, first, second;
  };
  struct GpuLayer {
    Part weight, bias;
  };
  /// What enters a layer, or the output: `width` values for each atom.
  struct Activations {
    int width;
    Floats values;
  };
  /// A matrix by columns, which are `stride` floats apart.
  struct Operand {
    const float* data;
    int stride;
    bool transposed;
  };
  /// Of a product: rows × columns, each a sum of `terms`.
  struct Sizes {
    int rows, columns, terms;
  };

  std::array<Part*, 2> parts_of(int layer) {
    GpuLayer& found = layers_[static_cast<std::size_t>(layer)];
    return {&found.weight, &found.bias};
  }

  void multiply(const Operand& a, const Operand& b, const Floats& product, const Sizes& sizes) {
    const float one = 1;
    const float zero = 0;
    const auto form = [](const Operand& operand) { return operand.transposed ? CUBLAS_OP_T : CUBLAS_OP_N; };
    check_blas(cublasSgemm(blas_, form(a), form(b), sizes.rows, sizes.columns, sizes.terms, &one, a.data, a.stride,
                           b.data, b.stride, &zero, product.data(), sizes.rows));
  }

  /// Returns the model's outputs.
  Eigen::RowVectorXf forward(const Features& inputs) {
    atoms_ = static_cast<int>(inputs.cols());
    if (ones_.size() < static_cast<std::size_t>(atoms_)) {
      const Eigen::VectorXf ones = Eigen::VectorXf::Ones(atoms_);
      to_gpu(ones_, ones.data(), ones.size());
    }
    to_gpu(activations_[0].values, inputs.data(), inputs.size());
    for (std::size_t l = 0; l < layers_.size(); ++l) {
      const Activations& input = activations_[l];
      Activations& output = activations_[l + 1];
      const auto width = static_cast<std::size_t>(output.width);
      grow(output.values, width * static_cast<std::size_t>(atoms_));
      multiply({layers_[l].weight.parameters.data(), input.width, true}, {input.values.data(), input.width, false},
               output.values, {output.width, atoms_, input.width});
      check(gpu::add_bias(stream_, output.values.data(), layers_[l].bias.parameters.data(), width,
                          static_cast<std::size_t>(atoms_), l + 1 < layers_.size()));
    }
    Eigen::RowVectorXf outputs(atoms_);
    copy(outputs.data(), activations_.back().values.data(), outputs.size());
    return outputs;
  }

  /// Makes room for `count` floats. What an array has held is lost.
  void grow(Floats& array, std::size_t count) {
    if (array.size() >= count) return;
    check(cudaStreamSynchronize(stream_));
    array = Floats(count);
  }
  void to_gpu(Floats& array, const float* values, Eigen::Index count) {
    grow(array, static_cast<std::size_t>(count));
    copy(array.data(), values, count);
  }
  /// Between host and device memory, in either direction.
  void copy(float* to, const float* from, Eigen::Index count) {
    check(cudaMemcpyAsync(to, from, static_cast<std::size_t>(count) * sizeof(float), cudaMemcpyDefault, stream_));
    check(cudaStreamSynchronize(stream_));
  }

  void copy_all(bool to_device) {
    const auto copy_part = [&](const Floats& there, auto& here) {
      if (to_device) {
        copy(there.data(), here.data(), here.size());
      } else {
        copy(here.data(), there.data(), here.size());
      }
    };
    Adam::State& moments = adam().state();
    for (std::size_t l = 0; l < layers_.size(); ++l) {
      const auto copy_layer = [&](auto part, Layer& layer) {
        copy_part(layers_[l].weight.*part, layer.weight);
        copy_part(layers_[l].bias.*part, layer.bias);
      };
      copy_layer(&Part::parameters, model().layers()[l]);
      copy_layer(&Part::first, moments.first[l]);
      copy_layer(&Part::second, moments.second[l]);
    }
  }

  cudaStream_t stream_ = nullptr;
  cublasHandle_t blas_ = nullptr;
  std::vector<GpuLayer> layers_;
  std::vector<Activations> activations_;
  int atoms_ = 0;  ///< of the last forward()
  Floats ones_{0}, signal_{0}, below_{0};
};

}  // namespace

void choose_gpu(MPI_Comm comm) {
  MPI_Comm host = MPI_COMM_NULL;
  int place = 0;
  int devices = 0;
  MPI_Comm_split_type(comm, MPI_COMM_TYPE_SHARED, 0, MPI_INFO_NULL, &host);
  MPI_Comm_rank(host, &place);
  MPI_Comm_free(&host);
  const cudaError_t error = cudaGetDeviceCount(&devices);
  if (error != cudaSuccess) throw UsageError(std::string("--device: ") + cudaGetErrorString(error));
  check(cudaSetDevice(place % devices));
}

std::unique_ptr<Network> make_gpu_network(const std::vector<int>& widths, std::uint64_t seed, double momentum) {
  return std::make_unique<GpuNetwork>(widths, seed, momentum);
}

}  // namespace surrogate
