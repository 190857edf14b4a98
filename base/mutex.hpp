#pragma once

#include <mutex>

// Clang proves from these annotations that no guarded field is used without its mutex. scripts/lint.sh runs that proof.
#ifdef __clang__
#define GOSSAMER_ANNOTATE(what) __attribute__((what))
#else
#define GOSSAMER_ANNOTATE(what)
#endif
#define GOSSAMER_GUARDED_BY(mutex) GOSSAMER_ANNOTATE(guarded_by(mutex))
#define GOSSAMER_REQUIRES(mutex) GOSSAMER_ANNOTATE(requires_capability(mutex))

namespace gossamer {

/// The mutexes and locks of GCC's standard library have no annotations.
class GOSSAMER_ANNOTATE(capability("mutex")) Mutex : public std::mutex {
 public:
  /// Tells the analysis that the caller of a callback holds this mutex.
  void assume_held() const noexcept GOSSAMER_ANNOTATE(assert_capability(this)) {}
};

class GOSSAMER_ANNOTATE(scoped_lockable) Lock : public std::unique_lock<std::mutex> {
 public:
  explicit Lock(Mutex& held) GOSSAMER_ANNOTATE(acquire_capability(held)) : unique_lock(held) {}
  ~Lock() GOSSAMER_ANNOTATE(release_capability()) = default;
};

/// Frees the mutex of a Lock while this object lives.
class GOSSAMER_ANNOTATE(scoped_lockable) Unlock {
 public:
  explicit Unlock(Mutex& held) GOSSAMER_ANNOTATE(release_capability(held)) : mutex_(held) { mutex_.unlock(); }
  ~Unlock() GOSSAMER_ANNOTATE(release_capability()) { mutex_.lock(); }
  Unlock(Unlock&&) = delete;

 private:
  std::mutex& mutex_;
};

}  // namespace gossamer
