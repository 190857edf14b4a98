"""Outer steps under Hugging Face's Trainer and under Lightning, on two ranks. The oracle is a loop that is written by
hand, without Gossamer. Transformers downloads sentence-transformers/all-MiniLM-L6-v2."""

import contextlib
import copy
import dataclasses
import functools
import itertools
import os
import random
import shutil
import signal
import tempfile
import unittest
import warnings
from pathlib import Path
from unittest import mock

import lightning
import peft
import pytorch_lightning
import torch
import torch.distributed as dist
import transformers
from lightning.pytorch.callbacks import ModelCheckpoint
from lightning.pytorch.utilities.exceptions import SIGTERMException
from torch import nn
from torch.utils.data import DataLoader

import gossamer.lightning
import gossamer.pytorch_lightning
import gossamer.transformers

# Transformers asks this even without a GPU, and the tests' PyTorch has no CUDA runtime that could answer.
torch.cuda.is_current_stream_capturing = lambda: False
RANK = int(os.environ["RANK"])
os.environ.update(LOCAL_RANK=str(RANK), LOCAL_WORLD_SIZE="2", GROUP_RANK="0", TORCHELASTIC_RUN_ID="trainers")
dist.init_process_group("gloo")
FOLDER = [tempfile.mkdtemp() if RANK == 0 else None]
dist.broadcast_object_list(FOLDER)
FOLDERS = (Path(FOLDER[0], str(number)) for number in itertools.count())
EVERY, ACCUMULATED, FLUSH_EVERY, STEPS, MOMENTUM, RATE = 3, 2, 7, 17, 0.5, 0.1
CONFIG = f"every={EVERY} codec=identity outer=nesterov:rate=1,momentum={MOMENTUM}"
QUIET = {"use_cpu": True, "report_to": "none", "disable_tqdm": True, "logging_strategy": "no"}


def tearDownModule():
    dist.barrier()
    shutil.rmtree(FOLDER[0], ignore_errors=True)
    dist.destroy_process_group()


def everybodys(value):
    values = [None] * 2
    dist.all_gather_object(values, value)
    return values


def flat(model):
    return torch.cat([each.detach().flatten() for each in model.parameters()])


SAMPLES = [{"x": x, "labels": x.sum().sin()} for x in torch.randn(200, 9, generator=torch.manual_seed(0)).double()]


class Net(nn.Module):
    """Notes the batches of the training, and the weights at each evaluation."""

    def __init__(self, seed):
        super().__init__()
        torch.manual_seed(seed)
        self.layers = nn.Sequential(nn.Linear(9, 11), nn.Tanh(), nn.Linear(11, 1)).double()
        self.batches, self.evaluated = [], []

    def forward(self, x, labels):
        self.batches.append((x, labels)) if self.training else self.evaluated.append(flat(self))
        with torch.profiler.record_function("forward"):
            return {"loss": (self.layers(x)[:, 0] - labels).square().mean()}


def oracle(batches, local=False, stop=STEPS, flush_every=FLUSH_EVERY):
    """This rank's weights. batches: by rank. Rank 0 has the seed 0. local: whether each rank keeps the last layer of
    its own seed. The last step ends with the flush alone."""
    nets = [Net(rank if local else 0) for rank in range(len(batches))]
    parts = [net.layers[0] if local else net for net in nets]
    common, momentum = flat(parts[0]), 0

    def hand_out():
        for part in parts:
            nn.utils.vector_to_parameters(common.clone(), part.parameters())

    def exchange(beta):
        nonlocal common, momentum
        move = sum(map(flat, parts)) / len(parts) - common
        momentum = momentum if beta is None else beta * momentum + move
        common = common + move + (beta or 0) * momentum
        hand_out()

    hand_out()
    for step in range(1, stop + 1):
        for net, own in zip(nets, batches):
            net.zero_grad()
            for batch in own[(step - 1) * ACCUMULATED : step * ACCUMULATED]:
                (net(*batch)["loss"] / ACCUMULATED).backward()
            torch.optim.SGD(net.parameters(), RATE).step()
        if step % EVERY == 0:
            exchange(MOMENTUM)
        if step % flush_every == 0 or step == stop:
            exchange(None)
    return flat(nets[RANK])


@contextlib.contextmanager
def warnings_of_gossamer():
    """The list is filled at the end."""
    texts = []
    with warnings.catch_warnings(record=True) as said:
        warnings.simplefilter("always")
        yield texts
    texts += [str(each.message) for each in said if "gossamer:" in str(each.message)]


def collectives_between_steps(train):
    """How many collectives of PyTorch `train` makes between its first and its last forward pass, and its warnings."""
    with warnings_of_gossamer() as said, torch.profiler.profile() as profile:
        train()
    starts = [each.time_range.start for each in profile.events() if each.name == "forward"]
    calls = [each.time_range.start for each in profile.events() if each.name.startswith("c10d::")]
    return sum(min(starts) < each < max(starts) for each in calls), said


class Average:
    """A moving average of a Net's first layer."""

    def __init__(self, net):
        self.trained, self.average = net.layers[0], copy.deepcopy(net.layers[0])

    def update(self):
        for average, each in zip(self.average.parameters(), self.trained.parameters()):
            average.data.lerp_(each.data, 0.1)

    def swap(self, how):
        trained = copy.deepcopy(self.trained.state_dict())
        if how == "load_state_dict":
            self.trained.load_state_dict(self.average.state_dict())
        else:
            for each, average in zip(self.trained.parameters(), self.average.parameters()):
                each.data.copy_(average)
        self.average.load_state_dict(trained)


class Swap:
    """Puts other weights into a whole Net, which are 1 on rank 0 and 2 on rank 1, and later puts the Net's own back."""

    def __init__(self, net, how):
        self.net, self.how, self.trained = net, how, None

    def begin(self):
        self.trained = copy.deepcopy(self.net.state_dict())
        self.write({name: torch.full_like(each, 1 + RANK) for name, each in self.trained.items()})

    def end(self):
        if self.trained is not None:
            self.write(self.trained)
            self.trained = None

    def write(self, state):
        if self.how == "load_state_dict":
            self.net.load_state_dict(state)
        else:
            for name, each in self.net.named_parameters():
                each.data.copy_(state[name])


@dataclasses.dataclass
class Script:
    """What a program does beside the training. None of it may change the weights that the oracle finds."""

    seed: int
    local: bool
    swaps: str  #: how a moving average is swapped in for validations, if at all
    keeps: bool  #: whether the average is in keep=
    is_early: bool  #: whether the program's hooks are the earliest that its trainer has
    package: object  #: of Lightning
    stepping: str  #: under Lightning
    saver: str  #: who asks Trainer for evaluations and checkpoints

    @classmethod
    def all(cls):
        for seed in range(int(os.environ.get("GOSSAMER_SCRIPTS", 9))):
            draw = random.Random(seed)
            local, keeps, is_early = (draw.random() < 0.5 for _ in range(3))
            swaps, package = [None, "copy", "load_state_dict"][seed // 3 % 3], [lightning.pytorch, pytorch_lightning]
            ways = ["automatic", "manual", "own"][seed % 3], ["Trainer", "flags", "calls"][seed % 3]
            yield cls(seed, local, swaps, keeps, is_early, package[seed % 2], *ways)

    def options(self, average):
        return {"local": ["layers.2"] * self.local, "keep": [average.average] * self.keeps}


class Case(unittest.TestCase):
    def expect_alike(self, *tensors):
        for tensor in tensors:
            self.assertTrue(torch.equal(*everybodys(tensor)))

    def expect_as_oracle(self, net, batches):
        self.assertEqual(len(batches), STEPS * ACCUMULATED)
        self.expect_alike(flat(net), *net.evaluated)
        self.assertLess(float((flat(net) - oracle(everybodys(batches))).abs().max()), 1e-7)

    def expect_as_script(self, script, net, batches):
        self.assertEqual(len(batches), STEPS * ACCUMULATED)
        self.assertLess(float((flat(net) - oracle(everybodys(batches), script.local)).abs().max()), 1e-7)
        shared = len(flat(net.layers[0] if script.local else net))
        self.expect_alike(flat(net)[:shared])
        self.assertGreater(len(net.evaluated), 0)
        if script.keeps or not script.swaps:
            self.expect_alike(*(each[:shared] for each in net.evaluated))

    def expect_as_without_flushes(self, net):
        self.assertLess(float((flat(net) - oracle(everybodys(net.batches), flush_every=STEPS)).abs().max()), 1e-7)

    def expect_defaults_of_outer_steps(self, outer):
        self.assertEqual([outer.comm.config_value(key) for key in ("every", "codec")], ["30", "int4"])

    def expect_warning(self, said, words):
        self.assertEqual([words in each for each in said], [True], said)


class Scripted(transformers.TrainerCallback):
    def __init__(self, script, trainer, average):
        self.script, self.trainer, self.average = script, trainer, average
        self.is_swapped = False

    def on_optimizer_step(self, args, state, control, **_):
        self.average.update()

    def on_step_end(self, args, state, control, **_):
        is_time = state.global_step % FLUSH_EVERY == 0
        if self.script.swaps and control.should_evaluate:
            self.average.swap(self.script.swaps)
            self.is_swapped = True
        if self.script.saver == "flags" and is_time:
            control.should_save = control.should_evaluate = True
        if self.script.saver == "calls" and is_time:
            self.trainer.evaluate()
            control.should_save = True

    def on_evaluate(self, args, state, control, **_):
        if self.is_swapped:
            self.average.swap(self.script.swaps)
            self.is_swapped = False


class Stream(torch.utils.data.IterableDataset):
    def __iter__(self):
        return iter(SAMPLES)


class Transformers(Case):
    @staticmethod
    def trainer(folder, net, samples=SAMPLES, **options):
        usual = dict(
            max_steps=STEPS, learning_rate=RATE, optim="sgd", lr_scheduler_type="constant", max_grad_norm=0,
            per_device_train_batch_size=2, gradient_accumulation_steps=ACCUMULATED, **QUIET,
        )  # fmt: skip
        arguments = transformers.TrainingArguments(folder, **usual | options)
        return transformers.Trainer(net, arguments, train_dataset=samples, eval_dataset=SAMPLES[:4])

    def run_script(self, script, folder, checkpoint=None):
        own = {"eval_strategy": "steps", "eval_steps": FLUSH_EVERY, "save_steps": FLUSH_EVERY}
        own = own if script.saver == "Trainer" else {"save_strategy": "no"}
        net = Net(RANK)
        trainer, average = self.trainer(folder, net, ddp_static_graph=script.seed % 2 == 0, **own), Average(net)
        callbacks = [gossamer.transformers.Outer(trainer, CONFIG, **script.options(average))]
        callbacks.insert(0 if script.is_early else 1, Scripted(script, trainer, average))
        for each in callbacks:
            trainer.add_callback(each)
        trainer.train(checkpoint)
        dist.barrier()
        return net

    def test_random_scripts_end_and_resume_as_the_oracle_does(self):
        for script in Script.all():
            with self.subTest(script), warnings_of_gossamer() as said:
                net = self.run_script(script, folder := next(FOLDERS))
                self.expect_as_script(script, net, net.batches)
                resumed = self.run_script(script, next(FOLDERS), str(folder / f"checkpoint-{FLUSH_EVERY}"))
                self.expect_as_script(script, resumed, net.batches[: FLUSH_EVERY * ACCUMULATED] + resumed.batches)
            self.assertEqual(said, [])

    def test_weights_that_a_callback_swaps_in_before_it_asks_for_an_evaluation_do_not_enter_the_training(self):
        @dataclasses.dataclass
        class Swapping(transformers.TrainerCallback):
            calls: bool

            def on_step_end(self, args, state, control, **_):
                if state.global_step in (EVERY, FLUSH_EVERY):
                    if RANK in ranks:
                        swap.begin()
                    trainer.evaluate() if self.calls else setattr(control, "should_evaluate", True)

            def on_evaluate(self, args, state, control, **_):
                swap.end()

        for how, calls, ranks in ("copy", False, [0, 1]), ("load_state_dict", True, [0, 1]), ("copy", True, [0]):
            trainer, swap = self.trainer(next(FOLDERS), net := Net(0), save_strategy="no"), Swap(net, how)
            trainer.add_callback(Swapping(calls))
            trainer.add_callback(gossamer.transformers.Outer(trainer, CONFIG))
            with warnings_of_gossamer() as said:
                trainer.train()
            self.expect_as_without_flushes(net)
            if len(ranks) == 2:
                self.assertEqual((torch.cat(net.evaluated).unique().tolist(), said), ([1.5], []))
            elif RANK == 0:
                self.assertEqual(["only the ranks [0]" in each for each in said], [True] * 2)

    def test_ends_with_one_model_although_a_callback_writes_each_ranks_average(self):
        class Ending(transformers.TrainerCallback):
            def on_train_end(self, args, state, control, **_):
                Swap(net, "copy").begin()

        trainer = self.trainer(next(FOLDERS), net := Net(0), save_strategy="no")
        trainer.add_callback(Ending())
        trainer.add_callback(gossamer.transformers.Outer(trainer, CONFIG))
        trainer.train()
        self.assertLess(float((flat(net) - 1.5).abs().max()), 1e-6)

    def test_a_text_changes_only_the_keys_that_it_names(self):
        test, trainer = self, self.trainer(next(FOLDERS), Net(0), save_strategy="no")
        callback = gossamer.transformers.Outer(trainer, "timeout=600")

        class Looking(transformers.TrainerCallback):
            def on_step_end(self, *_, **__):
                test.expect_defaults_of_outer_steps(callback.outer)

        trainer.add_callback(callback)
        trainer.add_callback(Looking())
        trainer.train()

    def test_a_checkpoint_has_no_copies_of_a_frozen_base_that_the_ranks_have_alike(self):
        def train(checkpoint):
            (net := Net(RANK)).base = nn.Parameter(torch.ones(99), requires_grad=False)
            net._ddp_params_and_buffers_to_ignore = ["base"]
            trainer = self.trainer(folder, net, save_steps=FLUSH_EVERY)
            trainer.add_callback(gossamer.transformers.Outer(trainer, f"{CONFIG} node=off", local=["layers.2"]))
            trainer.train(checkpoint)
            dist.barrier()
            return flat(net)

        folder = next(FOLDERS)
        with warnings_of_gossamer() as said:
            whole, resumed = train(None), train(str(folder / f"checkpoint-{FLUSH_EVERY}"))
        self.assertLess(float((whole - resumed).abs().max()), 1e-6)
        self.assertEqual(said, [])
        saved = torch.load(folder / f"checkpoint-{FLUSH_EVERY}/gossamer_local_layers.pt")
        self.assertEqual([list(each) for each in saved], [["layers.2.weight", "layers.2.bias"]] * 2)

    def test_the_best_model_has_each_ranks_local_layer_and_a_checkpoint_without_it_is_named(self):
        def train(checkpoint):
            options = {"eval_strategy": "steps", "eval_steps": FLUSH_EVERY, "save_steps": FLUSH_EVERY}
            trainer = self.trainer(folder, net := Net(RANK), load_best_model_at_end=True, **options)
            trainer.add_callback(gossamer.transformers.Outer(trainer, CONFIG, local=["layers.2"]))
            trainer.train(checkpoint)
            return net, trainer.state.best_global_step

        folder = next(FOLDERS)
        net, best = train(None)
        self.assertLess(float((flat(net) - oracle(everybodys(net.batches), True, best)).abs().max()), 1e-7)
        if RANK == 0:
            (folder / f"checkpoint-{FLUSH_EVERY}/gossamer_local_layers.pt").unlink()
        dist.barrier()
        with warnings_of_gossamer() as said:
            train(str(folder / f"checkpoint-{FLUSH_EVERY}"))
        self.assertEqual(any("no local layers of rank 1" in each for each in said), RANK == 1)

    def test_a_trainer_that_gives_all_ranks_the_same_data_is_refused(self):
        arguments = transformers.TrainingArguments(next(FOLDERS), max_steps=1, **QUIET)
        (net := Net(0)).main_input_name = "x"
        trainer = transformers.Trainer(net, arguments, None, SAMPLES)
        trainer.add_callback(gossamer.transformers.Outer(trainer, "every=8"))
        with mock.patch.object(transformers.TrainingArguments, "world_size", 1):
            self.assertRaisesRegex(gossamer.ArgumentError, "knows of no other ranks", trainer.train)

    def test_makes_no_collectives_between_exchanges_or_names_their_cause(self):
        class Gathering(transformers.Trainer):
            def compute_loss(self, *arguments, **named):
                self.accelerator.gather(torch.ones(1))
                return super().compute_loss(*arguments, **named)

        def count(samples=SAMPLES[:20], kind=transformers.Trainer, **options):
            """Three epochs and a half."""
            (net := Net(0)).main_input_name = "x"
            usual = {"max_steps": STEPS, "per_device_train_batch_size": 2, "use_cpu": True}
            trainer = kind(net, transformers.TrainingArguments(next(FOLDERS), **usual, **options), None, samples)
            trainer.add_callback(gossamer.transformers.Outer(trainer, "every=8"))
            return collectives_between_steps(trainer.train)

        self.assertEqual(count(), (0, []))
        self.assertEqual(count(Stream(), accelerator_config={"dispatch_batches": False}), (0, []))
        self.assertEqual(count(logging_steps=8)[1], [])
        causes = {
            "dispatch_batches": {"samples": Stream()},
            "logging_steps": {"logging_steps": 3},
            "include_num_input_tokens_seen": {"include_num_input_tokens_seen": True},
            "collectives in Gathering": {"kind": Gathering},
        }
        for words, options in causes.items():
            calls, said = count(**options)
            self.assertGreater(calls, 0)
            if RANK == 0:
                self.expect_warning(said, words)

    def test_a_sigterm_on_one_rank_saves_the_common_model_at_the_next_exchange(self):
        class Signal(transformers.TrainerCallback):
            def on_step_begin(self, args, state, control, **_):
                if (RANK, state.global_step) == (1, EVERY):  # what the handler's timer does
                    next(filter(None, map(manager_of, trainer.callback_handler.callbacks)))._enable_checkpoint()

        def manager_of(callback):
            return getattr(callback, "jit_manager", None)

        self.addCleanup(signal.signal, signal.SIGTERM, signal.getsignal(signal.SIGTERM))
        trainer = self.trainer(folder := next(FOLDERS), net := Net(0), enable_jit_checkpoint=True)
        trainer.add_callback(Signal())
        trainer.add_callback(gossamer.transformers.Outer(trainer, CONFIG))
        trainer.train()
        self.assertLess(float((flat(net) - oracle(everybodys(net.batches), stop=2 * EVERY)).abs().max()), 1e-7)
        self.assertTrue((folder / f"checkpoint-{2 * EVERY}/gossamer_outer.pt").is_file())

    def test_a_kill_in_any_file_of_a_save_leaves_a_checkpoint_that_resumes_whole(self):
        """A copy of the folder, in which the file that is being written is cut short, is what a kill would leave."""

        def train(folder, checkpoint=None):
            trainer = self.trainer(folder, net := Net(RANK), save_steps=FLUSH_EVERY, save_total_limit=1)
            trainer.add_callback(gossamer.transformers.Outer(trainer, CONFIG, local=["layers.2"]))
            trainer.train(checkpoint)
            dist.barrier()
            return flat(net)

        def with_kills(write):
            def write_and_copy(value, path, *arguments, **named):
                write(value, path, *arguments, **named)
                if RANK == 0 and f"/checkpoint-{2 * FLUSH_EVERY}/" in str(path):
                    left.append(shutil.copytree(folder, f"{folder}.{len(left)}"))
                    os.truncate(Path(left[-1], Path(path).relative_to(folder)), 10)

            return write_and_copy

        folder, left, states = next(FOLDERS), [], transformers.TrainerState
        with mock.patch("torch.save", with_kills(torch.save)):
            with mock.patch.object(states, "save_to_json", with_kills(states.save_to_json)):
                whole = train(folder)
        left = everybodys(left)[0]
        self.assertGreaterEqual(len(left), 5)
        for each in left:
            self.assertTrue(Path(each, f"checkpoint-{FLUSH_EVERY}").is_dir(), each)
        dist.barrier()
        for each in left:
            with warnings_of_gossamer() as said:
                self.assertLess(float((train(each, True) - whole).abs().max()), 1e-6)
            self.assertEqual(said, [])

    def test_ranks_that_find_different_checkpoints_are_refused(self):
        self.train(folder := next(FOLDERS))
        with self.assertRaisesRegex(gossamer.ArgumentError, r"from the steps \[7, 14\]"):
            self.train(next(FOLDERS), str(folder / f"checkpoint-{(1 + RANK) * FLUSH_EVERY}"))

    def test_a_model_that_rank_0_saves_alone_is_named(self):
        class Saving(transformers.TrainerCallback):
            def on_step_end(self, args, state, control, **_):
                if (RANK, state.global_step) == (0, 2):
                    trainer.save_model()

        trainer = self.trainer(next(FOLDERS), Net(0))
        trainer.add_callback(Saving())
        trainer.add_callback(gossamer.transformers.Outer(trainer, CONFIG))
        with warnings_of_gossamer() as said:
            trainer.train()
        self.assertEqual(["saves its own model" in each for each in said], [True] * (RANK == 0))

    @staticmethod
    def train(folder, checkpoint=None):
        options = {"eval_strategy": "steps", "eval_steps": FLUSH_EVERY, "save_steps": FLUSH_EVERY}
        trainer = Transformers.trainer(folder, net := Net(0), **options)
        trainer.add_callback(gossamer.transformers.Outer(trainer, CONFIG))
        trainer.train(resume_from_checkpoint=checkpoint)
        dist.barrier()
        return net

    def test_accumulates_evaluates_saves_and_resumes(self):
        folder = next(FOLDERS)
        net = self.train(folder)
        self.assertGreaterEqual(len(net.evaluated), 2)
        self.expect_as_oracle(net, net.batches)
        resumed = self.train(next(FOLDERS), str(folder / f"checkpoint-{FLUSH_EVERY}"))
        self.expect_as_oracle(resumed, net.batches[: FLUSH_EVERY * ACCUMULATED] + resumed.batches)
        if RANK == 0:
            shutil.rmtree(folder / f"checkpoint-{STEPS}")
        dist.barrier()
        resumed = self.train(folder, True)
        self.expect_as_oracle(resumed, net.batches[: 2 * FLUSH_EVERY * ACCUMULATED] + resumed.batches)

    def test_fine_tunes_a_pretrained_model_with_and_without_peft(self):
        """Each rank sees two of the four classes, so a rank alone gets half of the held-out sentences right."""
        name = "sentence-transformers/all-MiniLM-L6-v2"
        topics = [
            "dog cat horse cow sheep rabbit tiger goat",
            "bread cheese soup rice pasta cake salad pizza",
            "car train bus truck boat plane bicycle tram",
            "violin piano flute guitar drum trumpet harp cello",
        ]
        tokenizer = transformers.AutoTokenizer.from_pretrained(name)

        def samples(labels, part):
            words = [(word, label) for label in labels for word in topics[label].split()[part]]
            return [{**tokenizer(f"this is a {word}"), "labels": label} for word, label in words]

        for uses_peft in False, True:
            model = transformers.AutoModelForSequenceClassification.from_pretrained(name, num_labels=4)
            if uses_peft:
                model = peft.get_peft_model(model, peft.LoraConfig(task_type="SEQ_CLS", r=8))
            arguments = transformers.TrainingArguments(
                next(FOLDERS), max_steps=40, learning_rate=3e-3 if uses_peft else 1e-4, per_device_train_batch_size=4,
                eval_strategy="steps", eval_steps=20, save_steps=20, load_best_model_at_end=True, **QUIET,
            )  # fmt: skip
            held_out = samples(range(4), slice(6, None))
            own = samples([2 * RANK, 2 * RANK + 1], slice(6))
            trainer = transformers.Trainer(model, arguments, None, own, held_out, processing_class=tokenizer)
            trainer.add_callback(callback := gossamer.transformers.Outer(trainer, "every=10 codec=int4 node=off"))
            with warnings.catch_warnings(record=True) as said:
                trainer.train()
            self.assertEqual([str(each.message) for each in said if "gossamer:" in str(each.message)], [])
            self.expect_alike(flat(model))
            found = trainer.predict(held_out)
            self.assertGreaterEqual((found.predictions.argmax(1) == found.label_ids).mean(), 7 / 8, uses_peft)
            self.assertLess(callback.stats.bytes_sent, (0.3 if uses_peft else 20) * len(flat(model)))


class Module(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.net = Net(RANK)

    def training_step(self, batch):
        return self.net(**batch)["loss"]

    def validation_step(self, batch):
        self.log("loss", self.net(**batch)["loss"], batch_size=1)

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), RATE)


class Gan(lightning.LightningModule):
    """Lightning freezes the layers of all other optimisers."""

    def __init__(self):
        super().__init__()
        self.automatic_optimization = False
        self.nets = nn.ModuleList([Net(RANK), Net(RANK + 2)])

    def training_step(self, batch):
        for net, optimizer in zip(self.nets, self.optimizers()):
            self.toggle_optimizer(optimizer)
            optimizer.zero_grad()
            self.manual_backward(net(**batch)["loss"])
            optimizer.step()
            self.untoggle_optimizer(optimizer)

    def configure_optimizers(self):
        return [torch.optim.Adam(each.parameters()) for each in self.nets]


def module_of(script):
    class Scripted(script.package.LightningModule):
        """Under manual optimisation a batch has the samples of a whole step."""

        def __init__(self, first_step):
            super().__init__()
            self.layers = (net := Net(RANK)).layers
            self.nets, self.average = [net], Average(net)  # The list hides the net from PyTorch.
            self.automatic_optimization = script.stepping == "automatic"
            self.first_step = first_step

        def training_step(self, batch):
            net = self.nets[0].train()
            if self.automatic_optimization:
                return net(**batch)["loss"]
            optimizer = self.optimizers(use_pl_optimizer=script.stepping == "manual")
            optimizer.zero_grad()
            for part in zip(batch["x"].chunk(ACCUMULATED), batch["labels"].chunk(ACCUMULATED)):
                self.manual_backward(net(*part)["loss"] / ACCUMULATED)
            return optimizer.step()

        def on_train_batch_end(self, *_):
            self.average.update()
            self.trainer.should_stop = len(self.nets[0].batches) == (STEPS - self.first_step) * ACCUMULATED

        def validation_step(self, batch):
            self.nets[0].eval()(**batch)

        def swap(self, is_time=True):
            if script.swaps and is_time:
                self.average.swap(script.swaps)

        def on_validation_model_eval(self):
            self.swap(script.is_early)

        def on_validation_start(self):
            self.swap(not script.is_early)

        on_validation_end = swap

        def configure_optimizers(self):
            return torch.optim.SGD(self.parameters(), RATE)

    return Scripted


class Lightning(Case):
    @staticmethod
    def trainer(strategy=None, package=lightning.pytorch, **options):
        quiet = {"logger": False, "enable_progress_bar": False, "enable_model_summary": False}
        strategy = strategy or gossamer.lightning.Outer(CONFIG)
        return package.Trainer(accelerator="cpu", devices=2, strategy=strategy, **quiet, **options)

    def run_script(self, script, folder, checkpoint=None):
        module = module_of(script)(FLUSH_EVERY if checkpoint else 0)
        adapter = gossamer.lightning if script.package is lightning.pytorch else gossamer.pytorch_lightning
        accumulated = ACCUMULATED if module.automatic_optimization else 1

        class Saving(script.package.Callback):
            def on_validation_end(self, trainer, module):
                trainer.save_checkpoint(folder / "with the average.ckpt")

            def on_train_epoch_end(self, trainer, module):
                trainer.save_checkpoint(folder / f"{trainer.current_epoch}.ckpt")

        trainer = self.trainer(
            adapter.Outer(CONFIG, **script.options(module.average)), script.package, max_epochs=9, callbacks=Saving(),
            accumulate_grad_batches=accumulated, limit_train_batches=FLUSH_EVERY * accumulated,
            enable_checkpointing=False,
        )  # fmt: skip
        batches = DataLoader(SAMPLES, 2 * ACCUMULATED // accumulated, shuffle=True)
        trainer.fit(module, batches, DataLoader(SAMPLES[:4]), ckpt_path=checkpoint)
        trainer.validate(module, DataLoader(SAMPLES[:4]), verbose=False)
        return module.nets[0]

    def test_random_scripts_end_and_resume_as_the_oracle_does(self):
        for script in Script.all():
            with self.subTest(script), warnings_of_gossamer() as said:
                net = self.run_script(script, folder := next(FOLDERS))
                self.expect_as_script(script, net, net.batches)
                resumed = self.run_script(script, next(FOLDERS), folder / "0.ckpt")
                self.expect_as_script(script, resumed, net.batches[: FLUSH_EVERY * ACCUMULATED] + resumed.batches)
            self.assertEqual(said, [])

    def test_ends_with_one_model_although_a_callback_writes_each_ranks_average(self):
        callback = lightning.pytorch.callbacks.WeightAveraging()
        trainer = self.trainer(max_steps=STEPS, callbacks=callback, enable_checkpointing=False, limit_val_batches=0)
        trainer.fit(module := Module(), DataLoader(SAMPLES, 2))
        mean = sum(everybodys(flat(callback._average_model.module))) / 2
        self.assertLess(float((flat(module) - mean).abs().max()), 1e-7)

    def test_weights_that_a_hook_swaps_in_for_a_checkpoint_do_not_enter_the_training(self):
        class Swapping(Module):
            def on_train_batch_end(self, *_):
                if len(self.net.batches) == EVERY * ACCUMULATED:  # An exchange is due.
                    swap.begin()
                    self.trainer.save_checkpoint(folder / "batch.ckpt")

            def on_train_epoch_end(self):
                swap.begin()

            def on_train_batch_start(self, *_):
                swap.end()

            on_train_end = on_train_batch_start

        class Resting(Module):
            def training_step(self, batch):
                return 0 * super().training_step(batch)

        def trainer(**options):
            usual = {"accumulate_grad_batches": ACCUMULATED, "limit_train_batches": FLUSH_EVERY * ACCUMULATED}
            return self.trainer(max_steps=STEPS, **usual, **options)

        for how in "copy", "load_state_dict":
            folder, swap = next(FOLDERS), Swap((module := Swapping()).net, how)
            with warnings_of_gossamer() as said:
                saving = ModelCheckpoint(folder, "{step}", save_top_k=-1)
                trainer(callbacks=saving).fit(module, DataLoader(SAMPLES, 2))
            self.assertEqual(said, [])
            self.expect_as_without_flushes(module.net)
            for file in "batch.ckpt", f"step={FLUSH_EVERY}.ckpt":
                saved = torch.load(folder / file)["state_dict"].values()
                self.assertEqual(torch.cat([each.flatten() for each in saved]).unique().tolist(), [1.5])
            # Without steps and without earlier momentum, the loaded weights must stay.
            resuming = trainer(enable_checkpointing=False)
            resuming.fit(resumed := Resting(), DataLoader(SAMPLES, 2), ckpt_path=folder / "batch.ckpt")
            self.assertLess(float((flat(resumed) - 1.5).abs().max()), 1e-6)

    def test_a_text_changes_only_the_keys_that_it_names(self):
        test, strategy = self, gossamer.lightning.Outer("timeout=600")

        class Looking(Module):
            def on_train_batch_end(self, *_):
                test.expect_defaults_of_outer_steps(strategy.outer)

        self.trainer(strategy, max_steps=3, default_root_dir=next(FOLDERS)).fit(Looking(), DataLoader(SAMPLES, 2))

    def test_a_hook_that_clamps_gets_validations_of_one_model(self):
        class Clamping(Module):
            def on_train_batch_end(self, *_):
                self.net.layers[0].weight.data.clamp_(-0.05, 0.05)

        for config in CONFIG, f"{CONFIG} fragments=2 late=1", f"{CONFIG} mixing=average":
            options = {"max_steps": STEPS, "val_check_interval": EVERY, "default_root_dir": next(FOLDERS)}
            trainer = self.trainer(gossamer.lightning.Outer(config), num_sanity_val_steps=0, **options)
            with warnings_of_gossamer() as said:
                trainer.fit(module := Clamping(), DataLoader(SAMPLES, 2), DataLoader(SAMPLES[:2]))
            self.assertEqual((len(module.net.evaluated), said), (STEPS // EVERY, []))
            self.expect_alike(*module.net.evaluated)
            self.assertIn("gossamer_outer", torch.load(trainer.checkpoint_callback.best_model_path))

    def test_counts_the_steps_of_a_module_that_leaves_lightnings_optimiser_or_steps_in_a_hook(self):
        class Manual(Module):
            def __init__(self):
                super().__init__()
                self.automatic_optimization = False

            def training_step(self, batch):
                self.manual_backward(self.net(**batch)["loss"] / ACCUMULATED)
                if way != "hook":
                    self.step(by_lightning=way == "accumulates" or len(self.net.batches) <= 2 * ACCUMULATED)

            def on_train_batch_end(self, *_):
                if way == "hook":
                    self.step(by_lightning=False)

            def step(self, by_lightning):
                if len(self.net.batches) % ACCUMULATED == 0:
                    (optimizer := self.optimizers(use_pl_optimizer=by_lightning)).step()
                    optimizer.zero_grad()

            def on_train_end(self):
                self.steps = self.trainer.strategy.outer.steps

        # From its first own step on, each batch of a module counts. The last batch ends with the flush alone.
        for way, steps in {"accumulates": 9, "switches": 2 + 15, "hook": 19}.items():
            trainer = self.trainer(max_epochs=1, limit_train_batches=10 * ACCUMULATED, enable_checkpointing=False)
            trainer.fit(module := Manual(), DataLoader(SAMPLES, 2))
            self.assertEqual(module.steps, steps, way)
            self.expect_alike(flat(module))

    def test_weight_averaging_resumes_and_validates_with_each_ranks_own_local_layer(self):
        def trainer(callback=lightning.pytorch.callbacks.WeightAveraging):
            saving = ModelCheckpoint(folder, "{epoch}", save_top_k=-1, enable_version_counter=False)
            strategy = gossamer.lightning.Outer(CONFIG, local=["net.layers.2"])
            return self.trainer(strategy, max_epochs=2, limit_train_batches=FLUSH_EVERY, callbacks=[callback(), saving])

        def head(module):
            return flat(module.net.layers[2])

        folder, batches = next(FOLDERS), DataLoader(SAMPLES, 2)
        with warnings_of_gossamer() as said:
            trainer().fit(whole := Module(), batches)
            trainer().validate(validated := Module(), batches, folder / "epoch=1.ckpt", verbose=False)
            trainer().fit(resumed := Module(), batches, ckpt_path=folder / "epoch=0.ckpt")
        self.assertEqual(said, [])
        for module in validated, resumed:
            self.assertLess(float((head(module) - head(whole)).abs().max()), 1e-7)
        older = functools.partial(lightning.pytorch.callbacks.StochasticWeightAveraging, RATE)
        with warnings_of_gossamer() as said:
            trainer(older).fit(Module(), batches)
            trainer(older).fit(Module(), batches, ckpt_path=folder / "epoch=0.ckpt")
        if RANK == 0:
            self.assertTrue(any("Take WeightAveraging" in each for each in said), said)

    def test_the_search_for_a_learning_rate_leaves_nothing_behind(self):
        def trainer(**options):
            usual = {"default_root_dir": next(FOLDERS), "enable_checkpointing": False, "limit_val_batches": 0}
            return self.trainer(max_steps=FLUSH_EVERY, accumulate_grad_batches=ACCUMULATED, **usual, **options)

        def expect_usual_fit(trainer):
            trainer.fit(module := Module(), DataLoader(SAMPLES, 2))
            wanted = oracle(everybodys(module.net.batches[-FLUSH_EVERY * ACCUMULATED :]), stop=FLUSH_EVERY)
            self.assertLess(float((flat(module) - wanted).abs().max()), 1e-7)

        with warnings_of_gossamer() as said:
            (other := Module()).net = Net(7)
            tuner = lightning.pytorch.tuner.Tuner(searching := trainer())
            tuner.lr_find(other, DataLoader(SAMPLES, 2), num_training=11, max_lr=0.1, update_attr=False)
            expect_usual_fit(searching)
            finder = lightning.pytorch.callbacks.LearningRateFinder(1e-3, 0.1, 11, update_attr=False)
            expect_usual_fit(trainer(callbacks=finder))
        self.assertEqual(said, [])

    def test_makes_no_collectives_between_exchanges_or_names_their_cause(self):
        class Logging(Module):
            def on_train_batch_end(self, *_):
                self.log("one", 1.0, sync_dist=True, prog_bar=True)

        def count(kind=Module, **options):
            usual = {"accelerator": "cpu", "devices": 2, "max_steps": STEPS, "default_root_dir": next(FOLDERS)}
            trainer = lightning.Trainer(strategy=gossamer.lightning.Outer("every=8"), **usual, **options)
            return collectives_between_steps(lambda: trainer.fit(kind(), DataLoader(SAMPLES, 2)))

        self.assertEqual(count(), (0, []))
        for words, options in {"max_time": {"max_time": {"days": 1}}, "sync_dist": {"kind": Logging}}.items():
            calls, said = count(**options)
            self.assertGreater(calls, 0)
            if RANK == 0:
                self.expect_warning(said, words)

    def test_a_sigterm_on_one_rank_stops_all_ranks_after_the_next_exchange(self):
        class Signalled(Module):
            def on_train_batch_start(self, batch, number):
                if (RANK, number) == (1, EVERY + 1):
                    signal.raise_signal(signal.SIGTERM)

        for config, steps in (CONFIG, 2 * EVERY + 1), (f"{CONFIG} late=1", 2 * EVERY + 2):
            saving = ModelCheckpoint(folder := next(FOLDERS), "last", save_on_exception=True)
            trainer = self.trainer(gossamer.lightning.Outer(config), max_steps=STEPS, callbacks=saving)
            with warnings_of_gossamer() as said, self.assertRaises(SIGTERMException):
                trainer.fit(module := Signalled(), DataLoader(SAMPLES, 2))
            self.assertEqual((trainer.global_step, said), (steps, []))
            self.expect_alike(flat(module))
            self.assertIn("gossamer_outer", torch.load(folder / "last.ckpt"))

    def test_checkpoints_between_the_forward_and_the_backward_pass(self):
        class Saving(Module):
            def training_step(self, batch):
                loss = super().training_step(batch)
                self.save(len(self.net.batches))
                return loss

        def by_signal(batches):
            """Rank 1 gets no signal before rank 0 has come to the next exchange."""
            if batches == (2, 9)[RANK]:
                signal.raise_signal(signal.SIGUSR1)

        def by_call(batches):
            if batches == 2:
                trainer.save_checkpoint(file)

        self.addCleanup(signal.signal, signal.SIGUSR1, signal.getsignal(signal.SIGUSR1))
        signal.signal(signal.SIGUSR1, lambda *_: trainer.save_checkpoint(file))
        for save in by_signal, by_call:
            options = {"max_steps": FLUSH_EVERY, "accumulate_grad_batches": ACCUMULATED, "enable_checkpointing": False}
            trainer, file = self.trainer(**options), next(FOLDERS) / "saved.ckpt"
            (module := Saving()).save = save
            with warnings_of_gossamer() as said:
                trainer.fit(module, DataLoader(SAMPLES, 2))
                self.trainer(**options).fit(resumed := Module(), DataLoader(SAMPLES, 2), ckpt_path=file)
            wanted = oracle(everybodys(module.net.batches), stop=FLUSH_EVERY)
            self.assertLess(float((flat(module) - wanted).abs().max()), 1e-7)
            self.expect_alike(flat(resumed))
            is_own = save is by_signal and RANK == 0
            self.assertEqual(["saves its own model" in each for each in said], [True] * is_own)

    def train(self, folder, checkpoint=None):
        module = Module()
        self.trainer(
            max_steps=STEPS, accumulate_grad_batches=ACCUMULATED, val_check_interval=FLUSH_EVERY * ACCUMULATED,
            callbacks=ModelCheckpoint(folder, "{step}", every_n_train_steps=FLUSH_EVERY, save_top_k=-1),
            limit_train_batches=FLUSH_EVERY * ACCUMULATED,
        ).fit(module, DataLoader(SAMPLES, 2, shuffle=True), DataLoader(SAMPLES[:4]), ckpt_path=checkpoint)  # fmt: skip
        return module.net

    def test_accumulates_validates_saves_and_resumes(self):
        folder = next(FOLDERS)
        net = self.train(folder)
        self.assertGreater(len(net.evaluated), 4)
        self.expect_as_oracle(net, net.batches)
        resumed = self.train(next(FOLDERS), folder / f"step={FLUSH_EVERY}.ckpt")
        self.expect_as_oracle(resumed, net.batches[: FLUSH_EVERY * ACCUMULATED] + resumed.batches)

    def test_counts_a_batch_with_two_optimisers_as_one_step(self):
        module, counted = Gan(), []
        module.on_train_end = lambda: counted.append(trainer.strategy.outer.steps)
        trainer = self.trainer(max_epochs=1, limit_train_batches=10, enable_checkpointing=False)
        trainer.fit(module, DataLoader(SAMPLES, 2))
        self.assertEqual(counted, [9])  # The last batch ends with the flush alone.
        self.expect_alike(flat(module))
