// lammps_members CONFIG STEPS: every process melts copper of its own, and all train one potential on their atoms.
// Processes may be killed and started at any time (docs/fault_tolerance.md); members.sh does so. After every tenth step
// a member prints the step, the number of members, the error on held-out atoms in meV, and a hash of the weights.
#include <gossamer/gossamer.h>
#include <mpi.h>

#include <cmath>
#include <cstdio>
#include <numbers>
#include <random>

#include "archive.hpp"
#include "network.hpp"

namespace {

using namespace surrogate;

constexpr double kKelvin = 2000;
constexpr int kBatchAtoms = 64;
constexpr std::uint64_t kStepsPerSnapshot = 25;
constexpr std::size_t kSnapshots = 8;

void check(goss_status status) {
  if (status != GOSS_OK) throw ExchangeError(goss_last_error());
}

/// A simulation in this process alone: one that several processes share would end with the first of them.
class Melt {
 public:
  explicit Melt(std::uint64_t seed)
      : simulation_(MPI_COMM_SELF, {.potential = "/usr/share/lammps/potentials/Cu_u3.eam",
                                    .cells = 4,
                                    .hot_start_kelvin = 2 * kKelvin,
                                    .ghost_angstrom = descriptors_.reach(),
                                    .seed = seed}) {
    simulation_.heat(kKelvin, kKelvin, 1 << 30);
    simulation_.run(100);
  }
  Samples next() {
    simulation_.run(20);
    return make_samples(descriptors_, simulation_.frame());
  }

 private:
  Descriptors descriptors_{6.0, 4.5};
  Simulation simulation_;
};

/// The model and its optimiser, which newcomers get, and a tensor for each array of gradients.
class Training {
 public:
  Training(const std::string& config, int descriptors) : network_({descriptors, 256, 256, 1}, 1, 0.9) {
    goss_comm* comm = nullptr;
    check(goss_comm_create_env(("on_failure=shrink " + config).c_str(), &comm));
    comm_.reset(comm);
    Adam::State& adam = network_.adam().state();
    keep("model", network_.model().layers());
    keep("first moments", adam.first);
    keep("second moments", adam.second);
    check(goss_comm_keep(comm, "steps", &adam.steps, sizeof adam.steps));
    for (int i = 0; i < layers(); ++i) {
      const Layer& layer = network_.gradient_layer(i);
      add_tensor("weight", layer.weight.rows(), layer.weight.cols());
      add_tensor("bias", layer.bias.rows(), 1);
    }
  }

  [[nodiscard]] goss_comm* comm() const { return comm_.get(); }
  [[nodiscard]] Network& network() { return network_; }

  /// Ends the step that has begun.
  void learn(const Samples& batch, double rate) {
    std::vector<goss_request*> requests;
    network_.backpropagate(batch, [&](int layer) {
      const std::size_t first = 2 * static_cast<std::size_t>(layer);
      const Arrays gradient = network_.gradient(layer);
      goss_tensor* const tensors[] = {tensors_[first].get(), tensors_[first + 1].get()};
      void* const data[] = {gradient.weight, gradient.bias};
      // All batches have the same size.
      check(goss_iaverage(2, tensors, data, nullptr, nullptr, &requests.emplace_back()));
    });
    check(goss_wait_all(static_cast<int>(requests.size()), requests.data()));
    check(goss_step_end(comm()));  // only now the gradients are the mean of all who live
    network_.begin_step(rate);
    for (int layer = 0; layer < layers(); ++layer) network_.update(layer);
  }

  [[nodiscard]] std::uint64_t hash() {
    std::uint64_t hash = fnv1a_start;
    for (const Layer& layer : network_.model().layers()) hash = fnv1a(layer.weight.data(), bytes(layer.weight), hash);
    return hash;
  }

 private:
  template <typename Matrix>
  static std::size_t bytes(const Matrix& matrix) {
    return sizeof(float) * static_cast<std::size_t>(matrix.size());
  }
  [[nodiscard]] int layers() { return static_cast<int>(network_.model().layers().size()); }
  void keep(const std::string& name, Mlp::Layers& all) const {
    for (std::size_t i = 0; i < all.size(); ++i) {
      const std::string layer = name + " " + std::to_string(i);
      check(goss_comm_keep(comm(), (layer + " weight").c_str(), all[i].weight.data(), bytes(all[i].weight)));
      check(goss_comm_keep(comm(), (layer + " bias").c_str(), all[i].bias.data(), bytes(all[i].bias)));
    }
  }
  void add_tensor(const std::string& kind, Eigen::Index rows, Eigen::Index columns) {
    const std::size_t dims[] = {static_cast<std::size_t>(rows), static_cast<std::size_t>(columns)};
    const std::string name = kind + std::to_string(tensors_.size() / 2);
    goss_tensor* tensor = nullptr;
    check(goss_tensor_create(comm(), name.c_str(), GOSS_FLOAT32, 2, dims, nullptr, &tensor));
    tensors_.emplace_back(tensor, goss_tensor_destroy);
  }

  Network network_;  // founders begin with the same weights, by their seed
  std::unique_ptr<goss_comm, decltype(&goss_comm_destroy)> comm_{nullptr, goss_comm_destroy};
  std::vector<TensorHandle> tensors_;
};

void run(const std::string& config, std::uint64_t steps) {
  // The same on all processes: the scales of the descriptors, and the atoms on which the model is judged.
  const Samples reference = Melt(1).next();
  Ranks alone(MPI_COMM_SELF, "on_failure==fail");
  const Normaliser normaliser(alone, reference);
  const Samples held_out = normaliser.apply(reference);

  Melt melt(2 + std::random_device()() % 1000000);
  std::deque<Samples> snapshots;
  Samples pool;
  Training training(config, static_cast<int>(reference.features.rows()));
  goss_step step{};
  for (check(goss_step_begin(training.comm(), &step)); step.number < steps;
       check(goss_step_begin(training.comm(), &step))) {
    if (snapshots.empty() || step.number % kStepsPerSnapshot == 0) {
      snapshots.push_back(normaliser.apply(melt.next()));
      if (snapshots.size() > kSnapshots) snapshots.pop_front();
      pool = concatenate(snapshots);
    }
    std::mt19937_64 random(step.batch);
    const double progress = static_cast<double>(step.number) / static_cast<double>(steps);
    training.learn(random_batch(pool, kBatchAtoms, random), 0.001 * (1 + std::cos(std::numbers::pi * progress)));
    if (step.number % 10 != 9 || goss_comm_rank(training.comm()) < 0) continue;
    const double error = std::sqrt(training.network().squared_error(held_out) / static_cast<double>(held_out.atoms()));
    std::printf("%llu %d %.2f %016llx\n", static_cast<unsigned long long>(step.number) + 1,
                goss_comm_size(training.comm()), normaliser.energy_unit_mev() * error,
                static_cast<unsigned long long>(training.hash()));
    std::fflush(stdout);
  }
}

}  // namespace

int main(int argc, char** argv) {
  MPI_Init(&argc, &argv);
  int code = 0;
  try {
    const std::string steps = argc == 3 ? argv[2] : "";
    if (steps.empty() || steps.size() > 18 || steps.find_first_not_of("0123456789") != std::string::npos) {
      throw UsageError("takes a configuration and a number of steps: lammps_members codec=int8 1500");
    }
    run(argv[1], std::stoull(steps));
  } catch (const std::exception& error) {
    std::fprintf(stderr, "lammps_members: %s\n", error.what());
    code = 1;
  }
  MPI_Finalize();
  return code;
}
