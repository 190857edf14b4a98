"""Random training scripts under State, Outer and Group. Each must end as an oracle does, which trains all ranks'
models in one process without Gossamer, or with an error that names the cause. GOSSAMER_SCRIPTS=N tries N seeds."""

import copy
import dataclasses
import os
import random
import unittest

import torch

import gossamer.torch
from gossamer._checks.replicas import bytes_of
from tests.forks import Arrival, Fork, Job

STEPS = 14
MOMENTUM = 0.5
WAYS = ["State", "Outer", "Group", "Group with outer steps"]
#: Each with its error, relative to the way that the largest parameter has come.
DTYPES = {torch.float64: 1e-11, torch.float32: 1e-4, torch.bfloat16: 0.04, torch.float16: 0.005}
CODECS = {"identity": 0, "topk:ratio=1": 1e-5, "int8": 0.02}


class Two(list):
    """One optimiser for the large matrix, and another for all else."""

    def __init__(self, parameters):
        first, *others = parameters
        super().__init__([OPTIMISERS["momentum"]([first]), OPTIMISERS["SGD"](others)])

    def zero_grad(self, **options):
        for each in self:
            each.zero_grad(**options)

    def step(self):
        for each in self:
            each.step()

    def state_dict(self):
        return [each.state_dict() for each in self]

    def load_state_dict(self, states):
        for each, state in zip(self, states):
            each.load_state_dict(state)

    state = property(lambda self: self[0].state)


class Masters(torch.optim.SGD):
    """Steps float32 copies of the parameters, and then overwrites the parameters."""

    def __init__(self, parameters):
        self.halves = list(parameters)
        super().__init__([each.detach().float() for each in self.halves], lr=0.1, weight_decay=0.3)

    def zero_grad(self, **_):
        for half in self.halves:
            half.grad = None

    def step(self):
        pairs = list(zip(self.halves, self.param_groups[0]["params"]))
        for half, master in pairs:
            master.grad = None if half.grad is None else half.grad.float()
        super().step()
        for half, master in pairs:
            if half.grad is not None:
                half.data.copy_(master)

    def follow(self):
        for half, master in zip(self.halves, self.param_groups[0]["params"]):
            master.copy_(half.detach())


OPTIMISERS = {
    "SGD": lambda parameters: torch.optim.SGD(parameters, lr=0.1, weight_decay=0.3),
    "momentum": lambda parameters: torch.optim.SGD(parameters, lr=0.1, momentum=0.5, weight_decay=0.3),
    "AdamW": lambda parameters: torch.optim.AdamW(parameters, lr=0.1, eps=0.1, weight_decay=0.3),
    "two": Two,
    "masters": Masters,
}
CHANGES = ["load", "load on one rank", "NaN", "unfreeze"]
#: What a restart under outer steps may load by mistake, with the words of the warning or the refusal.
MISTAKES = {
    "moments of two ranks": "come from different ranks",
    "local layers of rank 0": "has the 'own' of rank 0",
}
ENDINGS = ["last step", "early stop", "restart", "restart from one rank", "newcomer"]


@dataclasses.dataclass
class Script:
    seed: int
    way: str
    size: int
    dtype: torch.dtype
    codec: str
    optimiser: str
    every: int
    is_tied: bool
    has_unused: bool
    changes: dict  #: by the step after whose optimiser's step they are made
    ending: str
    ends_at: int
    toggles: bool  #: freezes a layer after each step of the optimiser
    has_teacher: bool  #: a frozen moving average
    has_local: bool
    swaps_at: int  #: the step after which other weights are swapped in for a checkpoint, and out again
    mistake: str

    @classmethod
    def of(cls, seed):
        """Twenty seeds in a row have each way with each ending."""
        draw = random.Random(seed)
        way, ending = WAYS[seed % 4], ENDINGS[seed % 5]
        if ending == "newcomer" and not way.startswith("Group"):
            ending = "last step"
        if ending == "restart from one rank" and way == "State":
            ending = "restart"
        dtype = draw.choice(list(DTYPES))
        optimisers = ["SGD", "momentum", "two", *["AdamW"] * (dtype != torch.float16)]  # float16 is too narrow for Adam
        if (way, ending) == ("Group with outer steps", "newcomer"):
            optimisers = ["SGD"]  # the newcomer would get a part of each member's moments
        if way == "State" and dtype == torch.bfloat16 and torch.__version__ < "2.1":
            dtype = torch.float32  # Gloo cannot broadcast it there
        changes = dict(zip(draw.sample(range(1, 6), 2), draw.sample(CHANGES, draw.randrange(3))))
        if way != "Outer" and draw.random() < 0.5:  # refusals should not be the most scripts
            changes = {step: each for step, each in changes.items() if each != "unfreeze"}
        flags = draw.random() < 0.5, draw.random() < 0.5
        is_outer = way in ("Outer", "Group with outer steps")
        if is_outer and dtype in (torch.bfloat16, torch.float16) and draw.random() < 0.7:
            optimisers = ["masters"]
            changes = {step: each for step, each in changes.items() if each == "unfreeze"}  # Masters would undo others.
        settings = draw.choice(list(CODECS)), draw.choice(optimisers), draw.choice([1, 3, 4])
        toggles, has_teacher, has_local = (draw.random() < 0.5 for _ in range(3))
        layers = toggles and way != "State", has_teacher and is_outer and ending != "newcomer", has_local and is_outer
        end = changes, ending, draw.randrange(10, 13)
        size, swaps_at = draw.choice([2, 3]), draw.randrange(6, 9) if is_outer else None
        restarts = is_outer and ending.startswith("restart")
        mistake = [None, "moments of two ranks", "no weights"][seed % 3] if restarts else None
        if mistake == "moments of two ranks":
            dtype, settings = torch.float64, (settings[0], "AdamW", settings[2])
        return cls(seed, way, size, dtype, *settings, *flags, *end, *layers, swaps_at, mistake)

    @property
    def takes_outer_steps(self):
        return self.way in ("Outer", "Group with outer steps")

    @property
    def config(self):
        outer = f"every={self.every} outer=nesterov:rate=1,momentum={MOMENTUM}" if self.takes_outer_steps else ""
        return f"codec={self.codec} node=off min_compress=0 timeout=120 {outer}"

    def mistakes(self):
        """Those that the restarted job must name."""
        shares_local = (self.way, self.ending, self.has_local) == ("Outer", "restart from one rank", True)
        if self.mistake == "no weights":  # This mistake is refused.
            return set()
        if shares_local:
            return {self.mistake, "local layers of rank 0"} - {None}
        return {self.mistake} - {None}

    def refusal(self):
        """The words of the error with which the script must end, or None."""
        if "unfreeze" in self.changes.values() and self.way != "Outer":
            return "'frozen' was"
        loads = [each for _, each in sorted(self.changes.items()) if each.startswith("load")]
        if self.way == "State" and loads[-1:] == ["load on one rank"]:
            return "parameter 'weight' has other values on rank"
        return None


class Network(torch.nn.Module):
    def __init__(self, script, seed):
        super().__init__()
        torch.manual_seed(seed)
        self.weight = torch.nn.Parameter(torch.randn(64, 64))
        self.first, self.second = torch.nn.Linear(3, 5), torch.nn.Linear(3, 5)
        if script.is_tied:
            self.second.weight = self.first.weight
        self.frozen = torch.nn.Parameter(torch.randn(64), requires_grad=False)
        self.rare = torch.nn.Parameter(torch.randn(4))
        if script.has_unused:
            self.unused = torch.nn.Parameter(torch.randn(4))
        self.teacher = torch.nn.Parameter(torch.zeros(64), requires_grad=False)
        self.own = torch.nn.Parameter(torch.randn(4), requires_grad=script.has_local)
        self.register_buffer("offset", torch.randn(64, 1))
        self.register_buffer("running", torch.zeros(()))
        self.to(script.dtype)

    def forward(self, batch):
        """The loss of the batch with this number."""
        target = torch.randn(64, 64, generator=torch.Generator().manual_seed(batch), dtype=torch.float64)
        target = target.to(self.weight.device)
        self.running.copy_(0.5 * self.running.double() + self.weight.detach().double().mean())
        loss = (self.weight.double() + self.frozen.double() / 8 + self.offset.double() - target).square().sum() / 2
        loss = loss + (self.own.double() - target[1, :4]).square().sum()
        for layer in self.first, self.second:
            loss = loss + (layer.weight.double() + layer.bias.double()[:, None] - target[:5, :3]).square().sum() / 8
        return loss + (self.rare.double() - target[0, :4]).square().sum() if batch % 3 == 0 else loss


def checkpoint_of(script):
    """What a script loads: all but the frozen and local parameters and the buffers, which leave the oracle simple."""
    left_out = "frozen", "offset", "running", "teacher", "own"
    return {name: each for name, each in Network(script, 99).state_dict().items() if name not in left_out}


def change(script, number, model, is_last_rank):
    """What the script does after the optimiser's step. Returns whether it has loaded weights."""
    what = script.changes.get(number)
    if script.has_teacher:
        model.teacher.copy_(model.teacher.double().lerp(model.weight.detach()[0].double(), 0.5))
    if what == "unfreeze":
        model.frozen.requires_grad_(True)
    if what == "NaN" and is_last_rank and script.takes_outer_steps:
        model.weight.data[3, 5] = float("nan")
    loads = what == "load" or (what == "load on one rank" and is_last_rank)
    if loads:
        model.load_state_dict({name: each + number / 8 for name, each in checkpoint_of(script).items()}, strict=False)
    return loads


def save_with_other_weights(script, model, together):
    own = copy.deepcopy(model.state_dict())
    model.load_state_dict(checkpoint_of(script), strict=False)
    together.state_dict()
    model.load_state_dict(own)


def set_moments(optimizer, first, second):
    for state in optimizer.state.values():
        state["exp_avg"].fill_(first)
        state["exp_avg_sq"].fill_(second)


def has_nan_gradients(script, number):
    return script.changes.get(number) == "NaN" and not script.takes_outer_steps


# ---- The script, under Gossamer ------------------------------------------------------------------------------------


def on_host(tree):
    if isinstance(tree, dict):
        return {key: on_host(each) for key, each in tree.items()}
    if isinstance(tree, list):
        return [on_host(each) for each in tree]
    return tree.cpu() if isinstance(tree, torch.Tensor) else tree


def run(rank, script, saved, arrival, device_of):
    """One process of one job. Returns its batches by step, its model, and its checkpoint if a job is to follow."""
    model = network = Network(script, rank).to(device_of(rank))
    optimizer = OPTIMISERS[script.optimiser](model.parameters())
    local = ["own"] * script.has_local
    if script.way == "State":
        torch.distributed.init_process_group("gloo")
        network = torch.nn.parallel.DistributedDataParallel(model, find_unused_parameters=True)
        together = gossamer.torch.State(model, script.config)
        network.register_comm_hook(together, gossamer.torch.hook)
    elif script.way == "Outer":
        together = gossamer.torch.Outer(model, script.config, optimizer=optimizer, local=local)
    else:
        together = gossamer.torch.Group(model, optimizer, script.config + " patience=60", local=local)
    if saved:
        model.frozen.requires_grad_("unfreeze" in script.changes.values())
        for each, state in zip((model, optimizer, together), saved[rank if script.ending == "restart" else 0]):
            if each is not model or script.mistake != "no weights":
                each.load_state_dict(state)
        if script.mistake == "moments of two ranks":  # The rank of the second moments has never had a gradient.
            set_moments(optimizer, 5, 0)
        if script.optimiser == "masters":
            optimizer.follow()
    if script.way.startswith("Group"):
        steps = together.steps(10**9 if arrival else STEPS)
    else:
        numbers = range(script.ends_at + 1 if saved else 0, STEPS)
        steps = (gossamer.Step(number, number * script.size + rank, rank, script.size) for number in numbers)
    batches, checkpoint = {}, None
    for step in steps:
        if step.rank >= 0 or together.rank >= 0:  # a newcomer with other frozen weights is an idle member at first
            batches[step.number] = step.batch if step.rank >= 0 else None
        is_last_rank = rank == script.size - 1
        optimizer.zero_grad(set_to_none=True)
        model.first.requires_grad_(True)
        spoils = has_nan_gradients(script, step.number) and is_last_rank
        (network(step.batch) * (float("nan") if spoils else 1)).backward()
        if script.way.startswith("Group"):
            together.average()
        if script.takes_outer_steps or bool(model.weight.grad.float().isfinite().all()):
            optimizer.step()
        change(script, step.number, model, is_last_rank)
        if step.number == script.swaps_at:
            save_with_other_weights(script, model, together)
        model.first.requires_grad_(not script.toggles)
        if script.way == "Outer":
            together.step()
        if arrival and step.number >= script.ends_at and arrival.is_last(step, rank == script.size):
            break
        if step.number == script.ends_at and script.ending.startswith("restart"):
            if script.ending == "restart from one rank":
                together.flush()
            checkpoint = copy.deepcopy([each.state_dict() for each in (model, optimizer, together)])
        if step.number == script.ends_at and script.ending not in ("last step", "newcomer"):
            break
    if script.way != "State":
        together.flush()
    together.close()
    return batches, on_host(model.state_dict()), on_host(checkpoint)


# ---- The oracle ----------------------------------------------------------------------------------------------------


def trained_of(model):
    return {name: each for name, each in model.named_parameters() if each.requires_grad and name != "own"}


def values_of(model):
    return {name: each.detach().double().clone() for name, each in trained_of(model).items()}


def assign(model, values):
    for name, each in trained_of(model).items():
        each.data.copy_(values[name])


def mean_of(all_values):
    return {name: sum(each[name] for each in all_values) / len(all_values) for name in all_values[0]}


def with_mean_gradients(script, plan):
    """plan: for each step the batches, by process."""
    model = Network(script, 0)
    optimizer = OPTIMISERS[script.optimiser](model.parameters())
    late = None  # a model of which the last rank alone has loaded the weights
    for number, batches in enumerate(plan):
        gradients = {}
        batches = {process: batch for process, batch in batches.items() if batch is not None}
        for process, batch in batches.items():
            own = late[0] if late and process == script.size - 1 else model
            own.zero_grad(set_to_none=True)
            own(batch).backward()
            for name, each in trained_of(own).items():
                if each.grad is not None:
                    gradients[name] = gradients.get(name, 0) + each.grad.double() / len(batches)
        for own, its_optimizer in [(model, optimizer), *([late] if late else [])]:
            for name, each in trained_of(own).items():
                each.grad = gradients[name].to(each.dtype) if name in gradients else None
            if not has_nan_gradients(script, number):
                its_optimizer.step()
        if script.changes.get(number) == "load on one rank" and not late:
            other = copy.deepcopy((model, optimizer))
            change(script, number, other[0], True)
            late = other
            if script.way == "Group" and script.changes.get(number - 1) == "load":  # the members are comparing anyway
                (model, optimizer), late = late, None
            continue
        change(script, number, model, False)
        if late:
            change(script, number, late[0], True)
            if script.way == "Group":  # the members take over the weights after the next step
                (model, optimizer), late = late, None
    return values_of(model)


class OuterOracle:
    """The formulas of docs/reference/methods/outer_steps.md, in float64."""

    def __init__(self, script):
        self.script = script
        self.models = [Network(script, 0) for _ in range(script.size)]
        self.optimizers = [OPTIMISERS[script.optimiser](each.parameters()) for each in self.models]
        self.begin_anew(values_of(self.models[0]))

    def begin_anew(self, common):
        self.common, self.momentum = common, dict.fromkeys(common, 0)
        self.local_steps, self.loaders = 0, set()
        self.hand_out()

    def hand_out(self):
        for model, optimizer in zip(self.models, self.optimizers):
            assign(model, self.common)
            if self.script.optimiser == "masters":
                optimizer.follow()
        self.rounded = values_of(self.models[0])
        self.healthy = [self.rounded] * len(self.models)

    def step(self, number, batches):
        if len(batches) > len(self.models):
            self.models.append(copy.deepcopy(self.models[0]))
            self.optimizers.append(OPTIMISERS[self.script.optimiser](self.models[-1].parameters()))
            self.hand_out()
        for process, batch in batches.items():
            if batch is None:
                continue
            model = self.models[process]
            model.zero_grad(set_to_none=True)
            model(batch).backward()
            self.optimizers[process].step()
            if change(self.script, number, model, process == self.script.size - 1):
                self.loaders.add(process)
                self.healthy[process] = values_of(model)
        self.local_steps += 1
        if self.local_steps % self.script.every == 0:
            self.exchange(MOMENTUM)

    def set_teachers(self, values):
        for model in self.models:
            model.teacher.copy_(values)

    def flush(self):
        self.exchange()
        self.set_teachers(sum(each.teacher.double() for each in self.models) / len(self.models))

    def exchange(self, beta=None):
        """Without `beta`: a flush."""
        values = [values_of(model) for model in self.models]
        is_unfrozen = len(values[0]) > len(self.common)
        for process, own in enumerate(values):
            if not all(bool(each.isfinite().all()) for each in own.values()):
                values[process] = values[0] if is_unfrozen else self.healthy[process]
                self.models[process].teacher.copy_(self.models[0].teacher)
                moments = [each for state in self.optimizers[process].state.values() for each in state.values()]
                if not all(each is None or bool(each.float().isfinite().all()) for each in moments):
                    self.optimizers[process].state.clear()
        if self.loaders or is_unfrozen:
            self.set_teachers(self.models[min(self.loaders, default=0)].teacher)
            are_some = 0 < len(self.loaders) < len(values)
            return self.begin_anew(values[min(self.loaders)] if are_some else mean_of(values))
        for name, mean in mean_of(values).items():
            move = mean - self.rounded[name]
            if beta is not None:
                self.momentum[name] = beta * self.momentum[name] + move
                move = move + beta * self.momentum[name]
            self.common[name] = self.common[name] + move
        self.hand_out()


def with_outer_steps(script, plan):
    oracle = OuterOracle(script)
    for number, batches in enumerate(plan):
        oracle.step(number, batches)
        if number == script.ends_at and (script.way, script.ending) == ("Group with outer steps", "restart"):
            oracle.set_teachers(oracle.models[0].teacher)  # Founders begin with the frozen parameters of rank 0.
        if number == script.ends_at and script.ending == "restart from one rank":
            oracle.flush()
            for optimizer in oracle.optimizers[1:]:
                optimizer.load_state_dict(copy.deepcopy(oracle.optimizers[0].state_dict()))
        if number == script.ends_at and script.mistake == "moments of two ranks":
            for optimizer in oracle.optimizers:
                set_moments(optimizer, 0, 0)
    oracle.flush()
    return values_of(oracle.models[0]) | {name: getattr(oracle.models[0], name).detach() for name in ("teacher", "own")}


def errors_of(script, plan, model):
    """How far each parameter is from the oracle's, in the root mean square, by the way of the largest parameter."""
    wanted = (with_outer_steps if script.takes_outer_steps else with_mean_gradients)(script, plan)
    first = {name: each.double() for name, each in Network(script, 0).state_dict().items()}
    wanted = {name: first[name] for name in ("frozen", "offset")} | wanted
    way = (wanted["weight"] - first["weight"]).square().mean()
    return {name: float(((model[name].double() - each).square().mean() / way).sqrt()) for name, each in wanted.items()}


class Scripts(unittest.TestCase):
    device_of = staticmethod(lambda rank: "cpu")
    seeds = 40

    def test_end_as_the_oracle_does_or_with_words(self):
        for seed in range(int(os.environ.get("GOSSAMER_SCRIPTS", self.seeds))):
            script = Script.of(seed)
            with self.subTest(script):
                self.check(script)

    def test_the_usual_seeds_make_each_mistake(self):
        scripts = [each for each in map(Script.of, range(Scripts.seeds)) if not each.refusal()]
        self.assertEqual(set().union(*(each.mistakes() for each in scripts)), set(MISTAKES))
        self.assertIn("no weights", [each.mistake for each in scripts])

    def check(self, script):
        arrival = Arrival(2 * script.every) if script.ending == "newcomer" and not script.refusal() else None
        job = Job(script.size, run, script, None, arrival, self.device_of)
        if arrival:
            arrival.add_to(job)
        jobs = [job.results()]
        if script.refusal():
            for error in jobs[0]:
                self.assertIsInstance(error, gossamer.Error)
            return self.assertTrue(any(script.refusal() in str(error) for error in jobs[0]), jobs[0])
        if script.ending.startswith("restart"):
            self.expect_no_errors(jobs[0])
            saved = [checkpoint for *_, checkpoint in jobs[0]]
            job = Job(script.size, run, script, saved, None, self.device_of)
            jobs.append(job.results())
        if script.mistake == "no weights":
            for error in jobs[-1]:
                self.assertIn("has other weights than when", str(error))
            return None
        if "local layers of rank 0" in script.mistakes():
            return self.assertIn(MISTAKES["local layers of rank 0"], str(jobs[-1][-1]))
        self.expect_no_errors(jobs[-1])
        said = " ".join(text for each in job.ranks for text in each.warnings)
        self.assertEqual({mistake for mistake, words in MISTAKES.items() if words in said}, script.mistakes(), said)
        models = [model for _, model, _ in jobs[-1]]
        for model in models[1:]:
            differing = [name for name, each in model.items() if bytes_of(each) != bytes_of(models[0][name])]
            self.assertEqual(differing, ["own"] * script.has_local)
        plan = self.plan_of(jobs)
        if not arrival:
            self.assertEqual(len(plan), script.ends_at + 1 if script.ending == "early stop" else STEPS)
        allowed = DTYPES[script.dtype] + CODECS[script.codec]
        errors = Fork(errors_of, script, plan, models[0]).result()
        self.assertEqual({name: error for name, error in errors.items() if not error <= allowed}, {})

    def expect_no_errors(self, results):
        self.assertEqual([each for each in results if isinstance(each, Exception)], [])

    def plan_of(self, jobs):
        steps = {}
        for results in jobs:
            for process, (batches, _, _) in enumerate(results):
                for number, batch in batches.items():
                    self.assertNotIn(process, steps.setdefault(number, {}), "a step is made twice")
                    steps[number][process] = batch
        everything = [batch for batches in steps.values() for batch in batches.values() if batch is not None]
        self.assertEqual(len(set(everything)), len(everything), "a batch comes twice")
        return [steps[number] for number in range(len(steps))]
