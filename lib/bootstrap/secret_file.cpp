#include "lib/bootstrap/secret_file.hpp"

#include <sys/stat.h>
#include <sys/statvfs.h>

#include <cerrno>
#include <cstdlib>
#include <map>
#include <mutex>

#include "base/error.hpp"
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

std::string text_in(const std::string& file) {
  const std::string what = "secret_file=" + file;
  struct stat facts {};
  if (stat(file.c_str(), &facts) != 0) fail(Status::argument, what, " cannot be read: ", errno_text(errno));
  if ((S_ISREG(facts.st_mode) || S_ISFIFO(facts.st_mode)) && is_open_to_others(file, facts)) {
    fail(Status::argument, what,
         " is open to other users: give it mode 0600 (chmod 600; in Kubernetes defaultMode: 0400), "
         "or put the text into GOSSAMER_SECRET");
  }
  return S_ISFIFO(facts.st_mode) ? secret_in_pipe(file, facts, what) : read_short_text(file, kLongest, what);
}

}  // namespace

Secret read_secret(const std::string& file) {
  const char* const variable = std::getenv("GOSSAMER_SECRET");
  if (file.empty() && variable == nullptr) return {};
  const std::string text = trimmed(file.empty() ? variable : text_in(file));
  if (text.size() < kShortest || text.size() > kLongest) {
    fail(Status::argument, file.empty() ? "GOSSAMER_SECRET" : "secret_file=" + file, " must have ", kShortest, " to ",
         kLongest, " characters; `openssl rand -hex 16` makes such a text");
  }
  return secret_from(text);
}

}  // namespace gossamer
