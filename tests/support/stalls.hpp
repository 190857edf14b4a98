#pragma once

#include <fstream>
#include <string>

namespace gossamer::test {

/// Counts the time in which some thread of the machine has waited for a core. A test of a promised time subtracts that,
/// so that a busy machine cannot fail the test. A library that sleeps for too long still fails on an idle machine.
class Stalls {
 public:
  /// Since this object was made. 0 if the kernel does not report pressure.
  [[nodiscard]] double seconds() const { return total() - begin_; }

 private:
  static double total() {
    std::ifstream file("/proc/pressure/cpu");  // "some avg10=0.00 avg60=0.00 avg300=0.00 total=MICROSECONDS"
    std::string before;
    for (int equals = 0; equals < 4; ++equals) std::getline(file, before, '=');
    double microseconds = 0;
    file >> microseconds;
    return microseconds / 1e6;
  }

  double begin_ = total();
};

}  // namespace gossamer::test
