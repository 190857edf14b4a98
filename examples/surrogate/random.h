#ifndef SURROGATE_RANDOM_H
#define SURROGATE_RANDOM_H

#include <stdint.h>

/* A random number from 0 to 1, without a state that a checkpoint would need. */
static inline float uniform(uint32_t counter) {
  uint32_t bits = counter + 1;
  for (int round = 0; round < 3; ++round) {
    bits *= 0x9e3779b1U;
    bits ^= bits >> 15;
  }
  return (float)(bits >> 8) / (float)(1 << 24);
}

#endif
