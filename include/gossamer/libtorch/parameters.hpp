// A part of libtorch.hpp: the tensors of a module, and how ranks make them alike.
#ifndef GOSSAMER_LIBTORCH_PARAMETERS_HPP
#define GOSSAMER_LIBTORCH_PARAMETERS_HPP

#include <gossamer/gossamer.hpp>
#include <gossamer/libtorch/devices.hpp>
#include <gossamer/libtorch/model.hpp>

#include <torch/types.h>
#include <torch/utils.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <sstream>
#include <string>
#include <unordered_set>
#include <vector>

namespace goss::detail {

/// A parameter or a buffer, with the type and the shape that it had when it was listed.
struct Named {
  std::string name;
  torch::Tensor tensor;
  torch::ScalarType type;
  std::vector<std::int64_t> shape;
};

/// Lists a tensor with several names once, and leaves out tensors without elements.
inline std::vector<Named> distinct(const Model::Tensors& tensors) {
  std::unordered_set<const void*> seen;
  std::vector<Named> list;
  for (const auto& item : tensors) {
    const torch::Tensor& tensor = item.value();
    if (tensor.numel() == 0 || !seen.insert(tensor.unsafeGetTensorImpl()).second) continue;
    list.push_back({item.key(), tensor, tensor.scalar_type(), tensor.sizes().vec()});
  }
  return list;
}

inline std::vector<Named> trained_parameters(const Model& model) {
  std::vector<Named> list = distinct(model.parameters());
  const auto is_frozen = [](const Named& parameter) { return !parameter.tensor.requires_grad(); };
  list.erase(std::remove_if(list.begin(), list.end(), is_frozen), list.end());
  return list;
}

/// Throws unless the model still trains exactly the `known` parameters.
inline void expect_unchanged(const Model& model, const std::vector<Named>& known) {
  const std::vector<Named> present = trained_parameters(model);
  const auto is_same = [](const Named& a, const Named& b) {
    return a.tensor.is_same(b.tensor) && a.type == b.type && a.shape == b.shape;
  };
  const auto [was, is] = std::mismatch(known.begin(), known.end(), present.begin(), present.end(), is_same);
  if (was == known.end() && is == present.end()) return;
  const std::string& name = present.size() > known.size() ? is->name : was->name;
  throw Error(GOSS_ERR_ARGUMENT, "the parameter '" + name +
                                     "' was frozen, unfrozen, added, removed, replaced, resized or cast: after such a "
                                     "change call reset() on all ranks");
}

/// Returns the dtype as which a parameter travels. A complex number travels as two real numbers.
inline goss_dtype real_dtype(const Named& parameter) {
  switch (parameter.type) {
    case torch::kFloat:
    case torch::kComplexFloat:
      return GOSS_FLOAT32;
    case torch::kDouble:
    case torch::kComplexDouble:
      return GOSS_FLOAT64;
    case torch::kHalf:
    case torch::kComplexHalf:
      return GOSS_FLOAT16;
    case torch::kBFloat16:
      return GOSS_BFLOAT16;
    default:
      throw Error(GOSS_ERR_UNSUPPORTED, "the parameter '" + parameter.name + "' has the type " +
                                            c10::toString(parameter.type) +
                                            ": train it with 16, 32 or 64 bits, or freeze it");
  }
}

/// Returns a view of the same memory outside autograd, with complex numbers as pairs.
inline torch::Tensor as_real(const torch::Tensor& tensor) {
  return tensor.is_complex() ? torch::view_as_real(tensor.detach()) : tensor.detach();
}

/// Views a contiguous tensor.
inline Array array_of(const torch::Tensor& tensor, goss_dtype dtype) {
  return {tensor.data_ptr(), static_cast<std::size_t>(tensor.numel()) * (tensor.is_complex() ? 2 : 1), dtype};
}

/// Returns make(), called with the device of the parameters as the current device. NCCL takes that device.
template <typename Make>
Comm comm_for(const Model& model, const Make& make) {
  c10::OptionalDeviceGuard guard;
  for (const auto& item : model.parameters()) {
    if (!item.value().is_cpu() && !guard.current_device()) guard.reset_device(item.value().device());
  }
  return make();
}

inline std::string text_of_rank(const Comm& comm, int root, std::string text) {
  std::uint64_t bytes = text.size();
  comm.broadcast(&bytes, sizeof bytes, root);
  text.resize(bytes);
  comm.broadcast(text.data(), text.size(), root);
  return text;
}

/// Returns a line for each tensor, and a last line that stands for the end of the list.
inline std::string layout_of(const std::vector<Named>& tensors) {
  std::string text;
  for (const Named& each : tensors) {
    text += "'" + each.name + "' (" + c10::toString(each.type);
    for (const std::int64_t side : each.shape) text += " " + std::to_string(side);
    if (each.tensor.layout() != torch::kStrided) text += ", sparse";
    text += each.tensor.requires_grad() ? ", trained)\n" : ")\n";
  }
  return text + "nothing more\n";
}

/// Collective. Throws MISMATCH on all ranks unless their tensors have the same names, types and shapes.
inline void expect_same_layout(const Comm& comm, const std::vector<Named>& tensors, const std::string& other_cure) {
  const std::string mine = layout_of(tensors);
  const std::string first = text_of_rank(comm, 0, mine);
  const int other = comm.allreduce(mine == first ? comm.size() : comm.rank(), GOSS_MIN);
  if (other == comm.size()) return;
  std::istringstream firsts(first);
  std::istringstream others(text_of_rank(comm, other, mine));
  std::string of_first;
  std::string of_other;
  while (std::getline(firsts, of_first) && std::getline(others, of_other) && of_first == of_other) continue;
  throw Error(GOSS_ERR_MISMATCH, "rank 0 has " + of_first + " where rank " + std::to_string(other) + " has " +
                                     of_other + ": build the same module on all ranks" + other_cure);
}

/// Collective. Gives all ranks the values of rank `root`, bit for bit. `other_cure` ends the message of MISMATCH.
inline void broadcast(const Comm& comm, const std::vector<Named>& tensors, int root,
                      const std::string& other_cure = "") {
  expect_same_layout(comm, tensors, other_cure);
  for (const Named& each : tensors) {
    if (each.tensor.layout() != torch::kStrided) {
      throw Error(GOSS_ERR_UNSUPPORTED,
                  "'" + each.name + "' is sparse: make it dense, or keep it in a member that is not registered");
    }
    const torch::Tensor copy = host_copy(each.tensor);
    comm.broadcast(copy.data_ptr(), copy.nbytes(), root);
    if (comm.rank() != root) each.tensor.detach().copy_(copy);
  }
}

}  // namespace goss::detail

#endif
