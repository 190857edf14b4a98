// The mean of gradients as a custom call of XLA's, "gossamer_average". gossamer/_xla.py is its only user.
//
// One call takes all gradients of a step, since XLA may run independent calls in another order on each rank. Its
// attribute `group` is a number and no pointer, since a compiled program may come from a cache.
#include <array>
#include <cstring>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "gossamer/gossamer.h"
#include "xla/ffi/api/ffi.h"

/// Checks a step's report with the other ranks, and may change its numbers. To fail the step it writes up to `capacity`
/// characters into `message`.
using goss_xla_review = void (*)(float* report, std::size_t count, char* message, std::size_t capacity);

namespace {

namespace ffi = xla::ffi;

struct Group {
  std::mutex mutex;  // held during a call
  std::vector<goss_tensor*> tensors;
  goss_xla_review review = nullptr;  // if there is one, the last operand is its report, and has no tensor
  bool is_forgotten = false;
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

/// Whether the buffer has the type and size of the call's operand `index`.
bool fits(const Group& group, std::size_t index, const ffi::AnyBuffer& buffer) {
  if (index == group.tensors.size()) return buffer.element_type() == ffi::F32;
  constexpr std::array kTypes = {ffi::F32, ffi::F64, ffi::F16, ffi::BF16};  // by goss_dtype
  const goss_tensor* const tensor = group.tensors[index];
  return buffer.element_type() == kTypes.at(static_cast<std::size_t>(goss_tensor_dtype(tensor))) &&
         buffer.element_count() == goss_tensor_count(tensor);
}

/// Returns the review's error, or nothing.
std::string objection_to(const ffi::AnyBuffer& report, goss_xla_review review) {
  std::array<char, 2048> message{};
  review(static_cast<float*>(report.untyped_data()), report.element_count(), message.data(), message.size() - 1);
  return message.data();
}

/// Replaces each result, which holds this rank's values, by its mean. The review runs while the gradients travel.
ffi::Error reduce(const Group& group, const std::vector<ffi::AnyBuffer>& results) {
  std::vector<goss_request*> requests(group.tensors.size(), nullptr);
  std::string error;
  for (std::size_t i = 0; i < requests.size() && error.empty(); ++i) {
    if (goss_iallreduce(group.tensors[i], results[i].untyped_data(), GOSS_MEAN, &requests[i]) != GOSS_OK) {
      error = goss_last_error();
    }
  }
  if (error.empty() && group.review != nullptr) error = objection_to(results.back(), group.review);
  const goss_status status = goss_wait_all(static_cast<int>(requests.size()), requests.data());
  if (status != GOSS_OK && error.empty()) error = goss_last_error();
  return error.empty() ? ffi::Error::Success() : ffi::Error::Internal("gossamer: " + error);
}

ffi::Error average(ffi::RemainingArgs operands, ffi::RemainingRets outputs, std::int64_t number) {
  const std::shared_ptr<Group> group = group_of(number);
  std::unique_lock<std::mutex> lock;
  if (group) lock = std::unique_lock(group->mutex);
  if (!group || group->is_forgotten) return ffi::Error::InvalidArgument("gossamer: the communicator is closed");
  const std::size_t count = group->tensors.size() + (group->review != nullptr ? 1 : 0);
  if (operands.size() != count || outputs.size() != operands.size()) {
    return ffi::Error::InvalidArgument("gossamer: the call has other gradients than were registered");
  }
  std::vector<ffi::AnyBuffer> results;
  for (std::size_t i = 0; i < operands.size(); ++i) {
    const ffi::AnyBuffer from = operands.get<ffi::AnyBuffer>(i).value();
    const ffi::AnyBuffer to = *outputs.get<ffi::AnyBuffer>(i).value();
    if (!fits(*group, i, from) || !fits(*group, i, to)) {
      return ffi::Error::InvalidArgument("gossamer: gradient " + std::to_string(i) + " has another type or size");
    }
    if (to.size_bytes() > 0 && to.untyped_data() != from.untyped_data()) {
      std::memcpy(to.untyped_data(), from.untyped_data(), to.size_bytes());
    }
    results.push_back(to);
  }
  return reduce(*group, results);
}

}  // namespace

/// Returns the number by which calls name these tensors. They and `review` (may be null) must last until
/// goss_xla_forget().
extern "C" GOSS_API std::int64_t goss_xla_add_group(goss_tensor* const* tensors, int count, goss_xla_review review) {
  auto group = std::make_shared<Group>();
  group->tensors.assign(tensors, tensors + count);
  group->review = review;
  const std::lock_guard lock(groups().mutex);
  groups().by_number.emplace(groups().made, std::move(group));
  return groups().made++;
}

/// Waits for the group's call, if one is under way. Later ones fail.
extern "C" GOSS_API void goss_xla_forget(std::int64_t number) {
  const std::shared_ptr<Group> group = group_of(number);
  if (!group) return;
  const std::scoped_lock lock(group->mutex, groups().mutex);
  group->is_forgotten = true;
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
