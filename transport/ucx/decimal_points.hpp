#pragma once

#include <clocale>

namespace gossamer::ucx {

/// Gives the calling thread the locale "C" while the object exists: UCX reads numbers in its settings, such as 0.5, by
/// the locale, which may want a decimal comma.
class DecimalPoints {
 public:
  DecimalPoints() noexcept : classic_(newlocale(LC_ALL_MASK, "C", nullptr)), before_(uselocale(classic_)) {}
  ~DecimalPoints() {
    uselocale(before_);
    freelocale(classic_);
  }
  DecimalPoints(const DecimalPoints&) = delete;
  DecimalPoints& operator=(const DecimalPoints&) = delete;

 private:
  locale_t classic_;
  locale_t before_;
};

}  // namespace gossamer::ucx
