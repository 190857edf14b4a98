#include "tests/docs/cuda.h"

int main(int argc, char** argv) {
  static float model[count];
  begin(&argc, &argv);
  EXAMPLE
  return end(model);
}
