"""A pool beside PyTorch's DataLoader, and beside threads."""

import ctypes
import os
import pickle
import tempfile
import threading
import unittest

import torch
from tests.ranks import run_threads

import gossamer
from gossamer._core.library import library


class Batches(torch.utils.data.IterableDataset):
    def __init__(self, pool):
        self.pool = pool

    def __iter__(self):
        yield self.pool.draw(4) if len(self.pool) > 0 else torch.zeros(4, 3)


def full_pool(comm):
    pool = comm.pool(torch.zeros(3), capacity=10)
    pool.add(torch.ones(10, 3))
    pool.deal()
    return pool


class Loaders(unittest.TestCase):
    def test_a_worker_gets_an_error_and_the_main_process_gets_rows(self):
        def body(comm):
            batches = Batches(full_pool(comm))
            with self.assertRaisesRegex(Exception, "forked.*num_workers=0"):
                list(torch.utils.data.DataLoader(batches, batch_size=None, num_workers=1))
            self.assertRaisesRegex(gossamer.ArgumentError, "num_workers=0", pickle.dumps, batches)
            return [each.sum().item() for each in torch.utils.data.DataLoader(batches, batch_size=None)]

        self.assertEqual(run_threads(1, body), [[12]])

    def test_a_forked_child_in_c_is_warned_once(self):
        def body(comm):
            handle = ctypes.c_void_p(full_pool(comm)._handle.value)
            with tempfile.TemporaryFile() as log:
                if (child := os.fork()) == 0:
                    os.dup2(log.fileno(), 2)
                    os._exit(library.goss_pool_count(handle) + library.goss_pool_count(handle))
                self.assertEqual(os.waitpid(child, 0)[1], 0)
                log.seek(0)
                return log.read().count(b"was forked")

        self.assertEqual(run_threads(1, body), [1])

    def test_closing_ends_a_thread_that_draws(self):
        def body(comm):
            pool, has_drawn, errors = full_pool(comm), threading.Event(), []

            def prefetch():
                try:
                    while pool.draw(100_000).min() == 1:
                        has_drawn.set()
                except gossamer.ArgumentError as error:
                    errors.append(str(error))

            thread = threading.Thread(target=prefetch)
            thread.start()
            has_drawn.wait()
            pool.close()
            thread.join()
            return errors

        self.assertIn("closed", run_threads(1, body)[0][0])


if __name__ == "__main__":
    unittest.main()
