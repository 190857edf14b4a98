/* Gossamer: compressed averaging of gradients and models between ranks, without a master.
 *
 * This program averages a gradient between the processes that a launcher has started:
 *
 *     #include <gossamer/gossamer.h>
 *     #include <stdio.h>
 *     int main(void) {
 *       static float gradient[64][32];
 *       goss_array layer = {gradient, GOSS_FLOAT32, 64, 32, GOSS_ARRAY_BY_CODEC};
 *       goss_comm* comm = NULL;
 *       goss_status status = goss_comm_create_env("codec=int8", &comm);
 *       if (status == GOSS_OK) status = goss_allreduce_arrays(comm, 0, 1, &layer, GOSS_MEAN, NULL, NULL);
 *       if (status != GOSS_OK) fprintf(stderr, "%s\n", goss_last_error());
 *       goss_comm_destroy(comm);
 *       return status != GOSS_OK;
 *     }
 *
 * An MPI program takes goss_comm_create_mpi from gossamer_mpi.h instead.
 *
 * Conventions:
 * 1. Every function that can fail returns a `goss_status`, and GOSS_OK is 0. Outputs are set only on success. The
 *    comments below name statuses without the prefix GOSS_ERR_.
 * 2. goss_last_error() describes the calling thread's last failure: the rank, the tensor, the step, and what to do.
 * 3. Handles are opaque. A *_create function makes a handle and a *_destroy function ends it. Destroying NULL does
 *    nothing.
 * 4. A topology, a codec or a transport is chosen by a spec, which is a name with options: "topk:ratio=0.01". Numbers
 *    in specs and configurations have a decimal point under every locale.
 * 5. The environment variable GOSSAMER_<KEY> overrides that key of a configuration, so that an experiment needs no
 *    recompilation. Write key==value to prevent that.
 * 6. `count` is a number of elements and `bytes` a number of bytes. Times are in seconds.
 * 7. All ranks must call a collective function. A local function involves no other rank.
 * 8. All ranks must make the same calls on a tensor in the same order. Calls on different tensors may come in any
 *    order.
 * 9. Several threads may share a communicator, but only one thread at a time may use a tensor. Under on_failure=shrink
 *    only one thread at a time may use the communicator.
 *
 * PEER, TIMEOUT and SYSTEM mean that the communicator has failed. So do CORRUPT for a damaged message, and MISMATCH
 * when ranks make different calls on a tensor. Every pending and later call on a failed communicator returns the same
 * status at once, on every rank (docs/troubleshooting.md).
 *
 * Unless `timeout` is set, a call waits 30 minutes for a rank that lives. If all ranks are stuck, their calls fail with
 * MISMATCH within seconds. A process is stuck only while every living thread that has ever called Gossamer waits in a
 * call of this communicator. If a new thread is to make the missing call, set deadlock_check=off.
 *
 * Two settings give fault tolerance. Under on_failure=continue the death of a rank fails only the calls that need all
 * ranks: the survivors can go on with goss_mix, goss_push and goss_pull (docs/gossip.md). Under on_failure=shrink the
 * survivors go on with all-reduces, and new ranks can join (docs/fault_tolerance.md).
 *
 * The library neither reads nor writes a call's buffers once the call has returned or its request has ended. That also
 * holds for a call that has failed.
 *
 * A forked child cannot use its parent's communicators. The child's calls on them return ARGUMENT, and destroying them
 * does nothing. The parent is not affected. */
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
  GOSS_ERR_ARGUMENT = 1,    /* the caller's mistake: NULL, an unknown spec or key, a value out of range */
  GOSS_ERR_MISMATCH = 2,    /* ranks disagree about a tensor's shape, dtype or codec, or about the call */
  GOSS_ERR_MEMORY = 3,      /* out of memory */
  GOSS_ERR_TIMEOUT = 4,     /* a peer did not answer within `timeout` */
  GOSS_ERR_PEER = 5,        /* a peer died or cut its connection */
  GOSS_ERR_CORRUPT = 6,     /* a message or a saved state is damaged */
  GOSS_ERR_NUMERIC = 7,     /* NaN or Inf in the input, under nonfinite=error (the default) */
  GOSS_ERR_UNSUPPORTED = 8, /* a call that the tensor's codec or the configuration does not allow */
  GOSS_ERR_SYSTEM = 9,      /* a failure of UCX, of a socket or of the operating system */
  GOSS_ERR_INTERNAL = 10    /* a bug in the library */
} goss_status;

/* The integer types, GOSS_MIN and GOSS_MAX are only for goss_comm_allreduce and goss_comm_iallreduce. */
typedef enum goss_dtype {
  GOSS_FLOAT32 = 0,
  GOSS_FLOAT64 = 1,
  GOSS_FLOAT16 = 2,
  GOSS_BFLOAT16 = 3,
  GOSS_INT32 = 4,
  GOSS_INT64 = 5
} goss_dtype;
typedef enum goss_op { GOSS_SUM = 0, GOSS_MEAN = 1, GOSS_MIN = 2, GOSS_MAX = 3 } goss_op;

typedef struct goss_comm goss_comm;       /* the ranks that average together */
typedef struct goss_tensor goss_tensor;   /* an array that all ranks have registered, with its state */
typedef struct goss_request goss_request; /* a call that is under way */
typedef struct goss_pool goss_pool;       /* samples that move between the ranks */

/* ---- The first calls ---- */

/* Makes a communicator without MPI, from the variables that torchrun sets: RANK, WORLD_SIZE, MASTER_ADDR and
 * MASTER_PORT. Rank and size may also come from PMI_*, OMPI_COMM_WORLD_* or SLURM_*. If neither RANK nor MASTER_ADDR is
 * set, the ranks meet through their launcher: Open MPI's, MPICH's, or Slurm's with PMIx or PMI.
 *
 * With MASTER_ADDR, rank 0 listens until all ranks have called. Its port is GOSSAMER_PORT if that is set, and otherwise
 * MASTER_PORT. torchrun itself listens on MASTER_PORT, so under torchrun rank 0 derives another port from that number.
 *
 * Ranks that meet at MASTER_ADDR need the same secret: the file ~/.gossamer_secret, which the first of them makes, or
 * GOSSAMER_SECRET (docs/security.md). Rank 0 turns away processes with another secret, and those of other jobs.
 * torchrun, Slurm and mpirun identify a job. Without them, set GOSSAMER_JOB to a different word for each job, or two
 * jobs of one user on one port cannot be told apart. A process that is turned away returns at once; one of another job
 * returns after `timeout` if the port is derived. The other processes wait for the missing rank until `timeout`, and
 * their error tells of the processes that were turned away.
 *
 * Errors: those of goss_comm_create, and ARGUMENT (a variable is missing or not a number, or two processes have the
 * same rank), MISMATCH (another secret, the port belongs to another job, or WORLD_SIZE differs), SYSTEM (the port is
 * taken, or the secret's file cannot be made). */
GOSS_API goss_status goss_comm_create_env(const char* config, goss_comm** comm);

/* Copies `bytes` bytes of any type from rank `root` to all ranks, without a tensor. All ranks must call
 * goss_comm_broadcast, goss_comm_allgather, goss_alloc and goss_barrier in the same order.
 *
 * Errors: ARGUMENT, MISMATCH (a rank has another call, size or root). Both come on all ranks, change nothing, and leave
 * the communicator working. */
GOSS_API goss_status goss_comm_broadcast(goss_comm* comm, void* data, size_t bytes, int root);

/* How an array travels. The numbers are large, so that a mode which was never set is unlikely to pass for one. */
typedef enum goss_array_mode {
  GOSS_ARRAY_BY_CODEC = 0,       /* by the communicator's codec */
  GOSS_ARRAY_EXACT = 0x676f0001, /* uncompressed, whatever the configuration or GOSSAMER_CODEC says */
  GOSS_ARRAY_ABSENT = 0x676f0002 /* not at all: the other fields are not read, and only the place in the list counts */
} goss_array_mode;

/* An array of the caller, for goss_allreduce_arrays. An initialiser that leaves out `mode` gives GOSS_ARRAY_BY_CODEC.
 */
typedef struct goss_array {
  void* data;
  goss_dtype dtype;
  size_t rows, columns; /* row-major, for the codecs that compress matrices; a vector has 1 row */
#if defined(__cplusplus) && __cplusplus >= 201402L
  goss_array_mode mode = GOSS_ARRAY_BY_CODEC;
#else
  goss_array_mode mode;
#endif
} goss_array;

/* Some training samples: those of one rank, or those of all ranks. */
typedef struct goss_samples {
  double weight; /* how much the samples count, such as their number */
  double loss;   /* their mean loss */
} goss_samples;

/* Replaces `count` arrays by their means or their sums over all ranks, in one call and without registration
 * (docs/arrays.md). The communicator's codec compresses the arrays, with error feedback. GOSS_MEAN weighs each rank by
 * mine->weight, and GOSS_SUM adds the arrays as they are. The arrays and the loss of a rank with weight 0 do not count.
 *
 * `mine` is only read. NULL stands for the weight 1 and the loss 0. *all gets the sum of the weights and the weighted
 * mean of the losses, which is never compressed. `all` may be NULL. If all weights are 0, that loss is +Inf, which no
 * test for convergence accepts. empty_loss=zero makes it 0.
 *
 * `model` is any number that tells the program's models apart, since each model has its own residuals. The library
 * registers tensors when it first meets a list with this number and these types and shapes. A list in which other
 * arrays are exact is another list, and other modes on another rank give MISMATCH on all ranks. The library keeps the
 * 64 most recent lists of each model, and 4096 in all, besides those of goss_tensors_of_arrays.
 *
 * The arrays may move between calls. Under the number 0, lists of the same shapes that take turns are told apart by
 * their addresses, and each gets its own residuals (docs/arrays.md).
 *
 * Collective and blocking. The rule for the order of calls and the errors are those of goss_average, but `count` may be
 * 0. Arrays that overlap give ARGUMENT on all ranks.
 *
 * Within a member's step, goss_step_end writes the arrays and *all, which must stay where they are until then. A step
 * takes each list once, and no empty list. Members forget no list, and refuse those beyond the limits. */
GOSS_API goss_status goss_allreduce_arrays(goss_comm* comm, int model, int count, const goss_array* arrays, goss_op op,
                                           const goss_samples* mine, goss_samples* all);

/* Returns a description of the calling thread's last failure, or "" if there was none. The text stays valid until the
 * thread's next failing call. */
GOSS_API const char* goss_last_error(void);

/* Returns the meaning of a status in static storage, such as "a peer died or cut its connection". Accepts any value. */
GOSS_API const char* goss_status_string(goss_status status);

/* Ends a communicator. First wait for all requests and destroy all tensors.
 *
 * Blocks until the neighbours have received what was sent to them, but for no more than 5 seconds, or `timeout` if that
 * is shorter. Under report= it first waits up to 10 s more. Returns at once if the communicator has failed. */
GOSS_API void goss_comm_destroy(goss_comm* comm);

/* Return this rank's number and the number of ranks, or -1 for NULL. They never block. Under on_failure=shrink the rank
 * is -1 while this process is no member, as a newcomer is before its first step. */
GOSS_API int goss_comm_rank(const goss_comm* comm);
GOSS_API int goss_comm_size(const goss_comm* comm);

/* ---- Tensors, and all-reduces of tensors ---- */
/* Calls on a tensor work in place. A blocking function returns when `data` holds the result. A function with an i in
 * its name (goss_iallreduce, goss_imix) returns a request at once, and the caller must not touch `data` until the
 * request has ended. Each tensor can have one call in flight, and any number of tensors can have calls at the same
 * time. After an all-reduce or a broadcast all ranks have the same bits. Where messages go by an MPI that allows no
 * progress thread, a function with an i first finishes its call (docs/networks.md#thread-levels).
 *
 * Every collective can return ARGUMENT, MISMATCH, NUMERIC, TIMEOUT, PEER, CORRUPT and SYSTEM.
 *
 * If an input of an all-reduce has NaN or Inf, every rank gets NUMERIC. A compressed tensor's data and residual are
 * then unchanged. An uncompressed tensor's `data` holds the non-finite sum. If finite inputs overflow in the sum, every
 * rank gets NUMERIC too, but `data` is lost and the residual is partly changed. Under nonfinite=spread the all-reduce
 * returns GOSS_OK instead, all of `data` is NaN on all ranks, and the residual is dropped, since a loss scale may
 * change.
 *
 * `data` may be in CUDA device memory, and then the result is there too (docs/gpu.md). Synchronise with the device
 * before the call. If one rank's memory cannot be used, all ranks get the same status and nothing has changed: ARGUMENT
 * for memory that is freed or too short, and UNSUPPORTED for a driver that is too old. */

/* Registers a tensor, whose handle the caller owns. `name` must be unique in the communicator. `dims` are in row-major
 * order. `codec` is a spec, or NULL for the communicator's codec. A tensor holds no data: each call takes the caller's
 * buffer of product(dims) elements.
 *
 * Collective and blocking. All ranks must register their tensors in the same order, unless different threads register
 * them.
 *
 * Errors: ARGUMENT (a wrong spec, wrong dims, a name in use), MISMATCH (the message names a rank that disagrees, and
 * about what), PEER, TIMEOUT, MEMORY. */
GOSS_API goss_status goss_tensor_create(goss_comm* comm, const char* name, goss_dtype dtype, int ndim,
                                        const size_t* dims, const char* codec, goss_tensor** tensor);

/* Like goss_tensor_create with one dimension, for a vector into which `count` arrays are packed one after the other.
 * Array i has sides[2 * i] rows of sides[2 * i + 1] elements. Only outer steps look at the arrays
 * (docs/outer_steps.md). */
GOSS_API goss_status goss_tensor_create_packed(goss_comm* comm, const char* name, goss_dtype dtype, int count,
                                               const size_t* sides, const char* codec, goss_tensor** tensor);

/* Ends a tensor. First waits for the tensor's call in flight, and for all its calls on CUDA streams. Local. */
GOSS_API void goss_tensor_destroy(goss_tensor* tensor);

/* Sets tensors[0 … count - 1] to the tensors that goss_allreduce_arrays uses for this list, for example to save and
 * load their states. The tensors belong to the communicator: do not destroy them. The arrays' data are not used.
 * An absent array gets NULL. The others have the tensors of the list without the absent arrays.
 *
 * Collective and blocking if the library has not met the list before, in the same order as goss_average. Otherwise
 * local. Errors: those of goss_tensor_create_all. */
GOSS_API goss_status goss_tensors_of_arrays(goss_comm* comm, int model, int count, const goss_array* arrays,
                                            goss_tensor** tensors);

/* Replace `data` by the sum or the mean over all ranks, compressed by the tensor's codec. With dense_calls=N in the
 * codec's spec, the first N calls are not compressed. The keys for local steps, such as every=, do not apply to
 * all-reduces: every call exchanges. */
GOSS_API goss_status goss_allreduce(goss_tensor* tensor, void* data, goss_op op);
GOSS_API goss_status goss_iallreduce(goss_tensor* tensor, void* data, goss_op op, goss_request** request);

/* Replace data[i] by the weighted mean over all ranks, for `count` tensors of one communicator in one call
 * (docs/arrays.md). The tensors may have any types and codecs. Small uncompressed tensors travel as one message.
 *
 * `mine` and `all` are as in goss_allreduce_arrays, and may be NULL. A rank with weight 0 gets the mean, but its own
 * data do not count and may be anything. If all weights are 0, all data become 0 and no tensor's state changes.
 * Residuals have the same unit as in goss_allreduce with GOSS_MEAN.
 *
 * All ranks must list the same tensors in the same order. They must also make these calls and goss_comm_allreduce in
 * the same order. The library copies the two lists and *mine. `all` must stay valid as long as the data, and until then
 * the tensors can have no other call.
 *
 * These errors come on all ranks, change nothing, and leave the communicator working:
 * - ARGUMENT: a weight is negative or not finite, a tensor is listed twice, or data are NULL.
 * - MISMATCH: the lists differ. The message names the first difference.
 * - NUMERIC: an input in host memory has NaN or Inf.
 * A `count` below 1, a NULL list or tensor, a busy tensor, a sharded tensor or tensors of several communicators give
 * ARGUMENT or UNSUPPORTED at once, and the other ranks hear nothing of the call. The other errors are those of
 * goss_allreduce, and may leave some data scaled or averaged. *all changes only on success. */
GOSS_API goss_status goss_average(int count, goss_tensor* const* tensors, void* const* data, const goss_samples* mine,
                                  goss_samples* all);
GOSS_API goss_status goss_iaverage(int count, goss_tensor* const* tensors, void* const* data, const goss_samples* mine,
                                   goss_samples* all, goss_request** request);

/* Set `out` to the sum, mean, minimum or maximum of `in` over all ranks, without a tensor. This is for data that have
 * no name or no lasting size. `in` and `out` may be the same. All ranks must make these calls in the same order. Any
 * number of them may be in flight.
 *
 * With NULL as `codec` nothing is compressed, whatever the communicator's codec is. Otherwise `codec` is a spec, or ""
 * for the communicator's codec. Integers, minima and maxima are always exact, and refuse a spec other than "identity".
 * Sums of integers wrap around, and integers have no mean. Minima and maxima take Inf as a value, and -0 as below +0.
 * They are NaN where some rank has NaN, and never give NUMERIC.
 *
 * Each other call behaves like the first call on a new one-dimensional tensor, without error feedback and without
 * dense_calls=. So lossy codecs lose more than with a tensor, and codecs for matrices compress nothing. The library
 * keeps the memory of recent calls for later calls of the same size.
 *
 * Errors: those of goss_allreduce, and MISMATCH (count, dtype, op or codec differ) and MEMORY. An unknown codec, dtype
 * or op, or NULL as `out`, gives ARGUMENT at once, and the other ranks hear nothing of the call. A call that fails may
 * have copied `in` to `out`. */
GOSS_API goss_status goss_comm_allreduce(goss_comm* comm, const void* in, void* out, size_t count, goss_dtype dtype,
                                         goss_op op, const char* codec);
GOSS_API goss_status goss_comm_iallreduce(goss_comm* comm, const void* in, void* out, size_t count, goss_dtype dtype,
                                          goss_op op, const char* codec, goss_request** request);

/* Copy `data` from rank `root` to all ranks, uncompressed and exactly, for example to start from one model. NaN and Inf
 * are allowed. */
GOSS_API goss_status goss_broadcast(goss_tensor* tensor, void* data, int root);
GOSS_API goss_status goss_ibroadcast(goss_tensor* tensor, void* data, int root, goss_request** request);

/* Fills `all` with the bytes of rank 0, directly followed by the bytes of rank 1, and so on. Each rank gives its own
 * number of `bytes`, which may be 0. `sizes` gets these numbers, one for each rank, unless `sizes` is NULL. To learn
 * only the sizes, pass NULL as `all` on all ranks. `mine` may point into `all`.
 *
 * A rank that alone needs the sizes first passes NULL as `all` and SIZE_MAX as `capacity`, and then calls again with
 * its memory. The other ranks answer both calls in one.
 *
 * The rule for the order of calls and the errors are those of goss_comm_broadcast. A `capacity` that is too small is
 * ARGUMENT. */
GOSS_API goss_status goss_comm_allgather(goss_comm* comm, const void* mine, size_t bytes, void* all, size_t capacity,
                                         size_t* sizes);

/* Like goss_comm_allgather, with memory of its own for each rank's bytes: parts[r] has sizes[r] bytes. This rank's part
 * is what it gives, and is only read. Other ranks may answer with goss_comm_allgather. If `sizes` are not the numbers
 * that the ranks give, all ranks get ARGUMENT. */
GOSS_API goss_status goss_comm_allgather_parts(goss_comm* comm, void* const* parts, const size_t* sizes);

/* Returns when all ranks have called goss_barrier. */
GOSS_API goss_status goss_barrier(goss_comm* comm);

/* ---- Outer steps and gossip (docs/outer_steps.md, docs/gossip.md) ---- */

/* Make one round of gossip: average the model in `data` with the neighbours' models, by the method that mixing= names
 * (docs/gossip.md). The default method, `average`, computes data <- w_ii data + sum over in-neighbours j of w_ij data_j
 * (D-PSGD, Lian et al., NeurIPS 2017). Under every=N only each Nth call exchanges, and without a named
 * method or graph it takes an outer step (docs/outer_steps.md).
 *
 * A rank waits only for its neighbours' messages of the same round. So two ranks may be as many rounds apart as there
 * are hops between them. Neighbours do not compare their calls: if a neighbour makes another call on the tensor, this
 * call ends with TIMEOUT. Under on_failure=continue a failed neighbour is left out, and this rank takes over its
 * weight.
 *
 * If several hosts have several ranks each, the ranks of a host first take their mean in shared memory, and the graph
 * connects hosts (docs/topologies.md). The ranks of a host then wait for each other, and get MISMATCH if their
 * calls differ. node=off turns this off.
 *
 * If no key of the configuration speaks of mixing, the communicator's first mix connects the graph. On more than three
 * ranks that call blocks, also as goss_imix, and all ranks must make it in the same order as their goss_barrier.
 *
 * Under late= an exchange continues in the library's memory after the call has returned, and a later call adds its
 * result to `data`. If the exchange fails, the error comes from that later call. Other functions on the tensor first
 * wait until the exchange has ended; goss_tensor_stats does not wait, nor does goss_tensor_save under
 * on_failure=shrink.
 *
 * Errors:
 * - NUMERIC: this rank or a neighbour has NaN or Inf in its input. The model is unchanged.
 * - NUMERIC: the round itself has produced NaN or Inf. This rank has lost its model, unless the graph connects hosts.
 * - ARGUMENT: under moniqua, neighbours' values are too far apart. This ends the communicator.
 * - ARGUMENT: the method or its step size does not work under on_failure=continue.
 * - UNSUPPORTED: the tensor has a lossy codec, but the method does not compress.
 * - UNSUPPORTED: the codec has dense_calls=, but the method makes no all-reduces.
 * - UNSUPPORTED: the tensor is part of a model (granularity=model), but the method is not `mean`. */
GOSS_API goss_status goss_mix(goss_tensor* tensor, void* data);
GOSS_API goss_status goss_imix(goss_tensor* tensor, void* data, goss_request** request);

/* Turns the tensor's next goss_mix or goss_imix into a flush. A flush completes any exchange that is under way and then
 * mixes the whole model. Under mixing=mean all ranks have the same bits afterwards, so flush at the start and at the
 * end of a training. A flush does not count as a step for every= or outer=.
 *
 * Local, but all ranks must flush in the same call. Errors: ARGUMENT (a call on the tensor is in flight). */
GOSS_API goss_status goss_mix_flush(goss_tensor* tensor);

/* Writes the mean of all ranks' `model` to `mean`, with the same bits on all ranks. The mean is uncompressed, and
 * counts each rank by its push-sum weight. The call counts no step.
 *
 * - If `mean` is `model`, a training may go on from the mean. Call it so at the end of gossip, and before one rank
 *   saves the model. Under mixing=mean that call is a flush.
 * - If `mean` is another array, the training is not changed. Call it so to evaluate the mean model.
 *
 * Under mixing=pairwise the mean includes the exchanges that are under way, and those that no pull has added yet. A
 * rank takes part in no further exchange until its next push or pull. Steps that ranks have made while another rank
 * waited in this call are taken back if that rank's own steps oppose them, as on non-IID data, and even if `mean` is
 * another array. After a goss_barrier every step counts.
 *
 * Under on_failure=continue the mean is that of the ranks that live and can reach each other. If a rank dies during the
 * call, the other ranks may get different means: call the function again then.
 *
 * Blocks. All ranks must call it in the same order as their calls without a tensor, such as goss_comm_allreduce.
 *
 * Errors: NUMERIC (a model has NaN or Inf; `mean` is unchanged), UNSUPPORTED (within a step, unless it is a flush). */
GOSS_API goss_status goss_mix_mean(goss_tensor* tensor, const void* model, void* mean);

/* Lets the ranks share Adam's second moments. If each rank divides by its own moments, ranks with unlike data vote
 * instead of adding their gradients, and miss the optimum. Call it after each goss_mix of the tensor. `moments` has one
 * value for each element: a double if the tensor is GOSS_FLOAT64, and otherwise a float.
 *
 * Most calls return at once. Some of those that follow an exchange add up the sums of each matrix's rows and columns
 * over all ranks, and scale `moments` to them (docs/reference/methods/outer_steps.md). These calls block, also under
 * late=. All ranks must make them in the same order as their calls without a tensor. Under on_failure=shrink, call it
 * after goss_step_end. It leaves `moments` alone if the members change meanwhile.
 *
 * Errors: UNSUPPORTED (within a step, if the moments are due). */
GOSS_API goss_status goss_mix_moments(goss_tensor* tensor, void* moments);

/* Under mixing=mean an exchange leaves out a rank whose model has blown up, and gives it the common model. This
 * function writes 1 to *dropped if that has happened to this rank since the last time it asked, and otherwise 0. Clear
 * the optimiser's momentum then, which has blown up, too. Local. */
GOSS_API goss_status goss_mix_dropped(goss_comm* comm, int* dropped);

/* Writes `config` and purpose=gossip into `text`, with a final NUL. Local.
 *
 * Errors: ARGUMENT (`capacity` is too small; 100 bytes more than `config` has always suffice). */
GOSS_API goss_status goss_config_for_gossip(const char* config, char* text, size_t capacity);

/* Lets all later mixes of the tensor use `data` as working memory. Call it if `data` is only a copy of the weights. The
 * results have the same bits, and outer steps need less memory (docs/outer_steps.md). In return:
 *
 * - After NUMERIC, `data` may have the model of the last exchange. After other errors `data` is undefined.
 * - Within a step, the mix ends only in goss_step_end. Do not touch `data` or the tensor's state before.
 *
 * Local, and ranks may differ. Errors: ARGUMENT (a call on the tensor is in flight). */
GOSS_API goss_status goss_mix_in_place(goss_tensor* tensor);

/* Sets *due to 1 if the next goss_mix will read or change `data`, and to 0 if that call will only count a local step. A
 * program that copies its weights into `data` can skip the copy when *due is 0. Local.
 *
 * Errors: ARGUMENT (a call on the tensor is in flight). */
GOSS_API goss_status goss_mix_due(const goss_tensor* tensor, int* due);

/* `count` elements of a tensor, from number `offset` on. */
typedef struct goss_range {
  size_t offset, count;
} goss_range;

/* Tells which elements of `data` the next due goss_mix will touch, so that a program copies only these under fragments=
 * and late=. That call reads *read, and overwrites *written, which is *read or empty. It adds a late result to
 * *corrected, which is apart from both: a program may pass zeros there, and add the sums to its weights. A range may be
 * empty. Call it after goss_mix_flush, if at all. Local.
 *
 * Errors: ARGUMENT (a call on the tensor is in flight). */
GOSS_API goss_status goss_mix_ranges(const goss_tensor* tensor, goss_range* read, goss_range* written,
                                     goss_range* corrected);

/* Sets *steps to the number of steps that goss_mix has counted since the tensor was registered or reset. A saved state
 * has this number. Under period= the number includes the steps that this rank has left out, and all ranks have the same
 * number after each call that is due. Choose the learning rate and the end of the training by this number
 * (docs/outer_steps.md). Local.
 *
 * Errors: ARGUMENT (a call on the tensor is in flight). */
GOSS_API goss_status goss_mix_steps(const goss_tensor* tensor, uint64_t* steps);

/* Tells whose models this rank averages in round `round` of goss_mix, as if no rank had failed. *count gets the number
 * of these in-neighbours, `ranks` and `weights` get at most `capacity` of them, and *self_weight gets the weight of
 * this rank's own model. `ranks`, `weights` and `self_weight` may be NULL. Local.
 *
 * The weights sum to 1, except under weights=out-uniform, where only the columns of the mixing matrix do. Where whole
 * hosts gossip with each other, the in-neighbours are all ranks of this host and of the neighbouring hosts. */
GOSS_API goss_status goss_comm_neighbours(const goss_comm* comm, uint64_t round, int* ranks, double* weights,
                                          int capacity, int* count, double* self_weight);

/* Sets *gap to 1 - |second eigenvalue| of the mixing matrix. The larger the gap, the faster goss_mix removes the
 * differences between ranks. Local. */
GOSS_API goss_status goss_comm_spectral_gap(const goss_comm* comm, double* gap);

/* Lists the ranks that are known to have failed. *count gets their number, and `ranks` gets at most `capacity` of them.
 * If a rank's failure has ended the communicator, that rank comes first. The others follow in the order in which this
 * rank heard of them. A rank that has left by goss_comm_destroy has not failed.
 *
 * When several ranks fail together, the news may arrive rank by rank: ask again after a second. Local; never blocks. */
GOSS_API goss_status goss_comm_failed(const goss_comm* comm, int* ranks, int capacity, int* count);

/* Sends this rank's model to its neighbours without waiting for them: asynchronous gossip
 * (docs/gossip.md). `data` is not changed.
 *
 * The default method is push-sum, which needs a mixing matrix whose columns sum to 1. Each out-neighbour gets a share
 * of this rank's model and of its weight, so this rank's weight shrinks. If a neighbour has not yet taken its last
 * share, this rank keeps the new share.
 *
 * Under mixing=pairwise (AD-PSGD), which needs a graph whose edges go both ways, goss_push publishes `data` and invites
 * one random neighbour to average with this rank. While an earlier exchange is under way, goss_push invites nobody.
 * The weight stays 1.
 *
 * Errors: NUMERIC (`data` has NaN or Inf; on this rank only), UNSUPPORTED (the tensor has a lossy codec). */
GOSS_API goss_status goss_push(goss_tensor* tensor, void* data);

/* Mixes into `data` what has arrived from the neighbours' goss_push. Under push-sum `data` is always the de-biased
 * estimate x/w. *messages gets the number of shares that have arrived, or of exchanges under mixing=pairwise; that may
 * be 0. `messages` may be NULL.
 *
 * Under push-sum goss_pull waits until no in-neighbour is more than one push behind this rank. After half a second it
 * goes on without such a neighbour, until that neighbour pushes again. staleness=S sets a bound that always holds, and
 * under staleness=none or mixing=pairwise goss_pull never waits.
 *
 * A rank can receive only after its first push or pull. From then on it holds a copy of the tensor for each
 * in-neighbour and each out-neighbour, or up to six copies under mixing=pairwise.
 *
 * Errors: TIMEOUT (under staleness=), UNSUPPORTED (the tensor has a lossy codec). */
GOSS_API goss_status goss_pull(goss_tensor* tensor, void* data, int* messages);

/* For a model that is trained under mixing=pairwise: corrects the drift towards each rank's own data, so that the ranks
 * do not forget the data of a rank that stalls (docs/gossip.md). Each goss_push counts as a step, whose correction the
 * next goss_pull adds. Where the ranks' steps lastingly differ, the mean of the models is then no longer the mean of
 * their steps. The correction takes one more copy of the tensor, and is in no saved state. A reset, a load and a
 * goss_mix_mean in place drop it.
 *
 * Local. Call it before the first push, and whenever the learning rate changes. Only the ratios of the rates matter,
 * and 0, the default, corrects nothing. Errors: ARGUMENT (a rate that is negative or not finite), UNSUPPORTED (another
 * method). */
GOSS_API goss_status goss_tensor_correct_drift(goss_tensor* tensor, double learning_rate);

/* Sets *weight to this rank's push-sum weight w, or to 1 under a method without weights. All weights sum to the number
 * of ranks, if the weights in flight and the weights lost with failed ranks are counted. A step of the optimiser counts
 * in proportion to w, so divide the step by w (docs/gossip.md). Local, but under late= it waits for the round. */
GOSS_API goss_status goss_tensor_weight(const goss_tensor* tensor, double* weight);

/* ---- Pools of samples (docs/pool.md, docs/streams.md, docs/studies.md) ---- */
/* A pool holds rows of bytes, such as training samples. A rank adds rows and draws rows by itself. A deal moves the
 * added rows to random ranks. Rows may be in any memory, and seed= decides all chances.
 *
 * Any threads may call these functions at the same time, but none beside goss_pool_destroy. The rows of one add or draw
 * stay together. A call that waits for other ranks holds up no add and no draw. The batches then depend on the order in
 * which the threads come.
 *
 * A rank with the capacity 0 is a giver, and the other ranks are trainers. By default all ranks deal in lock-step. In a
 * stream each rank deals when it likes, and only the givers add rows. A study is a stream whose givers are runs: other
 * programs, which attach to it at any time. */

/* Which rows a pool keeps. */
typedef enum goss_keep {
  GOSS_KEEP_UNIFORM = 0, /* a uniform sample of all rows that this rank has got */
  GOSS_KEEP_NEWEST = 1,
  GOSS_KEEP_UNTIL_TAKEN = 2 /* in a stream: each row, until goss_pool_take hands it out. A full pool gets no rows */
} goss_keep;

/* Makes a pool in which this rank keeps up to `capacity` rows. A row has from 1 byte to 64 MiB. `capacity` and `keep`
 * may differ between the ranks. A rank with the capacity 0 only gives rows.
 *
 * Collective and blocking, in the same order as goss_barrier. The call connects each rank to some further ranks: to at
 * most 24, among up to 4,096 ranks.
 *
 * These errors come on all ranks: MISMATCH (`row_bytes` differs), ARGUMENT (`row_bytes` is outside its range, or all
 * capacities are 0), MEMORY (the capacities of a host's ranks exceed its memory), UNSUPPORTED (on_failure=continue or
 * shrink), SYSTEM or TIMEOUT (two hosts cannot reach each other). */
GOSS_API goss_status goss_pool_create(goss_comm* comm, size_t row_bytes, size_t capacity, goss_keep keep,
                                      goss_pool** pool);

/* What a giver's deal does if the queue is full. */
typedef enum goss_when_full { GOSS_FULL_WAIT = 0, GOSS_FULL_DROP = 1 /* the oldest rows */ } goss_when_full;

#define GOSS_ANY_SIZE ((size_t)-1) /* as model_bytes: each model has a size of its own, as a file of ONNX has */
#define GOSS_MAX_ARRAYS 16         /* in a row of varying size */

/* Further settings of a pool. Set struct_size to sizeof(goss_pool_options). In all other fields 0 is the default. */
typedef struct goss_pool_options {
  size_t struct_size;
  goss_keep keep;
  /* The arrays of a row, such as "float32[5,3] int64", with NumPy's names of types. The ranks compare them, and floats
   * obey nonfinite=. A single name stands for any number of values. Other words are only compared.
   * In a stream, * as an array's first extent lets it differ from row to row: "float32[*,3] int64[*,2] float64".
   * `row_bytes` is 0 then, and all ranks give the row_type. */
  const char* row_type;
  int stream; /* 1 on all ranks makes the pool a stream. The next fields are only for streams */
  goss_when_full when_full;
  size_t queue_rows;      /* a giver's queue holds so many dealt rows; by default 16 MiB, or the rows of one deal */
  size_t min_rows;        /* a trainer's deal waits until the trainer keeps so many rows */
  size_t model_bytes;     /* the model's size on the first trainer, and on each giver that fetches the model */
  const char* model_type; /* the model's arrays, written like row_type. Ranks that give it compare it */
  size_t capacity_bytes;  /* bounds the rows of varying size that a trainer keeps; by default the trainers of a host
                           * share a quarter of its memory */
  const int* trainer;     /* all rows of this giver go to the trainer with this number. Trainers count from 0 */
  const char* meet;       /* on all trainers: makes the stream a study, which runs find here. See the key meet= */
} goss_pool_options;

/* Like goss_pool_create, with options, which are only read during the call. Other ranks may call goss_pool_create.
 * Givers and trainers ignore each other's options. A stream connects each giver to each trainer, and its rows may have
 * up to 4 GiB.
 *
 * Further errors, on all ranks: ARGUMENT (an option is outside its range or needs a stream, min_rows exceeds the
 * capacity, a stream has neither a giver nor `meet`, or another study is there), MISMATCH (the types, stream or
 * model_bytes differ). */
GOSS_API goss_status goss_pool_create_with(goss_comm* comm, size_t row_bytes, size_t capacity,
                                           const goss_pool_options* options, goss_pool** pool);

/* Makes this process a giver of a study. It needs no communicator. `config` names the place, as in "meet=./study", and
 * may have the keys job, secret_file, encrypt, timeout, nonfinite and log. `options` may be NULL. They are those of a
 * giver, and `stream` is implied. The processes that one mpirun or srun has started count as one run.
 *
 * Local. It blocks for a quarter of a second at most, and succeeds also if no trainer is there. A thread then looks
 * for the trainers, also when they restart. Meanwhile rows wait in the queue, and when_full applies.
 *
 * Errors: ARGUMENT, SYSTEM (there is no secret), MISMATCH (the trainers have other rows or another model; if they come
 * later, the next call on the pool returns this). */
GOSS_API goss_status goss_pool_attach(const char* config, size_t row_bytes, const goss_pool_options* options,
                                      goss_pool** pool);

/* Ends a pool, after its deals have ended. goss_comm_destroy ends the pools that are left. Local, but a stream first
 * finishes as by goss_pool_finish. */
GOSS_API void goss_pool_destroy(goss_pool* pool);

/* Copies `count` rows of a fixed size, which wait for the next deal. No rank can draw the rows before. Local; never
 * blocks.
 *
 * Errors: ARGUMENT (several rows of more than 1 GiB together would wait; in a stream this rank is a trainer, or has
 * finished), NUMERIC (a float of row_type is NaN or Inf, under nonfinite=error), MEMORY. No row is added then. */
GOSS_API goss_status goss_pool_add(goss_pool* pool, const void* rows, size_t count);

/* The same for rows whose arrays lie apart, as those of varying size do. arrays[k] has array k of row_type, of all
 * `count` rows one after the other. `extents` has a number for each * in row_type, first those of the first row. It may
 * be NULL if there is no *. An extent may be 0. */
GOSS_API goss_status goss_pool_add_arrays(goss_pool* pool, const void* const* arrays, const size_t* extents,
                                          size_t count);

/* Send each row that was added since the last deal to one rank, by chances that follow the ranks' capacities.
 * Collective. While the request is in flight, the program may add and draw. The rows that arrive can be drawn once the
 * request has ended.
 *
 * On a rank with the capacity 0 both functions return at once, and *request is NULL. The progress thread makes that
 * rank's deals, and a later call returns their error. Such a rank waits only while more than 1 GiB of its deals are
 * queued, or if there is no progress thread.
 *
 * In a stream goss_pool_deal is local. A giver moves its added rows into its queue, and blocks only for room under
 * GOSS_FULL_WAIT. A trainer puts the rows that have arrived into its pool, and blocks only while it keeps fewer than
 * min_rows and a giver has not finished. About as many rows as its capacity can arrive between two of a trainer's
 * deals, and further rows go to other trainers. A deal without rows tells the other side that this rank is at work, so
 * no wait there ends by timeout=.
 *
 * Errors: ARGUMENT (the last request has not ended; goss_pool_ideal on a stream), and those that end the
 * communicator. */
GOSS_API goss_status goss_pool_deal(goss_pool* pool);
GOSS_API goss_status goss_pool_ideal(goss_pool* pool, goss_request** request);

/* In a stream: a trainer waits for rows that it has not dealt or taken yet, and then deals. A giver waits for a model
 * that it has not fetched, also after it has finished. Sets *has_more, which may be NULL, to 0 if there are none and
 * none can come, and otherwise to 1.
 *
 * Local. It blocks for `seconds` at most, and that is no error. If `seconds` is negative, only timeout= ends the wait.
 *
 * Errors: ARGUMENT (the pool is no stream, or this giver has no model), and those that end the communicator. */
GOSS_API goss_status goss_pool_wait(goss_pool* pool, double seconds, int* has_more);

/* Says that this rank's part in a stream is over. A giver first deals its last rows. When all ranks of one side have
 * finished, goss_pool_query tells the other side: so the trainers stop a solver, or end a study, by finishing.
 * Afterwards the rank may still draw, take, save, wait and fetch. Call it before MPI_Finalize. A second call does
 * nothing.
 *
 * A giver blocks until its rows have arrived, and need not stay until the trainers finish. A run under GOSS_FULL_DROP
 * waits only for a hundredth of its time so far. A trainer blocks, and takes rows, until all givers of the communicator
 * have finished. While this rank has not finished another stream of the communicator, the call returns at once, and the
 * last such call waits for all of them. So streams may end in any order.
 *
 * Errors: ARGUMENT (the pool is no stream), and those that end the communicator. */
GOSS_API goss_status goss_pool_finish(goss_pool* pool);

/* Leaves a stream as if this process had died, for a program that cannot go on. The trainers count a run as lost. On a
 * communicator it ends all calls of all ranks. Afterwards only destroy the pool. Local; no other call may be under way.
 *
 * Errors: ARGUMENT (the pool is no stream). */
GOSS_API goss_status goss_pool_abort(goss_pool* pool);

/* The state of a pool on one rank. */
typedef struct goss_pool_info {
  size_t struct_size; /* set it to sizeof(goss_pool_info) before the call */
  /* 1 if this rank has finished, or all ranks of the other side. A giver can then fetch the last model. A trainer
   * learns of the end from the first deal that finds no row, so it has had a turn with the last rows. Ranks learn of
   * the end at different times. Only the trainers end a study. */
  int has_ended;
  uint64_t dropped_rows; /* this giver has dropped so many rows from its queue */
  uint64_t waits;        /* so many deals of this giver have waited for room */
  uint64_t model;        /* the number of the model that this rank has last published or fetched, from 1; 0: none */
  uint64_t arrived_rows; /* so many rows have come to this trainer of a stream, without those that it has loaded */
  /* The runs of a study, since this trainer began. All rows of a finished run have arrived, unless the trainers
   * have finished first. A lost run has ended without finishing, or cannot be reached. */
  uint64_t present_runs, finished_runs, lost_runs;
} goss_pool_info;

/* Fills *info. Local; never blocks. Errors: ARGUMENT, and in a stream those that end the communicator. */
GOSS_API goss_status goss_pool_query(goss_pool* pool, goss_pool_info* info);

/* Copies a model of `bytes` bytes from any memory, and sends it to the givers of a stream that have model_bytes: also
 * to those that have finished, and to runs that come later. If the network is slower than these calls, the givers miss
 * some models, but never the newest. Only the trainer with the lowest rank may call it. Local; never blocks.
 *
 * Errors: ARGUMENT (another rank, `bytes` is not model_bytes, or this rank has finished), MEMORY, and those that end
 * the communicator. */
GOSS_API goss_status goss_pool_publish(goss_pool* pool, const void* model, size_t bytes);

/* If a model has arrived since the last call, copies the newest to `model` and sets *is_new to 1. Otherwise leaves
 * `model` alone, and sets *is_new to 0. `is_new` may be NULL. Givers get a model at different times: to adopt it in the
 * same step, fetch it on one rank and broadcast it (docs/streams.md). Local; never blocks.
 *
 * Errors: ARGUMENT (this rank is a trainer, or `bytes` is not the model's size), and those that end the
 * communicator. */
GOSS_API goss_status goss_pool_fetch(goss_pool* pool, void* model, size_t bytes, int* is_new);

/* Returns the number of rows that this rank keeps, or 0 for NULL. Local; never blocks. A forked child gets 0
 * and a warning. */
GOSS_API size_t goss_pool_count(goss_pool* pool);

/* Copies `count` of this rank's rows to `rows`. Each row is chosen anew among all kept rows, so a row may come twice.
 * Local; never blocks.
 *
 * Errors: ARGUMENT (this rank keeps no row, or keeps them until they are taken; the rows vary in size). */
GOSS_API goss_status goss_pool_draw(goss_pool* pool, void* rows, size_t count);

/* Under GOSS_KEEP_UNTIL_TAKEN: moves up to `count` rows out of the pool, the oldest first, and sets *taken to their
 * number. `ranks` may be NULL, and gets the rank of each row's giver: in the communicator, or in its run. The pool has
 * each row as soon as it arrives. Local; never blocks.
 *
 * Errors: ARGUMENT (the pool has another `keep`, or the rows vary in size). */
GOSS_API goss_status goss_pool_take(goss_pool* pool, void* rows, size_t count, int* ranks, size_t* taken);

/* A row of varying size, or a model, in host memory of the library. The memory is read-only, and stays until
 * goss_row_free, which must come before the pool is destroyed. */
typedef struct goss_row {
  const void* arrays[GOSS_MAX_ARRAYS]; /* in the order of row_type, each aligned for its type */
  size_t extents[GOSS_MAX_ARRAYS];     /* the first extent of each array; 1 for a single value */
  int rank;                            /* of the giver, as for goss_pool_take */
  void* memory;                        /* for goss_row_free */
} goss_row;

/* Like goss_pool_draw and goss_pool_take, for one row of varying size, and without a copy.
 *
 * Errors: ARGUMENT (this rank keeps no row, the pool has another `keep`, or the rows have a fixed size). */
GOSS_API goss_status goss_pool_draw_row(goss_pool* pool, goss_row* row);
GOSS_API goss_status goss_pool_take_row(goss_pool* pool, goss_row* row);

/* Like goss_pool_fetch, without a copy, and also under GOSS_ANY_SIZE. The model is arrays[0], and has extents[0] bytes.
 * If no model has arrived since the last call, arrays[0] is NULL. */
GOSS_API goss_status goss_pool_fetch_row(goss_pool* pool, goss_row* model);

/* Gives a row's memory back, and sets all fields to 0. It does nothing for NULL, or for a row of zeros. */
GOSS_API void goss_row_free(goss_row* row);

/* Writes this rank's state into `buffer`, and its size to *bytes. The state has the kept rows, and the rows that wait
 * for a deal. To learn only the size, pass NULL as `buffer`. All ranks must save after the same deal. Local, and waits
 * for no other rank: the rows that a rank with the capacity 0 has dealt belong to the states of their receivers.
 *
 * In a stream each trainer saves when it likes, and the state then has only the kept rows. Givers need not save. A
 * trainer that has finished waits for the last rows. Under GOSS_KEEP_UNTIL_TAKEN, rows that arrive after the call that
 * asks for the size are saved only if there is room for them.
 *
 * Errors: ARGUMENT (`capacity` is too small, or a request has not ended). */
GOSS_API goss_status goss_pool_save(goss_pool* pool, void* buffer, size_t capacity, size_t* bytes);

/* Replaces the pool's rows by saved rows. `states` has any number of states, one after the other, or none. Each saved
 * state must go to exactly one rank. If each rank has its own state and its former capacity, the pool goes on with the
 * same batches. Otherwise the rows are dealt anew. Collective and blocking, in the same order as goss_barrier.
 *
 * These errors come on all ranks, and change nothing: CORRUPT (the bytes are incomplete or altered), MISMATCH (a state
 * is missing, comes twice, is of another deal, or has other rows).
 *
 * In a stream the call is local, and so are its errors. A trainer keeps the rows that it loads. Givers need not call
 * it, and deal any rows that they load. */
GOSS_API goss_status goss_pool_load(goss_pool* pool, const void* states, size_t bytes);

/* ---- Fault tolerance: members that come and go (docs/fault_tolerance.md) ---- */
/* Under on_failure=shrink the ranks of a communicator are the members of a group, which goes on when members die or
 * join. goss_comm_create_env first looks for a running group at meet=, and joins it as a newcomer. If there is no
 * group, the ranks found one. Before its first step every process must register the same tensors and keep the same
 * memory (goss_comm_keep). Only one thread at a time may use the communicator.
 *
 * A step lasts from goss_step_begin to goss_step_end. The only collectives allowed in a step are goss_allreduce_arrays,
 * and all-reduces, averages and mixes of registered tensors, with one exchange for each tensor or list. Each mix that
 * is due (goss_mix_due) counts as an exchange. Their results and errors are final only after goss_step_end, and until
 * then `data` and `weight` must stay valid at the same address.
 *
 * Collectives between steps are not fault-tolerant: they fail when a member fails. A newcomer makes such calls
 * alone. */

typedef struct goss_step {
  uint64_t number; /* how many steps the group has made before this step */
  uint64_t batch;  /* a number that no other rank and no other step gets: choose the training data by it */
  int rank, size;  /* at the start of the step; rank -1: this process is catching up, and its data do not count */
} goss_step;

/* Names memory that is the same on all members between steps, such as the model and the optimiser's moments. A
 * newcomer's goss_step_begin fills this memory from the members' copies. The memory stays the caller's, and may be
 * device memory. It must stay valid until the same name is kept again. Keeping 0 bytes forgets the name. Local.
 *
 * Errors: ARGUMENT, UNSUPPORTED (the configuration lacks on_failure=shrink). */
GOSS_API goss_status goss_comm_keep(goss_comm* comm, const char* name, void* memory, size_t bytes);

/* Begins a step, and describes it in *step. A member never blocks here; if a newcomer is due, the member copies its
 * share of the kept memory. A newcomer blocks until it has received the kept memory, and so does a member that the
 * group had left out.
 *
 * Errors: ARGUMENT (a step or a call is under way), MISMATCH (the message names what differs from the members), TIMEOUT
 * (no group takes this process), PEER (the group has ended), SYSTEM (this newcomer and the members cannot connect). */
GOSS_API goss_status goss_step_begin(goss_comm* comm, goss_step* step);

/* Ends a step. Blocks until every member has every result of the step. If members have died, the survivors repeat the
 * step's calls without them.
 *
 * Afterwards goss_comm_rank and goss_comm_size describe the members whose data are in the results. The rank is -1 if
 * this process was not among them. Such a process may apply the results, but should not save a checkpoint.
 *
 * Errors:
 * - ARGUMENT: no step is under way, or a request was not waited for.
 * - NUMERIC: comes on all members, or in gossip with neighbours on those whom it concerns. The next step may begin.
 * - PEER: there was no quorum within `timeout`. This process has left the group.
 * - TIMEOUT: a member is alive, but does not end the step. This process has left the group.
 * - Any other error of the step's calls. This process has left the group. */
GOSS_API goss_status goss_step_end(goss_comm* comm);

/* Lets the survivors repeat the collectives that come before the first step, such as a broadcast of a checkpoint. End
 * those collectives with goss_barrier, and call this function if any of them fails with PEER. It blocks until the
 * survivors have connected anew, and changes goss_comm_rank and goss_comm_size.
 *
 * *has_begun is 0 on all survivors if they are to repeat the calls. It is 1 if this process is to begin its first step:
 * either a member has passed the barrier and begun, or this process is no member and gets the members' memory there.
 *
 * Errors: ARGUMENT (a step has begun, or a call is under way), and those of goss_step_end. */
GOSS_API goss_status goss_comm_regroup(goss_comm* comm, int* has_begun);

/* Copies `bytes` bytes between `host` and kept memory, from byte `offset` of the kept memory on. It writes to `host` if
 * to_host is 1, and otherwise reads there. It returns 0 when the copy has ended, and another number if it has failed.
 */
typedef int (*goss_copy)(void* context, size_t offset, void* host, size_t bytes, int to_host);

/* Like goss_comm_keep, for memory that the library cannot reach, such as that of a GPU of AMD or Intel. goss_step_begin
 * and goss_step_end call `copy` when a newcomer needs the memory. `copy` must not call the library. */
GOSS_API goss_status goss_comm_keep_by(goss_comm* comm, const char* name, size_t bytes, goss_copy copy, void* context);

/* ---- State that outlives calls: residual, warm start ---- */
/* A tensor remembers things from call to call. The residual is what compression has dropped so far, and error feedback
 * adds it to the next input. This state differs between ranks, so each rank saves its own state with a checkpoint. The
 * functions of this section are local. They return ARGUMENT while a call on the tensor is in flight. */

/* Copies the residual to `out`, which has room for one float for each element of the tensor. Writes zeros if the codec
 * keeps no residual. */
GOSS_API goss_status goss_tensor_residual(goss_tensor* tensor, float* out);

/* Replaces the residual by `residual`, which has one float for each element of the tensor. This is for programs that
 * redistribute a checkpoint to other ranks themselves. If the codec keeps no residual, the values are added to the next
 * all-reduce.
 *
 * Errors: ARGUMENT (a value is not finite), UNSUPPORTED (the tensor is mixed in fragments). */
GOSS_API goss_status goss_tensor_set_residual(goss_tensor* tensor, const float* residual);

/* Writes the tensor's state into `buffer`, as a safetensors file, and its size to *bytes. To learn only the size, pass
 * NULL as `buffer`.
 *
 * Errors: ARGUMENT (`capacity` is too small). */
GOSS_API goss_status goss_tensor_save(goss_tensor* tensor, void* buffer, size_t capacity, size_t* bytes);

/* Restores a state that goss_tensor_save wrote for the same name, dtype and dims. Under the same configuration the next
 * call gives the same bits as it would have given after saving. Under another codec or outer= the tensor takes all that
 * still has a meaning (docs/reference/methods/states.md). To resume on fewer ranks, load several states in a row:
 * their residuals add up (docs/c_api.md#save-and-restore). On any number of ranks the following sums or means get what
 * the residuals owed to the sums or means of the run that saved.
 *
 * All ranks must load states of the same step. Otherwise the next call returns MISMATCH, and names two ranks and their
 * steps. goss_push and goss_pull have no common steps, and are exempt.
 *
 * codec=auto may choose another codec than in the run that saved. Before its first call such a tensor goes on with
 * the state's codec, if `auto` can choose that. Likewise, outer steps keep the state's optimiser unless outer= is
 * named.
 *
 * Errors: CORRUPT (the bytes are incomplete or altered), MISMATCH (the bytes belong to another tensor, or a part of
 * them would be lost). The tensor's state is then unchanged. */
GOSS_API goss_status goss_tensor_load(goss_tensor* tensor, const void* buffer, size_t bytes);

/* Restores the state that the tensor had when it was created. Call this on all ranks. */
GOSS_API goss_status goss_tensor_reset(goss_tensor* tensor);

/* Gives the codec `variance` the second moments of the gradient that goes into the tensor's next all-reduce. The codec
 * uses them to judge how much the samples agree. `moments` has one float for each element: the sum, over the B samples,
 * of (the sample's gradient / B) squared. The library does not keep the pointer. Never blocks.
 *
 * The call is optional. Without second moments the rank's gradient counts as one sample.
 *
 * Errors: ARGUMENT (a value is negative or not finite), UNSUPPORTED (the tensor's codec takes no second moments, or the
 * tensor is part of a model under granularity=model). */
GOSS_API goss_status goss_tensor_second_moments(goss_tensor* tensor, const float* moments);

/* ---- Requests ---- */

/* Blocks until the request's call has ended, and returns the call's status. Frees the request and sets *request to
 * NULL. Waiting for a NULL request is allowed. */
GOSS_API goss_status goss_wait(goss_request** request);

/* Calls goss_wait for `count` requests. Frees all of them, and returns the first failure. */
GOSS_API goss_status goss_wait_all(int count, goss_request** requests);

/* Tells whether the request's call has ended, and never blocks. While the call is in flight, *done is 0. Once the call
 * has ended, *done is 1, the request is freed, and the call's status is returned. */
GOSS_API goss_status goss_test(goss_request** request, int* done);

/* Like goss_wait, for a program that is on its way out, such as by an exception. The other ranks may never make the
 * call. So if no rank has answered for 5 seconds, the communicator fails with PEER on all ranks. */
GOSS_API goss_status goss_abandon(goss_request** request);

/* ---- Statistics ---- */

/* What this rank has done since the tensor or the communicator was created. `seconds` is the time from the start of
 * each call to its end. The times for encoding, reducing, decoding and the device are parts of `seconds`. The rest is
 * `wait_seconds`, spent waiting for messages and for other calls. */
typedef struct goss_stats {
  size_t struct_size; /* the caller sets it to sizeof(goss_stats): later versions only append */
  uint64_t calls;
  uint64_t dense_bytes; /* size of the inputs: calls x count x sizeof(dtype) */
  /* These include headers, and what the ranks of a host exchange uncompressed in shared memory. */
  uint64_t bytes_sent, bytes_received;
  double seconds, encode_seconds, reduce_seconds, decode_seconds, wait_seconds;
  double residual_norm;  /* L2 norm of the residual after the last call */
  double device_seconds; /* time in which a GPU worked on data in its memory */
} goss_stats;

/* Fills *stats for the calls on one tensor. Local.
 *
 * Errors: ARGUMENT (struct_size is not set, or a call on the tensor is in flight). */
GOSS_API goss_status goss_tensor_stats(const goss_tensor* tensor, goss_stats* stats);

/* Fills *stats with the sums over the communicator's barriers and all its tensors, including destroyed tensors.
 * residual_norm is the square root of the sum of the squared norms. */
GOSS_API goss_status goss_comm_stats(const goss_comm* comm, goss_stats* stats);

/* GOSS_JSON_AND_TEXT writes the JSON with its NUL, and then the text. It needs up to twice GOSS_REPORT_BYTES. */
typedef enum goss_format { GOSS_TEXT = 0, GOSS_JSON = 1, GOSS_JSON_AND_TEXT = 2 } goss_format;
#define GOSS_REPORT_BYTES 4096

/* Writes what the exchange has cost so far into `text`, with a final NUL: the time that ranks have waited, the bytes
 * sent and saved, the slowest rank and link, and advice. All ranks get the same report. A rank that wants none passes
 * NULL and 0. Each report measures the links between hosts, which takes some tenths of a second. Collective.
 *
 * Errors: ARGUMENT (the report needs more than `capacity` bytes; GOSS_REPORT_BYTES always suffice), UNSUPPORTED (within
 * a step). */
GOSS_API goss_status goss_comm_report(goss_comm* comm, goss_format format, char* text, size_t capacity);

/* Writes several lines into `text` that describe the configuration in force and what the library has chosen. The text
 * is cut to `capacity` bytes, including the final NUL. Local. */
GOSS_API goss_status goss_comm_describe(const goss_comm* comm, char* text, size_t capacity);

/* Writes the value that a key of the configuration has in this communicator into `value`, with a final NUL. The value
 * comes from the environment, from the configuration, or from the key's default. Quotes around the value are removed,
 * and the keys that take only integers have plain digits. `auto` stays `auto`. secret_file names the secret in the
 * user's home, if the communicator uses that. Local.
 *
 * Errors: ARGUMENT (there is no such key, or the value needs more than `capacity` bytes; the message says how many). */
GOSS_API goss_status goss_comm_config_value(const goss_comm* comm, const char* key, char* value, size_t capacity);

/* ---- More about tensors ---- */

/* The arguments of goss_tensor_create, for goss_tensor_create_all. */
typedef struct goss_tensor_descriptor {
  size_t struct_size; /* the caller sets it to sizeof(goss_tensor_descriptor): later versions only append */
  const char* name;
  goss_dtype dtype;
  int ndim;
  const size_t* dims;
  const char* codec;
} goss_tensor_descriptor;

/* Registers `count` tensors at once, and sets tensors[0 … count - 1]. That takes the time of one goss_tensor_create,
 * which between distant hosts is a round trip. The library does not keep `descriptors`.
 *
 * Collective and blocking. All ranks must list the same tensors in the same order. They must also call
 * goss_tensor_create_all, goss_alloc and goss_barrier in the same order.
 *
 * Errors: those of goss_tensor_create. The call fails on all ranks together, and then registers no tensor. If one rank
 * gets ARGUMENT, the other ranks get MISMATCH. */
GOSS_API goss_status goss_tensor_create_all(goss_comm* comm, int count, const goss_tensor_descriptor* descriptors,
                                            goss_tensor** tensors);

/* Sets which all-reduce sends first when several are in flight: the tensor with the largest priority does. Every tensor
 * starts with 0, and among equal priorities the tensor that was registered first wins. A backward pass computes the
 * first layer's gradient last, but the next forward pass needs that layer first.
 *
 * Priorities affect only speed, so they may differ between ranks and may change between calls. They have no effect
 * among tensors that travel together (granularity=). Local.
 *
 * Errors: ARGUMENT (a call on the tensor is in flight). */
GOSS_API goss_status goss_tensor_set_priority(goss_tensor* tensor, int priority);

/* Return the tensor's type and its number of elements, or -1 and 0 for NULL. They never block. */
GOSS_API int goss_tensor_dtype(const goss_tensor* tensor);
GOSS_API size_t goss_tensor_count(const goss_tensor* tensor);

/* Destroys the tensors of all lists of this model, with their residuals. Handles to these tensors must not be used
 * again. A later call with such a list registers the list anew. A model without lists is no error.
 *
 * Local, but all ranks must free a list before they use that list again: otherwise they get MISMATCH.
 *
 * Errors: ARGUMENT (a call on one of the tensors is in flight, or the first goss_step_begin has been called). Nothing
 * is freed then. */
GOSS_API goss_status goss_free_lists(goss_comm* comm, int model);

/* ---- Shards ---- */

/* Registers a sharded tensor, for goss_reduce_scatter or goss_allgather (docs/arrays.md). `dims` are those of the
 * whole tensor. This rank owns `rows` consecutive rows of dims[0], after the rows of the ranks before it. `rows` may
 * differ between ranks, and may be 0. Gradients and weights are two tensors.
 *
 * Collective and blocking, in the same order as goss_tensor_create_all. The first such call connects all hosts with
 * each other, whatever the topology.
 *
 * Errors: those of goss_tensor_create_all, and MISMATCH (the rows do not add up to dims[0]), UNSUPPORTED
 * (on_failure=shrink, or a codec that votes, clips or has momentum), SYSTEM or TIMEOUT (two hosts cannot reach each
 * other; the communicator goes on working). */
GOSS_API goss_status goss_tensor_create_sharded(goss_comm* comm, const char* name, goss_dtype dtype, int ndim,
                                                const size_t* dims, size_t rows, const char* codec,
                                                goss_tensor** tensor);

/* Sets *count to the number of elements that `rank` owns of a sharded tensor, and *offset to the number of elements
 * before them. Rank -1 stands for this rank. `offset` may be NULL. Local; never blocks. */
GOSS_API goss_status goss_tensor_shard(const goss_tensor* tensor, int rank, size_t* offset, size_t* count);

/* The next six functions take a sharded tensor. `data` has the rows of all ranks, and `shard` has this rank's rows.
 * `stride` is the number of elements from the start of one rank's rows in `data` to the start of the next rank's rows.
 * With stride 0 the rows follow each other. Elements between the rows are neither read nor written. `shard` may be this
 * rank's own rows in `data`, but must not overlap `data` otherwise. An array without elements may be NULL.
 *
 * The ranks of a host exchange exact values, and the codec compresses what travels between hosts. A wrong array or
 * stride gives ARGUMENT on all ranks. A call that fails may have changed its output. The functions that end in _on work
 * on a CUDA stream, like goss_allreduce_on.
 *
 * A reduce-scatter sets `shard` to this rank's rows of the sum or the mean. Each value is encoded once, and its owner
 * adds in float32. Error feedback and NUMERIC work as in an all-reduce. */
GOSS_API goss_status goss_reduce_scatter(goss_tensor* tensor, const void* data, size_t stride, void* shard, goss_op op);
GOSS_API goss_status goss_ireduce_scatter(goss_tensor* tensor, const void* data, size_t stride, void* shard, goss_op op,
                                          goss_request** request);
GOSS_API goss_status goss_reduce_scatter_on(goss_tensor* tensor, const void* data, size_t stride, void* shard,
                                            goss_op op, void* stream);

/* An all-gather sets `data` to the rows of all ranks. All ranks get the same bits, in their own rows too.
 *
 * With a lossy codec the rows have at most the precision of float32, and the first call is uncompressed. Later calls
 * send how the shard differs from what the other ranks have. A shard that is the same as in the last call sends
 * nothing, and its rows come out as in the last call. NaN and Inf give NUMERIC on all ranks, unless the tensor is
 * uncompressed. */
GOSS_API goss_status goss_allgather(goss_tensor* tensor, const void* shard, void* data, size_t stride);
GOSS_API goss_status goss_iallgather(goss_tensor* tensor, const void* shard, void* data, size_t stride,
                                     goss_request** request);
GOSS_API goss_status goss_allgather_on(goss_tensor* tensor, const void* shard, void* data, size_t stride, void* stream);

/* ---- Streams of a GPU, and memory that a host shares ---- */

/* Makes an all-reduce on a CUDA stream, as NCCL does. The all-reduce begins when the stream reaches it, and later work
 * on the stream sees the result. `stream` is a cudaStream_t, or NULL for the default stream. `data` may be in any
 * memory. The other ranks may call goss_allreduce instead.
 *
 * Returns at once, even if earlier calls on the tensor have not ended: the calls are made in order. The exception is a
 * tensor's first call, which allocates memory. It waits for the earlier calls on all tensors of the communicator, and
 * for those of the calling thread on other communicators. If CUDA loads kernels lazily, as it does since 12.2 without
 * CUDA_MODULE_LOADING=EAGER, every call returns only when its all-reduce has ended.
 *
 * If the all-reduce itself fails, all bytes of `data` become 0xFF. That is NaN, so no rank goes on with its own
 * gradient by mistake. goss_tensor_wait returns the reason.
 *
 * Errors of this function leave `data` unchanged:
 * - ARGUMENT: the stream belongs to another device than `data`. The call fails on the other ranks too.
 * - UNSUPPORTED: the program has not loaded CUDA, the driver is older than 11.7, or the stream is recording a CUDA
 *   graph. The call fails on the other ranks too.
 * - UNSUPPORTED, on this rank alone: the tensor is part of a model (granularity=model).
 * - The communicator's status, if the communicator has failed. */
GOSS_API goss_status goss_allreduce_on(goss_tensor* tensor, void* data, goss_op op, void* stream);

/* Like goss_wait, for data in device memory whose result only a CUDA stream needs. Later work on `stream` sees the
 * result, which may still be on its way to the device when this function returns. `stream` is as in goss_allreduce_on.
 *
 * Errors: those of the call, and ARGUMENT (the stream belongs to another device) and UNSUPPORTED (the stream is
 * recording a CUDA graph). After these two errors the request is unchanged. */
GOSS_API goss_status goss_wait_on(goss_request** request, void* stream);

/* Blocks until all calls on the tensor that were put on CUDA streams have ended. Returns the first failure among them
 * since the last goss_tensor_wait. */
GOSS_API goss_status goss_tensor_wait(goss_tensor* tensor);

/* Allocates `bytes` bytes that the ranks of a host can all-reduce without copying, because each rank can reach the
 * others' allocations. The memory is zeroed, and its address is a multiple of 4096. It may hold several arrays, at
 * different offsets on each rank. It behaves like any other memory, except that a forked child shares it. Where ranks
 * share no memory, the result is ordinary memory.
 *
 * After a call has failed, other ranks may still write into that call's data until they have noticed the failure too.
 *
 * Collective and blocking. `bytes` must be the same on all ranks, and all ranks must call goss_alloc and goss_barrier
 * in the same order.
 *
 * Errors: MEMORY, MISMATCH (a rank asks for another size), PEER, TIMEOUT. */
GOSS_API goss_status goss_alloc(goss_comm* comm, size_t bytes, void** memory);

/* Frees memory from goss_alloc, which no call may be using any more. NULL is allowed. Every rank frees its own memory,
 * without waiting for the other ranks. Memory that is not freed before goss_comm_destroy stays until the process ends.
 *
 * Errors: ARGUMENT (the pointer is not from goss_alloc). */
GOSS_API goss_status goss_free(goss_comm* comm, void* memory);

/* ---- Codecs (docs/contributing/extending.md) ---- */

/* Applies a codec without communication, for choosing a codec and for tests: out = decode(encode(in)). *payload_bytes
 * gets the encoded size. There is no error feedback, and dense_calls= has no effect. `in` and `out` have product(dims)
 * floats each, and may be the same. Local and thread-safe.
 *
 * Errors: ARGUMENT, NUMERIC, MEMORY. */
GOSS_API goss_status goss_codec_apply(const char* codec, const float* in, float* out, int ndim, const size_t* dims,
                                      uint64_t seed, size_t* payload_bytes);

/* The part of a tensor that a callback gets. In a ring the values are partial sums of several ranks. */
typedef struct goss_chunk {
  size_t struct_size;   /* the library sets it to sizeof(goss_chunk): later versions only append */
  size_t offset, count; /* of the values, in the row-major tensor; `count` is above 0 */
  size_t capacity;      /* a payload may have so many bytes: 4 for each value */
  uint64_t seed;        /* for `encode`: differs between ranks, calls and chunks; `decode` gets 0 */
  const size_t* dims;   /* of the whole tensor */
  int ndim;
} goss_chunk;

/* Both callbacks return NULL, or the text of an error, which the library copies at once. They run on any thread, for
 * several tensors at the same time, and must not call the library. Payloads are aligned for any type. */
typedef struct goss_codec {
  size_t struct_size; /* the caller sets it to sizeof(goss_codec): later versions only append */
  const char* name;   /* of the letters a to z, digits and _ */
  /* Writes the payload of finite values, and sets *bytes to its size. If the payload would exceed chunk->capacity,
   * `encode` only sets *bytes, and the values travel uncompressed. */
  const char* (*encode)(void* context, const goss_chunk* chunk, const float* values, void* payload, size_t* bytes);
  /* Writes chunk->count values, which are zeros before. The same payload must give the same bits on all ranks. The
   * payload comes from the network, so check its size and its indices. */
  const char* (*decode)(void* context, const goss_chunk* chunk, const void* payload, size_t bytes, float* values);
  const char* version; /* must be the same on all ranks; may be NULL */
  double bits;         /* the usual bits for a value, which choose the size of chunks; 0 stands for 8 */
  void* context;       /* for the callbacks */
} goss_codec;

/* Adds a codec to this process. A spec can then name the codec, with the keys ef= (on by default), dense_calls= and
 * reduce=. All ranks must register the codec before they use it. A second codec of the same name serves the later
 * tensors, and all later calls without a tensor. Earlier tensors keep their codec, and warn of that. The library copies
 * `codec` and its texts. Local and thread-safe.
 *
 * These errors of later calls end the communicator: MISMATCH (a rank has another version, or decodes a payload to other
 * values) and ARGUMENT (a callback has failed or has decoded NaN, or the residual explodes).
 *
 * Errors: ARGUMENT (a field is wrong, or a built-in codec has the name). */
GOSS_API goss_status goss_codec_register(const goss_codec* codec);

/* Removes the codec, before its callbacks or their context end. Blocks until no callback runs. Later calls of tensors
 * with this codec fail with ARGUMENT. An unknown name is no error. */
GOSS_API void goss_codec_unregister(const char* name);

/* ---- Names: these functions need no communicator, are thread-safe, and never block ---- */

/* Returns the library's version, such as "0.1.0", in static storage. */
GOSS_API const char* goss_version(void);

/* Return the name of the codec, topology or transport with this index, in static storage. Indices start at 0. The
 * result is NULL for an index that does not exist. */
GOSS_API const char* goss_codec_name(int index);
GOSS_API const char* goss_topology_name(int index);
GOSS_API const char* goss_transport_name(int index);

/* ---- For bindings, and for launchers of your own ---- */

/* How ranks find each other: by an all-gather that the caller provides. On every rank, `allgather` must put the `bytes`
 * bytes of rank r at all + r * bytes, and return 0 on success. Only goss_comm_create calls `allgather`, a few times and
 * on the calling thread. The bytes include the job's secret, so no other user may be able to read them. */
typedef struct goss_bootstrap {
  int rank, size;
  int (*allgather)(void* context, const void* mine, void* all, size_t bytes);
  void* context;
} goss_bootstrap;

/* Makes a communicator, which the caller owns. `config` has the form "key=value key=value …" (docs/configuration.md);
 * NULL and "" take all defaults. The library does not keep `bootstrap`.
 *
 * Collective and blocking. Fails after `timeout` seconds without an answer. If creation fails on one rank, it fails on
 * all ranks.
 *
 * Errors: ARGUMENT (the message names the wrong key and the known keys), MISMATCH (the ranks' configurations differ;
 * under on_failure=shrink, a group of the same job already lives at the meeting places), SYSTEM (no route to a rank, or
 * RDMA was asked for by name and does not work), TIMEOUT, MEMORY. */
GOSS_API goss_status goss_comm_create(const goss_bootstrap* bootstrap, const char* config, goss_comm** comm);

/* Which threads may call the functions of a goss_messages. The words are those of MPI's thread levels. */
typedef enum goss_threads {
  GOSS_THREAD_FUNNELED = 0,   /* only the thread that makes the communicator */
  GOSS_THREAD_SERIALIZED = 1, /* any thread of the program, while it is inside a goss_ function */
  GOSS_THREAD_MULTIPLE = 2    /* the library's own threads too */
} goss_threads;

/* The caller's MPI, as a table of functions. gossamer_mpi.h and the bindings fill this table.
 *
 * Peers have the numbers of the bootstrap. Tags are from 0 to 32767, and a message has less than 1 MiB. Messages of one
 * sender with one tag must keep their order. The library provides the memory of each request, and may move that memory.
 * It calls one function of a channel at a time. A function returns 0, or else an error that ends the communicator. */
typedef struct goss_messages {
  size_t struct_size;   /* the caller sets it to sizeof(goss_messages): later versions only append */
  size_t request_bytes; /* the size of one request in an array of requests */
  goss_threads threads;
  int is_simulated; /* 1 if time is virtual, as under SimGrid: each rank is then a host, and `any` is asked to block */
  void* context;    /* for `open` only */
  /* Sets *channel, whose messages meet no other messages. Collective. If the caller's MPI ends before the library has
   * called `close`, the caller must call end(library) first. That call ends the channel's traffic, and calls `close`.
   */
  int (*open)(void* context, void (*end)(void* library), void* library, void** channel);
  int (*isend)(void* channel, int peer, int tag, const void* data, size_t bytes, void* request);
  int (*irecv)(void* channel, int peer, int tag, void* data, size_t bytes, void* request);
  /* Ends one of `count` requests that has completed, and sets *index to its place. Without such a request, `any` leaves
   * *index alone, or waits for one if `block` is 1. */
  int (*any)(void* channel, int count, void* requests, int block, int* index);
  /* Gives up a receive without waiting. Only `end` calls this, and only for a peer that has not ended in time. */
  int (*cancel)(void* channel, void* request);
  void (*close)(void* channel);
  /* Lets MPI move the program's own messages, and never blocks. A thread of the program calls this while it waits in a
   * goss_ function, under every transport. Below GOSS_THREAD_MULTIPLE, and under `needs_threads`, only the thread that
   * has made the communicator calls this. An error ends only these calls. May be NULL. */
  int (*progress)(void* channel);
  /* Writes the meaning of an error into `text`, cut to `capacity` bytes including the final NUL. May be NULL. */
  void (*error_string)(int error, char* text, size_t capacity);
  int needs_threads; /* 1: transport=auto takes MPI only at GOSS_THREAD_MULTIPLE, since other threads make calls */
} goss_messages;

/* A channel for bindings that cannot compile C against their MPI, and whose own callbacks might wait for a lock. */
typedef struct goss_linked_channel {
  void (*isend)(void), (*irecv)(void), (*testany)(void); /* the addresses of MPI_Isend, MPI_Irecv and MPI_Testany */
  void (*iprobe)(void), (*cancel)(void), (*request_free)(void);
  uintptr_t comm, byte; /* the handles of the channel's communicator and of MPI_BYTE */
} goss_linked_channel;

/* Sets `isend`, `irecv`, `any`, `cancel` and `progress` to functions that call MPI directly. `open` must then set
 * *channel to a goss_linked_channel that lives until `close`. MPI's handles have `messages->request_bytes` bytes.
 * Local.
 *
 * Errors: ARGUMENT (the handles are neither ints nor pointers). */
GOSS_API goss_status goss_messages_link(goss_messages* messages);

/* Makes a communicator like goss_comm_create, but offers it the caller's MPI (docs/networks.md#mpi). The library
 * calls `messages->open` only if the ranks take transport=mpi, or if all ranks have `progress`. It copies `messages`,
 * whose functions must stay callable until `close`. A shared object that holds `open` then stays loaded, so that MPI
 * can call into the object at its end. If any rank calls goss_comm_create instead, no rank takes transport=mpi.
 * Collective and blocking.
 *
 * Errors: those of goss_comm_create, and SYSTEM (`open` has failed). */
GOSS_API goss_status goss_comm_create_over(const goss_bootstrap* bootstrap, const goss_messages* messages,
                                           const char* config, goss_comm** comm);

/* Logs a warning on rank 0 if on_failure is continue or shrink, but this MPI program's launcher is known to end all
 * ranks when one rank dies (docs/clusters.md#launchers-and-fault-tolerance). Call this after MPI_Init.
 * goss_comm_create_mpi calls it for you. Local. */
GOSS_API goss_status goss_comm_check_launcher(const goss_comm* comm);

/* Says in which of its own steps the program is. The lines about long waits and about members then name that step.
 * Local, and never blocks. */
GOSS_API goss_status goss_comm_set_step(goss_comm* comm, uint64_t step);

/* Like goss_comm_config_value, for a configuration from which no communicator has been made yet. *is_set gets 1 if the
 * configuration or the environment names the key, and 0 if `value` is the default. `is_set` may be NULL. Mistakes in
 * the configuration are left to the creation, which reports them on all ranks.
 *
 * Errors: ARGUMENT (as for goss_comm_config_value, or a quote in the key's own word is not closed). */
GOSS_API goss_status goss_config_value(const char* config, const char* key, char* value, size_t capacity, int* is_set);

/* Compares an array of the row-major `dims` with the tensor. This is for bindings whose arrays know their shape. An
 * array with one dimension has no rows to compare, and dims of 1 do not count. The array of a sharded tensor may also
 * be this rank's shard. Local; never blocks.
 *
 * Errors: ARGUMENT (the array has another number of elements than the tensor, or rows of another length). */
GOSS_API goss_status goss_tensor_check_shape(goss_tensor* tensor, int ndim, const size_t* dims);

/* Tells the schedule of every=, every_from=, fragments= and late= without a tensor. For a tensor that has counted
 * `made` steps, *steps is the number of further calls of goss_mix up to and including the next call that is due.
 * Flushes and period= do not count. Local.
 *
 * Errors: ARGUMENT. */
GOSS_API goss_status goss_mix_schedule(const goss_comm* comm, uint64_t made, uint64_t* steps);

/* The parts of goss_mix_moments, for bindings whose optimisers keep an array for each weight. All are local.
 *
 * goss_moments_due tells whether the moments are shared after `steps` calls of goss_mix. goss_moments_sum writes
 * goss_moments_count numbers of the type bfloat16. `weight` is Adam's bias correction, and a rank without moments has
 * zeros in place of these sums. goss_moments_fit takes this rank's sums, and their sum or mean over the ranks. The
 * optimiser may have made further steps meanwhile.
 *
 * Errors: ARGUMENT. */
typedef struct goss_moments {
  goss_dtype dtype; /* a floating-point type */
  size_t rows, columns;
  void* values; /* in host memory */
} goss_moments;
GOSS_API goss_status goss_moments_due(const goss_comm* comm, uint64_t steps, int* due);
GOSS_API size_t goss_moments_count(size_t rows, size_t columns);
GOSS_API goss_status goss_moments_sum(const goss_moments* moments, double weight, uint16_t* sums);
GOSS_API goss_status goss_moments_fit(const goss_moments* moments, const uint16_t* own, const uint16_t* all, int ranks);

/* A hash of `count` words in host memory, by which bindings compare weights. It is a sum, so a framework can compute
 * the same number on any device. Word i, counted from 1, is multiplied by (p ^ p >> 29) | 1, where p is i times
 * 0x5851F42D4C957F2D. These numbers are signed, have 64 bits and wrap around. Words of 2 and 4 bytes are signed, too,
 * and single bytes are not. Checkpoints contain such hashes. Thread-safe.
 *
 * Errors: ARGUMENT (word_bytes is not 1, 2 or 4). */
GOSS_API goss_status goss_fingerprint(const void* words, size_t count, size_t word_bytes, int64_t* fingerprint);

/* Sets *are to whether each of `count` 16-bit values in host memory is the rounding of its float, to nearest even.
 * Bindings recognise an optimiser's master weights by this. Any NaN counts for a NaN. Thread-safe.
 *
 * Errors: ARGUMENT (dtype is neither GOSS_FLOAT16 nor GOSS_BFLOAT16). */
GOSS_API goss_status goss_are_rounded(const float* values, const void* halves, size_t count, goss_dtype dtype,
                                      int* are);

/* Arranges that done(context, status) is called once when the request's call has ended. `done` runs on the thread that
 * moves the messages. If the call has already ended, `done` runs at once on the calling thread. Never blocks.
 *
 * Other calls wait while `done` runs, so it must return soon and must not call the library. It should wake a thread
 * that calls goss_wait. goss_wait is still needed: it returns after `done`, and it is what brings a result to device
 * memory.
 *
 * Errors: ARGUMENT (the request already has a `done`). */
GOSS_API goss_status goss_request_notify(goss_request* request, void (*done)(void* context, goss_status status),
                                         void* context);

/* Makes `words` the calling thread's last failure, and returns ARGUMENT. Bindings for other languages use this to
 * report mistakes that the library cannot see. */
GOSS_API goss_status goss_refuse(const char* words);

/* Lets the program end long waits of the calling thread, as on Ctrl-C. While the thread waits for other ranks, it calls
 * `is_asked` several times a second. That function must not use the library. Once it has returned another value than 0,
 * the thread's long waits fail with PEER, until this function is called again. An interrupted wait ends its
 * communicator. With NULL, the default, waits cannot be interrupted. */
typedef int (*goss_interrupt)(void);
GOSS_API void goss_set_interrupt(goss_interrupt is_asked);

/* Names a folder with UCX's libraries, for a process that finds no other UCX. Bindings for other languages use this for
 * a UCX in a package of their language. Loads nothing, and has no effect once a communicator has looked for UCX. */
GOSS_API goss_status goss_set_ucx_fallback(const char* folder);

/* Compares codecs on a model's gradients, as Python's compare_codecs does (docs/codecs.md). It needs
 * no communicator, since its ranks are threads. One thread at a time may use a comparison. */
typedef struct goss_comparison goss_comparison;

/* What a comparison has found of one codec. A figure that is left out is NaN. Errors are relative, in the L2 norm. The
 * texts stay valid until the next call on the comparison. */
typedef struct goss_codec_figures {
  size_t struct_size;   /* the caller sets it to sizeof(goss_codec_figures): later versions only append */
  double bytes;         /* that a rank sends in a call */
  double ratio;         /* an uncompressed ring sends so many times more */
  double error;         /* of a single call's mean */
  double lasting_error; /* of the sum of all calls' means */
  double residual_size; /* the norm of the last residual, over that of a gradient */
  double speed;         /* the GB that one core encodes and decodes in a second */
  const char* residual; /* "none", "bounded", "grows" or "explodes" */
  const char* failure;  /* why the codec has no figures; otherwise empty */
  const char* notes;    /* lines about all figures so far, such as what they leave out */
} goss_codec_figures;

/* Makes a comparison for `calls` all-reduces on a ring of `ranks`, which can use ranks x calls gradients. The caller
 * will add at most `gradients`. The comparison keeps about `sample` values of each; with 0 it chooses that number.
 *
 * Errors: ARGUMENT (`ranks` or `calls` is below 2). */
GOSS_API goss_status goss_comparison_create(int ranks, int calls, size_t gradients, size_t sample,
                                            goss_comparison** comparison);

/* Copies what it needs of one step's gradient, which consists of `count` arrays in host memory. data[i] has the values
 * of arrays[i], or is NULL for zeros. An array's codec is "identity" if the training never compresses the array, and
 * otherwise NULL. Arrays go by their names, and count as zeros in steps that lack them.
 *
 * Errors: ARGUMENT (an array has NaN or Inf, or another shape than before), MEMORY. */
GOSS_API goss_status goss_comparison_add(goss_comparison* comparison, int count, const goss_tensor_descriptor* arrays,
                                         const void* const* data);

/* Averages the gradients by one codec, and fills *figures. Unless `goes_on` is NULL, the calling thread passes it the
 * number of each call that begins, and ends the work if it returns 0.
 *
 * Errors: ARGUMENT (the codec is unknown, or the gradients are 0 or too small to be compressed), PEER (by `goes_on`, or
 * by goss_set_interrupt). */
GOSS_API goss_status goss_comparison_run(goss_comparison* comparison, const char* codec, int (*goes_on)(int call),
                                         goss_codec_figures* figures);

/* Frees the comparison. NULL is allowed. */
GOSS_API void goss_comparison_destroy(goss_comparison* comparison);

#ifdef __cplusplus
}
#endif

#endif
