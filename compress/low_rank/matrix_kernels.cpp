// The register blocks below are arrays of vectors, for which the compiler has to know the vectors' size. The x86 sets
// between SSE2, AVX2 and AVX-512 bring nothing for multiply-add.
#undef HWY_DISABLED_TARGETS
#define HWY_DISABLED_TARGETS \
  (HWY_SVE | HWY_SVE2 | HWY_SVE_256 | HWY_SVE2_128 | HWY_RVV | HWY_SSSE3 | HWY_SSE4 | HWY_AVX3_DL)
// Highway's GetIndex() depends on these sets. An unoptimised build does not inline it, and the linker would take the
// one of another file, which may choose a kernel that this file lacks.
#define GetIndex GetIndexOfMatrixKernel
#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "compress/low_rank/matrix_kernels.cpp"
#include <hwy/foreach_target.h>
// After foreach_target.h, which includes this file again for every instruction set.
#include <hwy/cache_control.h>
#include <hwy/highway.h>

#include <algorithm>

#include "base/threads.hpp"
#include "compress/low_rank/matrix_kernels.hpp"

HWY_BEFORE_NAMESPACE();
namespace gossamer::skinny::HWY_NAMESPACE {

namespace hn = hwy::HWY_NAMESPACE;
using D = hn::ScalableTag<float>;
using V = hn::Vec<D>;

// A block of R rows and K columns of the factor keeps R · K vectors in registers. More than four columns at a time
// would leave too few rows to share the loads of each column; the rows of a block are still in cache for the next four.
#if HWY_ARCH_X86 && HWY_TARGET > HWY_AVX3
constexpr std::size_t kBlockVectors = 8;  // of 16 registers
#else
constexpr std::size_t kBlockVectors = 24;  // of 32 registers
#endif
constexpr std::size_t kMaxRows = 8;
// Columns whose products are added up in registers before the sum joins that of the columns to the left: bounds the
// error of long rows.
constexpr std::size_t kSumColumns = 8192;

template <std::size_t K>
constexpr std::size_t kRows = std::min(kMaxRows, kBlockVectors / K);

/// The first `count` floats, then zeros, without touching what lies behind.
HWY_INLINE V load_first(D d, const float* from, std::size_t count) {
#if HWY_MEM_OPS_MIGHT_FAULT
  HWY_ALIGN float lanes[hn::MaxLanes(D())] = {};
  std::copy_n(from, count, lanes);
  return hn::Load(d, lanes);
#else
  return hn::MaskedLoad(hn::FirstN(d, count), d, from);
#endif
}

HWY_INLINE void store_first(D d, V values, float* to, std::size_t count) {
#if HWY_MEM_OPS_MIGHT_FAULT
  HWY_ALIGN float lanes[hn::MaxLanes(D())];
  hn::Store(values, d, lanes);
  std::copy_n(lanes, count, to);
#else
  hn::BlendedStore(values, hn::FirstN(d, count), d, to);
#endif
}

/// Memory access of a whole vector, and of the last, shorter one of a row.
struct Whole {
  HWY_INLINE V load(D d, const float* from) const { return hn::LoadU(d, from); }
  HWY_INLINE void store(D d, V values, float* to) const { hn::StoreU(values, d, to); }
};
struct Partial {
  std::size_t count;
  HWY_INLINE V load(D d, const float* from) const { return load_first(d, from, count); }
  HWY_INLINE void store(D d, V values, float* to) const { store_first(d, values, to, count); }
};

/// The hardware prefetchers fall behind on several short rows at once. Prefetches beyond the matrix do nothing.
template <std::size_t R>
HWY_INLINE void prefetch_next_rows(const float* at, std::size_t stride) {
  for (std::size_t i = R; i < 2 * R; ++i) hwy::Prefetch(at + i * stride);
}

/// Calls step(access, column) for every vector of a row of `cols`.
template <class Step>
HWY_INLINE void for_each_vector(D d, std::size_t cols, const Step& step) {
  const std::size_t lanes = hn::Lanes(d);
  std::size_t j = 0;
  for (; j + lanes <= cols; j += lanes) step(Whole{}, j);
  if (j < cols) step(Partial{cols - j}, j);
}

/// Calls block.run<R, K>(row, k) for all columns of a factor of `rank`, in groups of at most K.
template <std::size_t R, std::size_t K, class Block>
HWY_INLINE void for_each_group(const Block& block, std::size_t row, std::size_t k, std::size_t rank) {
  for (; k + K <= rank; k += K) block.template run<R, K>(row, k);
  if constexpr (K > 1) {
    if (k < rank) for_each_group<R, K / 2>(block, row, k, rank);
  }
}

/// Each block of rows is multiplied by all groups of columns while it is in cache.
template <std::size_t K, class Block>
HWY_INLINE void for_each_block(const Block& block, std::size_t rows, std::size_t rank) {
  std::size_t row = 0;
  for (; row + kRows<K> <= rows; row += kRows<K>) for_each_group<kRows<K>, K>(block, row, 0, rank);
  for (; row < rows; ++row) for_each_group<1, K>(block, row, 0, rank);
}

template <class Block>
HWY_INLINE void for_all(const Block& block, std::size_t rows, std::size_t rank) {
  if (rank >= 4) return for_each_block<4>(block, rows, rank);
  if (rank >= 2) return for_each_block<2>(block, rows, rank);
  return for_each_block<1>(block, rows, rank);
}

/// Unless the pointers are null, a matrix is added to the matrix of a product. Both pointers have its layout.
struct Addition {
  const float* added = nullptr;
  float* sums = nullptr;

  [[nodiscard]] Addition from(std::size_t at) const {
    return added == nullptr ? *this : Addition{added + at, sums + at};
  }
};

struct RowProducts {
  Matrix<const float> matrix;
  Factor factor;
  float* out;
  bool add;  ///< adds to `out` instead of replacing it: for all but the first block of columns
  Addition addition;

  template <std::size_t R, std::size_t K>
  HWY_NOINLINE HWY_ATTR void run(std::size_t row, std::size_t k) const {
    for (std::size_t col = 0; col < matrix.cols; col += kSumColumns) add_columns<R, K>(row, k, col);
  }

  template <std::size_t R, std::size_t K>
  HWY_INLINE void add_columns(std::size_t row, std::size_t k, std::size_t col) const {
    const D d;
    const std::size_t stride = matrix.stride;
    const float* const from = matrix.data + row * stride + col;
    const Addition first = k == 0 ? addition.from(row * stride + col) : Addition{};
    const float* HWY_RESTRICT columns = factor.data + k * factor.stride + col;
    V sums[R][K];
    for (auto& sum_row : sums) {
      for (V& sum : sum_row) sum = hn::Zero(d);
    }
    for_each_vector(d, std::min(kSumColumns, matrix.cols - col), [&](const auto& access, std::size_t j) HWY_ATTR {
      V values[R];
      for (std::size_t i = 0; i < R; ++i) values[i] = access.load(d, from + i * stride + j);
      if (first.added != nullptr) {
        prefetch_next_rows<R>(from + j, stride);
        prefetch_next_rows<R>(first.added + j, stride);
        for (std::size_t i = 0; i < R; ++i)
          values[i] = hn::Add(values[i], access.load(d, first.added + i * stride + j));
        for (std::size_t i = 0; i < R; ++i) access.store(d, values[i], first.sums + i * stride + j);
      }
      for (std::size_t c = 0; c < K; ++c) {
        const V column = access.load(d, columns + c * factor.stride + j);
        for (std::size_t i = 0; i < R; ++i) sums[i][c] = hn::MulAdd(values[i], column, sums[i][c]);
      }
    });
    for (std::size_t i = 0; i < R; ++i) {
      for (std::size_t c = 0; c < K; ++c) {
        float& place = out[(row + i) * factor.rank + k + c];
        const float sum = hn::GetLane(hn::SumOfLanes(d, sums[i][c]));
        place = add || col > 0 ? place + sum : sum;
      }
    }
  }
};

struct ColumnProducts {
  Matrix<const float> matrix;
  Factor factor;
  Matrix<float> sums;

  template <std::size_t R, std::size_t K>
  HWY_NOINLINE HWY_ATTR void run(std::size_t row, std::size_t k) const {
    const D d;
    const float* HWY_RESTRICT from = matrix.data + row * matrix.stride;
    float* HWY_RESTRICT to = sums.data + k * sums.stride;
    V weights[R][K];
    for (std::size_t i = 0; i < R; ++i) {
      for (std::size_t c = 0; c < K; ++c) weights[i][c] = hn::Set(d, factor.data[(k + c) * factor.stride + row + i]);
    }
    for_each_vector(d, matrix.cols, [&](const auto& access, std::size_t j) HWY_ATTR {
      V values[R];
      prefetch_next_rows<R>(from + j, matrix.stride);
      for (std::size_t i = 0; i < R; ++i) values[i] = access.load(d, from + i * matrix.stride + j);
      for (std::size_t c = 0; c < K; ++c) {
        V sum = access.load(d, to + c * sums.stride + j);
        for (std::size_t i = 0; i < R; ++i) sum = hn::MulAdd(values[i], weights[i][c], sum);
        access.store(d, sum, to + c * sums.stride + j);
      }
    });
  }
};

struct OuterProducts {
  Factor left;
  Factor right;
  Matrix<float> out;
  const float* minuend;  ///< The product is subtracted from this matrix, which has the layout of `out`. May be null.
  float scale = 1;       ///< The result is multiplied by this number.

  template <std::size_t R, std::size_t K>
  HWY_NOINLINE HWY_ATTR void run(std::size_t row, std::size_t k) const {
    const D d;
    float* const to = out.data + row * out.stride;
    const float* const from = k == 0 && minuend != nullptr ? minuend + row * out.stride : to;
    const float* HWY_RESTRICT columns = right.data + k * right.stride;
    const bool first = k == 0 && minuend == nullptr;
    const float sign = minuend != nullptr ? -1.0F : 1.0F;
    const V factor = hn::Set(d, k + K == left.rank ? scale : 1.0F);
    V weights[R][K];
    for (std::size_t i = 0; i < R; ++i) {
      for (std::size_t c = 0; c < K; ++c) weights[i][c] = hn::Set(d, sign * left.data[(k + c) * left.stride + row + i]);
    }
    for_each_vector(d, out.cols, [&](const auto& access, std::size_t j) HWY_ATTR {
      V sums[R];
      if (from != to) {
        prefetch_next_rows<R>(from + j, out.stride);
        prefetch_next_rows<R>(to + j, out.stride);
      }
      for (std::size_t i = 0; i < R; ++i) sums[i] = first ? hn::Zero(d) : access.load(d, from + i * out.stride + j);
      for (std::size_t c = 0; c < K; ++c) {
        const V column = access.load(d, columns + c * right.stride + j);
        for (std::size_t i = 0; i < R; ++i) sums[i] = hn::MulAdd(column, weights[i][c], sums[i]);
      }
      for (std::size_t i = 0; i < R; ++i) access.store(d, hn::Mul(sums[i], factor), to + i * out.stride + j);
    });
  }
};

HWY_NOINLINE void row_products(Matrix<const float> matrix, Addition addition, Factor factor, float* out) {
  // The part of the factor that every block of rows reads stays in the second-level cache.
  constexpr std::size_t kFactorFloats = std::size_t{1} << 18;
  const std::size_t width = std::max<std::size_t>(kFactorFloats / std::max<std::size_t>(factor.rank, 4), 16) / 16 * 16;
  std::size_t col = 0;
  do {
    const std::size_t cols = std::min(width, matrix.cols - col);
    const Factor part{factor.data + col, factor.rank, factor.stride};
    const RowProducts products{matrix.block(0, col, matrix.rows, cols), part, out, col != 0, addition.from(col)};
    for_all(products, matrix.rows, factor.rank);
    col += cols;
  } while (col < matrix.cols);
}

void project_rows(Matrix<const float> matrix, Factor factor, float* out) {
  row_products(matrix, {}, factor, out);
}

void add_and_project_rows(Matrix<float> matrix, const float* added, Factor factor, float* out) {
  row_products({matrix.data, matrix.rows, matrix.cols, matrix.stride}, {added, matrix.data}, factor, out);
}

void project_columns(Matrix<const float> matrix, Factor factor, Matrix<float> sums) {
  for (std::size_t k = 0; k < factor.rank; ++k) std::fill_n(sums.data + k * sums.stride, matrix.cols, 0.0F);
  for_all(ColumnProducts{matrix, factor, sums}, matrix.rows, factor.rank);
}

HWY_NOINLINE void outer_products(const OuterProducts& products) {
  for_all(products, products.out.rows, products.left.rank);
}

void reconstruct(Factor left, Factor right, Matrix<float> out) {
  outer_products({left, right, out, nullptr});
}

void subtract(Factor left, Factor right, Matrix<float> out) {
  outer_products({left, right, out, out.data});
}

/// Both products of a low rank K fit the registers. So all arithmetic is done while the core waits for memory.
template <std::size_t K>
HWY_NOINLINE void replace_in_one_pass(Matrix<float> values, Product whole, float scale, Product part, float* rest) {
  constexpr std::size_t kFloatsAhead = 256;
  const D d;
  for (std::size_t row = 0; row < values.rows; ++row) {
    V of_whole[K];
    V of_part[K];
    for (std::size_t k = 0; k < K; ++k) {
      of_whole[k] = hn::Set(d, whole.left.data[k * whole.left.stride + row]);
      of_part[k] = hn::Set(d, -part.left.data[k * part.left.stride + row]);
    }
    float* const replaced = values.data + row * values.stride;
    float* const kept = rest + row * values.stride;
    for_each_vector(d, values.cols, [&](const auto& access, std::size_t j) HWY_ATTR {
      hwy::Prefetch(replaced + j + kFloatsAhead);
      hwy::Prefetch(kept + j + kFloatsAhead);
      V sum = hn::Zero(d);
      V difference = access.load(d, replaced + j);
      for (std::size_t k = 0; k < K; ++k) {
        sum = hn::MulAdd(access.load(d, whole.right.data + k * whole.right.stride + j), of_whole[k], sum);
        difference = hn::MulAdd(access.load(d, part.right.data + k * part.right.stride + j), of_part[k], difference);
      }
      access.store(d, hn::Mul(sum, hn::Set(d, scale)), replaced + j);
      access.store(d, difference, kept + j);
    });
  }
}

void replace(Matrix<float> values, const Product& whole, float scale, const Product& part, float* rest) {
  constexpr std::size_t kMostColsOfOnePass = 8192;  // The right factors then stay in the second-level cache.
  if (rest != nullptr && part.left.rank == whole.left.rank && values.cols <= kMostColsOfOnePass) {
    if (whole.left.rank == 1) return replace_in_one_pass<1>(values, whole, scale, part, rest);
    if (whole.left.rank == 2) return replace_in_one_pass<2>(values, whole, scale, part, rest);
    if (whole.left.rank == 4) return replace_in_one_pass<4>(values, whole, scale, part, rest);
  }
  // A block of `values` stays in that cache from the first product to the second.
  constexpr std::size_t kRowsOfBlock = 24;  // This is a multiple of every kRows.
  constexpr std::size_t kColsOfBlock = 2048;
  const auto from = [](Factor factor, std::size_t first) {
    return Factor{factor.data + first, factor.rank, factor.stride};
  };
  for (std::size_t row = 0; row < values.rows; row += kRowsOfBlock) {
    for (std::size_t col = 0; col < values.cols; col += kColsOfBlock) {
      const Matrix<float> block =
          values.block(row, col, std::min(kRowsOfBlock, values.rows - row), std::min(kColsOfBlock, values.cols - col));
      if (rest != nullptr) {
        const Matrix<float> kept{rest + (block.data - values.data), block.rows, block.cols, block.stride};
        outer_products({from(part.left, row), from(part.right, col), kept, block.data});
      }
      outer_products({from(whole.left, row), from(whole.right, col), block, nullptr, scale});
    }
  }
}

constexpr std::size_t kTileRows = kBlockVectors >= 16 ? 8 : 4;

/// Adds to kTileRows rows of `out`, each of C vectors, which stay in registers.
template <std::size_t C>
HWY_INLINE void add_to_tile(Factor left, Factor right, Matrix<float> out) {
  const D d;
  V sums[kTileRows][C];
  for (auto& row : sums) {
    for (V& each : row) each = hn::Zero(d);
  }
  for (std::size_t k = 0; k < left.rank; ++k) {
    V values[C];
    for (std::size_t c = 0; c < C; ++c) values[c] = hn::LoadU(d, right.data + k * right.stride + c * hn::Lanes(d));
    for (std::size_t r = 0; r < kTileRows; ++r) {
      const V factor = hn::Set(d, left.data[k * left.stride + r]);
      for (std::size_t c = 0; c < C; ++c) sums[r][c] = hn::MulAdd(factor, values[c], sums[r][c]);
    }
  }
  for (std::size_t r = 0; r < kTileRows; ++r) {
    for (std::size_t c = 0; c < C; ++c) {
      float* const place = out.data + r * out.stride + c * hn::Lanes(d);
      hn::StoreU(hn::Add(sums[r][c], hn::LoadU(d, place)), d, place);
    }
  }
}

void add_product(Factor left, Factor right, Matrix<float> out, Wanted wanted) {
  constexpr std::size_t kMostTerms = 64;  // A strip of `right` then stays in the first-level cache, beside `left`.
  const std::size_t lanes = hn::Lanes(D());
  for (std::size_t k = 0; k < left.rank; k += kMostTerms) {
    const std::size_t terms = std::min(kMostTerms, left.rank - k);
    for (std::size_t col = 0; col < out.cols; col += 2 * lanes) {
      const Factor strip{right.data + k * right.stride + col, terms, right.stride};
      const std::size_t cols = std::min(2 * lanes, out.cols - col);
      for (std::size_t row = 0; row < (wanted == Wanted::all ? out.rows : col + cols); row += kTileRows) {
        const Factor rows{left.data + k * left.stride + row, terms, left.stride};
        const Matrix<float> tile = out.block(row, col, kTileRows, cols);
        cols > lanes ? add_to_tile<2>(rows, strip, tile) : add_to_tile<1>(rows, strip, tile);
      }
    }
  }
}

constexpr std::size_t kSquare = HWY_TARGET == HWY_SCALAR ? 1 : 4;

/// Transposes kSquare rows and columns.
HWY_INLINE void transpose_square(Matrix<const float> in, Matrix<float> out) {
#if HWY_TARGET == HWY_SCALAR
  *out.data = *in.data;
#else
  const hn::FixedTag<float, kSquare> d;
  const auto row = [&](std::size_t i) HWY_ATTR { return hn::LoadU(d, in.data + i * in.stride); };
  const auto even_left = hn::InterleaveLower(d, row(0), row(2));
  const auto odd_left = hn::InterleaveLower(d, row(1), row(3));
  const auto even_right = hn::InterleaveUpper(d, row(0), row(2));
  const auto odd_right = hn::InterleaveUpper(d, row(1), row(3));
  hn::StoreU(hn::InterleaveLower(d, even_left, odd_left), d, out.data);
  hn::StoreU(hn::InterleaveUpper(d, even_left, odd_left), d, out.data + out.stride);
  hn::StoreU(hn::InterleaveLower(d, even_right, odd_right), d, out.data + 2 * out.stride);
  hn::StoreU(hn::InterleaveUpper(d, even_right, odd_right), d, out.data + 3 * out.stride);
#endif
}

void transpose(Matrix<const float> in, Matrix<float> out) {
  const std::size_t rows = in.rows / kSquare * kSquare;
  const std::size_t cols = in.cols / kSquare * kSquare;
  for (std::size_t i = 0; i < rows; i += kSquare) {
    for (std::size_t j = 0; j < cols; j += kSquare)
      transpose_square(in.block(i, j, kSquare, kSquare), out.block(j, i, kSquare, kSquare));
  }
  for (std::size_t i = 0; i < in.rows; ++i) {
    for (std::size_t j = i < rows ? cols : 0; j < in.cols; ++j)
      out.data[j * out.stride + i] = in.data[i * in.stride + j];
  }
}

}  // namespace gossamer::skinny::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace gossamer::skinny {

HWY_EXPORT(project_rows);
HWY_EXPORT(add_and_project_rows);
HWY_EXPORT(project_columns);
HWY_EXPORT(reconstruct);
HWY_EXPORT(subtract);
HWY_EXPORT(replace);
HWY_EXPORT(add_product);
HWY_EXPORT(transpose);

namespace {

constexpr std::size_t kFloatsOfPiece = std::size_t{1} << 16;  // less is not worth waking up a thread

/// Rows or columns, `length` floats each, of a piece that one thread works on: a multiple of `grain`.
std::size_t piece_of(std::size_t length, std::size_t grain) noexcept {
  return std::max<std::size_t>(kFloatsOfPiece / std::max<std::size_t>(length, 1) / grain, 1) * grain;
}

}  // namespace

void project_rows(Matrix<const float> matrix, Factor factor, float* out) {
  in_pieces(matrix.rows, piece_of(matrix.cols, 8), [&](std::size_t row, std::size_t rows) {
    HWY_DYNAMIC_DISPATCH(project_rows)
    (matrix.block(row, 0, rows, matrix.cols), factor, out + row * factor.rank);
  });
}

void add_and_project_rows(Matrix<float> matrix, const float* added, Factor factor, float* out) {
  in_pieces(matrix.rows, piece_of(matrix.cols, 24), [&](std::size_t row, std::size_t rows) {
    HWY_DYNAMIC_DISPATCH(add_and_project_rows)
    (matrix.block(row, 0, rows, matrix.cols), added + row * matrix.stride, factor, out + row * factor.rank);
  });
}

void project_columns(Matrix<const float> matrix, Factor factor, Matrix<float> sums) {
  in_pieces(matrix.cols, piece_of(matrix.rows, 1024), [&](std::size_t col, std::size_t cols) {
    HWY_DYNAMIC_DISPATCH(project_columns)
    (matrix.block(0, col, matrix.rows, cols), factor, sums.block(0, col, sums.rows, cols));
  });
}

void reconstruct(Factor left, Factor right, Matrix<float> out) {
  in_pieces(out.rows, piece_of(out.cols, 8), [&](std::size_t row, std::size_t rows) {
    HWY_DYNAMIC_DISPATCH(reconstruct)
    ({left.data + row, left.rank, left.stride}, right, out.block(row, 0, rows, out.cols));
  });
}

void subtract(Factor left, Factor right, Matrix<float> out) {
  in_pieces(out.rows, piece_of(out.cols, 8), [&](std::size_t row, std::size_t rows) {
    HWY_DYNAMIC_DISPATCH(subtract)
    ({left.data + row, left.rank, left.stride}, right, out.block(row, 0, rows, out.cols));
  });
}

void replace(Matrix<float> values, const Product& whole, float scale, const Product& part, float* rest) {
  in_pieces(values.rows, piece_of(values.cols, 24), [&](std::size_t row, std::size_t rows) {
    const auto from_row = [&](const Product& product) {
      return Product{{product.left.data + row, product.left.rank, product.left.stride}, product.right};
    };
    HWY_DYNAMIC_DISPATCH(replace)
    (values.block(row, 0, rows, values.cols), from_row(whole), scale, rest != nullptr ? from_row(part) : part,
     rest != nullptr ? rest + row * values.stride : nullptr);
  });
}

void add_product(Factor left, Factor right, Matrix<float> out, Wanted wanted) {
  HWY_DYNAMIC_DISPATCH(add_product)(left, right, out, wanted);
}

void transpose(Matrix<const float> in, Matrix<float> out) {
  HWY_DYNAMIC_DISPATCH(transpose)(in, out);
}

}  // namespace gossamer::skinny
#endif  // HWY_ONCE
