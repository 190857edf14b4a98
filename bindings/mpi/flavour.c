#include "flavour.h"

#include <dlfcn.h>
#include <gossamer/gossamer.h>
#include <link.h>
#include <mpi.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* The flavour of the MPI that `library` is or links, whose file is then in *file. NULL if there is no such MPI. */
static const char* flavour_of(void* library, const char** file) {
  const void* function = dlsym(library, "PMPI_Finalize");
  Dl_info info;
  if (function == NULL || !dladdr(function, &info)) return NULL;
  *file = info.dli_fname;
  if (strstr(*file, "libmpi_abi.") != NULL) return "abi"; /* the standard prescribes the name */
  return dlsym(library, "ompi_mpi_comm_world") != NULL ? "openmpi" : "mpich";
}

/* Looks at every library, since Python and plugins load their MPI for themselves alone. */
static void check_libraries(void) {
  struct link_map* each = NULL;
  dlinfo(dlopen(NULL, RTLD_LAZY), RTLD_DI_LINKMAP, &each);
  for (; each != NULL; each = each->l_next) {
    void* library = each->l_name[0] == '\0' ? NULL : dlopen(each->l_name, RTLD_LAZY | RTLD_NOLOAD);
    const char *file = NULL, *flavour;
    if (library == NULL) continue;
    flavour = flavour_of(library, &file);
    dlclose(library);
    if (flavour == NULL || strcmp(flavour, GOSSAMER_FLAVOUR) == 0) continue;
    fprintf(stderr,
            "gossamer: LD_PRELOAD names the library for %s, but this program's MPI is %s, which has another binary "
            "interface; write LD_PRELOAD=$(gossamer preload %s)\n",
            GOSSAMER_FLAVOUR, file, flavour);
    _exit(EXIT_FAILURE);
  }
}

void expect_own_flavour(void) {
  static pthread_once_t once = PTHREAD_ONCE_INIT;
  pthread_once(&once, check_libraries);
}

/* This library's MPI hides an MPI that the program loads late, or only through MPI's Fortran library. Such a program
 * would crash long before its first sum. Open MPI's Fortran functions call the names with P. */
#define CHECK_BEFORE(function, parameters, ...)   \
  GOSS_API int function parameters {              \
    __typeof__(&(function)) next;                 \
    expect_own_flavour();                         \
    *(void**)&next = dlsym(RTLD_NEXT, #function); \
    return next(__VA_ARGS__);                     \
  }
CHECK_BEFORE(MPI_Init, (int* count, char*** words), count, words)
CHECK_BEFORE(PMPI_Init, (int* count, char*** words), count, words)
CHECK_BEFORE(MPI_Init_thread, (int* count, char*** words, int wanted, int* level), count, words, wanted, level)
CHECK_BEFORE(PMPI_Init_thread, (int* count, char*** words, int wanted, int* level), count, words, wanted, level)
