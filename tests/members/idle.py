"""Counts the packets that idle members send. Exit code 77 where there can be no emulated host.

usage: idle.py [MEMBERS]
"""

import subprocess
import sys
import time

from fleet import Fleet, Lab

SECONDS = 6


def segments_sent(lab):
    command = [*lab.netlab, "on", "0", "--", "cat", "/proc/net/snmp"]
    lines = subprocess.run(command, check=True, capture_output=True, text=True).stdout.splitlines()
    names, values = (line.split() for line in lines if line.startswith("Tcp:"))
    return int(values[names.index("OutSegs")])


def main(size):
    with Lab(1, "none") as lab, Fleet("patience=0.1", lab, sleep=1000) as fleet:
        fleet.founders = size
        members = [fleet.start(rank, 0) for rank in range(size)]
        fleet.until(lambda: all(each.begun for each in members), "the members begin no step")
        time.sleep(5)
        start, before = time.monotonic(), segments_sent(lab)
        time.sleep(SECONDS)
        each = (segments_sent(lab) - before) / (time.monotonic() - start) / size
        print(f"each of {size} idle members sends {each:.0f} packets a second, with acknowledgements")


if __name__ == "__main__":
    main(int(sys.argv[1]) if sys.argv[1:] else 64)
