#include "lib/bootstrap/secret_file.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <mutex>

#include "base/descriptors.hpp"
#include "base/error.hpp"
#include "base/text.hpp"
#include "base/token.hpp"
#include "lib/bootstrap/job.hpp"
#include "lib/bootstrap/short_text.hpp"
#include "net/socket.hpp"
#include "net/tls.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kShortest = 16;  // who has heard one handshake can try all shorter texts at home
constexpr std::size_t kLongest = 4096;

/// A pipe can be read only once, but a process may make several communicators.
std::string secret_in_pipe(const std::string& file, const struct stat& facts, const std::string& what) {
  constexpr double kWriterSeconds = 30;
  static std::mutex guard;
  static std::map<std::pair<dev_t, ino_t>, std::string> texts;
  const std::lock_guard lock(guard);
  std::string& text = texts[{facts.st_dev, facts.st_ino}];
  if (text.empty()) text = read_short_text_from_pipe(file, kLongest, what, kWriterSeconds);
  return text;
}

/// Kubernetes gives a secret's file to root, on a read-only mount, and lets the pod's group read the file.
bool is_open_to_others(const std::string& file, const struct stat& facts) {
  struct statvfs mount {};
  const bool is_provided = facts.st_uid == 0 || (statvfs(file.c_str(), &mount) == 0 && (mount.f_flag & ST_RDONLY) != 0);
  return (facts.st_mode & (S_IRWXG | S_IRWXO) & ~(is_provided ? mode_t{S_IRGRP} : 0)) != 0;
}

std::string text_in(const std::string& file, const std::string& what) {
  struct stat facts {};
  if (stat(file.c_str(), &facts) != 0) fail(Status::argument, what, " cannot be read: ", errno_text(errno));
  if ((S_ISREG(facts.st_mode) || S_ISFIFO(facts.st_mode)) && is_open_to_others(file, facts)) {
    fail(Status::argument, what,
         " is open to other users: give it mode 0600 (chmod 600; in Kubernetes defaultMode: 0400), "
         "or put the text into GOSSAMER_SECRET");
  }
  return S_ISFIFO(facts.st_mode) ? secret_in_pipe(file, facts, what) : read_short_text(file, kLongest, what);
}

Secret secret_in(std::string_view words, const std::string& what, Secret::Origin origin) {
  const std::string text(trimmed(words));
  if (text.size() < kShortest || text.size() > kLongest) {
    fail(Status::argument, what, " must have ", kShortest, " to ", kLongest,
         " characters; `openssl rand -hex 16` makes such a text");
  }
  return {key_from(text), origin};
}

[[noreturn]] void fail_for_home(const std::string& why) {
  fail(Status::system, "this job needs a secret, and ", why, ". ", cure_for_secret());
}

bool is_there(const std::string& file) {
  std::error_code ignored;
  return std::filesystem::exists(file, ignored);
}

std::string random_line() {
  constexpr std::string_view kHexLetters = "0123456789abcdef";
  std::array<std::byte, 64> bytes{};
  fill_randomly(bytes);
  std::string line;
  for (const std::byte each : bytes) line += kHexLetters[static_cast<std::size_t>(each) % kHexLetters.size()];
  return line + '\n';
}

/// Many ranks may do this at once. The file gets its name only when it is whole, and link() replaces nothing, also on
/// NFS. So all ranks read the text of the first.
void make_home_secret(const std::string& file) {
  const std::string line = random_line();
  std::string draft = file + ".XXXXXX";
  reserve_standard_descriptors();
  const Fd out(mkostemp(draft.data(), O_CLOEXEC));  // It has the mode 0600.
  const bool is_made = out.valid() && ::write(out.get(), line.data(), line.size()) == std::ssize(line) &&
                       fsync(out.get()) == 0 && link(draft.c_str(), file.c_str()) == 0;
  const int error = errno;
  if (out.valid()) unlink(draft.c_str());
  if (!is_made && !is_there(file)) fail_for_home(file + " cannot be made: " + errno_text(error));
}

/// Where anybody may write to the home, as under HOME=/tmp, another user could have chosen the text.
void expect_own(const std::string& file) {
  struct stat facts {};
  struct stat home {};
  if (stat(file.c_str(), &facts) != 0 || stat(std::filesystem::path(file).parent_path().c_str(), &home) != 0) return;
  if (facts.st_uid == geteuid() || facts.st_uid == 0 || facts.st_uid == home.st_uid) return;
  fail_for_home(sentence(file, " belongs to user ", facts.st_uid, ", in a folder that is not that user's"));
}

Secret home_secret() {
  const std::string file = path_of_home_secret();
  if (file.empty()) fail_for_home("HOME is not set");
  if (!is_there(file)) make_home_secret(file);
  expect_own(file);
  return secret_in(text_in(file, file), file, Secret::Origin::home);
}

}  // namespace

std::string path_of_home_secret() {
  const std::string_view home = variable_value("HOME");
  return home.empty() ? "" : sentence(home, "/", kSecretInHome);
}

Secret given_secret(const std::string& file) {
  if (file.empty()) {
    const char* const variable = std::getenv("GOSSAMER_SECRET");
    return variable == nullptr ? Secret() : secret_in(variable, "GOSSAMER_SECRET", Secret::Origin::given);
  }
  if (opens_job(file)) return {};
  if (file == path_of_home_secret()) return home_secret();
  const std::string what = "secret_file=" + file;
  return secret_in(text_in(file, what), what, Secret::Origin::given);
}

Secret stored_secret(const std::string& file) {
  const Secret given = given_secret(file);
  return given.is_set() || opens_job(file) ? given : home_secret();
}

}  // namespace gossamer
