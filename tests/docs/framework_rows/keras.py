"""Ranks that begin with other models, and see other samples, have the same model."""

import keras
import numpy

import gossamer.keras

model, optimiser = keras.Sequential([keras.Input((100,)), keras.layers.Dense(100)]), keras.optimizers.SGD()
x = y = numpy.random.default_rng().normal(size=(2048, 100))
YOU_WRITE
state = gossamer.keras.state_of(model.optimizer)
first, second = state.comm.allgather(model.get_weights()[0])
assert first == second and 3 * state.stats().bytes_sent < state.stats().dense_bytes, state.stats()
