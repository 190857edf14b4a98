/* A program that is right with MPI's own collectives stays right with Gossamer's:  mpirun -n 2 guest LEVEL CASE…
 *
 * LEVEL is a thread level of thread_levels.h. The cases `callbacks` and `gossip_at_finalize` end MPI, and must come
 * last. A stall shows as a timeout of the library. */
#define _DEFAULT_SOURCE /* NOLINT(bugprone-reserved-identifier): for usleep */
#include <pthread.h>
#include <stddef.h>
#include <unistd.h>

#include "tests/mpi/thread_levels.h"
#include "tests/support/c99_check.h"

enum { HALO = 1 << 17, COUNT = 100000 };

static int level;

typedef struct {
  goss_comm* comm;
  goss_tensor* tensor;
  float* values;
} Model;

static Model model_with(const char* config) {
  const size_t count = COUNT;
  Model model = {NULL, NULL, malloc(COUNT * sizeof(float))};
  OK(goss_comm_create_mpi(MPI_COMM_WORLD, config, &model.comm));
  OK(goss_tensor_create(model.comm, "model", GOSS_FLOAT32, 1, &count, NULL, &model.tensor));
  for (int i = 0; i < COUNT; ++i) model.values[i] = 1;
  return model;
}

static void destroy(Model* model) {
  goss_tensor_destroy(model->tensor);
  goss_comm_destroy(model->comm);
  free(model->values);
}

static void sum_blocking(Model* model) {
  OK(goss_allreduce(model->tensor, model->values, GOSS_SUM));
}

static void sum_polling(Model* model) {
  goss_request* request = NULL;
  OK(goss_iallreduce(model->tensor, model->values, GOSS_SUM, &request));
  for (int done = 0; !done;) OK(goss_test(&request, &done));
}

static void meet(Model* model) {
  OK(goss_barrier(model->comm));
}

static void end_step(Model* model) {
  OK(goss_step_end(model->comm));
}

/* Rank 1 comes to `wait` only when it has rank 0's halo. MPI packs a strided message piece by piece, on the sender. */
static void beside_halo(void (*wait)(Model*), Model* model) {
  static double field[2 * HALO];
  MPI_Request request = MPI_REQUEST_NULL;
  MPI_Datatype face;
  MPI_Type_vector(HALO, 1, 2, MPI_DOUBLE, &face);
  MPI_Type_commit(&face);
  field[2 * HALO - 2] = rank;
  if (rank == 0) MPI_Isend(field, 1, face, 1, 0, MPI_COMM_WORLD, &request);
  if (rank == 1) MPI_Recv(field, 1, face, 0, 0, MPI_COMM_WORLD, MPI_STATUS_IGNORE);
  wait(model);
  MPI_Wait(&request, MPI_STATUS_IGNORE);
  TRUE(rank > 1 || field[2 * HALO - 2] == 0);
  MPI_Type_free(&face);
}

static void* sum_beside_halo(void* model) {
  return beside_halo(sum_blocking, model), NULL;
}

static const char* const kConfigs[] = {"", "node==off", "transport==tcp node==off", "transport==mpi",
                                       "transport==mpi node==off"};
enum { CONFIGS = sizeof kConfigs / sizeof *kConfigs };

static void halo(void) {
  for (int i = 0; i < CONFIGS; ++i) {
    Model model = model_with(kConfigs[i]);
    pthread_t thread;
    beside_halo(sum_blocking, &model);
    beside_halo(sum_polling, &model);
    beside_halo(meet, &model);
    TRUE(model.values[COUNT - 1] == (float)(size * size));
    if (level == MPI_THREAD_MULTIPLE) {
      TRUE(pthread_create(&thread, NULL, sum_beside_halo, &model) == 0 && pthread_join(thread, NULL) == 0);
    }
    destroy(&model);
  }
}

static void halo_in_step(void) {
  Model model = model_with("on_failure==shrink patience==10 log==error");
  goss_step step;
  OK(goss_step_begin(model.comm, &step));
  beside_halo(sum_blocking, &model);
  beside_halo(end_step, &model);
  TRUE(model.values[0] == (float)size);
  destroy(&model);
}

static int polls;
static int count_poll(void* channel) {
  __atomic_add_fetch(&polls, 1, __ATOMIC_RELAXED);
  return goss_mpi_progress_(channel);
}

static void* meet_late_rank(void* comm) {
  if (rank == 1) usleep(50000);
  OK(goss_barrier(comm));
  return NULL;
}

/* Below MPI_THREAD_MULTIPLE the program's main thread may be inside MPI while another thread waits in the library. A
 * table that ends before `progress` is never polled. */
static void other_thread(void) {
  MPI_Comm world = MPI_COMM_WORLD;
  const goss_bootstrap ranks = goss_mpi_bootstrap(&world);
  goss_messages messages = goss_mpi_messages(&world);
  goss_comm *comm = NULL, *shorter = NULL;
  pthread_t thread;
  messages.progress = count_poll;
  OK(goss_comm_create_over(&ranks, &messages, "transport==tcp", &comm));
  messages.struct_size = offsetof(goss_messages, progress);
  OK(goss_comm_create_over(&ranks, &messages, "transport==tcp", &shorter));
  polls = 0;
  meet_late_rank(shorter);
  TRUE(polls == 0);
  TRUE(pthread_create(&thread, NULL, meet_late_rank, comm) == 0 && pthread_join(thread, NULL) == 0);
  TRUE(polls == 0 || level == MPI_THREAD_MULTIPLE);
  goss_comm_destroy(shorter);
  goss_comm_destroy(comm);
}

/* One rank waits for two sums before a barrier of MPI, and the other ranks after it. */
static void order_of_waits(void) {
  for (int i = 0; i < CONFIGS + 1; ++i) {
    Model model = model_with(i < CONFIGS ? kConfigs[i] : "transport==mpi node==off granularity==model codec==fp16");
    const size_t count = 2000;
    float bias[2000] = {1};
    goss_tensor* tensor = NULL;
    OK(goss_tensor_create(model.comm, "bias", GOSS_FLOAT32, 1, &count, NULL, &tensor));
    for (int first = 0; first < 2; ++first) {
      goss_request* requests[2];
      OK(goss_iallreduce(model.tensor, model.values, GOSS_SUM, &requests[0]));
      OK(goss_iallreduce(tensor, bias, GOSS_SUM, &requests[1]));
      if (rank == first) OK(goss_wait_all(2, requests));
      MPI_Barrier(MPI_COMM_WORLD);
      OK(goss_wait_all(2, requests));
    }
    TRUE(model.values[COUNT - 1] == (float)(size * size) && bias[0] == (float)(size * size));
    goss_tensor_destroy(tensor);
    destroy(&model);
  }
}

/* The same for a rank that is so late that the other ranks warn. */
static void late_rank(void) {
  Model model = model_with("transport==mpi node==off timeout==100000");
  goss_request* request = NULL;
  if (rank == 1) sleep(11);
  OK(goss_iallreduce(model.tensor, model.values, GOSS_SUM, &request));
  if (rank == 1) OK(goss_wait(&request));
  MPI_Barrier(MPI_COMM_WORLD);
  OK(goss_wait(&request));
  TRUE(model.values[0] == (float)size);
  destroy(&model);
}

/* Each of two ranks is late once, while the other waits in its first non-blocking call. Their orders do not differ. */
static void late_in_turn(void) {
  Model model = model_with("transport==mpi node==off timeout==100000");
  const size_t count = 2000;
  float bias[2000] = {1};
  goss_tensor* tensor = NULL;
  goss_request* request = NULL;
  OK(goss_tensor_create(model.comm, "bias", GOSS_FLOAT32, 1, &count, NULL, &tensor));
  if (rank == 1) sleep(11);
  rank == 1 ? sum_blocking(&model) : sum_polling(&model);
  if (rank == 0) sleep(11);
  OK(goss_iallreduce(tensor, bias, GOSS_SUM, &request));
  if (rank == 1) {
    int done = 0;
    OK(goss_test(&request, &done));
    TRUE(done);
  }
  OK(goss_wait(&request));
  TRUE(bias[0] == (float)size);
  goss_tensor_destroy(tensor);
  destroy(&model);
}

/* One rank starts a sum before a barrier of MPI, and the other ranks after it. */
static void order_of_starts(void) {
  Model model = model_with("transport==mpi node==off timeout==4");
  for (int turn = 0; turn < 3; ++turn) {
    goss_request* request = NULL;
    if (rank != 0) MPI_Barrier(MPI_COMM_WORLD);
    OK(goss_iallreduce(model.tensor, model.values, GOSS_SUM, &request));
    if (rank == 0) MPI_Barrier(MPI_COMM_WORLD);
    OK(goss_wait(&request));
  }
  TRUE(model.values[0] == (float)(size * size * size));
  destroy(&model);
}

/* The halves of a ring start two sums in different orders, which the rank in the middle of a half cannot see from its
 * neighbours' calls. No rank is late, so none may wait out the time that a late rank gets. */
static void order_of_sums(const char* config) {
  Model model = model_with(config);
  const size_t count = 2000;
  float bias[2000] = {1};
  goss_tensor* tensor = NULL;
  goss_request* requests[2];
  OK(goss_tensor_create(model.comm, "bias", GOSS_FLOAT32, 1, &count, NULL, &tensor));
  if (rank < size / 2) OK(goss_iallreduce(tensor, bias, GOSS_SUM, &requests[1]));
  OK(goss_iallreduce(model.tensor, model.values, GOSS_SUM, &requests[0]));
  if (rank >= size / 2) OK(goss_iallreduce(tensor, bias, GOSS_SUM, &requests[1]));
  OK(goss_wait_all(2, requests));
  TRUE(model.values[COUNT - 1] == (float)size && bias[0] == (float)size);
  goss_tensor_destroy(tensor);
  destroy(&model);
}

static void order_of_sums_by_messages(void) {
  order_of_sums("transport==mpi node==off topology==ring shortcuts==off timeout==100000");
}

static void order_of_sums_on_hosts(void) {
  order_of_sums("transport==mpi node==2 timeout==100000");
}

/* A call that all ranks have started ends as usual. A call that the other ranks never start ends the communicator. */
static void abandon(void) {
  Model model = model_with("timeout==100000");
  goss_request* request = NULL;
  OK(goss_iallreduce(model.tensor, model.values, GOSS_SUM, &request));
  OK(goss_abandon(&request));
  TRUE(request == NULL && model.values[0] == (float)size);
  if (rank == 0) OK(goss_iallreduce(model.tensor, model.values, GOSS_SUM, &request));
  EXPECT(rank == 0 ? GOSS_ERR_PEER : GOSS_OK, goss_abandon(&request));
  MPI_Barrier(MPI_COMM_WORLD);
  EXPECT(GOSS_ERR_PEER, goss_barrier(model.comm));
  SAYS("rank 0 has abandoned a call");
  destroy(&model);
}

/* No message goes to a rank for which the others wait in shared memory. */
static void departure(void) {
  Model model = model_with("transport==mpi timeout==100000");
  if (rank == 0) {
    EXPECT(GOSS_ERR_PEER, goss_allreduce(model.tensor, model.values, GOSS_SUM));
    SAYS("rank 1 has destroyed its communicator");
  }
  destroy(&model);
}

static int refuse_to_open(void* context, void (*end)(void*), void* library, void** channel) {
  (void)context, (void)end, (void)library, (void)channel;
  return MPI_ERR_COMM;
}

static int refuse_to_gather(void* context, const void* mine, void* all, size_t bytes) {
  (void)context, (void)mine, (void)all, (void)bytes;
  return MPI_ERR_COMM;
}

static void reasons(void) {
  MPI_Comm world = MPI_COMM_WORLD;
  goss_bootstrap ranks = goss_mpi_bootstrap(&world);
  goss_messages messages = goss_mpi_messages(&world);
  goss_comm* comm = NULL;
  char words[MPI_MAX_ERROR_STRING];
  int length = 0;
  MPI_Error_string(MPI_ERR_COMM, words, &length);
  messages.open = refuse_to_open;
  EXPECT(GOSS_ERR_SYSTEM, goss_comm_create_over(&ranks, &messages, "transport==mpi", &comm));
  SAYS(words);
  ranks.allgather = refuse_to_gather;
  EXPECT(GOSS_ERR_SYSTEM, goss_comm_create_over(&ranks, &messages, "", &comm));
  SAYS(words);
}

static int callbacks_made;

static int destroy_models(MPI_Comm self, int key, void* models, void* sums) {
  (void)self, (void)key;
  for (Model* model = models; model < (Model*)models + CONFIGS; ++model) {
    if (sums != NULL) sum_blocking(model);
    TRUE(sums == NULL || model->values[0] == (float)size);
    destroy(model);
  }
  ++callbacks_made;
  return MPI_SUCCESS;
}

/* Frameworks end their objects in the callback of an attribute of MPI_COMM_SELF. MPI calls the youngest first. */
static void callbacks(void) {
  static Model models[2][CONFIGS];
  int keys[2];
  MPI_Comm_create_keyval(MPI_COMM_NULL_COPY_FN, destroy_models, &keys[0], NULL);
  MPI_Comm_set_attr(MPI_COMM_SELF, keys[0], models[0]);
  for (int i = 0; i < 2 * CONFIGS; ++i) models[i / CONFIGS][i % CONFIGS] = model_with(kConfigs[i % CONFIGS]);
  MPI_Comm_create_keyval(MPI_COMM_NULL_COPY_FN, destroy_models, &keys[1], models);
  MPI_Comm_set_attr(MPI_COMM_SELF, keys[1], models[1]);
  TRUE(MPI_Finalize() == MPI_SUCCESS && callbacks_made == 2);
}

/* The progress threads of several communicators serve asynchronous gossip when MPI_Finalize begins. */
static void gossip_at_finalize(void) {
  enum { MODELS = 3 };
  Model models[MODELS];
  for (int i = 0; i < MODELS; ++i) models[i] = model_with("transport==mpi log==error");
  for (int step = 0; step < MODELS * (5 + 10 * rank); ++step) {
    Model* const model = &models[step % MODELS];
    OK(goss_push(model->tensor, model->values));
    OK(goss_pull(model->tensor, model->values, NULL));
    usleep(300);
  }
  TRUE(MPI_Finalize() == MPI_SUCCESS);
  for (int i = 0; i < MODELS; ++i) destroy(&models[i]);
}

int main(int argc, char** argv) {
  static const struct {
    const char* name;
    void (*run)(void);
  } kCases[] = {{"halo", halo},
                {"halo_in_step", halo_in_step},
                {"other_thread", other_thread},
                {"order_of_waits", order_of_waits},
                {"late_rank", late_rank},
                {"late_in_turn", late_in_turn},
                {"order_of_starts", order_of_starts},
                {"order_of_sums_by_messages", order_of_sums_by_messages},
                {"order_of_sums_on_hosts", order_of_sums_on_hosts},
                {"abandon", abandon},
                {"departure", departure},
                {"reasons", reasons},
                {"callbacks", callbacks},
                {"gossip_at_finalize", gossip_at_finalize}};
  const size_t cases = sizeof kCases / sizeof *kCases;
  int is_finalized = 0;
  level = init_mpi_at(argc > 1 ? argv[1] : "");
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  MPI_Comm_size(MPI_COMM_WORLD, &size);
  TRUE(argc > 2 && size > 1);
  for (int i = 2; i < argc; ++i) {
    size_t found = 0;
    while (found < cases && strcmp(kCases[found].name, argv[i]) != 0) ++found;
    TRUE(found < cases);
    kCases[found].run();
    if (rank == 0) printf("%s: ok\n", argv[i]);
  }
  MPI_Finalized(&is_finalized);
  return is_finalized ? 0 : MPI_Finalize();
}
