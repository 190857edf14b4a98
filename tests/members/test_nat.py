"""Hosts behind routers with NAT, which all have the same private address. A router that forwards ports stands for the
host of a container. Exit code 77 where there can be no such hosts."""

import re
import unittest

from fleet import Fleet, Lab

RENDEZVOUS, MEMBERS = 29599, 29600
CONFIG = f"codec=int8 log=info port={RENDEZVOUS} meet={Lab.address(0)}:{MEMBERS}"
WEIGHTS = 1 << 17  # for which newcomers follow
STALL = "a data connection unanswered"


class Case(unittest.TestCase):
    def fleet_on(self, *kinds, config=""):
        """Each host is "public", a "container" or a "home"."""
        lab = self.enterContext(Lab(len(kinds), "1gbit"))
        for host, kind in enumerate(kinds):
            if kind != "public":
                lab.put_behind_nat(host, *((RENDEZVOUS, MEMBERS) if kind == "container" else ()))
        return self.enterContext(Fleet(f"{CONFIG} {config}", lab, weights=WEIGHTS))


class Addresses(Case):
    def test_a_founder_at_home_meets_a_newcomer_dies_and_returns(self):
        fleet = self.fleet_on("public", "home", "public", "public")
        members = [*fleet.found(3), fleet.start(None, 3)]
        fleet.works(members)
        members.pop(1).kill()
        fleet.works(members)
        fleet.works([*members, fleet.start(1, 1)])

    def test_founders_in_containers_and_one_at_home(self):
        self.fleet_on("container", "container", "container", "home").found(4)

    def test_newcomers_reach_containers_that_no_meeting_place_names(self):
        fleet = self.fleet_on("container", "container", "container", "home")
        members = fleet.found(1)
        for host in 1, 2, 3:
            members.append(fleet.start(None, host))
            fleet.works(members)

    def test_founders_in_two_homes_are_told_both_outer_addresses_and_the_cure(self):
        fleet = self.fleet_on("public", "home", "home", config="timeout=15")
        fleet.founders = 3
        for founder in [fleet.start(rank, rank) for rank in range(3)]:
            self.assertEqual(founder.wait(), 3)
            for words in f"{Lab.address(1)}:{MEMBERS}", f"{Lab.address(2)}:{MEMBERS}", "WireGuard":
                self.assertIn(words, founder.said)


class ForgottenConnections(Case):
    """A router or a firewall may forget a connection, and drop its packets without a word. No timeout may end the
    group for that."""

    def test_members_replace_a_data_connection_while_their_heartbeats_go_on(self):
        fleet = self.fleet_on("public", "public", "public", config="timeout=600")
        members = fleet.found(3)
        command = "ss", "-HtniO", "state", "established", "dst", Lab.address(1)
        pattern = r":(\d+) +\S+:(\d+) .*bytes_sent:(\d+) .*bytes_received:(\d+)"
        connections = re.findall(pattern, fleet.lab.run(2, *command))
        own, other, *_ = max(connections, key=lambda each: int(each[2]) + int(each[3]))
        fleet.lab.set_firewalls({2: [1]}, f"tcp sport {other} tcp dport {own} drop")
        fleet.until(lambda: STALL in members[1].said + members[2].said, "no member notices the stall")
        fleet.works(members)

    def test_a_member_that_reads_nothing_for_long_keeps_its_connections(self):
        """Gossip sends at once, and fills the buffers of a member that still computes."""
        config = "timeout=600 transport=tcp:buffer_kib=64 codec=identity mixing=average"
        fleet = self.fleet_on("public", "public", config=config)
        fleet.founders = 2
        members = [fleet.start(rank, rank, mode="mix", flush=1000, sleep=13 * rank) for rank in range(2)]
        fleet.until(lambda: "persist" in fleet.lab.run(0, "ss", "-Htno"), "no window is closed")
        fleet.works(members, steps=1)
        self.assertNotIn(STALL, members[0].said)


if __name__ == "__main__":
    with Lab(1, "1gbit") as trial:  # Within a test, the exit with 77 would count as an error.
        trial.put_behind_nat(0)
    unittest.main()
