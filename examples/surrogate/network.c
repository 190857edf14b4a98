#include "network.h"

#include <math.h>
#include <string.h>

#include "random.h"

const Layer layers[LAYERS] = {
    {{INPUTS, WIDTH}, 0},
    {{WIDTH, WIDTH}, (size_t)INPUTS* WIDTH},
    {{WIDTH, 1}, (size_t)(INPUTS + WIDTH) * WIDTH},
};

void network_start(Network* network) {
  for (const Layer* layer = layers; layer < layers + LAYERS; ++layer) {
    for (size_t i = layer->offset; i < layer->offset + layer->dims[0] * layer->dims[1]; ++i) {
      network->weights[i] = (2 * uniform((uint32_t)i) - 1) / sqrtf((float)layer->dims[0]);
    }
  }
}

/* Returns the error. values[k] becomes layer k's input. ReLU follows all but the last. */
static float forward(const Network* network, const Sample* sample, float values[LAYERS + 1][WIDTH]) {
  memcpy(values[0], sample->around, sizeof sample->around);
  for (int k = 0; k < LAYERS; ++k) {
    const size_t inputs = layers[k].dims[0], outputs = layers[k].dims[1];
    const float* weights = network->weights + layers[k].offset;
    float sums[WIDTH] = {0};
    for (size_t i = 0; i < inputs; ++i) {
      for (size_t j = 0; j < outputs; ++j) sums[j] += values[k][i] * weights[i * outputs + j];
    }
    for (size_t j = 0; j < outputs; ++j) values[k + 1][j] = k == LAYERS - 1 || sums[j] > 0 ? sums[j] : 0;
  }
  return values[LAYERS][0] - sample->change;
}

/* Adds one sample's gradient. `slope` is the derivative of the loss by the prediction. */
static void backward(Network* network, float values[LAYERS + 1][WIDTH], float slope) {
  float slopes[LAYERS + 1][WIDTH] = {{0}};
  slopes[LAYERS][0] = slope;
  for (int k = LAYERS - 1; k >= 0; --k) {
    const size_t inputs = layers[k].dims[0], outputs = layers[k].dims[1];
    const float* weights = network->weights + layers[k].offset;
    float* gradient = network->gradient + layers[k].offset;
    for (size_t i = 0; i < inputs; ++i) {
      for (size_t j = 0; j < outputs; ++j) gradient[i * outputs + j] += values[k][i] * slopes[k + 1][j];
      if (k == 0 || values[k][i] <= 0) continue;
      for (size_t j = 0; j < outputs; ++j) slopes[k][i] += weights[i * outputs + j] * slopes[k + 1][j];
    }
  }
}

void network_predict(Network* network, const Rod* rod, Sample samples[CELLS]) {
  for (int cell = REACH; cell < REACH + CELLS; ++cell) {
    Sample* sample = &samples[cell - REACH];
    for (int i = 0; i < INPUTS; ++i) sample->around[i] = rod->before[cell - REACH + i] - rod->before[cell];
    sample->change = rod->after[cell] - rod->before[cell];
    float values[LAYERS + 1][WIDTH];
    network->missed += pow((double)forward(network, sample, values), 2);
    network->changed += pow((double)sample->change, 2);
  }
}

void network_gradient(Network* network, const Sample batch[CELLS]) {
  memset(network->gradient, 0, sizeof network->gradient);
  float values[LAYERS + 1][WIDTH];
  for (int i = 0; i < CELLS; ++i) backward(network, values, forward(network, &batch[i], values) / CELLS);
}

void network_update(Network* network, int step) {
  const float rate = 2e-3F / (1 + (float)step / 100);
  const float mean_share = 1 - powf(0.9F, (float)step), square_share = 1 - powf(0.999F, (float)step);
  for (int i = 0; i < WEIGHTS; ++i) {
    const float gradient = network->gradient[i];
    network->mean[i] = 0.9F * network->mean[i] + 0.1F * gradient;
    network->square[i] = 0.999F * network->square[i] + 0.001F * gradient * gradient;
    network->weights[i] -= rate * network->mean[i] / mean_share / (sqrtf(network->square[i] / square_share) + 1e-8F);
  }
}
