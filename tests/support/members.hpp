#pragma once

#include <random>

#include "base/token.hpp"
#include "tests/support/world.hpp"

/// Groups under on_failure=shrink whose members are threads.
namespace gossamer::test::members {

inline constexpr std::size_t kRows = 96;
inline constexpr std::size_t kColumns = 67;
inline constexpr std::size_t kCount = kRows * kColumns;

/// Returns the configuration of a new job.
inline std::string shrinking(const std::string& more) {
  return sentence("on_failure=shrink patience=20 meet=127.0.0.1 job=", random_token(), " ", more);
}

inline CommHandle join(const std::string& config) {
  goss_comm* comm = nullptr;
  ok(goss_comm_create_env(config.c_str(), &comm), "goss_comm_create_env");
  return CommHandle(comm);
}

inline goss_step begin(goss_comm* comm) {
  goss_step step{};
  ok(goss_step_begin(comm, &step), "goss_step_begin");
  return step;
}

inline std::vector<float> gradient_of(std::uint64_t batch, std::size_t count = kCount) {
  std::mt19937_64 random(batch);
  std::vector<float> values(count);
  for (float& value : values) value = std::normal_distribution<float>()(random);
  return values;
}

}  // namespace gossamer::test::members
