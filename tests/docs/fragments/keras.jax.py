"""Ranks with other weights and other samples end with the same weights."""

import jax
import numpy

import gossamer.jax

weights, samples = numpy.random.default_rng().normal(size=(2, 100, 100)).astype("float32")


def loss(weights, x, y):
    return ((x @ weights - y) ** 2).mean()


def update(weights, gradients):
    return weights - gradients


EXAMPLE
first, second = comm.allgather(numpy.asarray(step(weights, samples, samples)))
assert first == second != weights.tobytes()
