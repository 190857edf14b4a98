#include "say.h"

#include <errno.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

/* The kernel sends the signal to the thread that writes. A signal that was pending before is the program's. */
static void write_without_signal(const char* text) {
  const struct timespec at_once = {0, 0};
  sigset_t only, mask, pending;
  sigemptyset(&only);
  sigaddset(&only, SIGPIPE);
  pthread_sigmask(SIG_BLOCK, &only, &mask);
  sigpending(&pending);
  const int has_failed = fputs(text, stderr) < 0 || fflush(stderr) != 0;
  if (has_failed && !sigismember(&pending, SIGPIPE)) {
    while (sigtimedwait(&only, NULL, &at_once) < 0 && errno == EINTR) continue;
  }
  pthread_sigmask(SIG_SETMASK, &mask, NULL);
}

void say(const char* format, ...) {
  char* text = NULL;
  va_list values;
  va_start(values, format);
  const int length = vasprintf(&text, format, values);
  va_end(values);
  if (length < 0) return;
  write_without_signal(text);
  free(text);
}
