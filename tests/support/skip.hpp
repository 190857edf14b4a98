#pragma once

namespace gossamer::test {

/// Says that this machine cannot run a test case, or a part of one. Unless a test fails, the program then ends with 77,
/// which ctest reports as a skip.
void skip(const char* reason);

}  // namespace gossamer::test
