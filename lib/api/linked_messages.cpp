// A goss_messages over the addresses of MPI's functions. gossamer_mpi.h has the same over their names.
#include <array>
#include <bit>

#include "lib/api/guard.hpp"

namespace gossamer {
namespace {

/// MPICH's handles are ints, and those of Open MPI and of the standard ABI are pointers.
template <typename Bits, typename Handle>
struct LinkedMpi {
  using MpiStatus = std::array<std::uint64_t, 8>;  // No MPI has a larger one.

  static const goss_linked_channel& of(void* channel) noexcept { return *static_cast<goss_linked_channel*>(channel); }
  static Handle handle(std::uintptr_t bits) noexcept { return std::bit_cast<Handle>(static_cast<Bits>(bits)); }
  template <typename... Arguments>
  static int call(void (*function)(), Arguments... arguments) noexcept {
    return reinterpret_cast<int (*)(Arguments...)>(function)(arguments...);
  }

  // NOLINTNEXTLINE(readability-function-size): goss_messages prescribes the parameters
  template <void (*goss_linked_channel::*start)(), typename Data>
  static int post(void* channel, int peer, int tag, Data* data, std::size_t bytes, void* request) noexcept {
    const goss_linked_channel& mpi = of(channel);
    return call(mpi.*start, data, static_cast<int>(bytes), handle(mpi.byte), peer, tag, handle(mpi.comm), request);
  }
  static int any(void* channel, int count, void* requests, int /*block*/, int* index) noexcept {
    MpiStatus status{};
    int found = -1;
    int is_done = 0;
    const int code = call(of(channel).testany, count, requests, &found, &is_done, status.data());
    if (is_done != 0 && found >= 0) *index = found;
    return code;
  }
  static int cancel(void* channel, void* request) noexcept {
    const int code = call(of(channel).cancel, request);
    return code != 0 ? code : call(of(channel).request_free, request);
  }
  /// Any probe lets MPI work.
  static int progress(void* channel) noexcept {
    MpiStatus status{};
    int has_message = 0;
    return call(of(channel).iprobe, 0, 0, handle(of(channel).comm), &has_message, status.data());
  }

  static void link(goss_messages& messages) noexcept {
    messages.isend = post<&goss_linked_channel::isend, const void>;
    messages.irecv = post<&goss_linked_channel::irecv, void>;
    messages.any = any;
    messages.cancel = cancel;
    messages.progress = progress;
  }
};

}  // namespace
}  // namespace gossamer

using namespace gossamer;

goss_status goss_messages_link(goss_messages* messages) {
  return guard([&] {
    const std::size_t bytes = required(messages, "messages").request_bytes;
    if (bytes == sizeof(int)) return LinkedMpi<unsigned, int>::link(*messages);
    if (bytes == sizeof(void*)) return LinkedMpi<std::uintptr_t, void*>::link(*messages);
    fail(Status::argument, "messages->request_bytes is ", bytes, ", and MPI's handles must be ints or pointers");
  });
}
