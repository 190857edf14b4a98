#include "transport/ucx/own_settings.hpp"

#include <cstdlib>
#include <map>
#include <mutex>

#include "transport/ucx/loader.hpp"
#include "transport/ucx/log.hpp"

namespace gossamer::ucx {

OwnSettings::OwnSettings() : text_("\n" + printed_settings()) {}

OwnSettings OwnSettings::remembered() {
  if (!may_have_settings()) return OwnSettings("");
  log_to_stderr();
  const std::string key = variables();
  static std::mutex mutex;
  static auto& answers = *new std::map<std::string, OwnSettings>;  // A team may be built while the program exits.
  const std::lock_guard lock(mutex);
  return answers[key];
}

std::string_view OwnSettings::value(std::string_view name) const {
  const std::string line = "\n" + (kVariablePrefix + std::string(name)) + "=";
  const std::size_t start = text_.find(line);
  if (start == std::string::npos) return {};
  const std::string_view rest = std::string_view(text_).substr(start + line.size());
  return rest.substr(0, rest.find('\n'));
}

std::string OwnSettings::chosen(const char* name, std::string_view usual) const {
  const char* const variable = std::getenv((kVariablePrefix + std::string(name)).c_str());
  const std::string_view text = variable != nullptr ? variable : value(name);
  return std::string(text == usual ? "" : text);
}

}  // namespace gossamer::ucx
