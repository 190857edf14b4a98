"""transport=mpi through mpi4py:  mpirun -n 3 python3 over_mpi4py.py LEVEL ENDING

The program ends by close, forget, finalize, raise, interrupt, finally or codec. Each rank prints "ok"."""

import atexit
import os
import signal
import sys
import threading
import time

import mpi4py

level, ending = sys.argv[1:]
mpi4py.rc.thread_level = level

import gossamer  # noqa: E402
import numpy  # noqa: E402
from mpi4py import MPI  # noqa: E402

ranks = MPI.COMM_WORLD.Split(0, -MPI.COMM_WORLD.rank)
own = numpy.zeros(1)
any_message = ranks.Irecv(own, MPI.ANY_SOURCE, MPI.ANY_TAG)
comm = gossamer.Comm("transport=mpi node=off timeout=100", ranks)
assert "transport mpi" in comm.describe()
assert ("progress=thread" in comm.describe()) == (level == "multiple")
for count in (0, 1, 3000, 700_000):
    values = numpy.arange(count, dtype="float64") * (comm.rank + 1)
    wanted = numpy.empty_like(values)
    ranks.Allreduce(values, wanted)
    comm.iallreduce(values).wait()
    numpy.testing.assert_array_equal(values, wanted)
ranks.Send(numpy.full(1, 7.0), (ranks.rank + 1) % ranks.size)
any_message.Wait()
assert own[0] == 7

# The first allreduce() of mpi4py holds the interpreter's lock while it waits, and the messages must move meanwhile.
request = comm.iallreduce(numpy.ones(1 << 20))
if ranks.rank == 0:
    request.wait()
assert ranks.allreduce(1) == request.wait()[-1] == ranks.size

# Rank 1 comes to the barrier only when it has a strided message, which MPI packs piece by piece on rank 0.
with gossamer.Comm("transport=tcp", ranks) as beside:
    field, face = numpy.full(1 << 18, float(ranks.rank)), MPI.DOUBLE.Create_vector(1 << 17, 1, 2).Commit()
    halo = ranks.Isend([field, 1, face], 1) if ranks.rank == 0 else MPI.REQUEST_NULL
    if ranks.rank == 1:
        ranks.Recv([field, 1, face], 0)
    beside.barrier()
    halo.Wait()
    assert field[-2] == (0 if ranks.rank < 2 else ranks.rank)

if ending == "close":
    comm.close()
elif ending == "finalize":
    MPI.Finalize()
    comm.close()
elif ending == "interrupt":
    interrupted = gossamer.Comm("transport=mpi node=off", ranks)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    if ranks.rank == 0:
        threading.Timer(0.5, os.kill, (os.getpid(), signal.SIGINT)).start()
        try:
            interrupted.barrier()
            sys.exit("a barrier has ended without the other ranks")
        except KeyboardInterrupt:
            pass
    ranks.Barrier()
elif ending == "finally":
    patient = gossamer.Comm("timeout=100000", ranks)
    try:
        if ranks.rank == 0:
            patient.iallreduce(own)
            raise RuntimeError
    except RuntimeError:
        patient.close()
    ranks.Barrier()
    left = gossamer.Comm("timeout=100000", ranks)
    if ranks.rank == 0:
        left.iallreduce(own)  # The end of the program waits for this call, until rank 1 leaves.
    else:
        atexit.register(time.sleep, 6)
elif ending == "codec":  # The codec fails on rank 1, which keeps its communicator.
    gossamer.register_codec("own", lambda *_: bytes(1 // (comm.rank != 1)), lambda _, chunk: numpy.zeros(chunk.count))
    try:
        comm.tensor("t", values, codec="own").allreduce(values)
        sys.exit("a sum has ended without rank 1")
    except gossamer.Error as error:
        assert "ZeroDivisionError" in str(error) and isinstance(error, gossamer.ArgumentError), error
    ranks.Barrier()
elif ending == "raise":
    if comm.rank == 0:
        sys.excepthook = lambda *_: print("ok")
        raise RuntimeError
    try:
        comm.barrier()
        sys.exit("a barrier has ended without rank 0")
    except gossamer.PeerError:
        pass
print("ok")
