#include "transport/ucx/own_settings.hpp"

#include <ucp/api/ucp.h>
#include <ucs/config/parser.h>

#include <cstdio>
#include <cstdlib>
#include <tuple>

namespace gossamer::ucx {
namespace {

constexpr const char* kPrefix = "UCX_";

/// Calls ucs_config_parser_print_all_opts(), which has one more parameter from UCX 1.19 on. The headers may be of
/// another version than the library.
void print_all(std::FILE* stream) {
  using Print = void (*)(std::FILE*, const char*, ucs_config_print_flags_t, ucs_list_link_t*);
  using PrintFiltered = void (*)(std::FILE*, const char*, ucs_config_print_flags_t, ucs_list_link_t*, const char*);
  auto* const function = reinterpret_cast<void (*)()>(&ucs_config_parser_print_all_opts);
  if (is_at_least(1, 19)) {
    reinterpret_cast<PrintFiltered>(function)(stream, kPrefix, UCS_CONFIG_PRINT_CONFIG, &ucs_config_global_list,
                                              nullptr);
  } else {
    reinterpret_cast<Print>(function)(stream, kPrefix, UCS_CONFIG_PRINT_CONFIG, &ucs_config_global_list);
  }
}

}  // namespace

OwnSettings::OwnSettings() {
  char* text = nullptr;
  std::size_t size = 0;
  std::FILE* const stream = ::open_memstream(&text, &size);
  if (stream == nullptr) return;
  print_all(stream);
  std::fclose(stream);
  text_ = "\n" + std::string(text, size);
  std::free(text);
}

std::string_view OwnSettings::value(std::string_view name) const noexcept {
  const std::string line = "\n" + (kPrefix + std::string(name)) + "=";
  const std::size_t start = text_.find(line);
  if (start == std::string::npos) return {};
  const std::string_view rest = std::string_view(text_).substr(start + line.size());
  return rest.substr(0, rest.find('\n'));
}

std::string OwnSettings::chosen(const char* name, std::string_view usual) const {
  const char* const variable = std::getenv((kPrefix + std::string(name)).c_str());
  const std::string_view text = variable != nullptr ? variable : value(name);
  return std::string(text == usual ? "" : text);
}

bool is_at_least(unsigned major, unsigned minor) noexcept {
  unsigned own_major = 0;
  unsigned own_minor = 0;
  unsigned release = 0;
  ucp_get_version(&own_major, &own_minor, &release);
  return std::tuple(own_major, own_minor) >= std::tuple(major, minor);
}

}  // namespace gossamer::ucx
