#include "transport/ucx/library.hpp"

#include <dlfcn.h>

#include <cstdio>
#include <cstdlib>
#include <string>
#include <string_view>
#include <tuple>

#include "base/sentence.hpp"
#include "transport/site.hpp"
#include "transport/ucx/loader.hpp"
#include "transport/ucx/own_settings.hpp"

namespace gossamer {
namespace ucx {
namespace {

struct Library {
  Library();

  Api symbols{};
  std::string lack;  // see lack_of_ucx()
};

Library::Library() {
  const LoadedUcx loaded = load_ucx();
  lack = loaded.lack;
  if (!lack.empty()) return;
  const auto find = [&]<typename Pointer>(const char* name, Pointer& symbol) {
    symbol = reinterpret_cast<Pointer>(::dlsym(loaded.handle, name));
    if (symbol == nullptr) lack = sentence("libucp.so.0 has no ", name, "; install UCX 1.13 or later");
  };
#define GOSSAMER_UCX_FIND(name) find(#name, symbols.name);
  GOSSAMER_UCX_SYMBOLS(GOSSAMER_UCX_FIND)
#undef GOSSAMER_UCX_FIND
}

const Library& library() {
  static const Library kLibrary;
  return kLibrary;
}

}  // namespace

const Api& api() noexcept {
  return library().symbols;
}

bool is_at_least(unsigned major, unsigned minor) noexcept {
  unsigned own_major = 0;
  unsigned own_minor = 0;
  unsigned release = 0;
  api().ucp_get_version(&own_major, &own_minor, &release);
  return std::tuple(own_major, own_minor) >= std::tuple(major, minor);
}

std::string printed_settings() {
  char* text = nullptr;
  std::size_t size = 0;
  std::FILE* const stream = library().lack.empty() ? ::open_memstream(&text, &size) : nullptr;
  if (stream == nullptr) return {};
  // The function has one more parameter from UCX 1.19 on. The headers may be of another version than the library.
  using Print = void (*)(std::FILE*, const char*, ucs_config_print_flags_t, ucs_list_link_t*);
  using PrintFiltered = void (*)(std::FILE*, const char*, ucs_config_print_flags_t, ucs_list_link_t*, const char*);
  auto* const print = reinterpret_cast<void (*)()>(api().ucs_config_parser_print_all_opts);
  ucs_list_link_t* const all = api().ucs_config_global_list;
  if (is_at_least(1, 19)) {
    reinterpret_cast<PrintFiltered>(print)(stream, kVariablePrefix, UCS_CONFIG_PRINT_CONFIG, all, nullptr);
  } else {
    reinterpret_cast<Print>(print)(stream, kVariablePrefix, UCS_CONFIG_PRINT_CONFIG, all);
  }
  std::fclose(stream);
  std::string lines(text, size);
  std::free(text);
  return lines;
}

}  // namespace ucx

std::string_view lack_of_ucx() {
  return ucx::library().lack;
}

}  // namespace gossamer
