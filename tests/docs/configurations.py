"""Makes a communicator of each line of its input, and a matrix in it: of as many threads as the topology needs."""

import re
import sys
from pathlib import Path

import gossamer

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support"))
from rank_threads import run_on_threads

SIZES = (4, 2, 8, 6, 3, 12, 16, 9, 32)
HANG_SECONDS = 120


def error_of(config: str, size: int) -> object:
    def run(group: tuple) -> object:
        try:
            with gossamer.Comm(config, group) as comm:
                comm.tensor("layer1", shape=(128, 128), dtype="float32")
        except gossamer.Error as error:
            return error
        return None

    return next(filter(None, run_on_threads(size, run, HANG_SECONDS)), None)


failed = False
for line in sys.stdin:
    config = re.sub(r"\s#.*", "", line).strip()
    if not config:
        continue
    if "transport=" not in config:
        config += " transport=tcp" if "on_failure=shrink" in config else " transport=inproc"
    for size in SIZES:
        error = error_of(config, size)
        if error is None:
            break
    else:
        print(f"{config}: {error}")
        failed = True
sys.exit(failed)
