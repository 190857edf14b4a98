#include "lib/host/shared_region.hpp"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "base/descriptors.hpp"
#include "base/error.hpp"
#include "base/file_limit.hpp"

namespace gossamer {

namespace {

int make_file() {
  reserve_standard_descriptors();
  // MFD_NOEXEC_SEAL: some systems refuse files that could be executed; kernels before 6.3 do not know the flag.
  constexpr unsigned kNoExecution = 8;
  const int file = memfd_create("gossamer", MFD_CLOEXEC | kNoExecution);
  return file < 0 && errno == EINVAL ? memfd_create("gossamer", MFD_CLOEXEC) : file;
}

/// Whether the kernel, or the rules of a container, know no memfd_create.
bool is_forbidden(int error) {
  return error == ENOSYS || error == EPERM || error == EACCES;
}

}  // namespace

SharedRegion::SharedRegion(std::size_t bytes) : file_(make_file()), bytes_(bytes) {
  const bool forbidden = !file_.valid() && is_forbidden(errno);
  if (file_.valid() && bytes > max_file_bytes()) {
    fail(Status::memory, "the ranks of this host need ", bytes, " bytes of shared memory, and a file may have only ",
         max_file_bytes(), " bytes: raise ulimit -f, or set node=off");
  }
  if (!forbidden && (!file_.valid() || ftruncate(file_.get(), static_cast<off_t>(bytes)) != 0)) {
    fail(Status::memory, "no ", bytes, " bytes of memory for the ranks of this host to share: ", std::strerror(errno));
  }
  map();
}

SharedRegion::SharedRegion(const OpenFile& file, std::size_t bytes) : bytes_(bytes) {
  if (file.descriptor < 0) {
    fail(Status::unsupported, "process ", file.process,
         " cannot share memory, since its system forbids memfd_create; with node=off ranks exchange messages instead");
  }
  file_ = file.open(O_RDWR);
  map();
  hide();
}

SharedRegion::~SharedRegion() {
  if (memory_ != nullptr) munmap(memory_, bytes_);
}

void SharedRegion::map() {
  const int flags = file_.valid() ? MAP_SHARED : MAP_SHARED | MAP_ANONYMOUS;
  void* const memory = mmap(nullptr, bytes_, PROT_READ | PROT_WRITE, flags, file_.get(), 0);
  if (memory == MAP_FAILED) {
    fail(Status::memory, "no room for ", bytes_, " bytes of shared memory: ", std::strerror(errno));
  }
  memory_ = static_cast<std::byte*>(memory);
}

void SharedRegion::leave() noexcept {
  memory_ = nullptr;
}

}  // namespace gossamer
