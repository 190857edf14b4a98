"""Ranks with other models and other samples end with the same model."""

import keras
import numpy

import gossamer.keras

model = keras.Sequential([keras.Input((100,)), keras.layers.Dense(100)])
model.compile("sgd", "mse")
x = y = numpy.random.default_rng().normal(size=(1024, 100))
EXAMPLE
first, second = outer.state.comm.allgather(model.get_weights()[0])
assert first == second
