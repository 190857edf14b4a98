"""The system refuses a single founder its k-th allocation, for each k up to its first step. That includes all that a
process does only once, such as loading UCX. The founder makes the step or gets an error, and never crashes."""

import itertools
import multiprocessing
import sys

import fleet
from fleet import Fleet

fleet.WORKER += "_refused"

LEFT = 3  # an exit status
BATCH = 200


def outcome_of(k):
    """Returns whether the allocation was refused, and what is wrong."""
    with Fleet("on_failure=shrink codec=int8 threads=2 transport=ucx") as processes:
        processes.founders = 1
        founder = processes.start(0, refuse="allocation", k=k, **{"from": "start"})
        processes.until(lambda: founder.begun or "left after" in founder.said or not founder.lives, "no step begins")
        if founder.begun or "left after" in founder.said or founder.wait() == LEFT:
            was_refused = "refused\n" in founder.said
            return was_refused, "" if was_refused or founder.begun else f"it fails by itself: {founder.said}"
        return True, f"allocation {k}: the status is {founder.wait()}\n{founder.said}"


def main():
    refused, failures = 0, []
    with multiprocessing.Pool(4) as pool:
        for first in itertools.count(1, BATCH):
            outcomes = pool.map(outcome_of, range(first, first + BATCH))
            refused += sum(was_refused for was_refused, _ in outcomes)
            failures += [failure for _, failure in outcomes if failure]
            if not any(was_refused for was_refused, _ in outcomes):
                break
    print(*failures[:3], f"{len(failures)} of {refused} refusals have ended in a crash", sep="\n")
    sys.exit(bool(failures) or refused == 0)


if __name__ == "__main__":
    main()
