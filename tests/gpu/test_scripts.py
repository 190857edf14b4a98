"""The random training scripts of the Python module's tests, with their models on GPUs."""

from tests import test_scripts

from .machine import gpu_of


class Scripts(test_scripts.Scripts):
    device_of = staticmethod(gpu_of)
    seeds = 20
