"""Changes of members between far hosts. Exit code 77 where there can be no such hosts."""

import os
import re
import signal
import time
import unittest
from unittest import mock

from fleet import Fleet, Lab

CONFIG = "codec=int8 timeout=600"  # No timeout may end a hang.
PATIENT = f"{CONFIG} patience=30 log=info"
WEIGHTS = 1 << 17  # for which newcomers follow
MEASURES = "measures its links to "


class Changes(unittest.TestCase):
    def test_a_member_stops_while_the_next_team_measures_its_links(self):
        with Fleet(f"{CONFIG} topology=auto", lab, weights=WEIGHTS) as fleet:
            sleeper, *others = fleet.found(4)
            newcomer = fleet.start(None, 4, "log=info")
            fleet.until(lambda: MEASURES in newcomer.said, "no links are measured")
            time.sleep(0.5)  # The measurement takes more than a second.
            sleeper.send(signal.SIGSTOP)
            fleet.works([*others, newcomer])

    def test_a_newcomer_that_stops_leaves_the_others_a_way_in(self):
        with Fleet(CONFIG, lab, weights=WEIGHTS) as fleet:
            members = fleet.found(3)
            sleeper, other = fleet.start(None, 3), fleet.start(None, 4)
            fleet.until(lambda: sleeper.begun, "no state comes")
            sleeper.send(signal.SIGSTOP)
            fleet.works([*members, other])
            sleeper.send(signal.SIGCONT)
            fleet.works(fleet.processes)

    @mock.patch.dict(os.environ, GOSSAMER_SECRET="known to all hosts of this test")
    def test_more_newcomers_come_at_once_than_a_view_takes(self):
        for weights in 64, WEIGHTS:
            with self.subTest(weights), Fleet(f"{CONFIG} encrypt=on", lab, weights=weights) as fleet:
                fleet.works([*fleet.found(1), *(fleet.start(None, host) for host in range(1, 5))])


class MeasuredLinks(unittest.TestCase):
    def measured(self, process):
        return [int(count) for count in re.findall(rf"{MEASURES}(\d+)", process.said)]

    def test_only_the_links_of_a_new_host_are_measured(self):
        with Fleet(f"{PATIENT} topology=auto", lab, weights=WEIGHTS, describe=1) as fleet:
            members = fleet.found(3)
            of_founders = re.search(r"links: (.*), measured in", members[1].said)[1]
            members.pop(0).kill()
            fleet.works(members)
            members.append(fleet.start(None, 0))
            fleet.works(members)
            self.assertEqual([self.measured(each) for each in members], [[]] * 3)
            self.assertEqual(re.findall(r"links: (.*), measured in", members[2].said)[-1], of_founders)
            members.append(fleet.start(None, 3))
            fleet.works(members)
            self.assertEqual([self.measured(each) for each in members], [[1], [1], [1], [3]])

    def test_members_wait_for_longer_than_the_timeout_while_a_new_host_measures(self):
        """A pair takes some 35 round trips. The first partner of the new host waits for four more pairs."""
        with Lab(6, "100mbit", "--rtt", "40ms", name="far") as far:
            with Fleet("topology=auto timeout=4 log=info", far) as fleet:
                fleet.works(fleet.found(5))
                newcomer = fleet.start(None, 5)
                fleet.works(fleet.processes)
                self.assertEqual(self.measured(newcomer), [5])

    def test_the_second_rank_of_a_host_keeps_the_links_of_the_first(self):
        with Fleet(f"{PATIENT} topology=auto", lab) as fleet:
            fleet.founders = 4
            members = [fleet.start(rank, rank % 2) for rank in range(4)]
            fleet.works(members)
            for _ in range(2):
                members.pop(0).kill()
                fleet.works(members)
            self.assertEqual([self.measured(each) for each in members], [[]] * 2)


class NewcomersThatComeTogether(unittest.TestCase):
    WEIGHTS = 1 << 19

    def come_together(self, fleet):
        """The members end no step before the newcomers have connected to each other."""
        members = fleet.found(2)
        members[1].send(signal.SIGSTOP)
        for host in 2, 3:
            fleet.start(None, host)
        fleet.until(lambda: sum(lab.address(2) in far for _, far in lab.connections(3)) >= 3, "no data connection")
        members[1].send(signal.SIGCONT)

    def test_all_get_the_same_bits(self):
        for config, mode in ("", "sum"), ("codec=identity", "parts"), ("mixing=mean every=2", "mix"):
            with self.subTest(config), Fleet(f"{PATIENT} {config}", lab, weights=self.WEIGHTS, mode=mode) as fleet:
                self.come_together(fleet)
                fleet.works(fleet.processes)
                self.assertNotIn("cannot follow", "".join(each.said for each in fleet.processes))


if __name__ == "__main__":
    with Lab(5, "1gbit", "--rtt", "10ms") as lab:
        unittest.main()
