/* Takes large sums of floats out of a program's MPI_Allreduce, and makes them by Gossamer:
 *
 *   mpirun -x LD_PRELOAD=$(gossamer preload openmpi) ./simulation
 *
 * The program stays as it is. docs/preload.md has the variables. There is one such library for each flavour. */
#include <sched.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "flavour.h"
#include "library.h"
#include "ranks.h"
#include "report.h"
#include "say.h"
#include "settings.h"
#include "symbols.h"

/* MPI_REAL, MPI_DOUBLE_PRECISION and the like are handles of their own. Those with a size are optional. */
static int is_float(MPI_Datatype type) {
  if (type == MPI_DOUBLE || type == MPI_FLOAT || type == MPI_DOUBLE_PRECISION || type == MPI_REAL) return 1;
#ifdef MPI_REAL4
  if (type == MPI_REAL4) return 1;
#endif
#ifdef MPI_REAL8
  if (type == MPI_REAL8) return 1;
#endif
  return 0;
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

/* NULL if GOSSAMER_PMPI_CALLER names the caller on all ranks, or is not set; else the reason for the report. */
static const char* objection_to_caller(const Call* call) {
  if (settings.caller[0] == '\0') return NULL;
  const char* caller = file_of(call->caller);
  const int matches = strstr(caller, settings.caller) != NULL;
  if (is_common(call->comm, (unsigned long)matches)) {
    return matches ? NULL : "GOSSAMER_PMPI_CALLER does not match the caller";
  }
  say("gossamer: a sum of %zu elements comes from '%s' here, and from files that GOSSAMER_PMPI_CALLER=%s "
      "%s on other ranks: it is left to MPI\n",
      call->count, caller, settings.caller, matches ? "does not match" : "matches");
  return "GOSSAMER_PMPI_CALLER matches the caller on some ranks only";
}

/* Makes the sum. Meanwhile MPI moves the program's other messages, as it would in MPI_Allreduce: another rank may have
 * to receive one before it comes to this sum. */
static int sum(const Call* call, const Ranks* ranks, goss_dtype dtype) {
  const void* in = call->in == MPI_IN_PLACE ? call->out : call->in;
  goss_request* request = NULL;
  goss_status status =
      gossamer.comm_iallreduce(ranks->comm, in, call->out, call->count, dtype, GOSS_SUM, "", &request);
  int done = status != GOSS_OK, message;
  for (unsigned turn = 0; !done; ++turn) {
    status = gossamer.test(&request, &done);
    if (done || turn % 16 != 0) continue;
    PMPI(Iprobe)(MPI_ANY_SOURCE, MPI_ANY_TAG, call->comm, &message, MPI_STATUS_IGNORE);
    sched_yield();
  }
  if (status == GOSS_OK) return MPI_SUCCESS;
  say("gossamer: %s\n", gossamer.last_error());
  PMPI(Comm_call_errhandler)(call->comm, MPI_ERR_OTHER);
  return MPI_ERR_OTHER;
}

/* Notes why MPI makes a sum. Returns 0. */
__attribute__((format(printf, 2, 3))) static int leave(Outcome* outcome, const char* format, ...) {
  va_list values;
  if (!is_report_wanted()) return 0;
  va_start(values, format);
  vsnprintf(outcome->why, sizeof outcome->why, format, values);
  va_end(values);
  return 0;
}

static int leave_for_type(Outcome* outcome, MPI_Datatype type) {
  char name[MPI_MAX_OBJECT_NAME] = "";
  int length = 0;
  if (is_report_wanted() && type != MPI_DATATYPE_NULL) PMPI(Type_get_name)(type, name, &length);
  return leave(outcome, "the type is %s, and not float or double", length > 0 ? name : "derived");
}

/* Like take(), and fills the outcome. What it goes by is the same on all ranks. */
static int try_sum(const Call* call, int* code, Outcome* outcome) {
  int size = 0;
  if (call->count == 0) return leave(outcome, "there are no elements");
  if (call->op != MPI_SUM) return leave(outcome, "the operation is not MPI_SUM");
  if (!is_float(call->type)) return leave_for_type(outcome, call->type);
  Ranks* ranks = ranks_of(call->comm);
  if (ranks == NULL) return leave(outcome, "the call is not between MPI_Init and MPI_Finalize");
  if (ranks->objection != NULL) return leave(outcome, "%s", ranks->objection);
  PMPI(Type_size)(call->type, &size); /* an MPI may be built with MPI_REAL of 8 bytes */
  if (size != 4 && size != 8) return leave_for_type(outcome, call->type);
  if (call->count < ranks->min_bytes / (size_t)size) {
    return leave(outcome, "the sum has less than %zu bytes (GOSSAMER_PMPI_MIN)", ranks->min_bytes);
  }

  outcome->is_large = 1;
  const char* objection = objection_to_caller(call);
  if (objection == NULL) objection = prepare_sum(ranks, call->comm, call->count * (size_t)size);
  if (objection != NULL) return leave(outcome, "%s", objection);
  const double start = PMPI(Wtime)();
  *code = sum(call, ranks, size == 4 ? GOSS_FLOAT32 : GOSS_FLOAT64);
  outcome->seconds = PMPI(Wtime)() - start;
  return 1;
}

/* Returns 1 if the sum has been made here, with what MPI_Allreduce returns in *code; 0 if it is for MPI. */
static int take(const Call* call, int* code) {
  Outcome outcome = {0};
  int ranks = 0;
  if (!has_own_flavour() || call->comm == MPI_COMM_NULL) return 0;
  const int taken = try_sum(call, code, &outcome);
  if (is_report_wanted() && is_reporter(call->comm, &ranks)) add_to_report(call->caller, ranks, call->count, &outcome);
  return taken;
}

#define NEXT(function) FUNCTION(next_function, function)

/* The caller of the Fortran function that this thread is in; else NULL. A preloaded library may have this fast kind of
 * thread-local variable. */
static __thread const void* fortran_caller __attribute__((tls_model("initial-exec")));

/* Only the first call within a Fortran function is the program's sum. */
static const void* caller_or(const void* caller_in_c) {
  const void* caller = fortran_caller;
  fortran_caller = NULL;
  return caller != NULL ? caller : caller_in_c;
}
#define CALLER caller_or(__builtin_return_address(0))

GOSS_API int MPI_Allreduce(const void* in, void* out, int count, MPI_Datatype type, MPI_Op op, MPI_Comm comm) {
  const Call call = {in, out, (size_t)(count < 0 ? 0 : count), type, op, comm, CALLER};
  int code = MPI_SUCCESS;
  return take(&call, &code) ? code : NEXT(MPI_Allreduce)(in, out, count, type, op, comm);
}

#if MPI_VERSION >= 4
/* A program that runs on several versions of MPI may find this function here, and conclude that its MPI has it. */
static int for_older_mpi(const void* in, void* out, MPI_Count count, MPI_Datatype type, MPI_Op op, MPI_Comm comm) {
  if (count == (int)count) return NEXT(MPI_Allreduce)(in, out, (int)count, type, op, comm);
  PMPI(Comm_call_errhandler)(comm, MPI_ERR_COUNT);
  return MPI_ERR_COUNT;
}

static void* next_or_older(const char* name) {
  void* next = next_or_null(name);
  return next != NULL ? next : __extension__(void*) for_older_mpi;
}

GOSS_API int MPI_Allreduce_c(const void* in, void* out, MPI_Count count, MPI_Datatype type, MPI_Op op, MPI_Comm comm) {
  const Call call = {in, out, (size_t)(count < 0 ? 0 : count), type, op, comm, CALLER};
  int code = MPI_SUCCESS;
  return take(&call, &code) ? code : FUNCTION(next_or_older, MPI_Allreduce_c)(in, out, count, type, op, comm);
}
#endif

/* The Fortran functions of Open MPI and of some relatives of MPICH call the names with P. Calls from anywhere else are
 * meant for MPI itself. */
GOSS_API int PMPI_Allreduce(const void* in, void* out, int count, MPI_Datatype type, MPI_Op op, MPI_Comm comm) {
  const Call call = {in, out, (size_t)(count < 0 ? 0 : count), type, op, comm, caller_or(NULL)};
  int code = MPI_SUCCESS;
  return call.caller != NULL && take(&call, &code) ? code : NEXT(PMPI_Allreduce)(in, out, count, type, op, comm);
}

#if MPI_VERSION >= 4
GOSS_API int PMPI_Allreduce_c(const void* in, void* out, MPI_Count count, MPI_Datatype type, MPI_Op op, MPI_Comm comm) {
  const Call call = {in, out, (size_t)(count < 0 ? 0 : count), type, op, comm, caller_or(NULL)};
  int code = MPI_SUCCESS;
  if (call.caller != NULL && take(&call, &code)) return code;
  return FUNCTION(next_or_older, PMPI_Allreduce_c)(in, out, count, type, op, comm);
}
#endif

/* MPI's own Fortran function converts the arguments, and calls a function above. So only the caller is noted here. */
#define FORTRAN_ALLREDUCE(name)                                                                         \
  GOSS_API void name(void* in, void* out, void* count, void* type, void* op, void* comm, void* error) { \
    fortran_caller = __builtin_return_address(0);                                                       \
    NEXT(name)(in, out, count, type, op, comm, error);                                                  \
    fortran_caller = NULL;                                                                              \
  }
FORTRAN_ALLREDUCE(mpi_allreduce_)
FORTRAN_ALLREDUCE(mpi_allreduce_f08_)
FORTRAN_ALLREDUCE(mpi_allreduce_f08ts_)
FORTRAN_ALLREDUCE(mpi_allreduce_f08ts_large_)

static void look_for_profiler(void) {
  static const char* const kNames[] = {"MPI_Allreduce", "mpi_allreduce_", "mpi_allreduce_f08_", "mpi_allreduce_f08ts_"};
  for (size_t i = 0; i < sizeof kNames / sizeof *kNames; ++i) {
    const char* file = file_that_hides(kNames[i]);
    if (file == NULL) continue;
    report_hidden(kNames[i], file);
    return;
  }
}

static void after_init(void) {
  PMPI(Comm_rank)(MPI_COMM_WORLD, &rank_of_world);
  begin_report();
  look_for_profiler();
}

/* The wrong flavour is refused before the program has computed anything. Profilers and Open MPI's Fortran functions
 * call the names with P. */
#define INIT(function, parameters, ...)              \
  GOSS_API int function parameters {                 \
    const int is_mpi = has_own_flavour();            \
    const int code = NEXT(function)(__VA_ARGS__);    \
    if (is_mpi && code == MPI_SUCCESS) after_init(); \
    return code;                                     \
  }
INIT(MPI_Init, (int* count, char*** words), count, words)
INIT(PMPI_Init, (int* count, char*** words), count, words)
INIT(MPI_Init_thread, (int* count, char*** words, int wanted, int* level), count, words, wanted, level)
INIT(PMPI_Init_thread, (int* count, char*** words, int wanted, int* level), count, words, wanted, level)
