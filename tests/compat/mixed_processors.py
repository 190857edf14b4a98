"""mixed_processors.py LIBRARY OTHER_PYTHON OTHER_LIBRARY: ranks on two kinds of processors in one job.

Each method runs in a job whose ranks all have the first library, and in a job whose rank 1 has the other library. The
ranks of a job must end with the same bits. The results and the saved states of the two jobs must be the same, too.
"""

import array
import hashlib
import itertools
import json
import pathlib
import random
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
import launch

RANKS, ROWS, COLUMNS = 3, 67, 83
#: The last bits of sums over many values depend on the length of the processor's vectors, also within x86-64.
MAY_DIFFER_BETWEEN_JOBS = {"gradiveq", "gradzip", "lowrank", "powersgd"}


def methods(library):
    for name in itertools.takewhile(bool, map(library.goss_codec_name, itertools.count())):
        yield name.decode(), "node=off", name.decode()
    yield "shared memory", "node=on", "identity"
    for outer in "nesterov", "iso", "adaptive":
        yield f"outer={outer}", f"mixing=mean outer={outer} node=off", "int4"
    yield "gossip", "mixing=choco:gamma=0.5 node=off", "int8"


def rank_main():
    import gossamer
    from gossamer._core.library import library

    comms, outcomes = {}, {}
    for name, config, codec in methods(library):
        if config not in comms:
            comms[config] = gossamer.Comm(f"{config} min_compress=0 transport=tcp timeout=300 log=error")
        comm = comms[config]
        draw = random.Random(comm.rank)
        values = array.array("f", bytes(4 * ROWS * COLUMNS))
        with comm.tensor("w", shape=(ROWS, COLUMNS), codec=codec) as tensor:
            results = hashlib.sha256()
            for _ in range(4):
                values = array.array("f", (each * ("mixing" in config) + draw.random() - 0.5 for each in values))
                tensor.mix(values) if "mixing" in config else tensor.allreduce(values, "mean")
                results.update(values)
            outcomes[name] = results.hexdigest(), hashlib.sha256(tensor.save()).hexdigest()
    print(json.dumps(outcomes))


def job(machines):
    package = {"PYTHONPATH": str(pathlib.Path(__file__).parents[2] / "bindings/python")}
    commands = [["env", f"GOSSAMER_LIBRARY={library}", python, "-B", __file__] for python, library in machines]
    return [json.loads(each.stdout) for each in launch.run(commands, 900, package, stdout=subprocess.PIPE)]


def main(library, other_python, other_library):
    own = sys.executable, library
    alike, mixed = job([own] * RANKS), job([own, (other_python, other_library), own])
    apart = [name for name in mixed[0] if name != "gossip" and len({each[name][0] for each in mixed}) > 1]
    other = {name for name in mixed[0] if any(one[name] != two[name] for one, two in zip(alike, mixed))}
    print(f"{len(mixed[0])} methods. The ranks disagree under: {apart}. The jobs differ under: {sorted(other)}.")
    sys.exit(1 if apart or other - MAY_DIFFER_BETWEEN_JOBS else 0)


if __name__ == "__main__":
    main(*sys.argv[1:]) if sys.argv[1:] else rank_main()
