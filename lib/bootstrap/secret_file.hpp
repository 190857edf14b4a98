#pragma once

#include <string>

#include "base/secret.hpp"

/// The secrets that exist before a job does. `file` is the value of the key secret_file. No error has a secret's text.
namespace gossamer {

/// Whether the user wants a job without a secret.
[[nodiscard]] inline bool opens_job(std::string_view file) noexcept {
  return file == "none";
}

/// The text of `file`, which may be a pipe, or, if that name is empty, of GOSSAMER_SECRET, without blanks and line ends
/// around it. None if there is neither, or if `file` opens the job. Throws `argument` for a file that others may use
/// and for a text that is too short, `unsupported` without OpenSSL.
Secret given_secret(const std::string& file);

/// For processes to which nobody can send a secret: the given one, or else that in the user's home. The first process
/// that needs that file makes it. None only if `file` opens the job. Also throws `system` if it cannot be made.
Secret stored_secret(const std::string& file);

/// The path of the secret in the user's home; empty without $HOME.
std::string path_of_home_secret();

}  // namespace gossamer
