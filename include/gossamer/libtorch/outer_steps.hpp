// A part of libtorch.hpp: outer steps on a module's parameters.
#ifndef GOSSAMER_LIBTORCH_OUTER_STEPS_HPP
#define GOSSAMER_LIBTORCH_OUTER_STEPS_HPP

#include <gossamer/gossamer.hpp>
#include <gossamer/libtorch/parameters.hpp>

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace goss::detail {

/// The parameters of one dtype, packed into a vector in host memory.
class Packed {
 public:
  /// Collective.
  Packed(const Comm& comm, goss_dtype dtype, std::vector<torch::Tensor> parameters)
      : dtype_(dtype), parameters_(std::move(parameters)) {
    std::vector<std::pair<std::size_t, std::size_t>> sides;
    std::vector<std::int64_t> counts;
    for (const torch::Tensor& parameter : parameters_) {
      counts.push_back(as_real(parameter).numel());
      sides.emplace_back(rows_of(parameter), counts.back() / rows_of(parameter));
    }
    const torch::ScalarType type = as_real(parameters_.front()).scalar_type();
    tensor_ = comm.packed_tensor(std::string("parameters of type ") + c10::toString(type), dtype, sides);
    values_ =
        host_memory({static_cast<std::int64_t>(goss_tensor_count(tensor_.get()))}, type, parameters_.front().device())
            .zero_();
    parts_ = values_.split_with_sizes(counts);
  }

  [[nodiscard]] Tensor& tensor() noexcept { return tensor_; }
  [[nodiscard]] const Tensor& tensor() const noexcept { return tensor_; }

  /// Copies only the parameters that the step touches.
  void step() {
    const Tensor::MixRanges ranges = tensor_.mix_is_due() ? tensor_.mix_ranges() : Tensor::MixRanges{};
    read_step(parts_in(ranges.read, ranges.corrected));
    tensor_.mix(array_of(values_, dtype_));
    write(parts_in(ranges.written, ranges.corrected));
  }

  /// The first exchange, which is no step.
  void start() {
    read(all_parts());
    tensor_.flush(array_of(values_, dtype_));
    write(all_parts());
  }

  /// Gives all ranks the same parameters.
  void flush() {
    read_step(all_parts());
    tensor_.mix_mean(array_of(values_, dtype_));
    write(all_parts());
  }

  /// After a load. The program may load the parameters later, so the next move is not known, and is not divided.
  void resume() { has_last_values_ = false; }

  /// The parameters as a new vector in host memory.
  [[nodiscard]] torch::Tensor present_values() const {
    std::vector<torch::Tensor> parts;
    for (const torch::Tensor& parameter : parameters_) parts.push_back(as_real(parameter).reshape(-1).cpu());
    return torch::cat(parts);
  }

  /// Gives the parameters the values of such a vector.
  void write_from(const torch::Tensor& values) {
    for (std::size_t i = 0; i < parts_.size(); ++i) {
      const torch::Tensor parameter = as_real(parameters_[i]);
      parameter.copy_(values.narrow(0, parts_[i].storage_offset(), parts_[i].numel()).view(parameter.sizes()));
    }
  }

  /// Collective. The mean of all ranks' `values`. The training stays as it is.
  [[nodiscard]] torch::Tensor mean_of(const torch::Tensor& values) {
    torch::Tensor mean = torch::empty_like(values);
    tensor_.mix_mean(array_of(values, dtype_), array_of(mean, dtype_));
    return mean;
  }

 private:
  [[nodiscard]] std::vector<std::size_t> all_parts() const {
    return parts_in({0, goss_tensor_count(tensor_.get())}, {});
  }

  /// Divides the move since the last exchange by the push-sum weight, so that all ranks' data count alike.
  void read_step(const std::vector<std::size_t>& numbers) {
    const double weight = numbers.empty() ? 1 : tensor_.weight();
    const bool divides = has_last_values_ && std::abs(weight - 1) > 1e-9;
    const torch::Tensor before = divides ? values_.clone() : torch::Tensor();
    read(numbers);
    if (divides) values_.sub_(before).div_(weight).add_(before);
  }

  /// As a matrix, a parameter is its first dimension that is longer than 1 by all later dimensions.
  static std::int64_t rows_of(const torch::Tensor& parameter) {
    const auto shape = parameter.sizes();
    const auto rows = std::find_if(shape.begin(), shape.end(), [](std::int64_t side) { return side > 1; });
    return rows == shape.end() ? 1 : *rows;
  }

  /// Returns the numbers of the parameters that have elements in either range.
  [[nodiscard]] std::vector<std::size_t> parts_in(goss_range one, goss_range other) const {
    std::vector<std::size_t> numbers;
    for (std::size_t i = 0; i < parts_.size() && one.count + other.count > 0; ++i) {
      const auto begin = static_cast<std::size_t>(parts_[i].storage_offset());
      const auto overlaps = [&](goss_range range) {
        return std::max(begin, range.offset) <
               std::min(begin + static_cast<std::size_t>(parts_[i].numel()), range.offset + range.count);
      };
      if (overlaps(one) || overlaps(other)) numbers.push_back(i);
    }
    return numbers;
  }

  void read(const std::vector<std::size_t>& numbers) {
    for (const std::size_t i : numbers) {
      const torch::Tensor parameter = as_real(parameters_[i]);
      parts_[i].view(parameter.sizes()).copy_(parameter);
    }
    has_last_values_ |= !numbers.empty();
  }

  void write(const std::vector<std::size_t>& numbers) {
    for (const std::size_t i : numbers) {
      const torch::Tensor parameter = as_real(parameters_[i]);
      parameter.copy_(parts_[i].view(parameter.sizes()));
    }
  }

  goss_dtype dtype_;
  std::vector<torch::Tensor> parameters_;
  Tensor tensor_;
  torch::Tensor values_;
  std::vector<torch::Tensor> parts_;  // Each parameter has a view of values_.
  bool has_last_values_ = false;      // values_ has the parameters from after the last exchange.
};

/// Collective. Registers one vector for each dtype among the parameters.
inline std::vector<Packed> packed_by_dtype(const Comm& comm, const std::vector<Named>& parameters) {
  std::map<goss_dtype, std::vector<torch::Tensor>> by_dtype;
  for (const Named& parameter : parameters) by_dtype[real_dtype(parameter)].push_back(parameter.tensor);
  std::vector<Packed> vectors;
  for (auto& [dtype, tensors] : by_dtype) vectors.emplace_back(comm, dtype, std::move(tensors));
  return vectors;
}

}  // namespace goss::detail

#endif
