#include "transport/ucx/loader.hpp"

#include <dlfcn.h>
#include <link.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdlib>
#include <filesystem>
#include <list>
#include <mutex>
#include <string_view>
#include <utility>
#include <vector>

#include "base/sentence.hpp"
#include "transport/ucx/c_defaults.hpp"
#include "transport/ucx/own_settings.hpp"

namespace gossamer::ucx {
namespace {

/// Each library needs those before it. Libraries of different versions crash with each other.
constexpr std::array kUcxParts = {"libucm.so.0", "libucs.so.0", "libuct.so.0", "libucp.so.0"};

std::mutex environ_mutex;     // GuestVariables holds this mutex, so that variables() never sees the other list.
std::string fallback_folder;  // guarded by environ_mutex

/// UCX reads these variables while it is loaded, and only then. Hooks on munmap() do not stack: UCX's hooks would
/// replace those by which an MPI or libfabric empties its cache of registrations, and the program's own messages would
/// then carry old data. The program's signal handlers stay, too.
class GuestVariables {
 public:
  /// setenv() would be unsafe beside another thread's getenv(). So the process gets another list, which is never freed.
  GuestVariables() {
    static auto& lists = *new std::list<std::vector<const char*>>;  // one for each attempt to load UCX
    std::vector<const char*>& list = lists.emplace_back(1, "UCX_MEM_EVENTS=no");
    if (std::getenv("UCX_HANDLE_ERRORS") == nullptr) list.push_back("UCX_HANDLE_ERRORS=");
    if (std::getenv("UCX_DEBUG_SIGNO") == nullptr) list.push_back("UCX_DEBUG_SIGNO=0");
    added_ = list;
    for (char** each = usual_; each != nullptr && *each != nullptr; ++each) {
      (std::string_view(*each).starts_with("UCX_MEM_EVENTS=") ? hidden_ : list).push_back(*each);
    }
    list.push_back(nullptr);
    given_ = list;
    own_ = const_cast<char**>(list.data());
    std::atomic_ref<char**>(environ).store(own_);  // Another thread may be reading the list.
  }
  ~GuestVariables() {
    if (environ == own_ && std::equal(given_.begin(), given_.end(), own_)) {
      std::atomic_ref<char**>(environ).store(usual_);
      return;
    }
    // Somebody has changed a variable meanwhile, and may have freed the usual list.
    for (const std::string_view each : added_) ::unsetenv(std::string(each.substr(0, each.find('='))).c_str());
    for (const char* const each : hidden_) ::putenv(const_cast<char*>(each));
  }
  GuestVariables(GuestVariables&&) = delete;

 private:
  std::lock_guard<std::mutex> lock_{environ_mutex};
  char** usual_ = environ;
  char** own_ = nullptr;
  std::vector<const char*> given_;  // own_ had these entries at first.
  std::vector<const char*> added_;
  std::vector<const char*> hidden_;
};

bool exists(const std::string& path) {
  return ::access(path.c_str(), F_OK) == 0;
}

/// Empty if the process has not loaded the library.
std::string folder_of_loaded(const char* name) {
  void* const handle = ::dlopen(name, RTLD_LAZY | RTLD_NOLOAD);
  if (handle == nullptr) return {};
  link_map* library = nullptr;
  ::dlinfo(handle, RTLD_DI_LINKMAP, &library);
  std::error_code error;
  std::string folder = std::filesystem::canonical(library->l_name, error).parent_path();
  ::dlclose(handle);
  return folder;
}

/// The folders of the program's RPATH and of LD_LIBRARY_PATH. An MPI that starts later looks for its UCX there.
std::vector<std::string> folders_of_program() {
  void* const program = ::dlopen(nullptr, RTLD_LAZY);
  Dl_serinfo sizes{};
  if (::dlinfo(program, RTLD_DI_SERINFOSIZE, &sizes) != 0) return {};
  std::vector<Dl_serinfo> memory(sizes.dls_size / sizeof sizes + 1, sizes);
  ::dlinfo(program, RTLD_DI_SERINFO, memory.data());
  const Dl_serpath* const paths = memory.front().dls_serpath;
  std::vector<std::string> folders;
  for (unsigned i = 0; i < sizes.dls_cnt; ++i) {
    const std::string_view folder = paths[i].dls_name;
    if (folder.starts_with("/lib")) break;  // The loader asks its cache before the system's folders.
    folders.emplace_back(folder);
  }
  return folders;
}

/// Empty if the choice is left to the loader.
std::string chosen_folder() {
  for (const char* const part : kUcxParts) {
    if (std::string folder = folder_of_loaded(part); !folder.empty()) return folder;
  }
  for (const std::string& folder : folders_of_program()) {
    if (exists(sentence(folder, "/", kUcxParts.back()))) return folder;
  }
  return {};
}

/// Empty if all libraries of UCX in this process are from one folder.
std::string mixture() {
  const std::string own = folder_of_loaded(kUcxParts.back());
  for (const char* const part : kUcxParts) {
    const std::string folder = folder_of_loaded(part);
    if (folder.empty() || folder == own) continue;
    return sentence("this process mixes two installations of UCX, ", own, "/", kUcxParts.back(), " and ", folder, "/",
                    part, "; put the folder of one installation first in LD_LIBRARY_PATH");
  }
  return {};
}

/// Returns the handle of libucp, or null. An empty folder leaves the choice to the loader.
void* open_parts(std::string folder) {
  void* handle = nullptr;
  // By their names alone the loader might find libucp in one folder, and the libraries that it needs in another.
  for (const char* const part : kUcxParts) {
    const bool by_name = folder.empty() || !folder_of_loaded(part).empty();
    handle = ::dlopen(by_name ? part : sentence(folder, "/", part).c_str(), RTLD_LAZY | RTLD_LOCAL);
    if (folder.empty() && part != kUcxParts.back()) folder = folder_of_loaded(part);
  }
  return handle;
}

}  // namespace

void set_fallback_folder(std::string folder) {
  const std::lock_guard lock(environ_mutex);
  fallback_folder = std::move(folder);
}

LoadedUcx load_ucx() {
  const CDefaults defaults;
  const GuestVariables guest;
  void* handle = open_parts(chosen_folder());
  if (handle == nullptr && !fallback_folder.empty()) handle = open_parts(fallback_folder);
  if (handle != nullptr) return {handle, mixture()};
  return {nullptr, sentence("UCX cannot be loaded (", ::dlerror(),
                            "); install UCX (Debian: libucx0), or add its folder to LD_LIBRARY_PATH")};
}

std::string variables() {
  const std::lock_guard lock(environ_mutex);
  std::string all;
  for (char** each = environ; each != nullptr && *each != nullptr; ++each) {
    if (std::string_view(*each).starts_with(kVariablePrefix)) all.append(*each).push_back('\0');
  }
  return all;
}

bool may_have_settings() {
  if (!variables().empty()) return true;
  const char* const home = std::getenv("HOME");
  const std::array<std::string, 6> folders = {
      "/etc/ucx", "/usr/etc/ucx", "/usr/local/etc/ucx", chosen_folder() + "/../etc/ucx", home == nullptr ? "." : home,
      "."};
  return std::ranges::any_of(folders, [](const std::string& folder) { return exists(folder + "/ucx.conf"); });
}

}  // namespace gossamer::ucx
