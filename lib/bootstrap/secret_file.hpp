#pragma once

#include <string>

#include "base/secret.hpp"

namespace gossamer {

/// The text of `file`, which may be a pipe, or, if that name is empty, of GOSSAMER_SECRET, without blanks and line ends
/// around it. None if there is neither. Throws `argument` for a file that others may use and for a text that is too
/// short, `unsupported` without OpenSSL. No error has the secret's text.
Secret read_secret(const std::string& file);

}  // namespace gossamer
