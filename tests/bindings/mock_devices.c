/* A library for LD_PRELOAD, under which glob() finds the devices of $MOCK_ROOT/dev instead of those of /dev. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int glob(const char* pattern, int flags, int (*on_error)(const char*, int), glob_t* found) {
  __typeof__(&glob) next;
  char moved[4096];
  *(void**)&next = dlsym(RTLD_NEXT, "glob");
  snprintf(moved, sizeof moved, "%s%s", strncmp(pattern, "/dev/", 5) == 0 ? getenv("MOCK_ROOT") : "", pattern);
  return next(moved, flags, on_error, found);
}
