// A replica on a GPU, for tests/gpu/test_libtorch.py. Each function takes a value for each weight, and replaces it.
#include <gossamer/libtorch.hpp>

#include <optional>

namespace {

std::vector<torch::Tensor> layers;
std::optional<goss::Replica> replica;

torch::Tensor in_place(float* values) {
  const auto count = static_cast<std::int64_t>(layers.size());
  return torch::from_blob(values, {count, layers[0].size(0), layers[0].size(1)});
}

}  // namespace

#pragma GCC visibility push(default)
extern "C" {

void make_replica(int gpu, int count, int side, const char* config) {
  const torch::Device device(torch::kCUDA, static_cast<torch::DeviceIndex>(gpu));
  for (int i = 0; i < count; ++i) layers.push_back(torch::zeros({side, side}, device).requires_grad_());
  replica.emplace(layers, goss::detail::comm_for(layers, [&] { return goss::Comm::from_env(config); }));
}

/// The values are the gradients.
void average(float* values) {
  const torch::Tensor gradients = in_place(values).to(layers[0].device());
  for (const torch::Tensor& layer : layers) layer.mutable_grad().reset();
  replica->backward((torch::stack(layers) * gradients).sum());
  for (std::size_t i = 0; i < layers.size(); ++i)
    in_place(values)[static_cast<std::int64_t>(i)].copy_(layers[i].grad());
}

/// The values are added to the weights, and stay.
void outer_step(float* values) {
  const torch::Tensor moves = in_place(values).to(layers[0].device());
  for (std::size_t i = 0; i < layers.size(); ++i) layers[i].detach().add_(moves[static_cast<std::int64_t>(i)]);
  replica->outer_step();
}

void flush(float* values) {
  replica->flush();
  in_place(values).copy_(torch::stack(layers).detach());
}
}
#pragma GCC visibility pop
