#include "flavour.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "say.h"
#include "symbols.h"

/* The flavour of the MPI that `library` is or links, whose file is then in *file. NULL if there is no such MPI. */
static const char* flavour_of(void* library, const char** file) {
  const void* function = dlsym(library, "PMPI_Finalize");
  Dl_info info;
  if (function == NULL || !dladdr(function, &info)) return NULL;
  *file = info.dli_fname;
  if (strstr(*file, "libmpi_abi.") != NULL) return "abi"; /* the standard prescribes the name */
  return dlsym(library, "ompi_mpi_comm_world") != NULL ? "openmpi" : "mpich";
}

static int expect_flavour(void* library, const char* own) {
  const char *file = NULL, *flavour = flavour_of(library, &file);
  if (flavour == NULL || strcmp(flavour, own) == 0) return 0;
  say("gossamer: LD_PRELOAD names the library for %s, but this program's MPI is %s, which has another binary "
      "interface; write LD_PRELOAD=$(gossamer preload %s)\n",
      own, file, flavour);
  _exit(EXIT_FAILURE);
}

static int is_own; /* set once */

static void check_libraries(void) {
  find_library(expect_flavour, GOSSAMER_FLAVOUR);
  is_own = has_mpi();
}

int has_own_flavour(void) {
  static pthread_once_t once = PTHREAD_ONCE_INIT;
  pthread_once(&once, check_libraries);
  return is_own;
}
