#include "gpus.h"

#include <glob.h>
#include <link.h>
#include <pthread.h>
#include <string.h>

/* OpenMP reaches AMD's GPUs by HSA, without HIP. */
static const char* const kLibraries[] = {"libhsa-runtime64", "libamdhip64", "libze_loader"};

static int note_library(struct dl_phdr_info* library, size_t size, void* largest) {
  const char* file = basename(library->dlpi_name);
  (void)size;
  for (int i = *(int*)largest; i < (int)(sizeof kLibraries / sizeof *kLibraries); ++i) {
    if (strncmp(file, kLibraries[i], strlen(kLibraries[i])) == 0) *(int*)largest = i + 1;
  }
  return 0;
}

int loaded_gpu_library(void) {
  int largest = 0;
  dl_iterate_phdr(note_library, &largest);
  return largest;
}

const char* name_of_gpu_library(int number) {
  return kLibraries[number - 1];
}

static int has_device; /* set once */

static void look_for_device(void) {
  glob_t devices = {0};
  has_device = glob("/dev/{kfd,dxg,dri/renderD*}", GLOB_BRACE, NULL, &devices) != GLOB_NOMATCH; /* dxg is WSL's */
  globfree(&devices);
}

int has_gpu_device(void) {
  static pthread_once_t once = PTHREAD_ONCE_INIT;
  pthread_once(&once, look_for_device);
  return has_device;
}
