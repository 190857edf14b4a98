/* Even batches ask for weights of 0, odd ones for 2. Together they teach 1. */
#include <gossamer/gossamer.h>
#include <stdio.h>
#include <stdlib.h>

enum { size = 4096 };

static void check(goss_status status) {
  if (status == GOSS_OK) return;
  fprintf(stderr, "%s\n", goss_last_error());
  exit(1);
}

static void gradient_of(const float* model, uint64_t batch, float* gradient) {
  for (int i = 0; i < size; ++i) gradient[i] = model[i] - 2 * (float)(batch % 2);
}

static void apply(float* model, const float* gradient) {
  for (int i = 0; i < size; ++i) model[i] -= 0.05F * gradient[i];
}

int main(void) {
  static float model[size], gradient[size];
  const size_t count = size;
  int far = 0;
  goss_comm* comm = NULL;
  goss_step step;
  EXAMPLE;
  for (int i = 0; i < size; ++i) far += model[i] < 0.8F || model[i] > 1.2F;
  goss_comm_destroy(comm);
  return far > 0;
}
