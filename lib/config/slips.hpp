#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/log.hpp"
#include "lib/config/config.hpp"

/// What a user has probably meant otherwise in a configuration, or in the environment.
namespace gossamer {

[[nodiscard]] std::vector<std::string_view> names_of_keys();
/// GOSSAMER_<KEY>
[[nodiscard]] std::string variable_of(std::string_view key);

/// Throws `argument` for a word with an unknown key, and for a comma in place of a blank. `words` are key=value.
void expect_no_slips(std::span<const std::string> words);
/// A file or a job may have a comma and a key in its name, so that is only worth a warning. `config` is from `text`.
void warn_of_commas(const Config& config, std::string_view text, const Log& log);

/// A sentence if the variable with this name is nearly one that Gossamer reads, and otherwise an empty text.
[[nodiscard]] std::string slip_in_variable(std::string_view name);
/// Tells apart the environments that deserve different warnings. It is 0 if there is nothing to warn of.
[[nodiscard]] std::uint32_t hash_of_misspelt_variables();
/// Warns once in a process, however many communicators it makes.
void warn_of_misspelt_variables(const Log& log);

}  // namespace gossamer
