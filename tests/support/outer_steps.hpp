#pragma once

#include <array>
#include <functional>

#include "compress/staging.hpp"
#include "tests/support/library_cases.hpp"

/// Models and ranks for the tests of outer=iso and outer=adaptive.
namespace gossamer::test::outer_steps {

using Floats = std::vector<float>;
using Doubles = std::vector<double>;
using Sides = std::vector<std::array<std::size_t, 2>>;

/// No matrix of this model is large enough to be cut. The first array is a bias, and the third is too narrow.
inline Sides small_model() {
  return {{1, 101}, {24, 37}, {5, 40}, {67, 8}, {8, 8}, {0, 9}, {31, 31}};
}

inline std::size_t count_in(const Sides& model) {
  std::size_t count = 0;
  for (const auto& [rows, columns] : model) count += rows * columns;
  return count;
}

inline TensorHandle make_packed(goss_comm* comm, const Sides& model, goss_dtype dtype = GOSS_FLOAT32) {
  goss_tensor* tensor = nullptr;
  ok(goss_tensor_create_packed(comm, "model", dtype, static_cast<int>(model.size()), model[0].data(), "", &tensor),
     "goss_tensor_create_packed");
  return TensorHandle(tensor);
}

/// A rank's move in a step. All ranks share a direction, so that the spectrum of the mean is far from flat.
inline Floats move_of(int rank, int step, std::size_t count) {
  Floats move = normal_values(5, rank, step, count);
  for (float& each : move) each = (each + 1) / 16;
  return move;
}

inline Doubles mean_move(int ranks, int step, std::size_t count) {
  Doubles mean(count);
  for (int rank = 0; rank < ranks; ++rank) {
    const Floats move = move_of(rank, step, count);
    for (std::size_t i = 0; i < count; ++i) mean[i] += static_cast<double>(move[i]) / ranks;
  }
  return mean;
}

/// One rank's model, which begins with zeros.
class Trainee {
 public:
  Trainee(TensorHandle tensor, std::size_t count, int rank, DType type = DType::float32)
      : tensor_(std::move(tensor)), rank_(rank), type_(type), count_(count), bytes_(count * size_of(type)) {}

  [[nodiscard]] goss_tensor* tensor() const noexcept { return tensor_.get(); }
  [[nodiscard]] Floats values() const {
    Floats floats(count_);
    stage_in(type_, bytes_, floats);
    return floats;
  }
  void set(const Floats& values) { stage_out(type_, values, bytes_); }
  goss_status mix() { return goss_mix(tensor(), bytes_.data()); }
  void flush() {
    ok(goss_mix_flush(tensor()), "goss_mix_flush");
    ok(mix(), "a flush");
  }
  void train(int first, int end) {
    for (int step = first; step < end; ++step) {
      Floats moved = values();
      kernels::add(moved, move_of(rank_, step, count_));
      set(moved);
      ok(mix(), "goss_mix");
    }
  }

 private:
  TensorHandle tensor_;
  int rank_;
  DType type_;
  std::size_t count_;
  std::vector<std::byte> bytes_;
};

/// Returns what `body` returns on all ranks, which must be the same bits.
inline Floats on_ranks(int ranks, const std::string& config, const std::function<Floats(goss_comm*, int)>& body) {
  const auto unless_named = [&](const std::string& word) {
    return config.find(word.substr(0, word.find('=') + 1)) == std::string::npos ? " " + word : "";
  };
  const std::string all = "mixing=mean min_compress=0 " + config + unless_named("log=error") +
                          unless_named("transport=inproc") + unless_named("codec=identity") +
                          unless_named("outer=iso:rate=1.5,momentum=0.5");
  ThreadGroup group(ranks);
  std::vector<Floats> results(static_cast<std::size_t>(ranks));
  run_ranks(ranks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, all);
    results[static_cast<std::size_t>(rank)] = body(comm.get(), rank);
    ok(goss_barrier(comm.get()), "goss_barrier");
  });
  for (const Floats& each : results) expect(same_bits(each, results.front()), "the ranks differ under ", config);
  return results.front();
}

/// Models that nobody trains stay. Then a loaded state must go on with the same bits.
template <bool flushes_first>
Floats rest_train_and_resume(goss_comm* comm, int rank) {
  const Dims dims = {1031, 48};
  Trainee own(make_tensor(comm, "w", dims, ""), count_of(dims), rank);
  own.flush();
  for (int call = 0; call < 2; ++call) ok(own.mix(), "goss_mix");
  own.flush();
  expect(own.values() == Floats(count_of(dims)), "a model without changes has moved");
  own.train(0, 3);
  const std::vector<std::byte> state = save(own.tensor());
  const Floats saved = own.values();
  std::array<Floats, 2> ends;
  for (Floats& end : ends) {
    if (flushes_first) own.flush();
    own.train(3, 6);
    own.flush();
    end = own.values();
    ok(goss_tensor_reset(own.tensor()), "goss_tensor_reset");
    load(own.tensor(), state);
    own.set(saved);
  }
  expect(same_bits(ends[0], ends[1]), "the loaded state has gone on otherwise");
  expect(kernels::all_finite(ends[0]), "the model is not finite");
  return ends[0];
}

}  // namespace gossamer::test::outer_steps
