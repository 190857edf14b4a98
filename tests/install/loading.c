/* loading LIBRARY CONFIGURATION: loads the library, and makes a communicator of one rank. After each step prints the
 * folders of UCX's libraries, and whether the memory functions, the signal handlers or the environment have changed. */
#define _GNU_SOURCE /* NOLINT(bugprone-reserved-identifier): for RTLD_NOLOAD */
#include <dlfcn.h>
#include <gossamer/gossamer.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { FUNCTIONS = 6, SIGNALS = 32 };

typedef struct {
  unsigned char code[FUNCTIONS][32];
  void (*handlers[SIGNALS])(int);
  char** environment;
  int variables;
} Process;

static void look_at(Process* process) {
  static const char* const kNames[FUNCTIONS] = {"mmap", "munmap", "mremap", "madvise", "shmdt", "brk"};
  memset(process, 0, sizeof *process);
  for (int i = 0; i < FUNCTIONS; ++i) memcpy(process->code[i], dlsym(RTLD_DEFAULT, kNames[i]), sizeof *process->code);
  for (int i = 1; i < SIGNALS; ++i) {
    struct sigaction action;
    if (sigaction(i, NULL, &action) == 0) process->handlers[i] = action.sa_handler;
  }
  process->environment = environ;
  while (environ[process->variables] != NULL) ++process->variables;
}

static void report(const char* step, const Process* before) {
  Process now;
  char line[1000];
  FILE* maps = fopen("/proc/self/maps", "r");
  while (fgets(line, sizeof line, maps) != NULL) {
    if (strstr(line, "/libuc") == NULL || strstr(line, "r-xp") == NULL || strstr(line, "/ucx/libuc") != NULL) continue;
    *strrchr(line, '/') = '\0';
    printf("%s: UCX from %s\n", step, strchr(line, '/'));
  }
  fclose(maps);
  look_at(&now);
  if (memcmp(now.code, before->code, sizeof now.code) != 0) printf("%s: memory functions have changed\n", step);
  if (memcmp(now.handlers, before->handlers, sizeof now.handlers) != 0) printf("%s: handlers have changed\n", step);
  if (now.environment != before->environment || now.variables != before->variables) {
    printf("%s: the environment has changed\n", step);
  }
}

static int gather(void* context, const void* mine, void* all, size_t bytes) {
  (void)context;
  return memcpy(all, mine, bytes) == NULL;
}

int main(int argc, char** argv) {
  const goss_bootstrap alone = {0, 1, gather, NULL};
  __typeof__(&goss_comm_create) create;
  __typeof__(&goss_last_error) last_error;
  goss_comm* comm = NULL;
  Process before;
  if (argc != 3) return 2;
  look_at(&before);
  void* const library = dlopen(argv[1], RTLD_NOW);
  if (library == NULL) return puts(dlerror()), 2;
  report("loaded", &before);
  *(void**)&create = dlsym(library, "goss_comm_create");
  *(void**)&last_error = dlsym(library, "goss_last_error");
  if (create(&alone, argv[2], &comm) != GOSS_OK) return puts(last_error()), 0;
  report("created", &before);
  if (getenv("SET_WHILE_LOADING") != NULL) printf("kept: %s %s\n", getenv("UCX_MEM_EVENTS"), getenv("HOME"));
  return 0;
}
