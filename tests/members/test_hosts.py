"""Four hosts between which the network is cut. Exit code 77 where there can be no such hosts."""

import re
import tempfile
import time
import unittest
from pathlib import Path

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

    def test_a_host_that_loses_full_packets_goes_on_with_small_ones(self):
        lab.set_firewalls({0: [1, 2, 3], **{host: [0] for host in (1, 2, 3)}}, "meta length > 1300 drop")
        self.fleet.until(lambda: "check the MTU" in self.members[0].said, "no small packets")
        self.fleet.works(self.members, steps=20)
        self.assertEqual(self.members[0].said.count("full packets have got lost"), 1, self.members[0].said)

    def test_a_host_that_loses_long_packets_is_left_out_until_it_is_mended(self):
        for strangers in {2: [0, 1, 3]}, {host: [0] for host in (1, 2, 3)}:
            lab.set_firewalls(strangers, "meta length > 900 drop")
            broken = self.members[2 if len(strangers) == 1 else 0]
            self.fleet.works([each for each in self.members if each is not broken], steps=20)
            lab.mend()
            self.fleet.works(self.members)
        self.assertNotRegex("".join(each.said for each in self.members), "died")

    def test_a_member_returns_under_a_new_address(self):
        old, new = f"{lab.address(3)}/24", f"{lab.address(33)}/24"
        device = lab.run(3, "ip", "-o", "address", "show", "to", lab.address(3)).split()[1]

        def move(before, after):
            lab.run(3, "ip", "address", "del", before, "dev", device)
            lab.run(3, "ip", "address", "add", after, "dev", device)

        move(old, new)
        self.addCleanup(move, new, old)
        self.fleet.until(lambda: not any(lab.address(3) + ":" in ends[0] for ends in lab.connections(3)), "no dialling")
        self.fleet.works(self.members)


class Firewalls(unittest.TestCase):
    def setUp(self):
        self.addCleanup(lab.mend)

    def pass_only(self, ports):
        lab.cut(range(4), range(4), f"tcp dport != {{ {ports} }} tcp flags & (syn | ack) == syn reject with tcp reset")

    def test_founders_stay_together_where_full_packets_get_lost(self):
        lab.cut([0], [1, 2], "meta length > 1300 drop")
        with Fleet("patience=600", lab, weights=1 << 17) as fleet:
            for member in fleet.found(3):
                self.assertEqual(member.said.count("full packets have got lost"), 1)

    def test_a_start_at_which_only_tiny_packets_pass_names_the_mtu(self):
        lab.cut([0], [1], "meta length > 500 drop")
        with Fleet("timeout=5", lab) as fleet:
            fleet.founders = 2
            founders = [fleet.start(rank, rank) for rank in range(2)]
            self.assertNotIn(0, [each.wait() for each in founders])
            self.assertIn("check the MTU", founders[1].said)
            self.assertNotIn("firewall", founders[1].said)

    def test_one_port_serves_all_purposes_and_views(self):
        for config in "", "topology=auto", "encrypt=off":
            secret = {"GOSSAMER_SECRET": "sixteen letters!"} if config else {}
            with self.subTest(config), Fleet(f"meet=10.77.0.1:29600 port=29599 {config}", lab) as fleet:
                self.pass_only("29599, 29600")
                fleet.founders = 3
                members = [fleet.start(rank, rank, environment=secret) for rank in range(3)]
                fleet.works(members)
                self.pass_only("29600")
                members.append(fleet.start(None, 3, environment=secret))
                fleet.works(members)
                members.pop(1).kill()
                fleet.works(members)
                self.assertEqual([len(lab.connections(host, "listening")) for host in (0, 2, 3)], [1, 1, 1])

    def test_survivors_go_on_by_the_connections_that_they_have(self):
        with Fleet("codec=int8 patience=60", lab, weights=1 << 20) as fleet:
            members = fleet.found(4)
            before = lab.connections(0)
            self.pass_only("1")
            members.pop(1).kill()
            fleet.works(members)
            self.assertLess(lab.connections(0), before)

    def test_a_newcomer_that_gets_no_data_connection_is_not_let_in(self):
        """Both sides name a device for data. The newcomer's device leads nowhere, and it has no route to theirs."""
        for host, address in (0, "10.78.0.1/24"), (3, "10.79.0.4/24"):
            lab.run(host, "ip", "link", "add", "dead", "type", "veth", "peer", "name", "end")
            self.addCleanup(lab.run, host, "ip", "link", "delete", "dead")
            lab.run(host, "ip", "address", "add", address, "dev", "dead")
            lab.run(host, "ip", "link", "set", "dead", "up")
        with Fleet("interface=dead log=info", lab) as fleet:
            members = fleet.found(1)
            newcomer = fleet.start(None, 3, "timeout=3")
            self.assertEqual(newcomer.wait(), 3)
            self.assertIn("for data (10.78.0.1:", newcomer.said)
            fleet.works(members)
            self.assertNotIn("entered in", members[0].said)

    def test_a_view_that_cannot_connect_drops_its_newcomer(self):
        """UCX has ports of its own."""
        lab.cut([0, 1, 2], [3], "tcp dport != 29600 tcp flags & (syn | ack) == syn reject with tcp reset")
        with Fleet("transport=ucx meet=10.77.0.1:29600", lab) as fleet:
            members = fleet.found(3)
            newcomer = fleet.start(None, 3)
            self.assertEqual(newcomer.wait(), 3)
            self.assertIn("the members have let it in 2 times", newcomer.said)
            fleet.works(members)
            self.assertIn("goes on without 1 newcomer", members[0].said)


class OneWay(unittest.TestCase):
    def setUp(self):
        self.addCleanup(lab.mend)

    def test_a_host_that_nobody_can_call_founds_meets_a_newcomer_and_returns(self):
        for how, environment in ("drop", {}), ("reject with tcp reset", {"GOSSAMER_SECRET": "sixteen letters!"}):
            lab.shield([1], how)
            with self.subTest(how), Fleet("codec=int8 log=info", lab, weights=1 << 17) as fleet:
                fleet.founders = 3
                members = [fleet.start(rank, rank, environment=environment) for rank in range(3)]
                fleet.works(members)
                self.assertNotIn("entered in", members[0].said)
                members.append(fleet.start(None, 3, environment=environment))
                fleet.works(members)
                members.pop(1).kill()
                fleet.works(members)
                fleet.works([*members, fleet.start(None, 1, environment=environment)])

    def test_the_way_back_does_not_wait_for_a_heartbeat(self):
        lab.shield([1])
        with Fleet("patience=3000 log=info", lab, sleep=0.5) as fleet:
            members = fleet.found(3)
            fleet.works(members, steps=8)
            self.assertNotIn("entered in", members[0].said)

    def test_two_hosts_that_nobody_can_call_are_told_both_addresses_and_the_cure(self):
        lab.shield([1, 2], "reject with tcp reset")
        with Fleet("", lab) as fleet:
            members = fleet.found(2)
            turned_away = [fleet.start(None, 2, "timeout=3")]
            turned_away[0].wait()
            fleet.works(members)
        with Fleet("timeout=15", lab) as fleet:
            fleet.founders = 3
            turned_away += [fleet.start(rank, rank) for rank in range(3)]
            for each in turned_away:
                self.assertEqual(each.wait(), 3)
                for words in "10.77.0.2:", "10.77.0.3:", "WireGuard":
                    self.assertIn(words, each.said)


class Returns(unittest.TestCase):
    def test_rank_0_returns_though_no_member_is_left_where_it_looks(self):
        """Also a run of one rank, which waits for nobody, founds no second group."""
        for size in 3, 1:
            with self.subTest(size), Fleet("job= meet= timeout=600", lab) as fleet:
                first, *others = fleet.found(size)
                others = others or [fleet.start(None, 1)]
                fleet.works([first, *others])
                first.kill()
                fleet.works(others)
                fleet.works([*others, fleet.start(0, 0)])


class Names(unittest.TestCase):
    """Host 2 runs no process. That host is the name server, for which a look-up waits longer than any test."""

    def setUp(self):
        self.addCleanup(lab.mend)
        self.etc = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.etc / "hosts").write_text(f"{lab.address(2)} trainers\n{lab.address(0)} trainers\n")
        (self.etc / "resolv.conf").write_text(f"nameserver {lab.address(2)}\noptions timeout:30 attempts:5\n")
        # Each process on an emulated host has mounts of its own.
        mounts = 'for file in hosts resolv.conf; do mount --bind "$0/$file" /etc/$file; done; exec "$@"'
        self.wrapper = ["sh", "-ec", mounts, self.etc, "env", "RESOLV_MULTI=on", "MASTER_ADDR=trainers"]

    def found(self, fleet, hosts):
        fleet.founders = len(hosts)
        members = [fleet.start(rank, host, wrapper=self.wrapper) for rank, host in enumerate(hosts)]
        fleet.works(members)
        return members

    def test_founders_and_a_newcomer_meet_at_a_name_whose_first_address_is_dead(self):
        for how in RESET, "drop":
            lab.set_firewalls({2: [0, 1, 3]}, how)
            with self.subTest(how), Fleet("meet=trainers", lab) as fleet:
                members = self.found(fleet, [0, 1])
                fleet.works([*members, fleet.start(None, 3, wrapper=self.wrapper)])

    def test_a_silent_name_server_holds_up_neither_survivors_nor_a_member_that_returns(self):
        with Fleet("meet=trainers patience=1", lab) as fleet:
            members = self.found(fleet, [0, 1, 3])
            (self.etc / "hosts").write_text("")
            lab.set_firewalls({2: [0, 1, 3], 3: [0, 1]})
            fleet.works(members[:2])
            lab.set_firewalls({3: None})
            fleet.works(members)


class SlowLinks(unittest.TestCase):
    def test_survivors_and_a_newcomer_keep_the_lossy_codec_that_the_founders_have_chosen(self):
        """In the end all members are on one host, where codec=auto would compress nothing."""
        with Lab(2, "20mbit", name="slow") as slow, Fleet("codec=auto", slow, weights=1 << 17, describe=1) as fleet:
            fleet.founders = 3
            members = [fleet.start(rank, host) for rank, host in enumerate([0, 1, 1])]
            fleet.works(members)
            members.pop(0).kill()
            fleet.works(members)
            fleet.works([*members, fleet.start(None, 1)])
            codecs = [re.findall(r"tensor 'part0'.*?, codec (\w+)", each.said) for each in fleet.processes]
            self.assertNotEqual(codecs[0][0], "identity")
            self.assertEqual([each[-1] for each in codecs], [codecs[0][0]] * 4)


class FarHosts(unittest.TestCase):
    def test_further_connections_come_only_with_the_traffic(self):
        """This round trip allows 16 connections for data. Members have two more, and a third for a moment."""
        with Lab(2, "100mbit", "--rtt", "90ms", name="far") as far:
            with Fleet("", far, weights=64) as fleet:
                fleet.works(fleet.found(2))
                self.assertLessEqual(len(far.connections(0)), 1 + 3)
            with Fleet("", far, weights=1 << 18) as fleet:
                fleet.found(2)
                fleet.until(lambda: len(far.connections(0)) >= 16 + 2, "no further connections come")

    def test_short_bursts_get_further_connections_when_packets_are_lost_in_either_direction(self):
        with Lab(2, "100mbit", "--rtt", "20ms", name="far") as far:
            for host in 0, 1:
                far.mend()
                far.set_firewalls({host: [1 - host]}, "meta length > 1000 numgen inc mod 20 == 0 drop")
                with Fleet("", far, weights=1 << 14, sleep=0.1) as fleet:
                    fleet.found(2)
                    fleet.until(lambda: len(far.connections(0)) >= 4 + 2, "no further connections come")

    def test_a_newcomer_may_compute_for_longer_than_the_timeout_while_its_team_is_built(self):
        config = "timeout=3 log=info"
        with Lab(2, "100mbit", "--rtt", "20ms", name="far") as far, Fleet(config, far, sleep=3.5) as fleet:
            fleet.founders = 1
            founder = fleet.start(0, 0)
            fleet.until(lambda: founder.begun, "no group is founded")
            fleet.works([founder, fleet.start(None, 1)], steps=1)
            self.assertEqual(founder.said.count("entered in"), 1, founder.said)

    def test_a_newcomer_may_exit_while_its_team_is_built(self):
        with Lab(3, "100mbit", "--rtt", "20ms", name="far") as far, Fleet("", far, sleep=0.2) as fleet:
            members = fleet.found(2)
            newcomer = fleet.start(None, 2, steps=0)
            self.assertEqual(newcomer.wait(), 0, newcomer.said)
            self.assertEqual([each.rank for each in newcomer.begun], [2])
            fleet.works(members)


if __name__ == "__main__":
    with Lab(4, "1gbit") as lab:
        lab.send_single_packets()
        unittest.main()
