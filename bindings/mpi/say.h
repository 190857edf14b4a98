#ifndef GOSSAMER_PMPI_SAY_H
#define GOSSAMER_PMPI_SAY_H

/* Prints to stderr in one piece. A pipe whose reader has gone raises no SIGPIPE. */
__attribute__((format(printf, 1, 2))) void say(const char* format, ...);

#endif
