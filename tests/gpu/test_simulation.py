"""The simulated GPU shows the mistakes that the other tests look for."""

import unittest

import torch

from .machine import contexts, on_ranks, simulated_only


def read_on_other_stream(_, waits):
    values = torch.zeros(100, device="cuda")
    torch.cuda.synchronize()
    values += 1
    values *= 5
    seen_by_same_stream = values + 0
    other = torch.cuda.Stream()
    if waits:
        other.wait_stream(torch.cuda.current_stream())
    with torch.cuda.stream(other):
        seen = float(values.sum())
    return seen, float(seen_by_same_stream.sum())


def read_on_host(_, waits):
    copy = torch.zeros(100, pin_memory=True).copy_(torch.ones(100, device="cuda"), non_blocking=True)
    if waits:
        torch.cuda.current_stream().synchronize()
    return float(copy.sum())


@simulated_only
class Simulation(unittest.TestCase):
    def test_a_stream_that_does_not_wait_reads_old_values(self):
        self.assertEqual(on_ranks(1, read_on_other_stream, False), [(0, 500)])
        self.assertEqual(on_ranks(1, read_on_other_stream, True), [(500, 500)])

    def test_a_host_that_does_not_wait_reads_old_values(self):
        self.assertEqual(on_ranks(1, read_on_host, False) + on_ranks(1, read_on_host, True), [0, 100])

    def test_only_the_gpus_in_use_have_contexts(self):
        self.assertEqual(on_ranks(1, lambda _: (float(torch.ones(2, device="cuda:1").sum()), contexts())), [(2, [1])])
