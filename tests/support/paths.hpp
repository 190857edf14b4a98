#pragma once

#include <string>

/// Where the tests find files. Only paths.cpp is compiled with these folders: a path in every command line would keep
/// checkouts from sharing objects by ccache.
namespace gossamer::test {

/// The absolute path of a file of the repository, such as "tests/golden".
std::string source_path(const std::string& relative);
/// The absolute path of a file that the build has made in its folder tests/, such as "failure_worker".
std::string built_path(const std::string& relative);

}  // namespace gossamer::test
