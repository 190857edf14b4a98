#pragma once

#include <array>
#include <cstddef>
#include <string>
#include <thread>

#include "base/dtype.hpp"
#include "lib/device/device_stream.hpp"

namespace gossamer {

/// An ncclComm_t: the GPUs of a few ranks, which NCCL sums over. Gossamer does not link NCCL: it takes the libnccl.so.2
/// that the program has loaded, or opens one. Functions throw `unsupported` where there is none of version 2.14 or
/// later, `system` with NCCL's explanation if it fails, and `timeout` if other ranks do not come. All ranks must call
/// the functions in the same order. One thread at a time.
class Nccl {
 public:
  using Id = std::array<std::byte, 128>;  ///< an ncclUniqueId, by which the ranks meet

  /// "2.28.9"
  static std::string version();

  /// For one of the ranks to make. The others get it from that rank.
  static Id new_id();

  /// This rank's place among them, and its GPU.
  struct Member {
    int ranks = 1;
    int rank = 0;
    DeviceAllocation gpu{};
  };
  /// Returns when all ranks have come and NCCL has summed a few numbers. `seconds`: how long others are waited for,
  /// here and in each function.
  Nccl(const Id& id, const Member& member, double seconds);
  ~Nccl();
  Nccl(Nccl&&) = delete;

  /// The CUDA stream that carries out the functions below, and nothing else.
  [[nodiscard]] DeviceStream& stream() noexcept { return stream_; }

  /// Values in device memory.
  struct Values {
    void* data = nullptr;
    std::size_t count = 0;
    DType dtype = DType::float32;
  };
  enum class Op : int { sum = 0, mean = 4 };  // ncclSum, ncclAvg
  /// Rank r's `own` becomes the sum or mean of all ranks' values [r · own.count, (r + 1) · own.count) from `all` on.
  void reduce_scatter(const void* all, const Values& own, Op op);
  /// `all` becomes every rank's `own`, in the ranks' order.
  void all_gather(const Values& own, void* all);
  /// The last rank's `sum` becomes the sum or mean of all ranks' `values`.
  void reduce_to_last(const void* values, const Values& sum, Op op);
  /// All ranks' `values` become the last rank's `own`.
  void broadcast_from_last(const void* own, const Values& values);

  /// Ends work that waits for a rank which has failed. No other function may follow.
  void abort() noexcept;

 private:
  struct Functions;
  static const Functions& functions();
  void expect_done(int result, const char* function);
  template <typename Function, typename... Arguments>
  void launch(const char* name, Function function, Arguments... arguments);
  void try_out();

  Member member_;
  double seconds_;
  void* comm_ = nullptr;
  bool is_aborted_ = false;
  DeviceStream stream_;
  std::jthread aborting_;  // last, since the thread uses the other members
};

}  // namespace gossamer
