/* The surrogate: a neural network that predicts, from the cells around a cell, how a step changes its temperature. */
#ifndef SURROGATE_NETWORK_H
#define SURROGATE_NETWORK_H

#include <stddef.h>

#include "rod.h"

enum { LAYERS = 3, INPUTS = 2 * REACH + 1, WIDTH = 64, WEIGHTS = INPUTS * WIDTH + WIDTH * WIDTH + WIDTH };

/* A matrix of weights, with a row for each input and a column for each output. */
typedef struct Layer {
  size_t dims[2];
  size_t offset; /* in the arrays of a Network */
} Layer;

extern const Layer layers[LAYERS];

typedef struct Sample {
  float around[INPUTS], change;
} Sample;

typedef struct Network {
  float weights[WEIGHTS], gradient[WEIGHTS];
  float mean[WEIGHTS], square[WEIGHTS]; /* Adam's moments */
  double missed, changed;               /* sums of squares: of the predictions' errors, and of the true changes */
} Network;

/* Draws the first weights. */
void network_start(Network* network);
/* Makes the samples of the rod's last step, and adds to `missed` and `changed`. */
void network_predict(Network* network, const Rod* rod, Sample samples[CELLS]);
/* Computes the gradient of the mean squared error. */
void network_gradient(Network* network, const Sample batch[CELLS]);
/* Takes step number `step` of Adam, counted from 1. */
void network_update(Network* network, int step);

#endif
