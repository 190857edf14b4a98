"""A founder of a Group dies in each of the calls between Group() and the first step."""

import copy
import itertools
import json
import os
import signal
import unittest
import uuid

import launch
import torch

import gossamer
import gossamer.torch
from tests.ranks import HANG_SECONDS

RANKS, STEPS = 3, 6
COLLECTIVES = "allgather", "broadcast", "barrier"


def training(config, seed, group=None):
    torch.manual_seed(seed)
    model = torch.nn.Linear(40, 40)
    optimizer = torch.optim.SGD(model.parameters(), lr=0.1, momentum=0.9)
    return model, optimizer, gossamer.torch.Group(model, optimizer, f"{config} log=error patience=60", group)


def train(model, optimizer, group, stop):
    numbers = []
    for step in group.steps(stop):
        optimizer.zero_grad()
        model(torch.randn(4, 40)).square().mean().backward()
        group.average()
        optimizer.step()
        numbers.append(step.number)
    return numbers


def die_in_call(comm, number):
    """The process dies when it comes to that collective, or to its first step."""
    calls = itertools.count()

    def deadly(function):
        def call(*arguments, **keywords):
            if next(calls) == number:
                os.kill(os.getpid(), signal.SIGKILL)
            return function(*arguments, **keywords)

        return call

    for name in COLLECTIVES:
        setattr(comm, name, deadly(getattr(comm, name)))
    comm.step_begin = lambda: os.kill(os.getpid(), signal.SIGTERM)


def founder(config, checkpoint, fatal_call):
    model, optimizer, group = training(config, os.getpid())
    with group:
        if checkpoint:
            for each, state in zip((model, optimizer, group), checkpoint, strict=True):
                each.load_state_dict(state)
        if fatal_call is not None:
            die_in_call(group.comm, fatal_call)
        return train(model, optimizer, group, STEPS), model.weight.double().sum().item()


def survivors(config, victim, fatal_call, checkpoint=None, loaders=()):
    """Returns what each survivor has come to, and whether the victim has reached its first step."""
    job, children = launch.Job(RANKS), []
    config += f" job={uuid.uuid4().hex}"
    for rank in range(RANKS):
        reading, writing = os.pipe()
        if (child := os.fork()) == 0:
            try:
                signal.alarm(HANG_SECONDS)
                os.environ.update(job.variables(rank))
                outcome = founder(config, rank in loaders and checkpoint, fatal_call if rank == victim else None)
            except Exception as error:
                outcome = repr(error)
            finally:
                os.write(writing, json.dumps(outcome).encode())
                os._exit(0)
        os.close(writing)
        children.append((child, reading))
    outcomes = []
    for rank, (child, reading) in enumerate(children):
        with open(reading) as pipe:
            outcomes += [json.load(pipe)] if rank != victim else []
            _, status = os.waitpid(child, 0)
        if rank == victim:
            has_begun = os.WTERMSIG(status) == signal.SIGTERM
    return outcomes, has_begun


def outcomes_of_each_death(*arguments, **keywords):
    for fatal_call in itertools.count():
        outcomes, has_begun = survivors(*arguments, fatal_call, **keywords)
        yield outcomes
        if has_begun:
            return


def checkpoint_of(config):
    """It is saved after two steps."""
    model, optimizer, group = training(f"{config} job={uuid.uuid4().hex}", 0, (0, 1, lambda blob: [blob]))
    with group:
        train(model, optimizer, group, 2)
        return copy.deepcopy([each.state_dict() for each in (model, optimizer, group)])


class Founding(unittest.TestCase):
    def setUp(self):
        torch.set_num_threads(1)

    def test_the_survivors_train_one_model(self):
        for config, victim in ("codec=int8", 0), ("every=2", 0), ("every=2", 2):
            for outcomes in outcomes_of_each_death(config, victim):
                self.assertEqual(outcomes[0], outcomes[1], config)
                self.assertEqual(outcomes[0][0], list(range(STEPS)), outcomes)

    def test_the_checkpoint_of_a_survivor_is_resumed(self):
        for config, victim, loaders in ("codec=int8", 0, [1]), ("every=2", 0, [0, 2]):
            for outcomes in outcomes_of_each_death(config, victim, checkpoint=checkpoint_of(config), loaders=loaders):
                self.assertEqual(outcomes[0], outcomes[1], config)
                self.assertEqual(outcomes[0][0], list(range(2, STEPS)), outcomes)

    def test_a_checkpoint_that_only_the_dead_had_is_resumed_whole_or_refused(self):
        config, kinds = "every=2", []
        for outcomes in outcomes_of_each_death(config, 0, checkpoint=checkpoint_of(config), loaders=[0]):
            self.assertEqual(outcomes[0], outcomes[1])
            kinds.append("refused" if "the only member with the loaded state" in outcomes[0] else outcomes[0][0])
        unheard_of, resumed = list(range(STEPS)), list(range(2, STEPS))
        self.assertEqual([kind for kind, _ in itertools.groupby(kinds)], [unheard_of, "refused", resumed])
