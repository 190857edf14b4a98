/* Gossamer: compressed averaging of gradients and models between ranks, without a master.
 *
 * Conventions:
 * 1. Every function that can fail returns a `goss_status`; GOSS_OK is 0. Outputs are set only on success.
 * 2. goss_last_error() describes the calling thread's last failure: rank, tensor, hop, and what to do.
 * 3. Handles are opaque. *_create makes them, *_destroy(handle) ends them; destroying NULL does nothing.
 * 4. Topology, codec and transport are chosen by text specs. GOSSAMER_<KEY> in the environment overrides the same key
 *    in a config string, so that an experiment needs no recompile, but not where that says key==value. Numbers have a
 *    decimal point under every locale.
 * 5. `count` is a number of elements, `bytes` a number of bytes; times are seconds (double).
 * 6. All ranks must make the same collective calls on a tensor; calls on different tensors may come in any order.
 *    Several threads may use one communicator, but only one thread at a time may use one tensor.
 *
 * After GOSS_ERR_PEER, GOSS_ERR_TIMEOUT, GOSS_ERR_CORRUPT, GOSS_ERR_SYSTEM or a GOSS_ERR_MISMATCH about a call, the
 * communicator has failed: every pending and later call on it returns that status at once, on every rank.
 *
 * Once a call has returned, or its request has ended, the library neither reads nor writes its buffers, also if it has
 * failed.
 *
 * A process that is forked while a communicator exists cannot use it: its calls return GOSS_ERR_ARGUMENT, and the
 * functions that destroy do nothing. The parent is not affected.
 *
 * With on_failure=continue the failure of a rank (GOSS_ERR_PEER) fails only calls that need all ranks. The survivors
 * may go on with goss_mix, goss_push and goss_pull (docs/gossip.md). With on_failure=shrink steps go on, see below.
 */
#ifndef GOSSAMER_GOSSAMER_H
#define GOSSAMER_GOSSAMER_H

#include <stddef.h>
#include <stdint.h>

#if defined(__GNUC__)
#define GOSS_API __attribute__((visibility("default")))
#else
#define GOSS_API
#endif

#ifdef __cplusplus
extern "C" {
#endif

#define GOSS_VERSION_MAJOR 0
#define GOSS_VERSION_MINOR 1
#define GOSS_VERSION_PATCH 0

typedef enum goss_status {
  GOSS_OK = 0,
  GOSS_ERR_ARGUMENT = 1,    /* a mistake of the caller's: NULL, unknown spec or key, value out of range */
  GOSS_ERR_MISMATCH = 2,    /* ranks disagree about a tensor's shape, dtype or codec, or about the call */
  GOSS_ERR_MEMORY = 3,      /* out of memory */
  GOSS_ERR_TIMEOUT = 4,     /* a peer did not answer within `timeout` */
  GOSS_ERR_PEER = 5,        /* a peer died or cut its connection */
  GOSS_ERR_CORRUPT = 6,     /* received bytes that the codec cannot have made */
  GOSS_ERR_NUMERIC = 7,     /* NaN or Inf in the input, under nonfinite=error (the default) */
  GOSS_ERR_UNSUPPORTED = 8, /* a call that the tensor's codec or the configuration does not allow */
  GOSS_ERR_SYSTEM = 9,      /* UCX, socket or operating system */
  GOSS_ERR_INTERNAL = 10    /* a bug in the library */
} goss_status;

typedef enum goss_dtype { GOSS_FLOAT32 = 0, GOSS_FLOAT64 = 1, GOSS_FLOAT16 = 2, GOSS_BFLOAT16 = 3 } goss_dtype;
typedef enum goss_op { GOSS_SUM = 0, GOSS_MEAN = 1 } goss_op;

typedef struct goss_comm goss_comm;
typedef struct goss_tensor goss_tensor;
typedef struct goss_request goss_request;

/* ---- Words and registries: no communicator needed, thread-safe, never block ---- */

/* The library's version, "0.1.0"; static storage. */
GOSS_API const char* goss_version(void);
/* The status in a few words, e.g. "a peer died or cut its connection"; static storage; any value is allowed. */
GOSS_API const char* goss_status_string(goss_status status);
/* Describes the calling thread's last failure; "" before the first. Valid until the thread's next failing call. */
GOSS_API const char* goss_last_error(void);
/* For adapters to other languages, which refuse what the library cannot see: `words` become the calling thread's last
 * failure. Returns GOSS_ERR_ARGUMENT. */
GOSS_API goss_status goss_refuse(const char* words);
/* The names in the registries, from index 0 on; NULL past the end or below 0. Static storage. */
GOSS_API const char* goss_codec_name(int index);
GOSS_API const char* goss_topology_name(int index);
GOSS_API const char* goss_transport_name(int index);

/* ---- Communicator ---- */

/* How ranks find each other: an all-gather of blobs of equal size. `allgather` puts the blob of rank r at
 * all + r * bytes on every rank, and returns 0 on success. goss_comm_create calls `allgather` a few times, on the
 * calling thread; nothing else does. */
typedef struct goss_bootstrap {
  int rank, size;
  int (*allgather)(void* context, const void* mine, void* all, size_t bytes);
  void* context;
} goss_bootstrap;

/* Makes a communicator, which the caller owns. Collective and blocking; fails after `timeout` seconds without an
 * answer. If creation fails on one rank, it fails on all.
 * config: "key=value key=value …", see `gossamer info`; NULL or "": all defaults. `bootstrap` is not kept.
 * Errors: ARGUMENT (names the key and the known ones), MISMATCH (ranks' configs differ), SYSTEM, TIMEOUT, MEMORY. */
GOSS_API goss_status goss_comm_create(const goss_bootstrap* bootstrap, const char* config, goss_comm** comm);
/* Makes a communicator without MPI, from RANK, WORLD_SIZE, MASTER_ADDR and MASTER_PORT as torchrun sets them (rank and
 * size also from PMI_*, OMPI_COMM_WORLD_*, SLURM_*). Without RANK and MASTER_ADDR the ranks meet by the launcher, if
 * that is Open MPI's, MPICH's or Slurm's with PMIx or PMI; what follows is about MASTER_ADDR.
 * Rank 0 listens until all ranks have called: on GOSSAMER_PORT if that is set, else on MASTER_PORT. Under torchrun,
 * which listens there itself, it takes a port derived from MASTER_PORT. Ranks of other jobs are turned away.
 * docs/security.md tells what identifies a job; where neither torchrun, Slurm nor mpirun does, set GOSSAMER_JOB to a
 * different word for each job, or two jobs of one user on one port cannot be told apart.
 * Errors besides those of goss_comm_create: ARGUMENT (a variable is missing or no number, or two processes have the
 * same rank), MISMATCH (the port belongs to another job, or WORLD_SIZE differs), SYSTEM (the port is taken). A process
 * that is turned away returns at once, or after `timeout` if the port is derived. The others wait for the missing rank
 * until `timeout`; their error then also names the processes that were turned away. */
GOSS_API goss_status goss_comm_create_env(const char* config, goss_comm** comm);
/* Logs a warning, on rank 0 only, if on_failure=continue is set but the launcher of this MPI program is known to end
 * all ranks when one dies (docs/errors.md#what-the-launcher-does). To be called after MPI_Init; goss_comm_create_mpi
 * does so. Local. */
GOSS_API goss_status goss_comm_check_launcher(const goss_comm* comm);
/* Ends a communicator; wait for all requests and destroy all tensors before. Blocks until the neighbours have received
 * what was sent to them, but no longer than `timeout` and 5 seconds. Returns at once if the communicator has failed. */
GOSS_API void goss_comm_destroy(goss_comm* comm);
/* This rank, and the number of ranks; -1 for NULL. Never block. */
GOSS_API int goss_comm_rank(const goss_comm* comm);
GOSS_API int goss_comm_size(const goss_comm* comm);
/* Writes the configuration and the choices in use into `text`, in several lines: at most `capacity` bytes with the
 * final NUL, cut if longer. Local. */
GOSS_API goss_status goss_comm_describe(const goss_comm* comm, char* text, size_t capacity);
/* This rank's in-neighbours in round `round` of goss_mix with their weights, and this rank's own weight, as if no rank
 * had failed. Where gossip goes between hosts, these are all ranks of this host and of the neighbouring ones. The
 * weights sum to 1, unless only the columns of the mixing matrix do (weights=out-uniform). Writes at most `capacity`
 * ranks and weights; *count is the number of in-neighbours. ranks, weights and self_weight may be NULL. Local. */
GOSS_API goss_status goss_comm_neighbours(const goss_comm* comm, uint64_t round, int* ranks, double* weights,
                                          int capacity, int* count, double* self_weight);
/* 1 - |second eigenvalue| of the mixing matrix: how fast goss_mix removes differences between ranks. Local. */
GOSS_API goss_status goss_comm_spectral_gap(const goss_comm* comm, double* gap);
/* The ranks that are known to have failed. Writes at most `capacity` of them; *count is their number. First comes the
 * rank whose failure ended the communicator, if there is one, then the others in the order in which this rank heard of
 * them. Of ranks that fail at the same moment this rank may hear one after the other: ask again after a second. A rank
 * that has left by goss_comm_destroy has not failed. Local; never blocks. */
GOSS_API goss_status goss_comm_failed(const goss_comm* comm, int* ranks, int capacity, int* count);

/* ---- Tensors ---- */

/* Registers a tensor by its name (unique in the communicator), type, row-major dims, and codec spec (NULL: the
 * communicator's codec). The caller owns the handle. Collective and blocking; ranks may create tensors in different
 * orders only from different threads. Allocates no data: calls take the caller's buffer of product(dims) elements.
 * Errors: ARGUMENT (spec, dims, name in use), MISMATCH (names a rank that disagrees, and on what), PEER, TIMEOUT,
 * MEMORY. */
GOSS_API goss_status goss_tensor_create(goss_comm* comm, const char* name, goss_dtype dtype, int ndim,
                                        const size_t* dims, const char* codec, goss_tensor** tensor);
/* The arguments of goss_tensor_create. */
typedef struct goss_tensor_descriptor {
  size_t struct_size; /* the caller sets it to sizeof(goss_tensor_descriptor): later versions only append */
  const char* name;
  goss_dtype dtype;
  int ndim;
  const size_t* dims;
  const char* codec;
} goss_tensor_descriptor;
/* Registers `count` tensors in one agreement, where goss_tensor_create takes one for each: between distant hosts that
 * saves a round trip for each tensor. Sets tensors[0 … count - 1]. `descriptors` is not kept. All ranks name the same
 * tensors in the same order, and the order of all goss_tensor_create_all, goss_alloc and goss_barrier is the same, too.
 * If it fails, it fails on all ranks, and no tensor is registered. Errors as of goss_tensor_create, but MISMATCH also
 * comes on all other ranks if one returns ARGUMENT. */
GOSS_API goss_status goss_tensor_create_all(goss_comm* comm, int count, const goss_tensor_descriptor* descriptors,
                                            goss_tensor** tensors);
/* Ends a tensor. Local; waits for the tensor's call in flight, if any, and for all calls of goss_allreduce_on. */
GOSS_API void goss_tensor_destroy(goss_tensor* tensor);
/* The type and the number of elements with which a tensor was created; -1 and 0 for NULL. Never block. */
GOSS_API int goss_tensor_dtype(const goss_tensor* tensor);
GOSS_API size_t goss_tensor_count(const goss_tensor* tensor);
/* Of the all-reduces in flight, those of the largest priority send first, and of equal ones the tensor that was
 * registered first. 0 after registration. For gradients, which a backward pass makes from the last layer to the first,
 * while the next forward pass needs the first layer first. Only speed depends on priorities: ranks may have different
 * ones, and calls different ones than before. Without effect on tensors that travel as one (granularity). Local.
 * ARGUMENT while a call on the tensor is in flight. */
GOSS_API goss_status goss_tensor_set_priority(goss_tensor* tensor, int priority);

/* ---- Collectives ---- */
/* All work in place. Blocking functions return when `data` holds the result. Functions with an i (goss_iallreduce,
 * goss_imix) return at once; until goss_wait the caller must not touch `data`. After an all-reduce or a broadcast all
 * ranks have the same bits. Only one call at a time per tensor, but any number of tensors at a time.
 * Errors of all: ARGUMENT, MISMATCH, NUMERIC, TIMEOUT, PEER, CORRUPT, SYSTEM. NUMERIC comes on every rank. For NaN or
 * Inf in an input it leaves residual and data as they were, unless the tensor goes uncompressed: then `data` holds the
 * non-finite sum. A sum of finite inputs that overflows leaves part of both changed. With nonfinite=spread an
 * all-reduce returns GOSS_OK instead, and all of `data` is NaN on all ranks. `data` may be in device memory (CUDA) with
 * which the caller has synchronised: then the result is there, too (see docs/gpu.md). If the data of one rank cannot be
 * used, all ranks return the same status, and nothing has changed: ARGUMENT for memory that is freed or too short,
 * UNSUPPORTED for a driver that is too old. */

/* data <- sum or mean over all ranks, compressed by the tensor's codec. With dense_calls=N in the codec's spec the
 * first N calls are not compressed. */
GOSS_API goss_status goss_allreduce(goss_tensor* tensor, void* data, goss_op op);
GOSS_API goss_status goss_iallreduce(goss_tensor* tensor, void* data, goss_op op, goss_request** request);
/* The same on a CUDA stream, as NCCL's calls: the all-reduce begins when the stream has come to it, and what follows on
 * the stream finds the result. `stream` is a cudaStream_t, NULL for the default stream; `data` may be in any memory.
 * Returns at once, also if earlier calls on the tensor's streams have not ended: they are made in order. Only the first
 * call on a tensor waits for all earlier ones, of other tensors, too, since it allocates memory. The other ranks may
 * call goss_allreduce as well. An all-reduce that fails after the return sets all bytes of `data` to 0xFF, which is
 * NaN, so that no rank goes on with its own gradient; goss_tensor_wait says why. Errors of this function, which leave
 * `data` as they were: ARGUMENT (the stream is of another device than `data`) and UNSUPPORTED (the program has not
 * loaded CUDA, the driver is older than 11.7, or the program records a CUDA graph on the stream), where the call has
 * then failed on the other ranks, too; UNSUPPORTED on this rank alone for a tensor of a model (granularity=model); and
 * the status of the communicator if it has failed. */
GOSS_API goss_status goss_allreduce_on(goss_tensor* tensor, void* data, goss_op op, void* stream);
/* out <- sum or mean of `in` over all ranks, without a tensor: for programs whose data have no names or lasting sizes.
 * `in` may be `out`. All ranks must make these calls in the same order, of which any number may be under way. Each call
 * is as the first one on a new one-dimensional tensor, without error feedback and dense_calls: lossy codecs lose more
 * than with a tensor, and those for matrices leave the data uncompressed. `codec` NULL: the communicator's. The library
 * keeps the memory of the last calls for later ones of the same size.
 * Errors besides those of goss_allreduce: MISMATCH (count, dtype, op or codec differ), MEMORY. ARGUMENT for a codec,
 * dtype or op that does not exist, or `out` NULL, comes at once, and the other ranks hear nothing of the call. A call
 * that fails may have copied `in` to `out`. */
GOSS_API goss_status goss_comm_allreduce(goss_comm* comm, const void* in, void* out, size_t count, goss_dtype dtype,
                                         goss_op op, const char* codec);
GOSS_API goss_status goss_comm_iallreduce(goss_comm* comm, const void* in, void* out, size_t count, goss_dtype dtype,
                                          goss_op op, const char* codec, goss_request** request);
/* Blocks until all calls of goss_allreduce_on on the tensor have ended. Returns the first failure among them since the
 * last goss_tensor_wait. */
GOSS_API goss_status goss_tensor_wait(goss_tensor* tensor);
/* One gossip round with the neighbours, by the communicator's method (mixing=, see docs/gossip.md). With `average`:
 * data <- w_ii data + sum over in-neighbours j of w_ij data_j (D-PSGD, Lian et al., NeurIPS 2017).
 * Where several hosts have several ranks each, the ranks of a host first take their mean in shared memory, and the
 * graph is that of the hosts; not with node=off (docs/topologies/hosts.md). Those ranks wait for each other and compare
 * their calls (MISMATCH).
 * Otherwise waits only for the neighbours' messages of the same round, so that two ranks may be as many rounds apart as
 * there are hops between them, and does not compare calls: if a neighbour makes another call on the tensor, this one
 * waits for the neighbour's message until TIMEOUT.
 * With on_failure=continue a neighbour that fails is left out, and this rank takes over its weight.
 * NUMERIC: a rank with NaN or Inf in its input, and its neighbours, get this status and keep their models. A rank whose
 * round results in NaN or Inf also gets it, and has lost its model, except between hosts. ARGUMENT: the method or its
 * step size does not work with on_failure=continue. UNSUPPORTED: the tensor has a lossy codec, but the method does not
 * compress; it has dense_calls=, but the method makes no all-reduces; or it is part of a model (granularity=model),
 * and the method is not `mean`.
 * With mixing=mean, fragments= and late= (docs/outer.md) an exchange goes on after the call has returned, in memory of
 * the library. The call that applies its result returns its error; other functions on the tensor, but for
 * goss_tensor_stats, first wait until it has ended. */
GOSS_API goss_status goss_mix(goss_tensor* tensor, void* data);
GOSS_API goss_status goss_imix(goss_tensor* tensor, void* data, goss_request** request);
/* Makes the next goss_mix or goss_imix of the tensor a flush. That is no step of every= and none of outer=: it ends an
 * exchange that is under way and mixes the whole model, so that under mixing=mean all ranks then have the same bits.
 * For the start and the end of a training. Local, but all ranks must flush in the same call. Errors: ARGUMENT (a call
 * is under way). */
GOSS_API goss_status goss_mix_flush(goss_tensor* tensor);
/* *due is 1 if the next goss_mix needs the model in `data` or changes it, 0 if it only counts a local step: then a
 * program that copies its weights into `data` can spare the copy. Local. Errors: ARGUMENT (a call is under way). */
GOSS_API goss_status goss_mix_due(const goss_tensor* tensor, int* due);
/* Asynchronous gossip (push-sum), on graphs whose columns sum to 1. goss_push sends shares of this rank's mass to the
 * out-neighbours, and never waits for a peer. `data` stays as it is; this rank's weight shrinks. A neighbour that has
 * not taken its last share yet gets no new one: this rank keeps the new share. NUMERIC (on this rank only): NaN or Inf
 * in `data`.
 * With mixing=pairwise (AD-PSGD), on graphs whose edges go both ways, goss_push instead publishes `data` and asks one
 * random neighbour to average with this rank, unless this rank is still waiting for the answer of another one; the
 * weight stays 1. */
GOSS_API goss_status goss_push(goss_tensor* tensor, void* data);
/* Adds the shares that have arrived to `data`, which is always the de-biased estimate x/w. *messages (may be NULL) is
 * the number of shares, or of exchanges with mixing=pairwise; it may be 0. Never waits for a peer, except with
 * staleness=S: then until every in-neighbour has pushed at least as often as this rank less S, or until TIMEOUT.
 * goss_push and goss_pull: UNSUPPORTED for a tensor with a lossy codec. A rank can receive only after its first push or
 * pull; from then on it holds a copy of the tensor for each in-neighbour and each out-neighbour. */
GOSS_API goss_status goss_pull(goss_tensor* tensor, void* data, int* messages);
/* This rank's push-sum weight w; 1 under methods without weights. The weights of all ranks, with those in flight and
 * those lost with failed ranks, sum to the number of ranks. Local. */
GOSS_API goss_status goss_tensor_weight(const goss_tensor* tensor, double* weight);
/* Copies `data` of rank `root` to all ranks, uncompressed and exact; e.g. the initial model. Allows NaN and Inf. */
GOSS_API goss_status goss_broadcast(goss_tensor* tensor, void* data, int root);
/* The same without a tensor, for `bytes` bytes of any type. All ranks make these calls, goss_comm_allgather,
 * goss_alloc and goss_barrier in the same order. ARGUMENT, and MISMATCH (another call, size or root), come on all
 * ranks, change nothing, and leave the communicator working. */
GOSS_API goss_status goss_comm_broadcast(goss_comm* comm, void* data, size_t bytes, int root);
/* all <- the bytes of rank 0, those of rank 1 right behind them, and so on. Each rank gives its own number of `bytes`,
 * also 0. `sizes` (may be NULL) gets these numbers, one for each rank; with `all` NULL on all ranks only they travel.
 * `mine` may lie in `all`. Order and errors as of goss_comm_broadcast; ARGUMENT if a `capacity` is too small. */
GOSS_API goss_status goss_comm_allgather(goss_comm* comm, const void* mine, size_t bytes, void* all, size_t capacity,
                                         size_t* sizes);
/* Returns when all ranks have called. */
GOSS_API goss_status goss_barrier(goss_comm* comm);
/* Makes memory of `bytes` bytes, all 0, at an address that is a multiple of 4096. Ranks of a host can reach each
 * other's and all-reduce data in it without copies. It may hold several arrays, in each rank at another place, and
 * serves as any other memory, too, except that a forked child shares it. Where ranks share none, it is just memory.
 * After a call that has failed, other ranks may write into its data until they, too, have noticed. Collective and
 * blocking; `bytes` is the same on all ranks, and so is the order of all goss_alloc and goss_barrier. Errors: MEMORY,
 * MISMATCH (another size on another rank), PEER, TIMEOUT. */
GOSS_API goss_status goss_alloc(goss_comm* comm, size_t bytes, void** memory);
/* Frees memory from goss_alloc when no call uses it any more; NULL is allowed. All ranks free theirs, but do not wait
 * for each other. What is not free before goss_comm_destroy stays until the process ends. ARGUMENT for other
 * pointers. */
GOSS_API goss_status goss_free(goss_comm* comm, void* memory);

/* Blocks until the call is done, and returns its status. Frees the request and sets it to NULL; NULL is allowed. */
GOSS_API goss_status goss_wait(goss_request** request);
/* goss_wait for several requests; returns the first failure, and frees all. */
GOSS_API goss_status goss_wait_all(int count, goss_request** requests);
/* goss_wait for data in device memory whose result is needed on a CUDA stream only: what follows on `stream` (see
 * goss_allreduce_on) finds the result, which may still be on its way to the device on return. Errors besides the
 * call's: ARGUMENT (the stream is of another device) and UNSUPPORTED (the program records a CUDA graph on it); the
 * request is then as before. */
GOSS_API goss_status goss_wait_on(goss_request** request, void* stream);
/* Never blocks. While the call goes on, *done is 0. Once it has ended, *done is 1, the request is freed, and the call's
 * status is returned. */
GOSS_API goss_status goss_test(goss_request** request, int* done);

/* Calls done(context, status) once when the call has ended: on the thread that moves the messages, or at once, on this
 * one, if it has ended already. `done` must return soon and must not call the library: other calls wait for it. It
 * should wake somebody up who calls goss_wait, which is still needed, returns after `done`, and only then brings a
 * result to device memory. Never blocks. ARGUMENT: the request has a `done` already. */
GOSS_API goss_status goss_request_notify(goss_request* request, void (*done)(void* context, goss_status status),
                                         void* context);

/* ---- Members that come and go: on_failure=shrink (docs/members.md) ---- */
/* goss_comm_create_env first looks for a group at meet=, and joins it as a newcomer; else the ranks found one. All
 * processes register the same tensors and keep the same memory before their first step. Only one thread at a time may
 * use the communicator. In a step the only collectives are all-reduces and mixes (mixing=mean) of registered tensors,
 * one exchange for each. Their results and errors hold only after goss_step_end; until then `data` stays where it is.
 * Collectives between steps fail when a member does, and a newcomer makes them alone. */

typedef struct goss_step {
  uint64_t number; /* of steps that the group has made */
  uint64_t batch;  /* a number that no other rank and no other step gets */
  int rank, size;  /* as the step begins. Rank -1: this process catches up, and its own data do not count */
} goss_step;

/* Names memory that all members have alike between steps, such as the model and the optimiser's moments:
 * goss_step_begin of a newcomer fills it from theirs. It stays the caller's, and valid until the name is kept again;
 * with 0 bytes the name is forgotten. May be device memory. Local. Errors: ARGUMENT, UNSUPPORTED (no
 * on_failure=shrink). */
GOSS_API goss_status goss_comm_keep(goss_comm* comm, const char* name, void* memory, size_t bytes);
/* Begins a step. Never blocks a member, which only copies its share of the kept memory if a newcomer is due. Blocks a
 * newcomer, and a member that was left out, until it has that memory. Errors: ARGUMENT (a step or call is under way),
 * MISMATCH (names what the members have otherwise), TIMEOUT (no group takes this process), PEER (it has ended). */
GOSS_API goss_status goss_step_begin(goss_comm* comm, goss_step* step);
/* Blocks until every member has every result of the step, made again without the dead if need be. goss_comm_rank and
 * goss_comm_size then tell of the members that have made them. The rank is -1 if this process was none: it may apply
 * the results, but should save nothing. Errors: ARGUMENT (no step, or a request not waited for); NUMERIC, on all
 * members, whose next step may begin. After other errors of the calls the process has left the group; so it has after
 * PEER (no majority within `timeout`) and TIMEOUT (a member lives, but does not end the step). */
GOSS_API goss_status goss_step_end(goss_comm* comm);

/* ---- State that outlives calls: residual, warm start ---- */
/* Each rank saves its own with a checkpoint. Local; ARGUMENT while a call on the tensor is in flight. */

/* Copies the residual to `out`: count floats, zeros if the codec keeps none. */
GOSS_API goss_status goss_tensor_residual(goss_tensor* tensor, float* out);
/* Replaces the residual by count floats: for checkpoints that the program cuts anew for other ranks. A codec that
 * keeps none adds them to the next all-reduce. Errors: ARGUMENT (not finite), UNSUPPORTED (mixing in fragments). */
GOSS_API goss_status goss_tensor_set_residual(goss_tensor* tensor, const float* residual);
/* Writes the state into `buffer` and its size to *bytes; with buffer NULL only the size. ARGUMENT if capacity is too
 * small. */
GOSS_API goss_status goss_tensor_save(goss_tensor* tensor, void* buffer, size_t capacity, size_t* bytes);
/* Restores a state that goss_tensor_save wrote for the same name, dtype, dims and codec; the next call then gives the
 * same bits as after saving. CORRUPT if the bytes are incomplete or altered, MISMATCH if they belong to another tensor;
 * the state is then as before. All ranks must load states of the same step, or the next call is MISMATCH, naming two
 * ranks and their steps (not goss_push and goss_pull, which have no common steps). Before its first call, a tensor
 * whose codec codec=auto has chosen also takes the state of another that it might have chosen, and goes on with that
 * codec. On fewer ranks load several states, one after the other: their residuals add up (docs/c_api.md). */
GOSS_API goss_status goss_tensor_load(goss_tensor* tensor, const void* buffer, size_t bytes);
/* Restores the state that the tensor had when it was created. To be called on all ranks. */
GOSS_API goss_status goss_tensor_reset(goss_tensor* tensor);
/* For codecs that weigh a gradient by how much its samples agree (`variance`): tells them the second moments of the
 * gradient that the tensor's next all-reduce gets. `moments` has count floats: for each element the sum, over the B
 * samples, of (the sample's gradient / B) squared. The caller owns `moments` again on return. Optional: without second
 * moments the rank's gradient counts as one sample. Never blocks.
 * Errors: ARGUMENT (negative or not finite), UNSUPPORTED (the tensor's codec takes none, or the tensor is part of a
 * model under granularity=model). */
GOSS_API goss_status goss_tensor_second_moments(goss_tensor* tensor, const float* moments);

/* ---- Statistics ---- */

/* Of this rank, since the tensor or the communicator was created. */
typedef struct goss_stats {
  size_t struct_size; /* the caller sets it to sizeof(goss_stats): later versions only append */
  uint64_t calls;
  uint64_t dense_bytes; /* size of the inputs: calls x count x sizeof(dtype) */
  uint64_t bytes_sent,
      bytes_received; /* headers included; also what ranks of a host exchange in memory, uncompressed */
  double seconds, encode_seconds, reduce_seconds, decode_seconds, wait_seconds;
  double residual_norm;  /* L2 norm of the residual after the last call */
  double device_seconds; /* in which a GPU worked on data in its memory */
} goss_stats;
/* Of one tensor's calls. Local; ARGUMENT if struct_size is not set, or while a call on the tensor is in flight. */
GOSS_API goss_status goss_tensor_stats(const goss_tensor* tensor, goss_stats* stats);
/* Summed over the communicator's tensors, past and present, and its barriers. residual_norm is the root of the sum of
 * squares. */
GOSS_API goss_status goss_comm_stats(const goss_comm* comm, goss_stats* stats);

/* Applies a codec without communication: out = decode(encode(in)); *payload_bytes is the encoded size. For choosing a
 * codec and for tests. Without error feedback and dense_calls. `in` and `out` are product(dims) floats and may be the
 * same. Local; thread-safe. Errors: ARGUMENT, NUMERIC, MEMORY. */
GOSS_API goss_status goss_codec_apply(const char* codec, const float* in, float* out, int ndim, const size_t* dims,
                                      uint64_t seed, size_t* payload_bytes);

#ifdef __cplusplus
}
#endif

#endif
