/* Takes large sums of floats out of a program's MPI_Allreduce, and makes them by Gossamer:
 *
 *   mpirun -x LD_PRELOAD=$(gossamer preload openmpi) ./simulation
 *
 * The program stays as it is. docs/mpi_programs.md has the variables. There is one such library for each flavour. */
#include <dlfcn.h>
#include <link.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>

#include "flavour.h"
#include "library.h"
#include "ranks.h"
#include "report.h"
#include "settings.h"

/* The name of the library or program whose code is at `address`. */
static const char* file_of(const void* address) {
  Dl_info info;
  const char* slash;
  if (!dladdr(address, &info) || info.dli_fname == NULL) return "?";
  slash = strrchr(info.dli_fname, '/');
  return slash == NULL ? info.dli_fname : slash + 1;
}

/* MPI_REAL, MPI_DOUBLE_PRECISION and the like are handles of their own. */
static int is_float(MPI_Datatype type) {
  return type == MPI_FLOAT || type == MPI_REAL || type == MPI_REAL4 || type == MPI_DOUBLE ||
         type == MPI_DOUBLE_PRECISION || type == MPI_REAL8;
}

/* A call as the program has made it. */
typedef struct {
  const void* in;
  void* out;
  size_t count;
  MPI_Datatype type;
  MPI_Op op;
  MPI_Comm comm;
  const void* caller;
} Call;

/* Whether GOSSAMER_PMPI_CALLER names the caller on all ranks. */
static int is_wanted(const Call* call, const char* caller) {
  const int matches = strstr(caller, settings.caller) != NULL;
  if (settings.caller[0] == '\0' || is_common(call->comm, (unsigned long)matches)) return matches;
  fprintf(stderr,
          "gossamer: a sum of %zu elements comes from '%s' here, and from files that GOSSAMER_PMPI_CALLER=%s "
          "%s on other ranks: it is left to MPI\n",
          call->count, caller, settings.caller, matches ? "does not match" : "matches");
  return 0;
}

/* Makes the sum. Meanwhile MPI moves the program's other messages, as it would in MPI_Allreduce: another rank may have
 * to receive one before it comes to this sum. */
static int sum(const Call* call, const Ranks* ranks, goss_dtype dtype) {
  const void* in = call->in == MPI_IN_PLACE ? call->out : call->in;
  goss_request* request = NULL;
  goss_status status =
      gossamer.comm_iallreduce(ranks->comm, in, call->out, call->count, dtype, GOSS_SUM, NULL, &request);
  int done = status != GOSS_OK, message;
  for (unsigned turn = 0; !done; ++turn) {
    status = gossamer.test(&request, &done);
    if (done || turn % 16 != 0) continue;
    PMPI_Iprobe(MPI_ANY_SOURCE, MPI_ANY_TAG, call->comm, &message, MPI_STATUS_IGNORE);
    sched_yield();
  }
  if (status == GOSS_OK) return MPI_SUCCESS;
  fprintf(stderr, "gossamer: %s\n", gossamer.last_error());
  PMPI_Comm_call_errhandler(call->comm, MPI_ERR_OTHER);
  return MPI_ERR_OTHER;
}

/* Returns 1 if the sum has been made here, with what MPI_Allreduce returns in *code; 0 if it is for MPI. What it goes
 * by is the same on all ranks. */
static int take(const Call* call, int* code) {
  Row row = {.count = call->count, .calls = 1};
  Ranks* ranks;
  int size = 0;
  expect_own_flavour();
  if (call->count == 0 || call->op != MPI_SUM || !is_float(call->type) || call->comm == MPI_COMM_NULL) return 0;
  ranks = ranks_of(call->comm);
  if (ranks == NULL) return 0;
  PMPI_Type_size(call->type, &size); /* an MPI may be built with MPI_REAL of 8 bytes */
  if ((size != 4 && size != 8) || call->count < ranks->min_bytes / (size_t)size) return 0;
  snprintf(row.caller, sizeof row.caller, "%s", file_of(call->caller));
  row.taken = is_wanted(call, file_of(call->caller)) && are_connected(ranks, call->comm, call->count * (size_t)size);
  if (row.taken) {
    const double start = PMPI_Wtime();
    *code = sum(call, ranks, size == 4 ? GOSS_FLOAT32 : GOSS_FLOAT64);
    row.seconds = PMPI_Wtime() - start;
  }
  add_to_report(&row);
  return row.taken;
}

static __thread const void* fortran_caller; /* of the Fortran function that calls MPI_Allreduce; else NULL */

#define CALLER (fortran_caller != NULL ? fortran_caller : __builtin_return_address(0))

GOSS_API int MPI_Allreduce(const void* in, void* out, int count, MPI_Datatype type, MPI_Op op, MPI_Comm comm) {
  const Call call = {in, out, (size_t)(count < 0 ? 0 : count), type, op, comm, CALLER};
  int code = MPI_SUCCESS;
  return take(&call, &code) ? code : PMPI_Allreduce(in, out, count, type, op, comm);
}

#if MPI_VERSION >= 4
GOSS_API int MPI_Allreduce_c(const void* in, void* out, MPI_Count count, MPI_Datatype type, MPI_Op op, MPI_Comm comm) {
  const Call call = {in, out, (size_t)(count < 0 ? 0 : count), type, op, comm, CALLER};
  int code = MPI_SUCCESS;
  return take(&call, &code) ? code : PMPI_Allreduce_c(in, out, count, type, op, comm);
}
#endif

#if defined(MPI_ABI_VERSION)
/* The standard ABI has no Fortran functions. */
#elif defined(OPEN_MPI)
/* Open MPI's Fortran functions call PMPI_Allreduce, which nobody can replace: so their work is done here.
 * At these addresses are Fortran's MPI_IN_PLACE and MPI_BOTTOM, if this Open MPI has Fortran. */
extern int in_place __asm__("mpi_fortran_in_place_") __attribute__((weak));
extern int bottom __asm__("mpi_fortran_bottom_") __attribute__((weak));

static void* address_of(void* argument) {
  if (argument == &in_place) return MPI_IN_PLACE;
  return argument == &bottom ? MPI_BOTTOM : argument;
}

#define FORTRAN_ALLREDUCE(name)                                                                                    \
  GOSS_API void name(void* in, void* out, MPI_Fint* count, MPI_Fint* type, MPI_Fint* op, MPI_Fint* comm,           \
                     MPI_Fint* error) {                                                                            \
    expect_own_flavour(); \
    const Call call = {                                                                                            \
        address_of(in),   address_of(out),      (size_t)(*count < 0 ? 0 : *count), PMPI_Type_f2c(*type),           \
        PMPI_Op_f2c(*op), PMPI_Comm_f2c(*comm), __builtin_return_address(0)};                                      \
    int code = MPI_SUCCESS;                                                                                        \
    if (!take(&call, &code)) code = PMPI_Allreduce(call.in, call.out, (int)*count, call.type, call.op, call.comm); \
    if (error != NULL) *error = code;                                                                              \
  }
FORTRAN_ALLREDUCE(mpi_allreduce_)
FORTRAN_ALLREDUCE(mpi_allreduce_f08_)
#else
typedef void FortranAllreduce(void*, void*, MPI_Fint*, MPI_Fint*, MPI_Fint*, MPI_Fint*, MPI_Fint*);

/* MPI's own function of this name. RTLD_NEXT does not find it where a plugin has loaded MPI's Fortran library for
 * itself. */
static void* next_of(const char* name) {
  void *found = dlsym(RTLD_NEXT, name), *const own = dlsym(RTLD_DEFAULT, name);
  struct link_map* each = NULL;
  if (found == NULL) dlinfo(dlopen(NULL, RTLD_LAZY), RTLD_DI_LINKMAP, &each);
  for (; found == NULL && each != NULL; each = each->l_next) {
    void* library = each->l_name[0] == '\0' ? NULL : dlopen(each->l_name, RTLD_LAZY | RTLD_NOLOAD);
    if (library == NULL) continue;
    found = dlsym(library, name);
    if (found == own) found = NULL;
    dlclose(library);
  }
  return found;
}

/* MPICH's call MPI_Allreduce: so only the caller is noted. */
#define FORTRAN_ALLREDUCE(name)                                                                          \
  GOSS_API void name(void* in, void* out, MPI_Fint* count, MPI_Fint* type, MPI_Fint* op, MPI_Fint* comm, \
                     MPI_Fint* error) {                                                                  \
    static FortranAllreduce* next;                                                                       \
    expect_own_flavour(); \
    if (next == NULL) *(void**)&next = next_of(#name);                                                   \
    fortran_caller = __builtin_return_address(0);                                                        \
    next(in, out, count, type, op, comm, error);                                                         \
    fortran_caller = NULL;                                                                               \
  }
FORTRAN_ALLREDUCE(mpi_allreduce_)
FORTRAN_ALLREDUCE(mpi_allreduce_f08ts_)
#endif
