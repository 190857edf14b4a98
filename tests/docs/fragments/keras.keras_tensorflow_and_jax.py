"""Ranks that begin with other models end with the same."""

import keras
import numpy

import gossamer.keras

model = keras.Sequential([keras.Input((100,)), keras.layers.Dense(100)])
x = y = numpy.random.default_rng(0).normal(size=(4096, 100))
EXAMPLE
first, second = state.comm.allgather(model.get_weights()[0])
assert first == second and 3 * state.stats().bytes_sent < state.stats().dense_bytes, state.stats()
