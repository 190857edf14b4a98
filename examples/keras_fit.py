"""model.fit on several ranks, with several codecs: a network learns the function of a random, smaller one.

    mpirun -n 2 python examples/keras_fit.py --codecs identity int8

KERAS_BACKEND chooses tensorflow, jax or torch.
"""

import argparse
import statistics
import time
from typing import Any

import keras
import numpy

import gossamer.keras

INPUTS = 32
BATCH = 16


class Clock(keras.callbacks.Callback):
    def __init__(self) -> None:
        super().__init__()
        self.ends: list[float] = []

    def on_train_batch_end(self, batch: int, logs: Any = None) -> None:
        self.ends.append(time.perf_counter())


def samples(seed: list[int], count: int) -> tuple[numpy.ndarray, numpy.ndarray]:
    teacher = numpy.random.default_rng(0)
    x = numpy.random.default_rng(seed).normal(size=(count, INPUTS)).astype("float32")
    return x, numpy.tanh(x @ teacher.normal(size=(INPUTS, 16)) / 4) @ teacher.normal(size=(16, 4)) / 3


def train(codec: str, seed: int, options: argparse.Namespace) -> None:
    keras.utils.set_random_seed(seed)
    hidden = [keras.layers.Dense(options.width, "relu") for _ in range(3)]
    model = keras.Sequential([keras.Input((INPUTS,)), *hidden, keras.layers.Dense(4)])
    model.compile(gossamer.keras.average(keras.optimizers.Adam(options.rate), f"codec={codec}"), "mse")
    with gossamer.keras.state_of(model.optimizer) as state:
        x, y = samples([1, seed, state.comm.rank], BATCH * options.steps)
        clock = Clock()
        model.fit(x, y, batch_size=BATCH, verbose=0, callbacks=[gossamer.keras.SameStart(), clock])
        if state.comm.rank == 0:
            loss = model.evaluate(*samples([2], 512), batch_size=512, verbose=0)
            seconds = statistics.median(numpy.diff(clock.ends))
            print(f"{codec:20} {seed:4} {model.count_params() / 1e6:9.2f} {loss:7.4f} {seconds:8.3f}", flush=True)
        state.comm.barrier()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--codecs", nargs="+", default=["identity", "int8"], help="default: %(default)s")
    parser.add_argument("--width", type=int, default=256, help="2230 makes ten million weights; default: %(default)s")
    parser.add_argument("--steps", type=int, default=60, help="2 at least; default: %(default)s")
    parser.add_argument("--rate", type=float, default=3e-4, help="of Adam; default: %(default)s")
    parser.add_argument("--seeds", type=int, default=1, help="trainings for each codec; default: %(default)s")
    options = parser.parse_args()
    if options.steps < 2:
        parser.error(f"--steps is {options.steps}: the time between two steps is measured")
    with gossamer.Comm() as comm:
        if comm.rank == 0:
            print(f"{'codec':20} seed M weights    loss s a step", flush=True)
    for seed in range(options.seeds):
        for codec in options.codecs:
            train(codec, seed, options)


if __name__ == "__main__":
    main()
