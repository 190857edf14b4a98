// A part of libtorch.hpp: the three forms in which a program has its model.
#ifndef GOSSAMER_LIBTORCH_MODEL_HPP
#define GOSSAMER_LIBTORCH_MODEL_HPP

#include <gossamer/gossamer.hpp>

#include <torch/csrc/jit/api/module.h>
#include <torch/nn/module.h>

#include <cstddef>
#include <functional>
#include <initializer_list>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace goss::detail {

/// Lists the parameters and buffers that a model has at present. The constructors are implicit, so that a program
/// passes any of the forms to a Replica.
class Model {
 public:
  using Tensors = torch::OrderedDict<std::string, torch::Tensor>;

  template <typename Module, typename = std::enable_if_t<std::is_convertible_v<Module, torch::nn::Module&>>>
  Model(Module&& module) {  // NOLINT(bugprone-forwarding-reference-overload): a Model is no module
    torch::nn::Module& base = std::forward<Module>(module);
    parameters = [&base] { return base.named_parameters(); };
    buffers = [&base] { return base.named_buffers(); };
  }

  /// A copy of a TorchScript module is a handle of the same module.
  Model(const torch::jit::Module& module)
      : parameters([module] { return by_name(module.named_parameters()); }),
        buffers([module] { return by_name(module.named_buffers()); }) {}

  Model(const std::vector<torch::Tensor>& list)
      : parameters([tensors = by_place(list)] { return tensors; }), buffers([] { return Tensors(); }) {}
  Model(std::initializer_list<torch::Tensor> list) : Model(std::vector<torch::Tensor>(list)) {}

  std::function<Tensors()> parameters;
  std::function<Tensors()> buffers;

 private:
  template <typename Slots>
  static Tensors by_name(const Slots& slots) {
    Tensors tensors;
    for (const auto& slot : slots) {
      if (slot.value.defined()) tensors.insert(slot.name, slot.value);
    }
    return tensors;
  }

  static Tensors by_place(const std::vector<torch::Tensor>& list) {
    Tensors tensors;
    for (std::size_t i = 0; i < list.size(); ++i) {
      if (!list[i].defined()) continue;  // A layer without a bias has such a member.
      const std::string name = "tensor " + std::to_string(i);
      if (!list[i].is_leaf()) {
        throw Error(GOSS_ERR_ARGUMENT, "'" + name +
                                           "' was computed from other tensors, and so gets no gradient: list the "
                                           "tensors that the optimiser has");
      }
      tensors.insert(name, list[i]);
    }
    return tensors;
  }
};

}  // namespace goss::detail

#endif
