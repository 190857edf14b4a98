"""Reserved ports stay reserved, and jobs end as their ranks do."""

import errno
import os
import signal
import socket
import subprocess
import sys
import unittest
from pathlib import Path

import launch
from reserved_port import ReservedPort

HERE = Path(__file__).resolve().parent
HANG_SECONDS = 60
CHECK_MASTER_PORT = [sys.executable, "-B", __file__, "is-held"]


def is_held(port):
    """Whether the kernel refuses the port to a socket that wants it alone, as that of another reservation does."""
    with socket.socket() as other:
        try:
            other.bind(("127.0.0.1", port))
        except OSError as error:
            return error.errno == errno.EADDRINUSE
    return False


def code_of(script, *words):
    return subprocess.run([HERE / script, *words], timeout=HANG_SECONDS).returncode


class Ports(unittest.TestCase):
    def test_a_port_is_held_before_rank_0_listens_on_it_and_between_its_listeners(self):
        port = ReservedPort()
        for _ in range(2):
            self.assertTrue(is_held(port.number))
            socket.create_server(("127.0.0.1", port.number)).close()

    def test_reservations_share_no_port_and_lie_below_the_ports_that_the_library_derives(self):
        blocks = [ReservedPort(3) for _ in range(200)]  # Of so many random numbers some would be equal.
        numbers = {each.number + index for each in blocks for index in range(3)}
        self.assertEqual(len(numbers), 600)
        self.assertLess(max(numbers), 20000)
        self.assertTrue(all(map(is_held, numbers)))

    def test_the_port_of_a_command_is_held_while_it_runs(self):
        self.assertEqual(code_of("reserved_port.py", *CHECK_MASTER_PORT), 0)
        self.assertEqual(code_of("launch.py", "2", *CHECK_MASTER_PORT), 0)


class Jobs(unittest.TestCase):
    def test_each_rank_has_its_number(self):
        ended = launch.run([["sh", "-c", "echo $RANK of $WORLD_SIZE"]] * 2, HANG_SECONDS, stdout=subprocess.PIPE)
        self.assertEqual([each.stdout for each in ended], [b"0 of 2\n", b"1 of 2\n"])

    def test_the_exit_code_is_that_of_the_lowest_rank_that_has_failed(self):
        self.assertEqual(code_of("launch.py", "3", "sh", "-c", "exit $((5 * RANK))"), 5)
        self.assertEqual(code_of("launch.py", "2", "sh", "-c", "kill -9 $$"), 128 + signal.SIGKILL)

    def test_ranks_that_hang_are_killed(self):
        with self.assertRaises(subprocess.TimeoutExpired):
            launch.run([["sleep", "infinity"]] * 2, 0.1)

    def test_a_fork_that_fails_ends_the_others(self):
        self.assertTrue(launch.run_forks(2, lambda rank: sys.exit(os.environ["RANK"] != str(rank))))
        self.assertFalse(launch.run_forks(2, lambda rank: sys.exit(1) if rank == 1 else signal.pause()))


if __name__ == "__main__":
    if sys.argv[1:] == ["is-held"]:
        sys.exit(not is_held(int(os.environ["MASTER_PORT"])))
    unittest.main()
