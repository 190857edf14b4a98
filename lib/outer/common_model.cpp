#include "lib/outer/common_model.hpp"

#include <array>
#include <cstring>

#include "base/error.hpp"
#include "base/huge_pages.hpp"
#include "base/threads.hpp"
#include "compress/kernels/inner_product.hpp"
#include "compress/kernels/kernels.hpp"
#include "lib/plan/convert.hpp"

namespace gossamer {
namespace {

using kernels::inner_product;

constexpr std::size_t kModelBlock = 1024;  // elements that are worked on together, in the processor's first cache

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

/// Calls work(block) for each block of `part`, with the block's values in the type `precision`.
template <typename Work>
void read_blocks(const CommonModel::Part& part, DType precision, Work&& work) noexcept {
  by_blocks(part, precision, [&](const CommonModel::Part& block, const CommonModel::Part& room) {
    if (block.type != precision) convert_values(block.type, block.values, room.type, room.values);
    work(block.type == precision ? block : room);
  });
}

/// Threads call work(piece) for the pieces of `part`.
void share_pieces(const CommonModel::Part& part, FunctionRef<void(const CommonModel::Part&)> work) {
  in_pieces(part.count(), kernels::kPieceFloats, [&](std::size_t at, std::size_t count) {
    work(part.only({part.first + at, count}));
  });
}

/// Returns the sum of look(block) over the blocks of `part`, with the same bits for any number of threads.
template <typename Look>
auto sum_blocks(const CommonModel::Part& part, DType precision, const Look& look) {
  const auto of_piece = [&](std::size_t at, std::size_t count) {
    decltype(look(part)) sum{};
    read_blocks(part.only({part.first + at, count}), precision,
                [&](const CommonModel::Part& block) { sum = sum + look(block); });
    return sum;
  };
  return fold_pieces(part.count(), kernels::kPieceFloats, of_piece, std::plus<>());
}

}  // namespace

CommonModel::CommonModel(const Shape& shape, const std::optional<OuterRule>& rule,
                         const std::vector<Gains::Arrays>& fragments, std::uint64_t every_from)
    : type_(shape.dtype), count_(shape.count()), rule_(rule) {
  resize_in_huge_pages(state_.weights, count_ * size_of(precision()));
  if (rule) resize_in_huge_pages(state_.momentum, state_.weights.size());
  if (adapts()) state_.gains = Gains(fragments, every_from);
}

MutableBytes CommonModel::under(const Part& part, std::vector<std::byte>& numbers) const noexcept {
  const std::size_t each = size_of(precision());
  return std::span(numbers).subspan(part.first * each, part.count() * each);
}

Bytes CommonModel::values(ElementRange elements) const noexcept {
  const std::size_t each = size_of(precision());
  return std::span(state_.weights).subspan(elements.offset * each, elements.count * each);
}

void CommonModel::set(const Part& model) noexcept {
  convert_values(model.type, model.values, precision(), under(model, state_.weights));
}

void CommonModel::get(const Part& model) const noexcept {
  share_pieces(model, [this](const Part& piece) {
    convert_values(precision(), values(piece.elements()), piece.type, piece.values);
  });
}

void CommonModel::find_moves(DType type, Bytes model, const Part& moves) const noexcept {
  share_pieces(moves, [&](const Part& piece) {
    const Bytes own = model.subspan((piece.first - moves.first) * size_of(type), piece.count() * size_of(type));
    if (type_ != precision()) return find_rounded_moves(type, own, piece);
    if (own.data() != piece.values.data()) kernels::copy(own, piece.values.data());
    kernels::add_scaled(type_, piece.values, values(piece.elements()), -1);
  });
}

void CommonModel::find_rounded_moves(DType type, Bytes model, const Part& moves) const noexcept {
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

bool CommonModel::take(const Move& move) {
  if (move.own != nullptr) return take_adaptive(move.mean, *move.own);
  take_fixed(move.step, move.mean);
  return false;
}

void CommonModel::take_fixed(Step step, const Part& moves) noexcept {
  if (step == Step::first) return set(moves);
  if (step == Step::outer && rule_) return apply(*rule_, moves);
  share_pieces(moves, [&](const Part& piece) {
    read_blocks(piece, precision(), [&](const Part& block) {
      kernels::add_scaled(block.type, under(block, state_.weights), block.values, 1);
    });
  });
}

void CommonModel::apply(const OuterRule& rule, const Part& moves) noexcept {
  const auto apply_to = precision() == DType::float64 ? apply_rule<double> : apply_rule<float>;
  share_pieces(moves, [&](const Part& piece) {
    read_blocks(piece, precision(), [&](const Part& block) {
      apply_to(rule, block.values, under(block, state_.weights), under(block, state_.momentum));
    });
  });
}

const Gains::Arrays& CommonModel::arrays_of(ElementRange fragment) const {
  if (!adapts()) fail(Status::corrupt, "a move is of another outer optimiser than the common model");
  return state_.gains.arrays(state_.gains.fragment_of(fragment));
}

void CommonModel::find_squares(const Part& moves, std::span<double> squares) const {
  std::ranges::transform(arrays_of(moves.elements()), squares.begin(), [&](const ElementRange& array) {
    return sum_blocks(moves.only(array), precision(),
                      [](const Part& block) { return inner_product(block.type, block.values, block.values); });
  });
}

void CommonModel::find_kept_shares(ElementRange fragment, int ranks, double steps, std::span<float> shares) const {
  const std::size_t number = state_.gains.fragment_of(fragment);
  for (std::size_t i = 0; i < shares.size(); ++i) shares[i] = state_.gains.kept_share(*rule_, number, i, ranks, steps);
}

bool CommonModel::take_adaptive(const Part& moves, const OwnMoves& own) {
  const Gains::Arrays& arrays = arrays_of(moves.elements());
  if (own.squares.size() != arrays.size()) fail(Status::corrupt, "a move has other arrays than the common model");
  const std::size_t fragment = state_.gains.fragment_of(moves.elements());
  const OuterRule rule = rule_->blends ? state_.gains.damped(*rule_, fragment, own) : *rule_;
  const bool diverges = state_.gains.brake_if_diverging(fragment, own);
  std::vector<Gains::Products> products(arrays.size());
  for (std::size_t i = 0; i < arrays.size(); ++i) {
    products[i] = sum_blocks(moves.only(arrays[i]), precision(), [&](const Part& block) {
      const Bytes momenta = under(block, state_.momentum);
      const Bytes common = under(block, state_.weights);
      return Gains::Products{.m_m = inner_product(block.type, block.values, block.values),
                             .m_u = -inner_product(block.type, block.values, momenta),  // The memory has −u.
                             .u_u = inner_product(block.type, momenta, momenta),
                             .a_a = inner_product(block.type, common, common)};
    });
  }
  const std::vector<OuterRule> rules = state_.gains.adapt(rule, fragment, own, products);
  for (std::size_t i = 0; i < arrays.size(); ++i) apply(rules[i], moves.only(arrays[i]));
  return diverges;
}

void CommonModel::follow(Step step, const Part& model) noexcept {
  if (step == Step::flush || !is_known()) {
    set(model);
    return mark_known();
  }
  by_blocks(model, precision(), [&](const Part& block, const Part& moves) {
    find_moves(block.type, block.values, moves);
    take_fixed(step, moves);
    get(block);
  });
}

}  // namespace gossamer
