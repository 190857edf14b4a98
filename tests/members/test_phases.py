"""A process is killed just before a certain message. The others go on, and Fleet checks the laws of their steps."""

import signal
import unittest

from fleet import Fleet

CONFIG = "codec=int8 node=off secret_file=none"  # All goes by sockets, and the victim can read its own messages.
WEIGHTS = 1 << 18  # for which newcomers follow

SUM = ["sum:1", "sum:3", "sum:6", "commit:1", "commit:2"]
PROPOSAL = ["prepare:1", "prepare:3", "accept:1", "accept:2", "accept:3", "decided:1", "decided:2", "decided:3"]
VOTE = ["promise:1", "accepted:1"]
ENTRY = ["entry:1", "entry:2", "entry:6"]


class Phases(unittest.TestCase):
    def found(self, fleet, size, plans):
        """`plans`: by rank. They hold from the third step on; that of rank 4 later, when the others' surely do."""
        fleet.founders = size
        return [fleet.start(rank, die=plans.get(rank, ""), after=4 if rank == 4 else 2) for rank in range(size)]

    def others_go_on(self, fleet, victims):
        for victim in victims:
            self.assertEqual(victim.wait(), -signal.SIGKILL, victim.said)
        fleet.works([each for each in fleet.processes if each not in victims])

    def test_in_a_sum(self):
        for rank in 0, 2:
            for plan in SUM:
                with self.subTest(plan, rank=rank), Fleet(CONFIG, weights=WEIGHTS) as fleet:
                    self.others_go_on(fleet, [self.found(fleet, 4, {rank: plan})[rank]])

    def test_in_the_vote_on_another_death_and_on_the_way_into_the_new_view(self):
        for rank, plans in (0, PROPOSAL + ENTRY), (2, VOTE + ENTRY):
            for plan in plans:
                with self.subTest(plan, rank=rank), Fleet(CONFIG, weights=WEIGHTS) as fleet:
                    members = self.found(fleet, 5, {rank: plan, 4: "sum:1"})
                    self.others_go_on(fleet, [members[rank], members[4]])

    def test_of_a_member_in_a_hand_over(self):
        for rank, plans in (0, ["roster:1", "share:1", "share:17", *PROPOSAL[::2], "decided:3"]), (2, VOTE + ENTRY[:2]):
            for plan in plans:
                with self.subTest(plan, rank=rank), Fleet(CONFIG, weights=WEIGHTS) as fleet:
                    members = self.found(fleet, 4, {rank: plan})
                    fleet.works(members)
                    fleet.start()
                    self.others_go_on(fleet, [members[rank]])

    def test_of_the_newcomer_in_a_hand_over(self):
        for plan in "dial:10", "join:1", "join:4", "join:7", "entry:1", "entry:5", "sum:1", "commit:2":
            with self.subTest(plan), Fleet(CONFIG, weights=WEIGHTS) as fleet:
                fleet.found(3)
                self.others_go_on(fleet, [fleet.start(die=plan)])


if __name__ == "__main__":
    unittest.main()
