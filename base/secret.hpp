#pragma once

#include <array>
#include <cstddef>
#include <string_view>

namespace gossamer {

/// What the processes of a job know, and others do not: the key of their connections by TLS. See key_from().
class Secret {
 public:
  using Key = std::array<std::byte, 32>;
  enum class Origin {
    none,   ///< The job is open, or has no port. Its connections are plain TCP.
    given,  ///< by secret_file= or GOSSAMER_SECRET
    home,   ///< from the file kSecretInHome
    drawn   ///< by rank 0, which has sent it by the bootstrap
  };

  Secret() = default;
  Secret(const Key& key, Origin origin) noexcept : origin_(origin), key_(key) {}

  [[nodiscard]] bool is_set() const noexcept { return origin_ != Origin::none; }
  [[nodiscard]] Origin origin() const noexcept { return origin_; }
  [[nodiscard]] const Key& key() const noexcept { return key_; }

 private:
  Origin origin_ = Origin::none;
  Key key_{};
};

/// Which connections go by TLS, if there is a secret.
enum class TlsUse {
  always,
  if_public,  ///< those at which either side sees a public address
  never
};

/// The name of the user's own secret in $HOME.
inline constexpr std::string_view kSecretInHome = ".gossamer_secret";

}  // namespace gossamer
