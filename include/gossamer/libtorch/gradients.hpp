// A part of libtorch.hpp: the weighted mean of a module's gradients.
#ifndef GOSSAMER_LIBTORCH_GRADIENTS_HPP
#define GOSSAMER_LIBTORCH_GRADIENTS_HPP

#include <gossamer/gossamer.hpp>
#include <gossamer/libtorch/parameters.hpp>

#include <torch/csrc/autograd/function.h>
#include <torch/csrc/autograd/utils/lambda_post_hook.h>
#include <torch/csrc/autograd/variable.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace goss::detail {

/// Collective. Registers a tensor for each parameter's gradient, and a last tensor that tells which gradients exist.
inline std::vector<Tensor> gradient_tensors(const Comm& comm, const std::vector<Named>& parameters) {
  std::vector<TensorDescriptor> wanted;
  for (const Named& parameter : parameters) {
    const std::vector<std::int64_t> dims = as_real(parameter.tensor).sizes().vec();
    wanted.push_back({"gradient of " + parameter.name, real_dtype(parameter), {dims.begin(), dims.end()}});
  }
  wanted.push_back({"gradients that exist", GOSS_FLOAT64, {parameters.size()}, "identity"});
  return comm.tensors(wanted);
}

/// Whether threads that autograd has started may make calls. An MPI below MPI_THREAD_MULTIPLE may forbid that, and such
/// an MPI also takes the communicator's progress thread away (docs/networks.md#thread-levels).
inline bool allows_any_thread(const Comm& comm) {
  std::vector<char> text(std::size_t{1} << 16);
  check(goss_comm_describe(comm.get(), text.data(), text.size()));
  const std::string words = text.data();
  return words.find("\ntransport mpi") == std::string::npos || words.find("progress=polling") == std::string::npos;
}

/// Calls a function whenever a backward pass has added to a parameter's gradient, as long as this object lives.
class GradientHook {
 public:
  GradientHook(const torch::Tensor& parameter, std::function<void()> call)
      : accumulator_(torch::autograd::impl::grad_accumulator(parameter)),
        key_(accumulator_->add_post_hook(std::make_unique<torch::autograd::utils::LambdaPostHook>(
            [call = std::move(call)](const auto& outputs, const auto& /*inputs*/) {
              call();
              return outputs;
            }))) {}
  GradientHook(const GradientHook&) = delete;
  GradientHook& operator=(const GradientHook&) = delete;
  ~GradientHook() { accumulator_->del_post_hook(key_); }

 private:
  // The kind of pointer depends on the version of LibTorch.
  decltype(torch::autograd::impl::grad_accumulator(torch::Tensor())) accumulator_;
  std::uintptr_t key_;
};

/// The averaging of one step's gradients.
///
/// The parameters form groups, from the last parameter to the first, which is about the order of a backward pass. Each
/// group is one average. The groups depend on the shapes alone and start in their order, so all ranks make the same
/// calls, whichever gradients they compute and whenever. A small module is a single group.
///
/// The library works on copies. Autograd may let gradients share memory with each other, and with tensors that the
/// backward pass has yet to read.
class Averaging {
 public:
  /// `tensors` are those of gradient_tensors.
  Averaging(const std::vector<Named>& parameters, std::vector<Tensor>& tensors, double weight)
      : parameters_(parameters),
        tensors_(tensors),
        weight_(weight),
        copies_(parameters.size()),
        exists_(parameters.size()),
        unsent_(parameters.size()) {}

  /// Runs the backward pass, and starts each group as soon as its gradients and all earlier groups are complete.
  /// Without `on_any_thread` only the calling thread starts groups.
  void backward(const torch::Tensor& loss, bool on_any_thread) {
    const std::thread::id caller = std::this_thread::get_id();
    std::mutex mutex;  // Autograd has a thread for each device.
    std::deque<GradientHook> hooks;
    for (std::size_t i = 0; i < parameters_.size(); ++i) {
      hooks.emplace_back(parameters_[i].tensor, [this, i, &mutex, caller, on_any_thread] {
        const std::lock_guard<std::mutex> lock(mutex);
        take(i);
        if (on_any_thread || std::this_thread::get_id() == caller) start_complete_groups();
      });
    }
    loss.backward();
  }

  /// Averages what is left. Returns the sum of the ranks' weights.
  double finish() {
    for (std::size_t i = 0; i < unsent_; ++i) {
      if (!copies_[i].defined()) take(i);
    }
    start_complete_groups();
    std::vector<Item> last_group = items_from(0);
    last_group.emplace_back(tensors_.back(), exists_);
    const double total_weight = average(last_group, weight_);
    for (Request& request : requests_) request.wait();
    return total_weight;
  }

  /// Replaces the gradients by their means, after finish().
  void give_back() {
    for (std::size_t i = 0; i < parameters_.size(); ++i) give_back(i);
  }

 private:
  static constexpr std::size_t kGroupBytes = 1 << 20;  // A group ends with the parameter that reaches this size.

  void take(std::size_t i) {
    const Named& parameter = parameters_[i];
    if (i >= unsent_) {
      throw Error(GOSS_ERR_UNSUPPORTED, "a nested backward pass has added to the gradient of '" + parameter.name +
                                            "' after it was sent: call loss.backward() and then average_gradients()");
    }
    const torch::Tensor& gradient = parameter.tensor.grad();
    exists_[i] = gradient.defined() ? 1 : 0;
    const auto zeros = [&] { return parameter.tensor.new_zeros({}).expand(parameter.shape); };
    copies_[i] = dense_copy(gradient.defined() ? gradient : zeros(), parameter.type, true);
  }

  /// Leaves the group with the first parameter to finish(), since only then is it known which gradients exist.
  void start_complete_groups() {
    std::size_t bytes = 0;
    for (std::size_t i = unsent_ - 1; i > 0 && copies_[i].defined(); --i) {
      bytes += copies_[i].nbytes();
      if (bytes < kGroupBytes) continue;
      requests_.push_back(iaverage(items_from(i), weight_));
      unsent_ = i;
      bytes = 0;
    }
  }

  std::vector<Item> items_from(std::size_t first) {
    std::vector<Item> items;
    for (std::size_t i = first; i < unsent_; ++i) {
      items.emplace_back(tensors_[i], array_of(copies_[i], real_dtype(parameters_[i])));
    }
    return items;
  }

  /// Optimisers skip a parameter without a gradient, whereas zeros would let momentum and weight decay move it.
  void give_back(std::size_t i) {
    const torch::Tensor& parameter = parameters_[i].tensor;
    if (exists_[i] == 0) {
      parameter.mutable_grad().reset();
    } else if (parameter.device() == copies_[i].device() && parameter.strides() == copies_[i].strides()) {
      parameter.mutable_grad() = copies_[i];
    } else {
      parameter.mutable_grad() = torch::empty_like(parameter.detach()).copy_(copies_[i]);
    }
  }

  const std::vector<Named>& parameters_;
  std::vector<Tensor>& tensors_;
  double weight_;
  std::vector<torch::Tensor> copies_;  // A copy is undefined until its gradient is taken.
  std::vector<double> exists_;         // The mean of these flags is above 0 if a rank with a weight has the gradient.
  std::size_t unsent_;                 // The parameters from this index on are on their way.
  std::vector<Request> requests_;      // After an exception these end before the copies are freed.
};

}  // namespace goss::detail

#endif
