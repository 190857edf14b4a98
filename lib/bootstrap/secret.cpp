#include "lib/bootstrap/secret.hpp"

#include <dlfcn.h>
#include <sys/stat.h>

#include <cerrno>
#include <cstdlib>
#include <map>
#include <mutex>
#include <vector>

#include "base/error.hpp"
#include "lib/bootstrap/short_text.hpp"
#include "net/socket.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kShortest = 16;  // who has heard one proof can try all shorter texts at home
constexpr std::size_t kLongest = 4096;

/// The two functions of libcrypto, which are the same in OpenSSL 1.1 and 3.
struct Crypto {
  const void* (*sha256)() = nullptr;
  void* (*hmac)(const void* digest, const void* key, int key_bytes, const void* data, std::size_t bytes, void* out,
                unsigned* out_bytes) = nullptr;

  Crypto() {
    void* library = dlopen("libcrypto.so.3", RTLD_LAZY | RTLD_LOCAL);
    if (library == nullptr) library = dlopen("libcrypto.so.1.1", RTLD_LAZY | RTLD_LOCAL);
    if (library != nullptr) {
      sha256 = reinterpret_cast<decltype(sha256)>(dlsym(library, "EVP_sha256"));
      hmac = reinterpret_cast<decltype(hmac)>(dlsym(library, "HMAC"));
    }
    if (sha256 == nullptr || hmac == nullptr) {
      fail(Status::unsupported,
           "a secret needs OpenSSL's libcrypto.so.3 or libcrypto.so.1.1, and this host has neither");
    }
  }
  static const Crypto& get() {
    static const Crypto kCrypto;
    return kCrypto;
  }
};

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

std::string text_in(const std::string& file) {
  const std::string what = "secret_file=" + file;
  struct stat facts {};
  if (stat(file.c_str(), &facts) != 0) fail(Status::argument, what, " cannot be read: ", errno_text(errno));
  if ((S_ISREG(facts.st_mode) || S_ISFIFO(facts.st_mode)) && (facts.st_mode & (S_IRWXG | S_IRWXO)) != 0) {
    fail(Status::argument, what, " is open to other users: give it mode 0600 (chmod 600)");
  }
  return S_ISFIFO(facts.st_mode) ? secret_in_pipe(file, facts, what) : read_short_text(file, kLongest, what);
}

}  // namespace

Secret Secret::read(const std::string& file) {
  const char* const variable = std::getenv("GOSSAMER_SECRET");
  if (file.empty() && variable == nullptr) return {};
  Secret secret;
  secret.text_ = trimmed(file.empty() ? variable : text_in(file));
  if (secret.text_.size() < kShortest || secret.text_.size() > kLongest) {
    fail(Status::argument, file.empty() ? "GOSSAMER_SECRET" : "secret_file=" + file, " must have ", kShortest, " to ",
         kLongest, " characters; `openssl rand -hex 16` makes such a text");
  }
  Crypto::get();
  return secret;
}

Secret::Proof Secret::prove(std::string_view role, std::initializer_list<Bytes> parts) const {
  Proof proof{};
  if (!is_set()) return proof;
  const Bytes name = std::as_bytes(std::span(role));
  std::vector<std::byte> all(name.begin(), name.end());
  all.push_back(std::byte{0});
  for (const Bytes part : parts) all.insert(all.end(), part.begin(), part.end());
  const Crypto& crypto = Crypto::get();
  const auto length = static_cast<int>(text_.size());
  if (crypto.hmac(crypto.sha256(), text_.data(), length, all.data(), all.size(), proof.data(), nullptr) == nullptr) {
    fail(Status::system, "OpenSSL cannot compute HMAC-SHA-256");
  }
  return proof;
}

bool Secret::confirms(const Proof& proof, std::string_view role, std::initializer_list<Bytes> parts) const {
  const Proof own = prove(role, parts);
  volatile unsigned differences = 0;
  for (std::size_t i = 0; i < own.size(); ++i) differences = differences | std::to_integer<unsigned>(own[i] ^ proof[i]);
  return differences == 0;
}

}  // namespace gossamer
