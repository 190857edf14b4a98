#include "symbols.h"

#include <dlfcn.h>
#include <link.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "say.h"

static pthread_once_t once = PTHREAD_ONCE_INIT;
static void* mpi; /* the library, set once */

/* The library or program that has `address`; or NULL. */
static struct link_map* owner_of(const void* address) {
  Dl_info info;
  struct link_map* owner = NULL;
  return dladdr1(address, &info, (void**)&owner, RTLD_DL_LINKMAP) ? owner : NULL;
}

static struct link_map* this_library(void) {
  return owner_of(&mpi);
}

static void* open_loaded(const struct link_map* library) {
  return library == NULL ? NULL : dlopen(library->l_name, RTLD_LAZY | RTLD_NOLOAD);
}

void* find_library(int (*is_wanted)(void* library, const char* name), const char* name) {
  for (const struct link_map* each = this_library()->l_next; each != NULL; each = each->l_next) {
    void* library = open_loaded(each);
    if (library == NULL) continue;
    if (is_wanted(library, name)) return library;
    dlclose(library);
  }
  return NULL;
}

static int has_symbol(void* library, const char* name) {
  const void* symbol = dlsym(library, name);
  return symbol != NULL && owner_of(symbol) != this_library();
}

static int has_symbol_and_mpi(void* library, const char* name) {
  return has_symbol(library, name) && has_symbol(library, "PMPI_Finalize");
}

/* A real MPI goes before the stand-ins of serial libraries. The function's library stays loaded, even if the program
 * closes the plugin that has brought that library. */
void* next_or_null(const char* name) {
  void* function = dlsym(RTLD_NEXT, name);
  if (function == NULL) {
    void* library = find_library(has_symbol_and_mpi, name);
    if (library == NULL) library = find_library(has_symbol, name);
    if (library == NULL) return NULL;
    function = dlsym(library, name);
    dlclose(library);
  }
  open_loaded(owner_of(function));
  return function;
}

static void* expect_found(void* symbol, const char* name) {
  if (symbol != NULL) return symbol;
  say("gossamer: this program has loaded no MPI that has %s; start the program without LD_PRELOAD\n", name);
  _exit(EXIT_FAILURE);
}

void* next_function(const char* name) {
  return expect_found(next_or_null(name), name);
}

static void find_mpi(void) {
  mpi = open_loaded(owner_of(next_or_null("PMPI_Finalize")));
}

int has_mpi(void) {
  pthread_once(&once, find_mpi);
  return mpi != NULL;
}

/* The program comes first, as it does for MPI itself: a program holds its own copies of Open MPI's variables. */
void* symbol_of_mpi(const char* name) {
  void* symbol = dlsym(RTLD_DEFAULT, name);
  return expect_found(symbol == NULL && has_mpi() ? dlsym(mpi, name) : symbol, name);
}

const char* file_that_hides(const char* name) {
  const void* first = dlsym(RTLD_DEFAULT, name);
  return first == NULL || owner_of(first) == this_library() ? NULL : file_of(first);
}

const char* file_of(const void* address) {
  Dl_info info;
  const char* slash;
  if (!dladdr(address, &info) || info.dli_fname == NULL) return "?";
  slash = strrchr(info.dli_fname, '/');
  return slash == NULL ? info.dli_fname : slash + 1;
}
