/* The step ends after three local steps, when the first fragment has its turn. */
#include <gossamer/gossamer.h>
#include <stdio.h>
#include <stdlib.h>

static void check(goss_status status) {
  if (status == GOSS_OK) return;
  fprintf(stderr, "%s\n", goss_last_error());
  exit(1);
}

static void train(float* model) {
  model[0] += 1;
}

int main(void) {
  float model[2] = {0, 0};
  const size_t count = 2;
  goss_comm* comm = NULL;
  goss_tensor* tensor = NULL;
  goss_step step;
  check(goss_comm_create_env("on_failure=shrink mixing=mean every=6 fragments=2 late=1", &comm));
  check(goss_tensor_create(comm, "model", GOSS_FLOAT32, 1, &count, NULL, &tensor));
  EXAMPLE;
  goss_tensor_destroy(tensor);
  goss_comm_destroy(comm);
  return model[0] != 3;
}
