// Data-parallel training with LibTorch (docs/cpp.md). The program compiles this header with its own LibTorch.
#ifndef GOSSAMER_LIBTORCH_HPP
#define GOSSAMER_LIBTORCH_HPP

#include <gossamer/gossamer.hpp>
#include <gossamer/libtorch/drift.hpp>
#include <gossamer/libtorch/gradients.hpp>
#include <gossamer/libtorch/model.hpp>
#include <gossamer/libtorch/outer_steps.hpp>
#include <gossamer/libtorch/parameters.hpp>
#if __has_include(<mpi.h>)
#include <gossamer/gossamer_mpi.h>
#endif

#include <torch/serialize/archive.h>

#include <array>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace goss {

/// What a replica does with a module's buffers.
enum class Buffers {
  shared,  ///< The constructor, reset() and flush() give all ranks the buffers of one rank.
  local    ///< Each rank keeps its own buffers, which may have other shapes than those of other ranks.
};

/// This rank's copy of a model that all ranks train together, by averaging gradients, by outer steps or by gossip.
/// The model is a torch::nn::Module, a torch::jit::Module or a list of tensors, such as the list that the optimiser
/// gets.
///
/// All functions but comm() and save() are collective, and only one thread at a time may call them. A torch::nn::Module
/// must live during each call. The replica may outlive the module, and may be destroyed after MPI_Finalize.
///
/// Frozen parameters take no part in the training, and a parameter with several names counts once. Gradients on a GPU
/// of NVIDIA are compressed there. All else on an accelerator travels through pinned host memory.
class Replica {
 public:
  /// Gives all ranks the parameters and buffers of rank 0. Throws MISMATCH if the ranks' models differ.
  Replica(detail::Model model, Comm comm, Buffers buffers = Buffers::shared)
      : model_(std::move(model)),
        comm_(std::move(comm)),
        buffers_(buffers),
        allows_any_thread_(detail::allows_any_thread(comm_)) {
    reset();
  }

  template <typename MpiComm>
  Replica(const detail::Model& model, MpiComm mpi_comm, const std::string& config = "",
          Buffers buffers = Buffers::shared)
      : Replica(model, detail::comm_for(model, [&] { return Comm(mpi_comm, config); }), buffers) {}

  /// The communicator may carry the program's own calls, too.
  [[nodiscard]] const Comm& comm() const noexcept { return comm_; }

  /// Replaces each gradient by its weighted mean over all ranks, and returns the sum of the weights (goss_average). For
  /// a loss that is a mean over samples, `weight` is this rank's number of samples. With weight 0 this rank's gradients
  /// do not count, and may be missing or NaN.
  ///
  /// A missing gradient counts as zeros. A gradient that all ranks with a weight lack is missing on all ranks
  /// afterwards. The means are new, dense tensors. After an error the gradients are unchanged.
  ///
  /// In the steps 1, 2, 4, 8 and so on, all ranks throw MISMATCH if their parameters differ.
  double average_gradients(double weight = 1) {
    detail::Averaging step = averaging(weight);
    return finish(step);
  }

  /// Has the effect of loss.backward() and average_gradients(weight), but sends gradients while the backward pass
  /// computes the next ones. Other ranks may call average_gradients instead. With weight 0 there is no backward pass,
  /// and `loss` may be undefined.
  double backward(const torch::Tensor& loss, double weight = 1) {
    detail::Averaging step = averaging(weight);
    if (weight != 0) step.backward(loss, allows_any_thread_);
    return finish(step);
  }

  /// Returns the weighted mean of the ranks' losses, uncompressed, as a double in host memory. All ranks get the same
  /// bits, so an optimiser that decides by the loss, such as L-BFGS, decides alike on all ranks. With weight 0 `loss`
  /// may be undefined or NaN. If all weights are 0, the mean is +Inf, or 0 under empty_loss=zero.
  [[nodiscard]] torch::Tensor average_loss(const torch::Tensor& loss, double weight = 1) {
    const bool is_valid = weight == 0 || (weight > 0 && std::isfinite(weight) && loss.defined() && loss.numel() == 1);
    const bool counts = is_valid && weight > 0;
    std::array<double, 3> sums = {counts ? weight * loss.item<double>() : 0, counts ? weight : 0, is_valid ? 0.0 : 1.0};
    comm_.allreduce(sums, GOSS_SUM, "identity");
    const auto [weighted_loss, total_weight, invalid_ranks] = sums;
    if (invalid_ranks > 0) {
      const std::string who = is_valid ? "another rank" : "this rank, with the weight " + std::to_string(weight) + ",";
      throw Error(GOSS_ERR_ARGUMENT, who +
                                         " has no valid loss and weight: pass average_loss a loss of one element, "
                                         "and a finite weight from 0");
    }
    averages_loss_ = true;
    if (total_weight > 0) return torch::scalar_tensor(weighted_loss / total_weight, torch::kDouble);
    return torch::scalar_tensor(has_setting("empty_loss", "zero") ? 0 : HUGE_VAL, torch::kDouble);
  }

  /// Counts a step of the optimiser, and exchanges the parameters if that is due (goss_mix, docs/outer_steps.md). The
  /// first call begins with a flush. Under a mixing= between neighbours the exchange is a round of gossip
  /// (docs/gossip.md), and under push-sum the step is divided by this rank's weight. gossip_config() has the defaults
  /// for gossip.
  void outer_step() {
    detail::expect_unchanged(model_, trained_);
    if (vectors_.empty()) {
      register_vectors();
      for (detail::Packed& vector : vectors_) vector.start();
    }
    for (detail::Packed& vector : vectors_) vector.step();
    drift_->end_step();
  }

  /// Gives all ranks the mean of their parameters (goss_mix_mean), and the buffers of rank 0, unless the buffers are
  /// local. Once a rank has failed under on_failure=continue, the mean is that of the other ranks, which keep their
  /// buffers.
  void flush() {
    detail::expect_unchanged(model_, trained_);
    register_vectors();
    for (detail::Packed& vector : vectors_) vector.flush();
    unless_a_rank_has_failed([&] {
      if (buffers_ == Buffers::shared) broadcast_buffers();
      drift_->compare(comm_, false);
    });
  }

  /// Returns how far the ranks' trained parameters are from their mean: the root of the mean squared distance. The
  /// training stays as it is. The call follows the first outer_step() or flush().
  [[nodiscard]] double consensus_distance() {
    expect_vectors();
    std::array<double, 1> squares = {0};
    for (detail::Packed& vector : vectors_) {
      const torch::Tensor own = vector.present_values();
      squares[0] += (own - vector.mean_of(own)).to(torch::kDouble).square().sum().item<double>();
    }
    if (squares_) {
      squares_->mix_mean(squares);
    } else {
      comm_.allreduce(squares, GOSS_MEAN, "identity");
    }
    return std::sqrt(squares[0]);
  }

  /// Calls `use` while the model has the mean of the ranks' parameters and the shared buffers of rank 0, to evaluate or
  /// save that model. Afterwards the training goes on from this rank's own values. The call follows the first
  /// outer_step() or flush().
  template <typename Use>
  void with_mean_model(Use&& use) {
    expect_vectors();
    std::vector<torch::Tensor> own;
    std::vector<std::pair<torch::Tensor, torch::Tensor>> own_buffers;
    for (const detail::Named& each : detail::distinct(model_.buffers())) {
      if (buffers_ == Buffers::shared) own_buffers.emplace_back(each.tensor.detach(), each.tensor.detach().clone());
    }
    const auto restore_own = [&] {
      for (const auto& [buffer, values] : own_buffers) buffer.copy_(values);
      for (std::size_t i = 0; i < own.size(); ++i) vectors_[i].write_from(own[i]);
    };
    try {
      for (detail::Packed& vector : vectors_)
        vector.write_from(vector.mean_of(own.emplace_back(vector.present_values())));
      if (buffers_ == Buffers::shared) unless_a_rank_has_failed([&] { broadcast_buffers(); });
      std::forward<Use>(use)();
    } catch (...) {
      restore_own();
      throw;
    }
    restore_own();
  }

  /// Gives all ranks the buffers of rank `root`, such as the statistics of batch normalisation. This call
  /// overwrites local buffers, too.
  void broadcast_buffers(int root = 0) {
    detail::broadcast(comm_, detail::distinct(model_.buffers()), root,
                      ", or make the replica with goss::Buffers::local, so that each rank keeps its own buffers");
  }

  /// Begins anew from the parameters and shared buffers of rank `root`, and drops residuals and outer momentum. Call
  /// this after you have frozen, unfrozen, replaced or cast parameters, or have loaded weights without the replica's
  /// state.
  void reset(int root = 0) {
    detail::broadcast(comm_, detail::distinct(model_.parameters()), root);
    if (buffers_ == Buffers::shared) broadcast_buffers(root);
    gradients_.clear();
    vectors_.clear();
    trained_ = detail::trained_parameters(model_);
    drift_.reset();  // Its hooks hold nodes of autograd, which remember the parameters' former shapes.
    drift_ = std::make_unique<detail::DriftWatch>(trained_);
    if (trained_.empty()) {
      throw Error(GOSS_ERR_ARGUMENT,
                  "the module has no parameter that requires a gradient: register its layers by register_module, or "
                  "call requires_grad_() on the tensors. A TorchScript module must not be frozen");
    }
  }

  /// Writes this rank's residuals and the state of its outer steps (goss_tensor_save), but not the module. Local.
  void save(torch::serialize::OutputArchive& archive) const {
    c10::List<torch::Tensor> of_gradients;
    c10::List<torch::Tensor> of_vectors;
    for (const Tensor& tensor : gradients_) of_gradients.push_back(state_of(tensor));
    for (const detail::Packed& vector : vectors_) of_vectors.push_back(state_of(vector.tensor()));
    archive.write(kGradientsKey, c10::IValue(of_gradients));
    archive.write(kVectorsKey, c10::IValue(of_vectors));
  }

  /// Restores what save() wrote for the same trained parameters and codec (goss_tensor_load). After an error, load
  /// another state or call reset(). If all ranks load the state of one rank, gossip begins anew.
  void load(torch::serialize::InputArchive& archive) {
    detail::expect_unchanged(model_, trained_);
    const std::vector<torch::Tensor> of_gradients = states_in(archive, kGradientsKey);
    const std::vector<torch::Tensor> of_vectors = states_in(archive, kVectorsKey);
    if (of_gradients.empty()) gradients_.clear();
    if (of_vectors.empty()) vectors_.clear();
    if (!of_gradients.empty()) register_gradients();
    if (!of_vectors.empty()) register_vectors();
    if (of_gradients.size() != gradients_.size() || of_vectors.size() != vectors_.size()) {
      throw Error(GOSS_ERR_MISMATCH, "the state was saved for other parameters than the " +
                                         std::to_string(trained_.size()) +
                                         " that the module trains: freeze and cast the same layers as when saving");
    }
    for (std::size_t i = 0; i < gradients_.size(); ++i) restore(gradients_[i], of_gradients[i]);
    for (std::size_t i = 0; i < vectors_.size(); ++i) restore_vector(vectors_[i], of_vectors[i]);
  }

  /// These operators serve torch::save(replica, path) and torch::load(replica, path).
  friend torch::serialize::OutputArchive& operator<<(torch::serialize::OutputArchive& archive, const Replica& replica) {
    replica.save(archive);
    return archive;
  }
  friend torch::serialize::InputArchive& operator>>(torch::serialize::InputArchive& archive, Replica& replica) {
    replica.load(archive);
    return archive;
  }

 private:
  static constexpr const char* kGradientsKey = "gossamer_gradients";
  static constexpr const char* kVectorsKey = "gossamer_outer_steps";

  // Tensors are registered at their first use, since most programs need only one of the two kinds.
  void register_gradients() {
    if (gradients_.empty()) gradients_ = detail::gradient_tensors(comm_, trained_);
  }
  void register_vectors() {
    if (vectors_.empty()) vectors_ = detail::packed_by_dtype(comm_, trained_);
    if (survives() && !squares_) squares_ = comm_.tensor("squared distance", GOSS_FLOAT64, {1}, "identity");
  }
  void expect_vectors() const {
    detail::expect_unchanged(model_, trained_);
    if (vectors_.empty()) throw Error(GOSS_ERR_ARGUMENT, "the ranks have one model so far: call outer_step() first");
  }

  [[nodiscard]] bool has_setting(const char* key, const std::string& value) const {
    std::array<char, 256> found{};
    return goss_comm_config_value(comm_.get(), key, found.data(), found.size()) == GOSS_OK && value == found.data();
  }
  [[nodiscard]] bool survives() const { return has_setting("on_failure", "continue"); }

  /// `calls` need all ranks, and gossip under on_failure=continue does not.
  template <typename Calls>
  void unless_a_rank_has_failed(const Calls& calls) {
    try {
      calls();
    } catch (const Error& error) {
      if (error.status() != GOSS_ERR_PEER || !survives()) throw;
    }
  }

  detail::Averaging averaging(double weight) {
    detail::expect_unchanged(model_, trained_);
    register_gradients();
    return {trained_, gradients_, weight};
  }

  double finish(detail::Averaging& step) {
    try {
      const double total_weight = step.finish();
      if (drift_->end_step()) drift_->compare(comm_, vectors_.empty());
      step.give_back();
      return total_weight;
    } catch (const Error& error) {
      if (error.status() != GOSS_ERR_TIMEOUT || averages_loss_) throw;
      throw Error(error.status(), std::string(error.what()) +
                                      ". Under L-BFGS the closure must return average_loss(loss, weight), or the ranks "
                                      "make different numbers of calls");
    }
  }

  static torch::Tensor state_of(const Tensor& tensor) {
    std::vector<std::byte> state = tensor.save();
    return torch::from_blob(state.data(), {static_cast<std::int64_t>(state.size())}, torch::kByte).clone();
  }

  static void restore(Tensor& tensor, const torch::Tensor& state) {
    const torch::Tensor bytes = state.cpu().contiguous();
    tensor.load(bytes.data_ptr(), bytes.nbytes());
  }

  /// A gossip method's memory is of use only to the rank that has saved it. If all ranks have the same state, and that
  /// state fits some of them only, all ranks begin anew.
  void restore_vector(detail::Packed& vector, const torch::Tensor& state) {
    std::exception_ptr failure;
    try {
      restore(vector.tensor(), state);
    } catch (const Error&) {
      failure = std::current_exception();
    }
    vector.resume();
    const torch::Tensor bytes = state.cpu().contiguous();
    const auto hash = static_cast<double>(
        std::hash<std::string_view>()({static_cast<const char*>(bytes.data_ptr()), bytes.nbytes()}) % (1U << 31U));
    const double fails = failure ? 1 : 0;
    std::array<double, 4> most = {hash, -hash, fails, -fails};
    if (!has_setting("mixing", "mean")) unless_a_rank_has_failed([&] { comm_.allreduce(most, GOSS_MAX, "identity"); });
    if (most[0] == -most[1] && most[2] != -most[3]) return vector.tensor().reset();
    if (failure) std::rethrow_exception(failure);
  }

  static std::vector<torch::Tensor> states_in(torch::serialize::InputArchive& archive, const std::string& key) {
    c10::IValue states;
    if (archive.try_read(key, states) && states.isTensorList()) return states.toTensorVector();
    throw Error(GOSS_ERR_CORRUPT, "the archive has no '" + key + "': load a file that a replica was saved to");
  }

  detail::Model model_;
  Comm comm_;
  Buffers buffers_;
  bool allows_any_thread_;
  bool averages_loss_ = false;
  std::vector<detail::Named> trained_;
  std::vector<Tensor> gradients_;
  std::vector<detail::Packed> vectors_;
  std::optional<Tensor> squares_;  // Under on_failure=continue only a tensor from before a death can carry a mean.
  std::unique_ptr<detail::DriftWatch> drift_;
};

}  // namespace goss

#endif
