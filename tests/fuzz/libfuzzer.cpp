// What libFuzzer calls: see scripts/labs/fuzz.sh. PARSER in the environment names the parser. Without PARSER the
// program prints all names.
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <iostream>

#include "base/error.hpp"
#include "net/spare_memory.hpp"
#include "tests/fuzz/parsers.hpp"

// In place of net/spare_memory.cpp, since the address sanitizer does not run under ulimit -v.
std::size_t gossamer::spare_memory() noexcept {
  return std::size_t{64} << 20;
}

void gossamer::expect_spare_memory(std::size_t bytes, std::string_view what) {
  if (bytes > spare_memory()) fail(Status::memory, what);
}

namespace {

const gossamer::test::fuzz::Parser* chosen = nullptr;

}  // namespace

/// Writes the parser's examples into the folder of inputs, which is the last argument.
extern "C" int LLVMFuzzerInitialize(const int* count, char*** arguments) {
  const char* const name = std::getenv("PARSER");
  for (const auto& parser : gossamer::test::fuzz::parsers()) {
    if (name == nullptr) std::cout << parser.name << std::endl;
    if (name != nullptr && parser.name == name) chosen = &parser;
  }
  if (chosen == nullptr) std::_Exit(name == nullptr ? 0 : 2);
  int number = 0;
  for (const gossamer::test::fuzz::Input& example : chosen->examples()) {
    std::ofstream(gossamer::sentence((*arguments)[*count - 1], "/example", ++number), std::ios::binary)
        .write(reinterpret_cast<const char*>(example.data()), std::ssize(example));
  }
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const std::byte* data, std::size_t size) {
  chosen->read({data, size});
  return 0;
}
