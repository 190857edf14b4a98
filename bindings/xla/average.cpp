// The mean of gradients as a custom call of XLA's, "gossamer_average". gossamer/_xla.py is its only user.
//
// One call takes all gradients of a step, since XLA may run independent calls in another order on each rank. Its
// attribute `group` is a number and no pointer, since a compiled program may come from a cache.
#include <algorithm>
#include <array>
#include <cmath>
#include <cstring>
#include <map>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <vector>

#include "gossamer/gossamer.h"
#include "xla/ffi/api/ffi.h"

namespace {

namespace ffi = xla::ffi;

struct Group {
  std::mutex mutex;  // held during a call
  std::vector<goss_tensor*> tensors;
  /// Null, or by how much the last operand may differ from its mean, relative to the largest element of that.
  const float* tolerance = nullptr;
  std::string different;  // the error if it differs more
};

struct Groups {
  std::mutex mutex;
  std::map<std::int64_t, std::shared_ptr<Group>> by_number;
  std::int64_t made = 0;
};

Groups& groups() {
  static auto* const all = new Groups;  // never destroyed: XLA's threads may outlive main()
  return *all;
}

std::shared_ptr<Group> group_of(std::int64_t number) {
  const std::lock_guard lock(groups().mutex);
  const auto place = groups().by_number.find(number);
  return place == groups().by_number.end() ? nullptr : place->second;
}

bool fits(const goss_tensor* tensor, const ffi::AnyBuffer& buffer) {
  constexpr std::array kTypes = {ffi::F32, ffi::F64, ffi::F16, ffi::BF16};  // by goss_dtype
  return buffer.element_type() == kTypes.at(static_cast<std::size_t>(goss_tensor_dtype(tensor))) &&
         buffer.element_count() == goss_tensor_count(tensor);
}

std::span<const float> floats_of(const ffi::AnyBuffer& buffer) {
  return {static_cast<const float*>(buffer.untyped_data()), buffer.element_count()};
}

bool differs(std::span<const float> mine, std::span<const float> mean, float tolerance) {
  float largest = 0;
  float difference = 0;
  for (std::size_t i = 0; i < mine.size(); ++i) {
    largest = std::max(largest, std::abs(mean[i]));
    difference = std::max(difference, std::abs(mine[i] - mean[i]));
  }
  return difference > tolerance * largest;
}

/// Replaces each result, which holds this rank's values, by its mean.
ffi::Error reduce(const std::vector<goss_tensor*>& tensors, const std::vector<ffi::AnyBuffer>& results) {
  std::vector<goss_request*> requests(tensors.size(), nullptr);
  std::string error;
  for (std::size_t i = 0; i < tensors.size() && error.empty(); ++i) {
    if (goss_iallreduce(tensors[i], results[i].untyped_data(), GOSS_MEAN, &requests[i]) != GOSS_OK) {
      error = goss_last_error();
    }
  }
  if (goss_wait_all(static_cast<int>(requests.size()), requests.data()) != GOSS_OK) error = goss_last_error();
  return error.empty() ? ffi::Error::Success() : ffi::Error::Internal("gossamer: " + error);
}

ffi::Error average(ffi::RemainingArgs operands, ffi::RemainingRets outputs, std::int64_t number) {
  const std::shared_ptr<Group> group = group_of(number);
  std::unique_lock<std::mutex> lock;
  if (group) lock = std::unique_lock(group->mutex);
  if (!group || group->tensors.empty()) return ffi::Error::InvalidArgument("gossamer: the communicator is closed");
  if (operands.size() != group->tensors.size() || outputs.size() != operands.size()) {
    return ffi::Error::InvalidArgument("gossamer: the call has other gradients than were registered");
  }
  std::vector<ffi::AnyBuffer> results;
  for (std::size_t i = 0; i < operands.size(); ++i) {
    const ffi::AnyBuffer from = operands.get<ffi::AnyBuffer>(i).value();
    const ffi::AnyBuffer to = *outputs.get<ffi::AnyBuffer>(i).value();
    if (!fits(group->tensors[i], from) || !fits(group->tensors[i], to)) {
      return ffi::Error::InvalidArgument("gossamer: gradient " + std::to_string(i) + " has another type or size");
    }
    if (to.size_bytes() > 0 && to.untyped_data() != from.untyped_data()) {
      std::memcpy(to.untyped_data(), from.untyped_data(), to.size_bytes());
    }
    results.push_back(to);
  }
  const std::span<const float> last = group->tolerance != nullptr ? floats_of(results.back()) : std::span<float>();
  const std::vector<float> mine(last.begin(), last.end());
  ffi::Error outcome = reduce(group->tensors, results);
  if (outcome.success() && group->tolerance != nullptr && differs(mine, last, *group->tolerance)) {
    return ffi::Error::InvalidArgument(group->different);
  }
  return outcome;
}

}  // namespace

/// Returns the number by which calls name these tensors. `tolerance` (may be null) and the tensors must last until
/// goss_xla_forget(); with a tolerance the last tensor is of float32.
extern "C" GOSS_API std::int64_t goss_xla_group(goss_tensor* const* tensors, int count, const float* tolerance,
                                                const char* different) {
  auto group = std::make_shared<Group>();
  group->tensors.assign(tensors, tensors + count);
  group->tolerance = tolerance;
  group->different = different;
  const std::lock_guard lock(groups().mutex);
  groups().by_number.emplace(groups().made, std::move(group));
  return groups().made++;
}

/// Waits for the group's call, if one is under way. Later ones fail.
extern "C" GOSS_API void goss_xla_forget(std::int64_t number) {
  const std::shared_ptr<Group> group = group_of(number);
  if (!group) return;
  const std::scoped_lock lock(group->mutex, groups().mutex);
  group->tensors.clear();
  groups().by_number.erase(number);
}

extern "C" GOSS_API XLA_FFI_Error* goss_xla_average(XLA_FFI_CallFrame* frame) {
  static auto* const handler =
      ffi::Ffi::Bind().RemainingArgs().RemainingRets().Attr<std::int64_t>("group").To(average).release();
  return handler->Call(frame);
}

/// For TensorFlow, whose Python cannot register a call. `api`: what xla::ffi::GetXlaFfiApi() returns. 0 on success.
extern "C" GOSS_API int goss_xla_register(const XLA_FFI_Api* api) {
  return ffi::Ffi::RegisterStaticHandler(api, "gossamer_average", "Host", goss_xla_average) == nullptr ? 0 : 1;
}
