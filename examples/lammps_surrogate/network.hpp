#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "adam.hpp"
#include "dataset.hpp"
#include "exchange.hpp"
#include "mlp.hpp"

namespace surrogate {

/// A model in training, with its gradients and its optimiser, in the memory of the processor. A subclass keeps them
/// elsewhere.
class Network {
 public:
  /// widths: inputs, hidden layers, outputs.
  Network(const std::vector<int>& widths, std::uint64_t seed, double momentum)
      : model_(widths, seed), adam_(model_, momentum), gradients_(model_.layers()) {}
  virtual ~Network() = default;

  /// Sets the gradients to those of the mean of (model − energy)², or to 0 for an empty batch. Returns the sum of these
  /// squares. Calls ready(l) as soon as the gradient of layer l is final: last layer first, while the layers before it
  /// are still to come.
  virtual double backpropagate(const Samples& batch, const std::function<void(int)>& ready);
  /// Σ (model − energy)²
  virtual double squared_error(const Samples& samples);
  /// Begins a step of the optimiser. Then update() is called once for every layer.
  void begin_step(double learning_rate) { adam_.begin_step(learning_rate); }
  virtual void update(int layer);

  /// Where a layer's parameters, their gradient and Adam's second moments are. Nothing works on them any more.
  virtual Arrays parameters(int layer) { return arrays_of(model_.layers()[static_cast<std::size_t>(layer)]); }
  virtual Arrays gradient(int layer) { return arrays_of(gradients_[static_cast<std::size_t>(layer)]); }
  virtual Arrays second_moments(int layer) { return arrays_of(adam_.state().second[static_cast<std::size_t>(layer)]); }

  /// For a network elsewhere: copies its parameters and the optimiser's moments to model() and adam(), or back.
  virtual void fetch() {}
  virtual void store() {}
  [[nodiscard]] Mlp& model() { return model_; }
  [[nodiscard]] Adam& adam() { return adam_; }
  /// The gradient of a layer of a network in the memory of the processor.
  [[nodiscard]] const Layer& gradient_layer(int layer) const { return gradients_[static_cast<std::size_t>(layer)]; }

 private:
  static Arrays arrays_of(Layer& layer) { return {layer.weight.data(), layer.bias.data()}; }

  Mlp model_;
  Adam adam_;
  Mlp::Layers gradients_;
};

}  // namespace surrogate
