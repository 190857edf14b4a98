"""Members on one host that are killed, stopped and started. Fleet checks the laws of all steps after each test."""

import os
import random
import re
import signal
import tempfile
import time
import unittest
from pathlib import Path

from fleet import Fleet

LARGE = 1 << 18  # weights, for which newcomers follow
SECRET = "a text of more than sixteen letters"
STRANGERS = [
    ({"GOSSAMER_SECRET_FILE": "none"}, "has a secret, and this"),
    ({}, "has another secret"),
    ({"GOSSAMER_SECRET": SECRET + "!"}, "has another secret"),
]


class Deaths(unittest.TestCase):
    def test_all_founders_die_in_turn_and_newcomers_carry_on(self):
        with Fleet("codec=int8") as fleet:
            members = fleet.found(3)
            for rank in range(3):
                members.pop(0).kill()
                fleet.works(members)
                members.append(fleet.start(rank if rank % 2 else None))
                fleet.works(members)

    def test_deaths_at_any_moment_of_sums_votes_new_views_and_hand_overs(self):
        """The second death comes while the group deals with the first, or with a newcomer."""
        chance = random.Random(1)
        cases = [
            ("codec=int8", "sum", 0),
            ("codec=powersgd node=off", "parts", 0),
            ("codec=topk:ratio=0.05 granularity=model", "parts", 0),
            ("codec=int4 node=2 mixing=mean every=3 outer=nesterov", "mix", 0),
            ("codec=int4 node=2 mixing=mean every=6 fragments=2 late=3 outer=iso", "mix", 3),
            ("codec=int4 node=2 mixing=mean every=6 fragments=2 late=3 outer=adaptive", "mix", 3),
            ("codec=int8 node=off mixing=choco outer=slowmo", "mix", 10**9),
        ]
        for config, mode, flush in cases:
            with self.subTest(config), Fleet(config, mode=mode, flush=flush, weights=LARGE, sleep=0) as fleet:
                members = fleet.found(5)
                for turn in range(int(os.environ.get("GOSSAMER_TRIALS", 4))):
                    members.pop(0).send(signal.SIGKILL)  # rank 0, and then the proposer or another
                    time.sleep(chance.uniform(0, 0.03))
                    members.pop(0 if turn % 2 else chance.randrange(4)).kill()
                    fleet.works(members)
                    newcomers = [fleet.start() for _ in range(3)]
                    fleet.until(lambda: any(each.begun for each in newcomers), "no newcomer gets the state")
                    time.sleep(chance.uniform(0, 0.03))
                    (newcomers if turn % 2 else members).pop().kill()
                    members += newcomers
                    fleet.works(members)
                    members.sort(key=lambda each: each.ended[-1].rank)

    def test_one_of_two_goes_on_though_a_child_of_the_other_lives(self):
        with Fleet(fork=1) as fleet:
            first, second = fleet.found(2)
            first.kill()
            fleet.works([second])
            fleet.works([second, fleet.start(0)])

    def test_members_that_have_pushed_let_a_newcomer_in_and_survive_a_death(self):
        with Fleet(between="push") as fleet:
            members = fleet.found(3)
            members.append(fleet.start(None))
            fleet.works(members)
            members.pop(0).kill()
            fleet.works(members)

    def test_members_go_on_though_only_some_have_ended_a_sum_between_steps(self):
        config = "transport=tcp node=off topology=complete secret_file=none"  # The victim reads its own messages.
        for sent in 1, 2, 3:
            with self.subTest(sent), Fleet(config, between="sum") as fleet:
                fleet.founders = 4
                members = [fleet.start(rank) for rank in range(3)]
                fleet.start(3, die=f"sum:{sent}", after=3).wait()
                fleet.works(members)

    def test_a_newcomer_that_sums_alone_between_steps_gets_the_members_bits(self):
        with Fleet("codec=powersgd:half=on node=off", between="gradient", weights=1 << 18) as fleet:
            members = fleet.found(2)
            fleet.works([*members, fleet.start(None)])

    def test_without_a_majority_the_rest_says_so(self):
        with Fleet("timeout=6") as fleet:
            *dead, last = fleet.found(3)
            for number in signal.SIGSTOP, signal.SIGKILL:
                for each in dead:
                    each.send(number)
            self.assertEqual(last.wait(), 3)
            self.assertIn("error 5 1 of 3 ranks are left", last.said)

    def test_under_quorum_majority_one_of_two_does_not_go_on(self):
        with Fleet("quorum=majority") as fleet:
            fleet.founders = 2
            members = [fleet.start(0), fleet.start(1, config="timeout=3")]
            fleet.works(members)
            members[0].kill()
            self.assertEqual(members[1].wait(), 3)
            self.assertIn("more than half of them to go on (quorum=majority)", members[1].said)

    def test_a_sleeper_is_left_out_and_returns_as_a_newcomer(self):
        with Fleet("codec=int8 patience=1", weights=LARGE) as fleet:
            members = fleet.found(3)
            for sleeper in members[:2]:
                sleeper.send(signal.SIGSTOP)
                fleet.works([each for each in members if each is not sleeper])
                sleeper.send(signal.SIGCONT)
                fleet.works(members)
                self.assertIn("the others go on without this rank", sleeper.said)

    def test_nan_on_one_rank_skips_the_step_on_all(self):
        with Fleet("codec=int8", steps=20) as fleet:
            fleet.founders = 3
            members = [fleet.start(rank, nan=7 if rank == 1 else -1) for rank in range(3)]
            self.assertEqual([each.wait() for each in members], [0, 0, 0])
            self.assertEqual([step for step, ends in fleet.results().items() if ends[0].fate == "skipped"], [7])

    def test_members_leave_when_they_are_done_and_nobody_is_taken_for_dead(self):
        with Fleet("codec=int8 log=info") as fleet:
            fleet.founders = 4
            members = [fleet.start(rank, steps=10 if rank == 0 else 20) for rank in range(4)]
            self.assertEqual([each.wait() for each in members], [0] * 4)
            self.assertEqual([ends[0].count for ends in fleet.results().values()], [4] * 10 + [3] * 10)
            self.assertEqual([each.said.count("entered in") for each in members], [0, 1, 1, 1])

    def test_a_shape_gives_way_to_the_nearest_for_the_members_that_are_left(self):
        for topology in "torus:3x2", "hierarchical:local=3":
            with self.subTest(topology), Fleet(f"codec=int8 node=off topology={topology}", weights=LARGE) as fleet:
                members = fleet.found(6)
                for _ in range(3):
                    members.pop(1).kill()
                    fleet.works(members)
                fleet.works([*members, fleet.start()])

    def test_most_members_leave_in_order_and_the_rest_goes_on(self):
        """At the same step, and a step apart, so that some leave during the vote on the others."""
        for last_steps in [10] * 5, [10, 10, 11, 11, 12]:
            with self.subTest(last_steps), Fleet("codec=int8", sleep=0) as fleet:
                fleet.founders = 6
                *leaving, last = [fleet.start(rank, steps=steps) for rank, steps in enumerate([*last_steps, 10**9])]
                self.assertEqual([each.wait() for each in leaving], [0] * 5)
                fleet.works([last])

    def test_a_member_that_stands_still_in_a_fork_is_not_left_out(self):
        with Fleet("patience=0.5 log=info") as fleet:
            fleet.founders = 3
            members = [fleet.start(0), fleet.start(1), fleet.start(2, fork=1, slow_fork=1)]
            status = Path(f"/proc/{members[2].popen.pid}/status")
            fleet.until(lambda: "(stopped)" in status.read_text(), "the member does not fork")
            time.sleep(2)
            members[2].send(signal.SIGCONT)
            fleet.works(members)
            self.assertNotIn("without this rank", members[2].said)

    def test_a_large_group_finds_silent_members_whom_few_watch(self):
        with Fleet("codec=int8 patience=1") as fleet:
            members = fleet.found(12)
            for ranks in [7], [0, 1, 2, 9]:
                members.sort(key=lambda each: each.ended[-1].rank)
                sleepers = [members[rank] for rank in ranks]
                for each in sleepers:
                    each.send(signal.SIGSTOP)
                fleet.works([each for each in members if each not in sleepers])
                for each in sleepers:
                    each.send(signal.SIGCONT)
                fleet.works(members)


class Newcomers(unittest.TestCase):
    def test_a_newcomer_follows_with_the_bits_of_the_members(self):
        models = "int8 granularity=model", "topk:ratio=0.05 granularity=model"
        chunked = "topk:ratio=0.05,reduce=allgather", "oktopk", "int4 topology=complete"
        for codec in "identity", "int8", "powersgd", "topk:ratio=0.05", *models, *chunked:
            with self.subTest(codec), Fleet(f"codec={codec} log=info", weights=LARGE, mode="parts") as fleet:
                members = fleet.found(3)
                newcomer = fleet.start()
                fleet.works([*members, newcomer])
                self.assertEqual(newcomer.said.count("bytes of the state"), 1, newcomer.said)
                followed = [each for each in newcomer.ended if each.rank < 0]
                self.assertTrue(followed)
                for ended in followed:
                    self.assertEqual(ended[4:], fleet.results()[ended.step][0][4:])

    def test_a_follower_gets_one_state_in_each_view(self):
        """A view takes fewer newcomers than it has members, so some of the followers must wait for a later view."""
        with Fleet("mixing=mean every=6 outer=nesterov log=info", weights=LARGE, mode="mix", sleep=0.02) as fleet:
            (member,) = fleet.found(1)
            member.send(signal.SIGSTOP)
            newcomers = [fleet.start() for _ in range(6)]
            fleet.until(lambda: all(each.listens for each in newcomers), "the newcomers do not start")
            member.send(signal.SIGCONT)
            fleet.works([member, *newcomers])
        first_steps = [int(step) for step in re.findall(r"members from step (\d+) on", member.said)]
        for each in newcomers:
            steps = map(int, re.findall(r"state before step (\d+)", each.said))
            views = [sum(first < step for first in first_steps) for step in steps]
            self.assertEqual(len(set(views)), len(views), each.said)

    def test_a_newcomer_follows_outer_steps_with_the_bits_of_the_members(self):
        """The state is complete if the newcomer has the members' bits as a member, too, which Fleet checks."""
        for config, flush in [
            ("outer=none", 0),
            ("codec=int8 outer=nesterov", 0),
            ("codec=int4 outer=iso", 0),
            ("codec=powersgd outer=iso", 2),
            ("codec=int4 outer=adaptive node=2", 0),
            ("codec=topk:ratio=0.05 outer=slowmo fragments=3", 2),
            ("codec=int4 outer=iso fragments=2 late=1", 5),
            ("codec=int8 outer=nesterov fragments=2 late=3", 5),
            ("codec=int8 outer=nesterov granularity=model", 0),
            ("codec=int4 outer=adaptive fragments=2 late=1 granularity=model", 5),
            ("codec=identity outer=none granularity=bundle", 0),
            ("codec=identity outer=nesterov granularity=bundle", 0),
        ]:
            parts = 64 if "granularity" in config else 1  # A bundle takes only small tensors.
            arguments = {"weights": LARGE, "mode": "mix", "flush": flush, "parts": parts}
            with self.subTest(config), Fleet(f"mixing=mean every=6 log=info {config}", **arguments) as fleet:
                members = fleet.found(3)
                newcomer = fleet.start()
                fleet.works([*members, newcomer], steps=6)
                self.assertEqual(newcomer.said.count("bytes of the state"), 1, newcomer.said)
                followed = [each for each in newcomer.ended if each.rank < 0]
                self.assertTrue(followed)
                for ended in followed:
                    self.assertEqual(ended[4:], fleet.results()[ended.step][0][4:])

    def test_a_process_alone_founds_nothing(self):
        with Fleet("timeout=1") as fleet:
            for environment in {}, {"SLURM_PROCID": "0", "SLURM_NTASKS": "1"}, {"PMI_RANK": "0", "PMI_SIZE": "1"}:
                alone = fleet.start(environment=environment, steps=1)
                self.assertEqual((alone.wait(), alone.begun), (3, []))
                self.assertIn("no member of this job has answered within 1 s at meet=127.0.0.1", alone.said)
            fleet.founders = 1
            self.assertEqual(fleet.start(0, steps=1).wait(), 0)

    def test_another_program_is_told_what_differs_and_disturbs_nobody(self):
        with Fleet("codec=int8 log=info") as fleet:
            members = fleet.found(2)
            for other, words in [
                ({"weights": 8192}, "the members have tensor 'part0' of float32, dims 64 64; this process has tensor"),
                ({"config": "codec=int4"}, "the members have codec=int8; this process has codec=int4"),
            ]:
                stranger = fleet.start(**other)
                self.assertEqual(stranger.wait(), 3)
                self.assertIn(words, stranger.said)
            fleet.works(members)
            self.assertNotIn("entered in", members[0].said)

    def test_a_newcomer_that_hangs_in_its_first_step_ends_nobody(self):
        with Fleet("timeout=3") as fleet:
            members = fleet.found(2)
            fleet.start(sleep=1000)
            fleet.until(lambda: "without 1 newcomer" in members[0].said or not members[0].lives, "nobody is dropped")
            fleet.works(members)

    def test_a_single_task_joins_neither_of_two_runs(self):
        with Fleet("job= meet=") as fleet:
            runs = []
            for step in "0", "1":
                tasks = {"SLURM_JOB_ID": "7", "SLURM_STEP_ID": step, "SLURM_NTASKS": "2"}
                runs.append([fleet.start(environment={**tasks, "SLURM_PROCID": each}) for each in "01"])
                fleet.works(runs[-1])
            task = fleet.start(environment={"SLURM_JOB_ID": "7", "SLURM_NTASKS": "1", "SLURM_PROCID": "0"})
            self.assertEqual(task.wait(), 3)
            self.assertIn("give each group a job= of its own", task.said)
            for process in runs[0]:  # the laws are those of one group
                process.end_all()
                fleet.processes.remove(process)

    def test_a_group_that_is_founded_beside_a_stopped_one_is_named_by_both(self):
        with Fleet() as fleet:
            (old,) = fleet.found(1)
            old.send(signal.SIGSTOP)
            (new,) = fleet.found(1)
            old.send(signal.SIGCONT)
            fleet.until(lambda: all("a second group" in each.said for each in (old, new)), "a group is not warned")
            old.end_all()
            fleet.processes.remove(old)  # the laws are those of one group

    def test_members_keep_a_file_at_which_newcomers_find_them(self):
        with tempfile.TemporaryDirectory() as folder, Fleet(f"meet={folder}/members interface=lo") as fleet:
            members = fleet.found(2)
            for _ in range(2):
                members.append(fleet.start())
                fleet.works(members)
                members.pop(0).kill()
                fleet.works(members)
            self.assertEqual([each.name for each in Path(folder).iterdir()], ["members"])
            lines = Path(folder, "members").read_text().splitlines()
            self.assertEqual(len({line.split()[0].rpartition(":")[2] for line in lines}), 2)

    def test_a_member_joins_anew_while_the_folder_of_the_file_is_away(self):
        with tempfile.TemporaryDirectory() as folder:
            disk = Path(folder, "disk")
            disk.mkdir()
            with Fleet(f"meet={disk}/members interface=lo patience=0.3") as fleet:
                sleeper, *others = fleet.found(3)
                disk.rename(disk.with_name("away"))
                sleeper.send(signal.SIGSTOP)
                fleet.works(others)
                sleeper.send(signal.SIGCONT)
                fleet.works(fleet.processes)
                self.assertIn("a folder that does not exist", sleeper.said)


class Secrets(unittest.TestCase):
    def test_only_who_knows_the_secret_joins(self):
        with tempfile.NamedTemporaryFile("w") as file, Fleet("log=debug") as fleet:
            print(SECRET, file=file, flush=True)
            fleet.founders = 2
            members = [fleet.start(0, config=f"secret_file={file.name}")]
            members.append(fleet.start(1, environment={"GOSSAMER_SECRET": SECRET}))
            fleet.works(members)
            for environment, words in STRANGERS:
                stranger = fleet.start(1, config="timeout=2", environment=environment)
                self.assertEqual((stranger.wait(), stranger.begun), (3, []))
                self.assertIn(words, stranger.said)
            fleet.works([*members, fleet.start(environment={"GOSSAMER_SECRET": SECRET})])
            self.assertFalse([each.said for each in fleet.processes if SECRET in each.said])

    def test_processes_without_the_secret_keep_no_job_from_starting(self):
        """The stray process waits for a group, or is a group."""
        for is_group in False, True:
            with self.subTest(is_group), Fleet() as strays, Fleet(f"job={strays.defaults['job']}") as fleet:
                stray = strays.found(1)[0] if is_group else strays.start()
                fleet.until(lambda: stray.listens, "the stray process does not start")
                fleet.founders = 2
                members = [fleet.start(rank, environment={"GOSSAMER_SECRET": SECRET}) for rank in range(2)]
                fleet.works(members)
                self.assertEqual("goes on to found a group without" in members[0].said, is_group)

    def test_only_who_knows_the_secret_takes_the_place_of_a_founder(self):
        with tempfile.TemporaryDirectory() as folder, Fleet(f"meet={folder}/members interface=lo") as fleet:
            fleet.founders = 2
            root = fleet.start(0, environment={"GOSSAMER_SECRET": SECRET})
            for environment, words in STRANGERS:
                stranger = fleet.start(1, environment=environment)
                self.assertEqual((stranger.wait(), stranger.begun), (3, []))
                self.assertIn(words, stranger.said)
            fleet.works([root, fleet.start(1, environment={"GOSSAMER_SECRET": SECRET})])


if __name__ == "__main__":
    unittest.main()
