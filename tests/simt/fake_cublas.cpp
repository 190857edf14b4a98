// The functions of cuBLAS that examples call, over the simulated driver.
#include <cstddef>

#include "tests/support/fake_cuda.hpp"

namespace {

struct Product {
  const float* a;
  const float* b;
  float* c;
  std::size_t rows, columns, terms;
  std::size_t a_stride, b_stride, c_stride;
  std::size_t a_transposed, b_transposed;
};

/// c = a b, of matrices by columns.
void carry_out(void* arguments) {
  const Product& work = *static_cast<const Product*>(arguments);
  for (std::size_t j = 0; j < work.columns; ++j) {
    for (std::size_t i = 0; i < work.rows; ++i) {
      float sum = 0;
      for (std::size_t k = 0; k < work.terms; ++k) {
        sum += work.a[work.a_transposed != 0 ? i * work.a_stride + k : k * work.a_stride + i] *
               work.b[work.b_transposed != 0 ? k * work.b_stride + j : j * work.b_stride + k];
      }
      work.c[j * work.c_stride + i] = sum;
    }
  }
}

/// What a cublasHandle_t points to.
struct Handle {
  void* stream = nullptr;
};

}  // namespace

// NOLINTBEGIN(readability-identifier-naming,readability-function-size): the names and parameters are cuBLAS'.
extern "C" {
int cublasCreate_v2(Handle** handle) {
  *handle = new Handle;
  return 0;
}
int cublasDestroy_v2(Handle* handle) {
  delete handle;
  return 0;
}
int cublasSetStream_v2(Handle* handle, void* stream) {
  handle->stream = stream;
  return 0;
}
int cublasSgemm_v2(Handle* handle, int a_form, int b_form, int rows, int columns, int terms, const float* alpha,
                   const float* a, int a_stride, const float* b, int b_stride, const float* beta, float* c,
                   int c_stride) {
  constexpr int kInvalid = 7;
  if (*alpha != 1 || *beta != 0) return kInvalid;
  const auto size = [](int value) { return static_cast<std::size_t>(value); };
  const Product work = {a,
                        b,
                        c,
                        size(rows),
                        size(columns),
                        size(terms),
                        size(a_stride),
                        size(b_stride),
                        size(c_stride),
                        size(a_form),
                        size(b_form)};
  return fake_cuda_enqueue(handle->stream, carry_out, &work, sizeof(work));
}
}
// NOLINTEND(readability-identifier-naming,readability-function-size)
