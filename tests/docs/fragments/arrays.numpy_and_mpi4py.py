"""Two ranks whose gradients are 1 have the mean 1, and after one more call the sum 2."""

import numpy

import gossamer

gradient = numpy.ones((512, 784), "float32")
gradient2, gradient3 = gradient.copy(), gradient.copy()
loss, batch = 0.5, range(3)
EXAMPLE
assert numpy.allclose(gradient, 2, atol=0.01) and total == 1 and shared.shape == gradient.shape
assert samples == 6 and longest == 3 and numpy.allclose(gradient3, 1, atol=0.01)
