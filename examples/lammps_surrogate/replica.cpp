#include "replica.hpp"

#include <chrono>
#include <cmath>
#include <numbers>

#ifdef SURROGATE_GPU
#include "gpu/gpu_network.hpp"
#endif

namespace surrogate {
namespace {

/// How many atoms of a batch this rank chooses: in proportion to the atoms that it owns.
Eigen::Index share_of_batch(Ranks& ranks, Eigen::Index pool_atoms, int batch_atoms) {
  auto everyone = static_cast<double>(pool_atoms);
  ranks.sum({&everyone, 1});
  return std::lround(static_cast<double>(pool_atoms) * batch_atoms / everyone);
}

// The random numbers that choose a rank's batches in one epoch, the same for every codec. They start anew in every
// epoch, so that checkpoints need not hold their state.
std::mt19937_64 batch_stream(std::uint64_t seed, int epoch, int rank) {
  std::seed_seq words{static_cast<std::uint32_t>(seed), static_cast<std::uint32_t>(seed >> 32),
                      static_cast<std::uint32_t>(epoch), static_cast<std::uint32_t>(rank)};
  return std::mt19937_64(words);
}

std::unique_ptr<Network> make_network(const TrainingSettings& settings, std::uint64_t seed, double momentum) {
#ifdef SURROGATE_GPU
  if (settings.on_gpu) return make_gpu_network(settings.widths, seed, momentum);
#endif
  return std::make_unique<Network>(settings.widths, seed, momentum);
}

}  // namespace

Replica::Replica(Ranks& ranks, const TrainingSettings& settings, const std::string& codec)
    : ranks_(ranks),
      settings_(settings),
      codec_(codec),
      method_(MethodAndCodec(codec).method),
      network_(make_network(settings, settings.seed + static_cast<std::uint64_t>(ranks.rank()),
                            settings.momentum_under(codec))),
      outer_ranks_(method_ == Method::outer ? std::make_unique<Ranks>(MPI_COMM_WORLD, settings.outer) : nullptr),
      exchange_(outer_ranks_ ? *outer_ranks_ : ranks, codec, MethodAndCodec(codec).codec, network_->model()) {
  for (int layer = 0; layer < layers(); ++layer) exchange_.broadcast(layer, network_->parameters(layer));
  if (method_ != Method::outer) return;
  flush();
  earlier_.wait_seconds = -exchange_.traffic().wait_seconds;  // like the broadcast, no part of the training
}

void Replica::flush() {
  exchange_.flush_next_mix();
  for (int layer = 0; layer < layers(); ++layer) exchange_.mix(layer, network_->parameters(layer));
  for (int layer = 0; layer < layers(); ++layer) exchange_.finish(layer);
}

void Replica::record(const std::string& path) {
  recorder_ = std::make_unique<GradientRecorder>(path, total_steps());
}

double Replica::train(int epoch, const Samples& pool) {
  const Eigen::Index atoms = share_of_batch(ranks_, pool.atoms(), settings_.batch_atoms);
  std::mt19937_64 random = batch_stream(settings_.seed, epoch, ranks_.rank());
  ranks_.barrier();  // no rank's clock starts while another rank is still busy with something else
  const auto begin = std::chrono::steady_clock::now();
  double squares = 0;
  for (int i = 0; i < settings_.steps_per_epoch; ++i) squares += step(random_batch(pool, atoms, random));
  train_seconds_ += std::chrono::duration<double>(std::chrono::steady_clock::now() - begin).count();
  std::vector<double> sums = {squares, static_cast<double>(settings_.steps_per_epoch * atoms)};
  ranks_.sum(sums);
  return std::sqrt(sums[0] / sums[1]);
}

double Replica::step(const Samples& batch) {
  const std::int64_t number = network_->adam().state().steps;
  const double progress = static_cast<double>(number) / static_cast<double>(total_steps());
  network_->begin_step(settings_.learning_rate * 0.5 * (1 + std::cos(std::numbers::pi * progress)));

  // Each layer's gradient starts to travel while the gradients of the layers before it are still being computed.
  const bool is_dense_outer = settings_.dense_outer && codec_ == "outer+identity";
  const double squares = network_->backpropagate(batch, [&](int layer) {
    if (recorder_) recorder_->layer(number, layer, network_->gradient_layer(layer));
    if (method_ == Method::all_reduce || is_dense_outer)
      exchange_.start(layer, network_->gradient(layer), batch.atoms());
  });
  if (method_ != Method::all_reduce) {
    for (int layer = 0; is_dense_outer && layer < layers(); ++layer) exchange_.finish(layer);
    if (method_ == Method::outer && number + 1 == total_steps()) exchange_.flush_next_mix();
    step_and_gossip();
    return squares;
  }
  // Each layer is updated while the gradients of the layers before it are still travelling.
  for (int layer = layers() - 1; layer >= 0; --layer) {
    exchange_.finish(layer);
    network_->update(layer);
  }
  return squares;
}

void Replica::step_and_gossip() {
  for (int layer = 0; layer < layers(); ++layer) {
    network_->update(layer);
    if (method_ == Method::push) {
      exchange_.push_and_pull(layer, network_->parameters(layer));
    } else {
      exchange_.mix(layer, network_->parameters(layer));
    }
  }
  if (method_ == Method::push) return;
  for (int layer = 0; layer < layers(); ++layer) exchange_.finish(layer);
  for (int layer = 0; layer < layers(); ++layer) exchange_.mix_moments(layer, network_->second_moments(layer));
}

double Replica::test(const Samples& samples) {
  std::vector<double> sums = {0, static_cast<double>(samples.atoms())};
  if (samples.atoms() > 0) sums[0] = network_->squared_error(samples);
  ranks_.sum(sums);
  return std::sqrt(sums[0] / sums[1]);
}

Traffic Replica::traffic() const {
  const Traffic now = exchange_.traffic();
  return {earlier_.bytes_sent + now.bytes_sent, earlier_.codec_seconds + now.codec_seconds,
          earlier_.wait_seconds + now.wait_seconds};
}

std::uint64_t Replica::weights_hash() {
  network_->fetch();
  std::uint64_t hash = fnv1a_start;
  for (const Layer& layer : network_->model().layers()) {
    hash = fnv1a(layer.weight.data(), sizeof(float) * static_cast<std::size_t>(layer.weight.size()), hash);
    hash = fnv1a(layer.bias.data(), sizeof(float) * static_cast<std::size_t>(layer.bias.size()), hash);
  }
  return hash;
}

void Replica::archive(Archive& archive) {
  if (archive.writing()) network_->fetch();
  Adam::State& moments = network_->adam().state();
  for (Mlp::Layers* layers : {&network_->model().layers(), &moments.first, &moments.second}) {
    for (Layer& layer : *layers) {
      archive.matrix(layer.weight);
      archive.matrix(layer.bias);
    }
  }
  archive.value(moments.steps);

  std::vector<std::vector<char>> codec_states = archive.writing() ? exchange_.save() : decltype(exchange_.save()){};
  archive.list(codec_states, [&archive](std::vector<char>& state) { archive.bytes(state); });
  Traffic total = traffic();
  archive.value(total);
  archive.value(train_seconds_);
  if (archive.writing()) return;
  network_->store();
  exchange_.load(codec_states);
  earlier_ = total;
}

}  // namespace surrogate
