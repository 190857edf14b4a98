"""A process's own network and disks. Jobs there meet no other test's ports, and send nothing to the outside."""

import contextlib
import ctypes
import fcntl
import os
import pathlib
import signal
import socket
import subprocess

_NEW_MOUNTS, _NEW_NAME, _NEW_USERS, _NEW_NETWORK = 0x20000, 0x4000000, 0x10000000, 0x40000000
_SET_SIGNAL_OF_PARENTS_DEATH = 1
_libc = ctypes.CDLL(None, use_errno=True)
_locks = os.memfd_create("cores")  # one byte for each core

CORES = sorted(os.sched_getaffinity(0))
#: Seen only from inside. They cover /mnt, which every Linux has.
INPUT, OUTPUT, FULL = (pathlib.Path("/mnt", name) for name in ("input", "output", "full"))


def _unshare(flags):
    if _libc.unshare(flags) != 0:
        raise OSError(ctypes.get_errno(), "unshare")


def _shell(*lines):
    subprocess.run(" && ".join(lines), shell=True, check=True, env={"PATH": os.defpath + ":/sbin:/usr/sbin"})


def end_with_parent():
    _libc.prctl(_SET_SIGNAL_OF_PARENTS_DEATH, signal.SIGKILL)


def has_namespaces():
    return subprocess.run(["unshare", "--map-root-user", "--net", "--mount", "true"]).returncode == 0


def enter(number):
    """For a process without threads. It takes one core, so that the library's choices do not depend on the machine."""
    user, group = os.getuid(), os.getgid()
    _unshare(_NEW_USERS | _NEW_NETWORK | _NEW_MOUNTS)
    for name, text in (("setgroups", "deny"), ("uid_map", f"0 {user} 1"), ("gid_map", f"0 {group} 1")):
        pathlib.Path("/proc/self", name).write_text(text)
    _shell(
        "ip link set lo mtu 4096 up",
        "ip link add first type veth peer name second",
        "ip address add 10.1.0.1/24 dev first && ip link set first up && ip route add default dev first",
        "ip address add 10.2.0.1/24 dev second && ip link set second up",
        f"mount -t tmpfs tmpfs /mnt && mkdir {INPUT} {OUTPUT} {FULL} && mount -t tmpfs tmpfs /dev/shm",
        f"mount -t tmpfs -o size=4k tmpfs {FULL} && head -c 4096 /dev/zero > {FULL}/ballast",
    )
    (INPUT / "secret").write_text("a secret of the test of pairs, long enough for the library\n")
    (INPUT / "secret").chmod(0o600)
    for ranks in range(1, 9):
        edges = {tuple(sorted((rank, (rank + 1) % ranks))) for rank in range(ranks)}
        lines = [f"{one} {other} {1 if ranks == 1 else 0.3}\n" for one, other in sorted(edges)]
        (INPUT / f"ring{ranks}.txt").write_text("".join(lines))
    os.sched_setaffinity(0, {CORES[number % len(CORES)]})


@contextlib.contextmanager
def own_core():
    """Keeps the other workers' runs that compute off this process's core. Waiting ranks yield a core in a loop, so
    two such runs side by side would take several times as long. The lock ends with a process that crashes."""
    (core,) = os.sched_getaffinity(0)
    fcntl.lockf(_locks, fcntl.LOCK_EX, 1, core)
    try:
        yield
    finally:
        fcntl.lockf(_locks, fcntl.LOCK_UN, 1, core)


def become_host(name):
    """The library takes the calling thread for a rank on that host."""
    _unshare(_NEW_NAME)
    socket.sethostname(name)


@contextlib.contextmanager
def slow_network():
    _shell("tc qdisc add dev lo root tbf rate 20mbit burst 8kb limit 8mb")
    try:
        yield
    finally:
        _shell("tc qdisc del dev lo root")
