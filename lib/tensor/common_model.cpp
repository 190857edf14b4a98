#include "lib/tensor/common_model.hpp"

#include <array>
#include <cstring>

#include "lib/tensor/convert.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kModelBlock = 1024;  // elements that are worked on together, in the processor's first cache

template <typename Real>
using ModelBlock = std::array<Real, kModelBlock>;

void read_block(DType type, Bytes from, std::span<float> to) noexcept {
  stage_in(type, from, to);
}

void read_block(DType /*float64*/, Bytes from, std::span<double> to) noexcept {
  std::memcpy(to.data(), from.data(), from.size());
}

void write_block(DType type, std::span<const float> from, MutableBytes to) noexcept {
  stage_out(type, from, to);
}

void write_block(DType /*float64*/, std::span<const double> from, MutableBytes to) noexcept {
  std::memcpy(to.data(), from.data(), to.size());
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

/// Calls work(block, first, room) for each block of `part`. `first` is the number of the block's first element in the
/// model, and `room` has as many numbers of precision() as the block has elements.
template <typename Work>
void CommonModel::by_blocks(const Part& part, Work&& work) const noexcept {
  const auto all = [&](auto room) {
    const std::size_t each = size_of(part.type);
    for (std::size_t at = 0; at < part.count(); at += kModelBlock) {
      const std::size_t count = std::min(kModelBlock, part.count() - at);
      work(part.values.subspan(at * each, count * each), part.first + at, std::span(room).first(count));
    }
  };
  precision() == DType::float64 ? all(ModelBlock<double>()) : all(ModelBlock<float>());
}

template <typename Real>
void CommonModel::subtract(std::size_t first, std::span<Real> values) const noexcept {
  ModelBlock<Real> room;
  const std::span<Real> common = std::span(room).first(values.size());
  read_block(precision(), kept(first, common.size()), common);
  if (type_ != precision()) {
    ModelBlock<std::uint16_t> halves;
    const MutableBytes rounded = std::as_writable_bytes(std::span(halves).first(common.size()));
    write_block(type_, common, rounded);
    read_block(type_, rounded, common);
  }
  for (std::size_t i = 0; i < values.size(); ++i) values[i] -= common[i];
}

template <typename Real>
void CommonModel::move(Step step, std::size_t first, std::span<const Real> moves) noexcept {
  const std::size_t count = moves.size();
  ModelBlock<Real> common;
  read_block(precision(), kept(first, count), std::span(common).first(count));
  if (step == Step::outer && rule_) {
    const auto alpha = static_cast<Real>(rule_->alpha);
    const auto beta = static_cast<Real>(rule_->beta);
    const bool looks_ahead = rule_->nesterov;
    ModelBlock<Real> momentum;  // −u, the direction of a gradient: saved states have this sign
    read_block(precision(), kept(count_ + first, count), std::span(momentum).first(count));
    for (std::size_t i = 0; i < count; ++i) {
      momentum[i] = beta * momentum[i] - moves[i];
      common[i] -= alpha * (looks_ahead ? beta * momentum[i] - moves[i] : momentum[i]);
    }
    write_block(precision(), std::span(momentum).first(count), kept(count_ + first, count));
  } else {
    for (std::size_t i = 0; i < count; ++i) common[i] += moves[i];
  }
  write_block(precision(), std::span(common).first(count), kept(first, count));
}

void CommonModel::set(const Part& model) noexcept {
  convert_values(model.type, model.values, precision(), kept(model.first, model.count()));
}

void CommonModel::get(const Part& model) const noexcept {
  convert_values(precision(), kept(model.first, model.count()), model.type, model.values);
}

void CommonModel::subtract_from(const Part& model) const noexcept {
  by_blocks(model, [&](MutableBytes block, std::size_t first, auto values) {
    read_block(model.type, block, values);
    subtract(first, values);
    write_block(model.type, values, block);
  });
}

void CommonModel::take(Step step, const Part& moves) noexcept {
  by_blocks(moves, [&]<typename Real>(Bytes block, std::size_t first, std::span<Real> values) {
    read_block(moves.type, block, values);
    move<Real>(step, first, values);
  });
}

void CommonModel::follow(Step step, const Part& model) noexcept {
  if (step == Step::flush || !is_known()) {
    set(model);
    return mark_known();
  }
  by_blocks(model, [&]<typename Real>(Bytes block, std::size_t first, std::span<Real> values) {
    read_block(model.type, block, values);
    subtract(first, values);
    move<Real>(step, first, values);
  });
  get(model);
}

}  // namespace gossamer
