/* The program's own MPI. This library links no MPI, since a preloaded MPI would replace the program's MPI. So every
 * function and every handle is looked up at its first use. The linker refuses any other use of MPI. */
#ifndef GOSSAMER_PMPI_SYMBOLS_H
#define GOSSAMER_PMPI_SYMBOLS_H

#include <mpi.h>
#include <stddef.h>

/* Returns the first library for which `is_wanted` holds, among those that were loaded after this library; or NULL. The
 * caller closes the result. Python and plugins load their MPI for themselves alone, where only this function looks. */
void* find_library(int (*is_wanted)(void* library, const char* name), const char* name);

/* Whether the program has an MPI. A serial program may have functions with MPI's names instead. Only the first call
 * looks, so this is for functions that the program calls. */
int has_mpi(void);

/* The address of a function or variable of the program's MPI. Ends the process if there is no such symbol. */
void* symbol_of_mpi(const char* name);

/* The function that the program would call without this library: a profiler's, or MPI's own. NULL if there is none. */
void* next_or_null(const char* name);
/* The same, but ends the process if there is no such function. */
void* next_function(const char* name);

/* The file name of a library or program that has a function of this name and comes before this library; or NULL. */
const char* file_that_hides(const char* name);

/* The file name of the library or program whose code is at `address`. */
const char* file_of(const void* address);

/* Order of memory: the release store and the acquire load put the search before each use of the address. Threads that
 * search at the same time store the same address. */
static inline void* found_once(void** kept, void* (*find)(const char*), const char* name) {
  void* found = __atomic_load_n(kept, __ATOMIC_ACQUIRE);
  if (found == NULL) __atomic_store_n(kept, found = find(name), __ATOMIC_RELEASE);
  return found;
}

/* The address that find(name) returns. Each place of use keeps its address. Thread-safe. */
#define FOUND_ONCE(find, name) \
  __extension__({ static void* kept_address; found_once(&kept_address, find, name); })
#define FUNCTION(find, name) (__extension__(__typeof__(&(name))) FOUND_ONCE(find, #name))

/* PMPI(Comm_rank) is the program's PMPI_Comm_rank. */
#define PMPI(name) FUNCTION(symbol_of_mpi, PMPI_##name)

/* Open MPI's handles are the addresses of variables. */
#ifdef OPEN_MPI
#undef OMPI_PREDEFINED_GLOBAL
#define OMPI_PREDEFINED_GLOBAL(type, variable) ((type)FOUND_ONCE(symbol_of_mpi, #variable))
#undef MPI_COMM_NULL_COPY_FN
#define MPI_COMM_NULL_COPY_FN FUNCTION(symbol_of_mpi, OMPI_C_MPI_COMM_NULL_COPY_FN)
#endif

#endif
