"""What the ranks train: least squares with unlike data, whose optimum is known."""

import functools
import math

import numpy

SHAPES = {
    "matrix": {"a": (32, 32)},
    "layers": {"a": (64, 64), "b": (32, 32), "c": (96,), "d": (32,)},
    "large": {"a": (256, 256), "b": (24, 24)},  # only to show the effect of a key
}
RATE, RATE_UNDER_MOMENTUM, MOMENTUM = 0.3, 0.05, 0.9


def norm(values):
    return float(numpy.linalg.norm(values.astype("float64")))


class Problem:
    """Rank r minimises the sum of curvatures[r] * (x - targets[r])^2 / 2. Its own optimum is about half as far from
    the common optimum as the start is."""

    def __init__(self, model, ranks, seed):
        self.shapes = SHAPES[model]
        count = sum(map(math.prod, self.shapes.values()))
        chance = numpy.random.default_rng([seed, ranks])
        self.start = chance.normal(0, 0.2, count).astype("float32")
        self.curvatures = chance.uniform(0.5, 1.5, (ranks, count)).astype("float32")
        self.targets = (chance.normal(0, 0.2, count) + chance.normal(0, 0.17, (ranks, count))).astype("float32")
        self.optimum = (self.curvatures * self.targets).sum(0) / self.curvatures.sum(0)
        has_momentum = numpy.arange(count) // 64 % 2 == 1  # half of the weights, so that one run has both optimisers
        self.rates = numpy.where(has_momentum, RATE_UNDER_MOMENTUM, RATE).astype("float32")
        self.momenta = numpy.where(has_momentum, MOMENTUM, 0).astype("float32")

    def distance(self, model):
        """From the optimum. The start has the distance 1."""
        return norm(model - self.optimum) / norm(self.start - self.optimum)

    def distance_under_vote(self, model):
        """A majority of signs leads to a median of the ranks' own optima. An array that is too small to be compressed
        has no vote, and goes to the common optimum."""
        ordered = numpy.sort(self.targets, axis=0)
        median = model.clip(ordered[(len(ordered) - 1) // 2], ordered[len(ordered) // 2])
        voted, summed = self.parts(model - median), self.parts(model - self.optimum)
        errors = (min(norm(voted[name]), norm(summed[name])) for name in self.shapes)
        return math.hypot(*errors) / norm(self.start - self.optimum)

    def parts(self, vector):
        """The model's arrays by name, as views of a vector."""
        ends = numpy.cumsum([math.prod(shape) for shape in self.shapes.values()])
        views = numpy.split(vector, ends[:-1])
        return {name: view.reshape(shape) for (name, shape), view in zip(self.shapes.items(), views, strict=True)}


@functools.cache
def problem_of(model, ranks, seed):
    return Problem(model, ranks, seed)


class Learner:
    """One rank's model and optimiser. The rate is constant for a third of the steps, and then falls to a hundredth."""

    def __init__(self, problem, rank, steps, rate):
        self.problem, self.rank, self._steps, self._rate = problem, rank, steps, rate
        self.model = problem.start.copy()
        self.gradient, self.velocity = numpy.zeros_like(self.model), numpy.zeros_like(self.model)
        self.models, self.gradients = problem.parts(self.model), problem.parts(self.gradient)
        self.bad_value = None

    def find_gradient(self):
        numpy.subtract(self.model, self.problem.targets[self.rank], out=self.gradient)
        self.gradient *= self.problem.curvatures[self.rank]
        if self.bad_value is not None:
            self.gradient[0], self.bad_value = self.bad_value, None

    def find_update(self, step):
        """Replaces the gradient by what the optimiser subtracts from the model."""
        self.velocity *= self.problem.momenta
        self.velocity += self.gradient
        numpy.multiply(self.velocity, self.problem.rates, out=self.gradient)
        self.gradient *= self._rate * 0.01 ** max(0, 1.5 * step / self._steps - 0.5)

    def update(self, step):
        self.find_update(step)
        self.model -= self.gradient


class Mixer(Learner):
    """Moves to its own optimum in the first step, and then only mixes."""

    def find_update(self, step):
        self.gradient[:] = self.model - self.problem.targets[self.rank] if step == 0 else 0
