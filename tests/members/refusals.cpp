// The library, and the standard library on its behalf, call the functions at the end of this file in place of the
// system's. The allocations are those of operator new.
#undef _FORTIFY_SOURCE  // Its headers define open() themselves.
#include "tests/members/refusals.hpp"

#include <dlfcn.h>
#include <execinfo.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <pthread.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <cstdarg>
#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <new>

namespace gossamer::test {
namespace {

std::atomic<Resource> counted{Resource::none};
std::atomic<long> refused_request{0};
std::atomic<long> requests_so_far{0};

bool refuses(Resource resource) noexcept {
  if (resource != counted) return false;
  const long request = ++requests_so_far;
  if (request != std::abs(refused_request)) return refused_request < 0 && request > -refused_request;
  std::array<void*, 24> callers{};
  const int depth = backtrace(callers.data(), callers.size());
  flockfile(stdout);
  std::puts("refused");
  std::fflush(stdout);
  backtrace_symbols_fd(callers.data(), depth, STDOUT_FILENO);
  funlockfile(stdout);
  return true;
}

template <typename Function>
Function* of_system(Function* /*own*/, const char* name) noexcept {
  return reinterpret_cast<Function*>(dlsym(RTLD_NEXT, name));
}

bool refuses_descriptor() noexcept {
  if (!refuses(Resource::descriptor)) return false;
  errno = EMFILE;
  return true;
}

void* allocate(std::size_t bytes, std::size_t alignment) {
  void* memory = nullptr;
  if (refuses(Resource::allocation) || posix_memalign(&memory, alignment, bytes) != 0) throw std::bad_alloc();
  return memory;
}

}  // namespace

Resource resource_named(std::string_view name) noexcept {
  if (name == "thread") return Resource::thread;
  if (name == "allocation") return Resource::allocation;
  return name == "descriptor" ? Resource::descriptor : Resource::none;
}

void refuse(Resource resource, long k) noexcept {
  refused_request = k;
  counted = resource;
}

long requests() noexcept {
  return requests_so_far;
}

}  // namespace gossamer::test

using namespace gossamer::test;

#define SYSTEM(function) of_system(function, #function)

// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): the system's names are reserved
#pragma GCC visibility push(default)

// The standard library's other forms of new call these two, and its forms of delete call free().
// NOLINTBEGIN(misc-new-delete-overloads)
void* operator new(std::size_t bytes) {
  return allocate(bytes, alignof(std::max_align_t));
}
void* operator new(std::size_t bytes, std::align_val_t alignment) {
  return allocate(bytes, std::max(static_cast<std::size_t>(alignment), alignof(std::max_align_t)));
}
// NOLINTEND(misc-new-delete-overloads)

extern "C" {

int pthread_create(pthread_t* thread, const pthread_attr_t* attributes, void* (*work)(void*), void* argument) noexcept {
  return refuses(Resource::thread) ? EAGAIN : SYSTEM(pthread_create)(thread, attributes, work, argument);
}

int socket(int domain, int type, int protocol) noexcept {
  return refuses_descriptor() ? -1 : SYSTEM(socket)(domain, type, protocol);
}
int accept4(int listener, sockaddr* address, socklen_t* length, int flags) {
  return refuses_descriptor() ? -1 : SYSTEM(accept4)(listener, address, length, flags);
}
int eventfd(unsigned count, int flags) noexcept {
  return refuses_descriptor() ? -1 : SYSTEM(eventfd)(count, flags);
}
int epoll_create1(int flags) noexcept {
  return refuses_descriptor() ? -1 : SYSTEM(epoll_create1)(flags);
}
int timerfd_create(clockid_t clock, int flags) noexcept {
  return refuses_descriptor() ? -1 : SYSTEM(timerfd_create)(clock, flags);
}
int memfd_create(const char* name, unsigned flags) noexcept {
  return refuses_descriptor() ? -1 : SYSTEM(memfd_create)(name, flags);
}
int pipe2(int ends[2], int flags) noexcept {
  return refuses_descriptor() ? -1 : SYSTEM(pipe2)(ends, flags);
}
int getifaddrs(ifaddrs** list) noexcept {
  return refuses_descriptor() ? -1 : SYSTEM(getifaddrs)(list);
}
FILE* fopen(const char* path, const char* mode) {
  return refuses_descriptor() ? nullptr : SYSTEM(fopen)(path, mode);
}
FILE* fopen64(const char* path, const char* mode) {
  return refuses_descriptor() ? nullptr : SYSTEM(fopen64)(path, mode);
}
int open(const char* path, int flags, ...) {
  std::va_list rest;
  va_start(rest, flags);
  const mode_t mode = (flags & O_CREAT) != 0 ? va_arg(rest, mode_t) : 0;
  va_end(rest);
  return refuses_descriptor() ? -1 : SYSTEM(open)(path, flags, mode);
}
}
#pragma GCC visibility pop
// NOLINTEND(readability-inconsistent-declaration-parameter-name)
