/* settings CONFIG…: for each configuration, the library's description and the result of 30 mixes. */
#include <gossamer/gossamer.h>
#include <stdio.h>
#include <stdlib.h>

enum { kCount = 4096, kSteps = 30 };

static void check(goss_status status) {
  if (status == GOSS_OK) return;
  fprintf(stderr, "%s\n", goss_last_error());
  exit(1);
}

int main(int count, char** words) {
  for (int i = 1; i < count; ++i) {
    static char text[1 << 16];
    const size_t dims[] = {kCount};
    float model[kCount] = {0};
    goss_comm* comm = NULL;
    goss_tensor* tensor = NULL;
    check(goss_comm_create_env(words[i], &comm));
    check(goss_comm_describe(comm, text, sizeof text));
    check(goss_tensor_create(comm, "model", GOSS_FLOAT32, 1, dims, NULL, &tensor));
    check(goss_mix_flush(tensor));
    check(goss_mix(tensor, model));
    for (int step = 0; step < kSteps; ++step) {
      for (int j = 0; j < kCount; ++j) model[j] += (float)(j * (goss_comm_rank(comm) + 1) % 101);
      check(goss_mix(tensor, model));
    }
    printf("%s\nresult: %.9g\n", text, (double)model[77]);
    goss_tensor_destroy(tensor);
    goss_comm_destroy(comm);
  }
  return 0;
}
