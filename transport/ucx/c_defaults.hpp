#pragma once

#include <cfenv>
#include <clocale>

namespace gossamer::ucx {

/// Gives the calling thread the locale "C" and no floating-point traps while the object exists. UCX reads numbers in
/// its settings, such as 0.5, by the locale, which may want a decimal comma. UCX 1.22 traps while it makes a worker.
class CDefaults {
 public:
  CDefaults() noexcept : classic_(newlocale(LC_ALL_MASK, "C", nullptr)), before_(uselocale(classic_)) {
    std::feholdexcept(&traps_);
  }
  ~CDefaults() {
    std::fesetenv(&traps_);
    uselocale(before_);
    freelocale(classic_);
  }
  CDefaults(CDefaults&&) = delete;

 private:
  locale_t classic_;
  locale_t before_;
  std::fenv_t traps_{};
};

}  // namespace gossamer::ucx
