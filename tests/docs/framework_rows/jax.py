"""The mean of the gradients 0 and 2."""

import jax

import gossamer.jax

weights = jax.numpy.ones((100, 100))
comm = gossamer.Comm("codec=int8")


def loss(weights):
    return (2 * comm.rank * weights).sum()


YOU_WRITE
assert abs(gradients - 1).max() < 0.01, gradients
