"""What Horovod offers under every framework: the job, sets of its processes, and collectives of objects."""

from __future__ import annotations

import gc
import operator
import os
import pickle
import socket
import sys
import weakref
from collections.abc import Iterable, Sequence
from typing import Any, Callable, NamedTuple, Optional, Union

from .._checks.call_order import RollCall, answer_all, watch
from .._core.communicator import Comm
from .._core.config import final_word, says
from .._core.errors import Error, refuse
from .._core.groups import RANK_VARIABLES, Group
from ._calls import Call, Calls
from ._compression import Compression

__all__ = [
    "Average", "Compression", "HorovodInternalError", "Max", "Min", "ProcessSet", "Product", "Sum", "add_process_set",
    "allgather_object", "barrier", "broadcast_object", "ccl_built", "cross_rank", "cross_size", "cuda_built",
    "ddl_built", "global_process_set", "gloo_built", "gloo_enabled", "init", "is_homogeneous", "is_initialized",
    "join", "local_rank", "local_size", "mpi_built", "mpi_enabled", "mpi_threads_supported", "nccl_built", "rank",
    "remove_process_set", "rocm_built", "shutdown", "size",
]  # fmt: skip

Average, Sum, Min, Max, Product = "mean", "sum", "min", "max", "product"
HorovodInternalError = Error

_MANY_CONNECTIONS = 4  # from which on a collection of garbage is worth its time


class _Connection(NamedTuple):
    """The communicator of an optimiser."""

    comm: Comm
    user: weakref.ref[Any]


class ProcessSet:
    """Some ranks, which make collectives among themselves after `add_process_set`.

    ranks: their ranks in the job.
    """

    def __init__(self, ranks: Iterable[int] = ()) -> None:
        self.ranks = sorted(set(map(operator.index, ranks)))
        self.process_set_id: Optional[int] = None
        self._calls: Optional[Calls] = None  # None on other ranks
        self._connections: dict[int, _Connection] = {}  # by number
        self._connections_made = 0
        self._roll_calls: list[RollCall] = []  # of optimisers whose steps are compiled, and so cannot post calls

    def size(self) -> Optional[int]:
        """The number of ranks in the set. None before the set is added."""
        return None if self.process_set_id is None else len(self.ranks)

    def rank(self) -> Optional[int]:
        """This process's place in the set; -1 if it has none."""
        if self.process_set_id is None:
            return None
        return -1 if self._calls is None else self._calls.comm.rank

    def included(self) -> Optional[bool]:
        """Whether this process is in the set. None before the set is added."""
        return None if self.process_set_id is None else self._calls is not None

    def post(self, kind: str, name: Optional[str], form: str, make: Callable[[Comm], Any]) -> Call:
        """Starts a collective of this package's: see Calls.post."""
        return self._announced_calls().post(kind, name, form, make)

    def _meet(self, title: str, note: Any) -> list[Any]:
        """Returns the notes of all ranks."""
        return self._announced_calls().add(title, Call("", None, note)).wait()

    def _connect(self, config: str, user: Any) -> Comm:
        """Makes a communicator for an optimiser, and closes those whose users all ranks have dropped. A finaliser could
        not do that: closing waits for other ranks, and each rank collects its garbage at another time."""
        if len(self._connections) >= _MANY_CONNECTIONS:
            gc.collect()
        dropped = [number for number, each in self._connections.items() if each.user() is None]
        for number in sorted(set.intersection(*map(set, self._meet("DistributedOptimizer()", dropped)))):
            self._connections.pop(number).comm.close()
        comm = Comm(_with_secret_of(self._own_calls().comm, config), self.group())
        self._connections_made += 1
        self._connections[self._connections_made] = _Connection(comm, weakref.ref(user))
        return comm

    def _announced_calls(self) -> Calls:
        """Tells the ranks that are in a compiled step instead that this rank will not come."""
        calls = self._own_calls()
        self._roll_calls = [each for each in self._roll_calls if each.is_open]
        answer_all(self._roll_calls, "a collective of hvd, such as allreduce or barrier")
        return calls

    def _own_calls(self) -> Calls:
        me = rank()
        if self.process_set_id is None:
            refuse(f"the process set of the ranks {self.ranks} has not been added: call hvd.add_process_set")
        if self._calls is None:
            refuse(f"rank {me} is not in the process set of the ranks {self.ranks}")
        return self._calls

    def group(self) -> Group:
        """By which the set's ranks make a communicator of their own."""

        def allgather(mine: bytes) -> list[bytes]:
            return self.post("meeting", None, "", lambda comm: comm.allgather(mine)).wait()

        self._own_calls()
        return self.rank(), self.size(), allgather

    def place_of(self, root_rank: int) -> int:
        """Horovod names roots by their ranks in the job."""
        self._own_calls()
        if root_rank not in self.ranks:
            refuse(f"root_rank is {root_rank}, and the ranks are {self.ranks}")
        return self.ranks.index(root_rank)

    def _open(self, comm: Optional[Comm]) -> None:
        self.process_set_id = max(_sets, default=-1) + 1
        _sets[self.process_set_id] = self
        if comm is not None:
            self._calls = Calls(comm, f" of the process set {self.ranks}" if self.process_set_id else "")

    def _close(self) -> None:
        while self._connections:
            self._connections.popitem()[1].comm.close()
        if self._calls is not None:
            self._calls.comm.close()
        self._connections_made = 0
        del _sets[self.process_set_id]
        self.process_set_id = self._calls = None


global_process_set = ProcessSet()
_sets: dict[Any, ProcessSet] = {}  # by id
_hosts: list[str] = []  # by rank


def init(comm: Any = None, process_sets: Union[Sequence[ProcessSet], str, None] = None) -> None:
    """Connects the ranks that torchrun, mpirun or srun has started. Without a launcher this process is the only rank.

    comm: an mpi4py communicator, whose ranks meet instead.
    process_sets: sets to add, as by `add_process_set`.
    """
    if is_initialized():
        return
    if isinstance(comm, (list, tuple)):
        refuse("init takes no list of ranks: pass an mpi4py communicator, or process_sets=[hvd.ProcessSet(ranks)]")
    if comm is None and not _has_launcher():
        comm = 0, 1, lambda mine: [mine]
    world = Comm("nonfinite=pass device=host", comm)
    global_process_set.ranks = list(range(world.size))
    _hosts[:] = [name.decode() for name in world.allgather(socket.gethostname().encode())]
    watch(world)
    global_process_set._open(world)
    for each in () if process_sets is None or isinstance(process_sets, str) else process_sets:  # or "dynamic"
        if each is not global_process_set:
            add_process_set(each)


def _has_launcher() -> bool:
    dist = sys.modules.get("torch.distributed")
    if any(name in os.environ for name in RANK_VARIABLES) or (dist and dist.is_available() and dist.is_initialized()):
        return True
    if "HOROVOD_RANK" in os.environ:
        refuse("horovodrun does not tell the ranks where to meet: start the script by torchrun, mpirun or srun")
    return False


def shutdown() -> None:
    """Closes all process sets and the communicators of their optimisers. `init` may follow again."""
    for each in reversed(list(_sets.values())):
        each._close()


def is_initialized() -> bool:
    """Whether `init` has been called, and `shutdown` not since."""
    return bool(_sets)


def rank() -> int:
    """This process's number in the job, from 0."""
    if global_process_set._calls is None:
        refuse("call hvd.init() first")
    return global_process_set._calls.comm.rank


def size() -> int:
    """The number of ranks in the job."""
    rank()
    return len(_hosts)


def local_rank() -> int:
    """This process's number among the ranks of its host, from 0."""
    return _hosts[: rank()].count(_hosts[rank()])


def local_size() -> int:
    """The number of ranks on this host."""
    me = rank()
    return _hosts.count(_hosts[me])


def _peers_across_hosts() -> list[str]:
    """The hosts that have a rank of this local rank."""
    return [host for host in dict.fromkeys(_hosts) if _hosts.count(host) > local_rank()]


def cross_rank() -> int:
    """This process's number among the ranks that have the same local rank, one on each host."""
    me = rank()
    return _peers_across_hosts().index(_hosts[me])


def cross_size() -> int:
    """The number of ranks that have this process's local rank."""
    rank()
    return len(_peers_across_hosts())


def is_homogeneous() -> bool:
    """Whether all hosts have equally many ranks."""
    return all(_hosts.count(host) == local_size() for host in _hosts)


def nccl_built() -> bool:
    """Always False, like all other questions about how Horovod was built."""
    return False


mpi_built = mpi_enabled = mpi_threads_supported = gloo_built = gloo_enabled = nccl_built
cuda_built = rocm_built = ccl_built = ddl_built = nccl_built


def add_process_set(process_set: Union[ProcessSet, Iterable[int]]) -> ProcessSet:
    """Makes a set of ranks usable, and returns it. All ranks of the job call this, also those outside of the set."""
    new = process_set if isinstance(process_set, ProcessSet) else ProcessSet(process_set)
    if not new.ranks or not set(new.ranks) <= set(range(size())):
        refuse(f"the process set has the ranks {new.ranks}, and the job those from 0 to {size() - 1}")
    if new.process_set_id is not None:
        refuse(f"the process set of the ranks {new.ranks} has been added already")

    def meet(world: Comm) -> Optional[Comm]:
        """The other ranks take part in the set's all-gathers, with nothing, until one is empty."""
        if world.rank not in new.ranks:
            while any(world.allgather(b"")):
                pass
            return None

        def allgather(mine: bytes) -> list[bytes]:
            return [blob for each, blob in enumerate(world.allgather(mine)) if each in new.ranks]

        try:
            members = new.ranks.index(world.rank), len(new.ranks), allgather
            return Comm(_with_secret_of(world, "nonfinite=pass device=host"), members)
        finally:
            world.allgather(b"")

    new._open(global_process_set.post("add_process_set", None, f"for the ranks {new.ranks}", meet).wait())
    return new


def remove_process_set(process_set: ProcessSet) -> bool:
    """Closes a set and its optimisers' communicators. Returns False for the global set, or a set that is not added."""
    if process_set is global_process_set or process_set.process_set_id is None:
        return False
    process_set._close()
    return True


def barrier(process_set: ProcessSet = global_process_set) -> None:
    """Returns when all ranks of the set have called."""
    process_set.post("barrier", None, "", lambda comm: None).wait()


def join(device: int = -1) -> int:
    """Returns when all ranks have called, and gives the last rank's number.

    Unlike in Horovod, a rank that has joined takes no part in further steps of the other ranks: all ranks then get an
    error. Give all ranks equally many batches.
    """
    global_process_set._meet("join(), which takes no part in further calls of other ranks", None)
    return size() - 1


def allgather_object(obj: Any, name: Optional[str] = None, process_set: ProcessSet = global_process_set) -> list[Any]:
    """Returns the objects of all ranks, by rank. Objects with lambdas or local classes need the package cloudpickle."""
    mine = _pickled(obj)
    blobs = process_set.post("allgather_object", name, "", lambda comm: comm.allgather(mine)).wait()
    return [pickle.loads(blob) for blob in blobs]


def broadcast_object(
    obj: Any, root_rank: int = 0, name: Optional[str] = None, process_set: ProcessSet = global_process_set
) -> Any:
    """Returns the object of `root_rank`. Objects with lambdas or local classes need the package cloudpickle."""
    root = process_set.place_of(root_rank)
    mine = _pickled(obj) if rank() == root_rank else b""
    blobs = process_set.post(
        "broadcast_object", name, f"from rank {root_rank}", lambda comm: comm.allgather(mine)
    ).wait()
    return obj if rank() == root_rank else pickle.loads(blobs[root])


def _with_secret_of(parent: Comm, config: str) -> str:
    """For ranks that meet through `parent`. If those drew a secret, their data would be more open than the parent's."""
    file = parent.config_value("secret_file")
    return config if not file or says(config, "secret_file") else f"{config} {final_word('secret_file', file)}"


def _pickled(obj: Any) -> bytes:
    try:
        return pickle.dumps(obj)
    except (pickle.PicklingError, AttributeError) as error:
        reason = str(error)
    try:
        import cloudpickle
    except ImportError:
        refuse(f"pickle does not take this {type(obj).__name__} ({reason}): pip install cloudpickle, on all ranks")
    return cloudpickle.dumps(obj)


def op_of(average: Optional[bool], op: Optional[str]) -> str:
    if average is not None and op is not None:
        refuse("pass op or average, not both")
    chosen = op or (Sum if average is False else Average)
    if chosen not in (Average, Sum, Min, Max, Product):
        refuse(f"op is {op!r}: hvd.Average, Sum, Min, Max and Product are known")
    return chosen
