#pragma once

#include <gossamer/gossamer_mpi.h>

#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "errors.hpp"
#include "mlp.hpp"

namespace surrogate {

using TensorHandle = std::unique_ptr<goss_tensor, decltype(&goss_tensor_destroy)>;

/// A Gossamer communicator, with exact sums over its ranks. Calls are collective and blocking, and throw ExchangeError.
class Ranks {
 public:
  /// Throws UsageError if `config` is not valid.
  Ranks(MPI_Comm comm, const std::string& config);

  [[nodiscard]] goss_comm* get() const { return comm_.get(); }
  [[nodiscard]] int rank() const { return goss_comm_rank(comm_.get()); }
  [[nodiscard]] int size() const { return goss_comm_size(comm_.get()); }
  /// values <- their sums over ranks, uncompressed, in double precision.
  void sum(std::span<double> values);
  void barrier();

 private:
  std::unique_ptr<goss_comm, decltype(&goss_comm_destroy)> comm_;
  std::map<std::size_t, TensorHandle> sums_;  ///< one tensor per length
};

/// What this rank has sent and waited for to exchange one model's gradients.
struct Traffic {
  double bytes_sent = 0;
  double codec_seconds = 0;  ///< encoding, reducing and decoding
  double wait_seconds = 0;   ///< in goss_wait_all, or in goss_push and goss_pull
};

/// How the ranks train together.
enum class Method {
  all_reduce,  ///< gradients are averaged over all ranks
  mix,         ///< models are mixed with the neighbours', by the communicator's mixing=
  push,        ///< the same without waiting: a neighbour's model is added when it has arrived
  outer,       ///< local steps, and now and then the mean of all ranks' changes, by a communicator of its own
};

/// The two parts of a spec such as "mix+topk:ratio=0.01": method and codec. Without a prefix the method is all_reduce.
struct MethodAndCodec {
  explicit MethodAndCodec(const std::string& spec);
  Method method = Method::all_reduce;
  std::string codec;
};

/// A layer's parameters, gradient or moments, in the memory of the processor or of a GPU: Gossamer takes both.
struct Arrays {
  float* weight;
  float* bias;
};

/// Averages the gradients of one model over the ranks, or mixes the model with the neighbours', layer by layer, with
/// one codec.
class GradientExchange {
 public:
  /// Registers two tensors per layer. Models that train side by side need different names.
  GradientExchange(Ranks& ranks, const std::string& name, const std::string& codec, const Mlp& model);

  /// Copies rank 0's layer to all ranks.
  void broadcast(int layer, Arrays parameters);
  /// Starts replacing a layer's mean gradient over this rank's `atoms` by the mean over the atoms of all ranks. The
  /// caller must not touch `gradient` until finish(layer).
  void start(int layer, Arrays gradient, Eigen::Index atoms);
  /// Starts mixing a layer in place. The caller must not touch `parameters` until finish(layer).
  void mix(int layer, Arrays parameters);
  /// Lets the ranks share Adam's second moments of a layer, after its mix has finished.
  void mix_moments(int layer, Arrays moments);
  /// The next mix of all layers gives all ranks the same model.
  void flush_next_mix();
  void finish(int layer);
  /// Sends a layer to the neighbours, and mixes it with the layers that have arrived from them.
  void push_and_pull(int layer, Arrays parameters);

  [[nodiscard]] Traffic traffic() const;
  /// This rank's state of the codecs that outlives calls, such as residuals.
  [[nodiscard]] std::vector<std::vector<char>> save() const;
  void load(const std::vector<std::vector<char>>& states);

 private:
  struct LayerTensors {
    TensorHandle weight, bias;
    goss_request* pending[2] = {nullptr, nullptr};  ///< An average has one request, and a mix has two.
  };
  [[nodiscard]] std::vector<goss_tensor*> tensors() const;

  std::vector<LayerTensors> layers_;
  double wait_seconds_ = 0;
};

}  // namespace surrogate
