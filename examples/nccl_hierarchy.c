/* Gradients of hosts with several GPUs: NCCL sums them within a host, Gossamer between the hosts, compressed.
 *
 *   mpirun -n 16 ./nccl_hierarchy                  one rank for each GPU
 *   mpirun -n 16 ./nccl_hierarchy topk:ratio=0.01
 *   mpirun -n 16 ./nccl_hierarchy int8 4           as if every host had 4 GPUs
 *
 * NCCL's reduce-scatter gives every GPU its share of the host's sum. Gossamer sums the share with those of the GPUs of
 * the same number on the other hosts. NCCL's all-gather hands the shares round. So each value leaves a host once,
 * compressed, and all GPUs of the host send at the same time. The processor waits for none of it. */
#include <cuda_runtime_api.h>
#include <gossamer/gossamer_mpi.h>
#include <math.h>
#include <nccl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { SHARE = 1 << 18, STEPS = 5 };
static const char usage[] = "usage: nccl_hierarchy [CODEC [GPUS_PER_HOST]]   default: int8 and one GPU for each rank\n";

static void stop(const char* what, const char* why) {
  fprintf(stderr, "%s: %s\n", what, why);
  MPI_Abort(MPI_COMM_WORLD, 1);
}
static void check(goss_status status) {
  if (status != GOSS_OK) stop(goss_status_string(status), goss_last_error());
}
static void check_cuda(cudaError_t error) {
  if (error != cudaSuccess) stop("CUDA", cudaGetErrorString(error));
}
static void check_nccl(ncclResult_t result) {
  if (result != ncclSuccess) stop("NCCL", ncclGetErrorString(result));
}

/* The ranks of this host, numbered as its GPUs. */
static MPI_Comm ranks_of_host(int gpus_per_host) {
  MPI_Comm host, part;
  int rank, sizes[2];
  MPI_Comm_split_type(MPI_COMM_WORLD, MPI_COMM_TYPE_SHARED, 0, MPI_INFO_NULL, &host);
  if (gpus_per_host > 0) {
    MPI_Comm_rank(host, &rank);
    MPI_Comm_split(host, rank / gpus_per_host, rank, &part);
    MPI_Comm_free(&host);
    host = part;
  }
  MPI_Comm_size(host, &sizes[0]);
  sizes[1] = -sizes[0];
  MPI_Allreduce(MPI_IN_PLACE, sizes, 2, MPI_INT, MPI_MAX, MPI_COMM_WORLD);
  if (sizes[0] != -sizes[1]) stop("nccl_hierarchy", "every host must have the same number of ranks");
  return host;
}

static ncclComm_t connect_gpus(MPI_Comm host, int gpu, int gpus) {
  ncclUniqueId id;
  ncclComm_t nccl;
  if (gpu == 0) check_nccl(ncclGetUniqueId(&id));
  MPI_Bcast(&id, sizeof id, MPI_BYTE, 0, host);
  check_nccl(ncclCommInitRank(&nccl, gpus, id, gpu));
  return nccl;
}

/* The relative error of `sum` against the ranks' exact sum; infinite if two ranks have different bits. */
static double error_of(const float* sum, const float* gradient, int count) {
  float* exact = malloc((size_t)count * sizeof *exact);
  unsigned bits[2] = {0, 0};
  double difference = 0, length = 0;
  if (exact == NULL) stop("nccl_hierarchy", "out of memory");
  MPI_Allreduce(gradient, exact, count, MPI_FLOAT, MPI_SUM, MPI_COMM_WORLD);
  for (int i = 0; i < count; ++i) {
    unsigned word;
    memcpy(&word, &sum[i], sizeof word);
    bits[0] = bits[0] * 31u + word;
    difference += pow(sum[i] - exact[i], 2);
    length += pow(exact[i], 2);
  }
  free(exact);
  bits[1] = ~bits[0];
  MPI_Allreduce(MPI_IN_PLACE, bits, 2, MPI_UNSIGNED, MPI_MAX, MPI_COMM_WORLD);
  return bits[0] == ~bits[1] ? sqrt(difference / length) : INFINITY;
}

/* Gives the stream the three calls of a step, and waits for none of them. */
static void sum_gradient(float* gradient, float* share, goss_tensor* tensor, ncclComm_t nccl, cudaStream_t stream) {
  check_nccl(ncclReduceScatter(gradient, share, SHARE, ncclFloat, ncclSum, nccl, stream));
  check(goss_allreduce_on(tensor, share, GOSS_SUM, stream));
  check_nccl(ncclAllGather(share, gradient, SHARE, ncclFloat, nccl, stream));
}

static void choose_gpu(int gpu) {
  int devices;
  check_cuda(cudaGetDeviceCount(&devices));
  check_cuda(cudaSetDevice(gpu % devices));
}

static float* on_gpu(size_t bytes) {
  void* memory;
  check_cuda(cudaMalloc(&memory, bytes));
  return memory;
}

static double megabytes_sent(const goss_tensor* tensor) {
  goss_stats stats = {.struct_size = sizeof stats};
  check(goss_tensor_stats(tensor, &stats));
  return 1e-6 * (double)stats.bytes_sent;
}

int main(int argc, char** argv) {
  if (argc > 3 || (argc > 1 && argv[1][0] == '-')) {
    fputs(usage, argc > 3 ? stderr : stdout);
    return argc > 3;
  }
  MPI_Init(&argc, &argv);
  int rank, gpu, gpus;
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  MPI_Comm host = ranks_of_host(argc > 2 ? atoi(argv[2]) : 0), alike;
  MPI_Comm_rank(host, &gpu);
  MPI_Comm_size(host, &gpus);
  MPI_Comm_split(MPI_COMM_WORLD, gpu, rank, &alike); /* the GPUs of the same number, one in each host */
  choose_gpu(gpu);
  ncclComm_t nccl = connect_gpus(host, gpu, gpus);

  goss_comm* comm;
  goss_tensor* tensor;
  const size_t dims[] = {SHARE};
  check(goss_comm_create_mpi(alike, NULL, &comm));
  check(goss_tensor_create(comm, "share", GOSS_FLOAT32, 1, dims, argc > 1 ? argv[1] : "int8", &tensor));

  const int count = gpus * SHARE;
  const size_t bytes = (size_t)count * sizeof(float);
  float *gradient = malloc(bytes), *sum = malloc(bytes), *on_device = on_gpu(bytes);
  float* share = on_gpu(SHARE * sizeof(float));
  cudaStream_t stream;
  if (gradient == NULL || sum == NULL) stop("nccl_hierarchy", "out of memory");
  check_cuda(cudaStreamCreateWithFlags(&stream, cudaStreamNonBlocking));
  for (int i = 0; i < count; ++i) gradient[i] = sinf((float)(i % 1000 + 1) * (float)(rank + 1));

  const double start = MPI_Wtime();
  for (int step = 0; step < STEPS; ++step) {
    check_cuda(cudaMemcpyAsync(on_device, gradient, bytes, cudaMemcpyHostToDevice, stream)); /* or a backward pass */
    sum_gradient(on_device, share, tensor, nccl, stream);
  }
  const double given = MPI_Wtime() - start;
  check_cuda(cudaMemcpyAsync(sum, on_device, bytes, cudaMemcpyDeviceToHost, stream));
  check_cuda(cudaStreamSynchronize(stream));
  check(goss_tensor_wait(tensor));
  const double ended = MPI_Wtime() - start;

  const double error = error_of(sum, gradient, count);
  const int right = isfinite(error) && (argc > 1 || error < 0.02); /* other codecs may lose more in the first steps */
  if (rank == 0)
    printf(
        "%d hosts x %d GPUs, %d steps of %.1f MB: given to the GPU in %.2f ms, ended after %.2f ms; each GPU sent "
        "%.2f MB; relative error of the sum %.4f%s\n",
        goss_comm_size(comm), gpus, STEPS, 1e-6 * (double)bytes, 1e3 * given, 1e3 * ended, megabytes_sent(tensor),
        error, right ? "" : ": WRONG");

  goss_tensor_destroy(tensor);
  goss_comm_destroy(comm);
  check_nccl(ncclCommDestroy(nccl));
  check_cuda(cudaFree(share));
  check_cuda(cudaFree(on_device));
  check_cuda(cudaStreamDestroy(stream));
  free(gradient);
  free(sum);
  MPI_Finalize();
  return !right;
}
