#include "library.h"

#include <dlfcn.h>

#include "say.h"

#define TEXT_OF_(number) #number
#define TEXT_OF(number) TEXT_OF_(number)

/* Order of memory: the table is written once, under the mutex of ranks.c. That happens before a communicator is made,
 * and so before every use of the table. */
Library gossamer;

int load_gossamer(void) {
  static const char kName[] = "libgossamer.so." TEXT_OF(GOSS_VERSION_MAJOR) "." TEXT_OF(GOSS_VERSION_MINOR);
  if (gossamer.last_error != NULL) return 1; /* Other threads may be reading the table. */
  void* library = dlopen(kName, RTLD_NOW | RTLD_LOCAL);
  if (library == NULL) return say("gossamer: %s; sums are left to MPI\n", dlerror()), 0;
  *(void**)&gossamer.comm_create_over = dlsym(library, "goss_comm_create_over");
  *(void**)&gossamer.comm_destroy = dlsym(library, "goss_comm_destroy");
  *(void**)&gossamer.comm_allreduce = dlsym(library, "goss_comm_allreduce");
  *(void**)&gossamer.comm_iallreduce = dlsym(library, "goss_comm_iallreduce");
  *(void**)&gossamer.test = dlsym(library, "goss_test");
  *(void**)&gossamer.last_error = dlsym(library, "goss_last_error");
  return 1;
}
