"""Four hosts between which the network is cut. Exit code 77 where there can be no such hosts."""

import time
import unittest

from fleet import Fleet, Lab

PATIENCE = 2
RESET = "meta l4proto tcp tcp flags & rst == 0 reject with tcp reset"


class Cuts(unittest.TestCase):
    def setUp(self):
        self.addCleanup(lab.mend)
        self.fleet = self.enterContext(Fleet(f"codec=int8 patience={PATIENCE}", lab, weights=1 << 17))
        self.members = self.fleet.found(4)

    def halves_wait(self, how):
        lab.cut([0, 1], [2, 3], how)
        last = max(self.fleet.results())
        time.sleep(3 * PATIENCE)
        self.assertLessEqual(max(self.fleet.results()), last + 2)  # under way, and not yet read
        lab.mend()
        self.fleet.works(self.members)

    def test_two_halves_wait_and_go_on_together(self):
        self.halves_wait("drop")

    def test_a_firewall_that_resets_connections_proves_no_death(self):
        self.halves_wait(RESET)

    def test_three_go_on_and_the_fourth_returns(self):
        lab.cut([0], [1, 2, 3])
        self.fleet.works(self.members[1:])
        lab.mend()
        self.fleet.works(self.members)

    def test_one_end_of_a_broken_link_stays_out_until_it_is_mended(self):
        lab.cut([1], [3])
        ends = self.members[1], self.members[3]
        self.fleet.until(lambda: any(each.ended[-1][2:4] in ((1, 3), (2, 3)) for each in ends), "nobody is left out")
        out = ends[ends[0].ended[-1][2:4] == (1, 3)]
        self.fleet.works([each for each in self.members if each is not out], steps=20)
        lab.mend()
        self.fleet.works(self.members)


class Firewalls(unittest.TestCase):
    def test_a_newcomer_that_the_transport_of_one_member_does_not_reach_ends_nobody_else(self):
        self.addCleanup(lab.mend)
        with Fleet("transport=tcp:ports=30000-30009", lab) as fleet:
            members = fleet.found(3)
            lab.cut([2], [3], "tcp dport 30000-30009 drop")
            newcomer = fleet.start(None, 3, "timeout=5")
            self.assertEqual(newcomer.wait(), 3)
            self.assertIn("rank 2 and rank 3 have met over eth0, but no message came", newcomer.said)
            fleet.works(members)


if __name__ == "__main__":
    with Lab(4, "1gbit") as lab:
        unittest.main()
