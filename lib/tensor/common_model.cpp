#include "lib/tensor/common_model.hpp"

#include <array>
#include <cstring>

#include "compress/kernels/kernels.hpp"
#include "lib/tensor/convert.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kModelBlock = 1024;  // elements that are worked on together, in the processor's first cache

/// Doubles are kept in an array of floats, and so may only be copied in and out.
template <typename Real>
Real number_at(Bytes numbers, std::size_t i) noexcept {
  Real number;
  std::memcpy(&number, numbers.data() + i * sizeof number, sizeof number);
  return number;
}

template <typename Real>
void set_number(MutableBytes numbers, std::size_t i, Real number) noexcept {
  std::memcpy(numbers.data() + i * sizeof number, &number, sizeof number);
}

template <typename Real>
void subtract_numbers(Bytes from, Bytes common, MutableBytes out) noexcept {
  for (std::size_t i = 0; i < out.size() / sizeof(Real); ++i)
    set_number(out, i, number_at<Real>(from, i) - number_at<Real>(common, i));
}

/// `momenta` are −u, the direction of a gradient: saved states have this sign.
template <typename Real>
void apply_rule(OuterRule rule, Bytes moves, MutableBytes common, MutableBytes momenta) noexcept {
  const auto alpha = static_cast<Real>(rule.alpha);
  const auto beta = static_cast<Real>(rule.beta);
  for (std::size_t i = 0; i < moves.size() / sizeof(Real); ++i) {
    const Real move = number_at<Real>(moves, i);
    const Real momentum = beta * number_at<Real>(momenta, i) - move;
    set_number(momenta, i, momentum);
    set_number(common, i, number_at<Real>(common, i) - alpha * (rule.nesterov ? beta * momentum - move : momentum));
  }
}

/// Calls work(block, room) for each block of `part`. `room` has space for the same elements in the type `precision`.
template <typename Work>
void by_blocks(const CommonModel::Part& part, DType precision, Work&& work) noexcept {
  std::array<float, kModelBlock> memory;
  const std::size_t each = size_of(part.type);
  const std::size_t most = sizeof memory / size_of(precision);
  for (std::size_t at = 0; at < part.count(); at += most) {
    const std::size_t count = std::min(most, part.count() - at);
    const CommonModel::Part block{part.type, part.values.subspan(at * each, count * each), part.first + at};
    const MutableBytes room = std::as_writable_bytes(std::span(memory)).first(count * size_of(precision));
    work(block, CommonModel::Part{precision, room, block.first});
  }
}

}  // namespace

CommonModel::CommonModel(const Shape& shape, const std::optional<OuterRule>& rule)
    : type_(shape.dtype),
      count_(shape.count()),
      rule_(rule),
      memory_((rule ? 2 : 1) * count_ * size_of(precision()) / sizeof(float) + 1) {}

MutableBytes CommonModel::kept(std::size_t first, std::size_t count) noexcept {
  const std::size_t each = size_of(precision());
  return std::as_writable_bytes(std::span(memory_)).subspan(first * each, count * each);
}

Bytes CommonModel::kept(std::size_t first, std::size_t count) const noexcept {
  const std::size_t each = size_of(precision());
  return std::as_bytes(std::span(memory_)).subspan(first * each, count * each);
}

void CommonModel::set(const Part& model) noexcept {
  convert_values(model.type, model.values, precision(), kept(model.first, model.count()));
}

void CommonModel::get(const Part& model) const noexcept {
  convert_values(precision(), kept(model.first, model.count()), model.type, model.values);
}

void CommonModel::find_moves(DType type, Bytes model, const Part& moves) const noexcept {
  if (type_ == precision()) {
    const auto subtract = type_ == DType::float64 ? subtract_numbers<double> : subtract_numbers<float>;
    return subtract(model, kept(moves.first, moves.count()), moves.values);
  }
  by_blocks(moves, precision(), [&](const Part& block, const Part& room) {
    std::array<std::uint16_t, kModelBlock> halves;
    const MutableBytes rounded = std::as_writable_bytes(std::span(halves).first(block.count()));
    get({type_, rounded, block.first});
    const Bytes values = model.subspan((block.first - moves.first) * size_of(type), block.count() * size_of(type));
    convert_values(type, values, block.type, block.values);
    if (block.type != type_) convert_values(type_, rounded, room.type, room.values);
    kernels::add_scaled(block.type, block.values, block.type == type_ ? rounded : room.values, -1);
  });
}

void CommonModel::take(Step step, const Part& moves) noexcept {
  if (moves.type != precision()) {
    return by_blocks(moves, precision(), [&](const Part& block, const Part& room) {
      convert_values(block.type, block.values, room.type, room.values);
      take(step, room);
    });
  }
  const MutableBytes common = kept(moves.first, moves.count());
  if (step == Step::flush || !rule_) return kernels::add_scaled(moves.type, common, moves.values, 1);
  const auto apply = moves.type == DType::float64 ? apply_rule<double> : apply_rule<float>;
  apply(*rule_, moves.values, common, kept(count_ + moves.first, moves.count()));
}

void CommonModel::follow(Step step, const Part& model) noexcept {
  if (step == Step::flush || !is_known()) {
    set(model);
    return mark_known();
  }
  by_blocks(model, precision(), [&](const Part& block, const Part& moves) {
    find_moves(block.type, block.values, moves);
    take(step, moves);
    get(block);
  });
}

}  // namespace gossamer
