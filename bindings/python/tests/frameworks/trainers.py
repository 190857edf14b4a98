"""Outer steps under Hugging Face's Trainer and under Lightning, on two ranks. The oracle is a loop that is written by
hand, without Gossamer. Transformers downloads sentence-transformers/all-MiniLM-L6-v2."""

import itertools
import os
import shutil
import tempfile
import unittest
import warnings
from pathlib import Path

import lightning
import peft
import torch
import torch.distributed as dist
import transformers
from lightning.pytorch.callbacks import ModelCheckpoint
from torch import nn
from torch.utils.data import DataLoader

import gossamer.lightning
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
CONFIG = f"every={EVERY} outer=nesterov:rate=1,momentum={MOMENTUM}"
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
        return {"loss": (self.layers(x)[:, 0] - labels).square().mean()}


def oracle(batches):
    """batches: by rank. Rank 0 has the seed 0. The last step ends with the flush alone."""
    nets = [Net(0) for _ in batches]
    common, momentum = flat(nets[0]), 0

    def exchange(beta):
        nonlocal common, momentum
        move = sum(map(flat, nets)) / len(nets) - common
        momentum = momentum if beta is None else beta * momentum + move
        common = common + move + (beta or 0) * momentum
        for net in nets:
            nn.utils.vector_to_parameters(common.clone(), net.parameters())

    for step in range(1, STEPS + 1):
        for net, own in zip(nets, batches):
            net.zero_grad()
            for batch in own[(step - 1) * ACCUMULATED : step * ACCUMULATED]:
                (net(*batch)["loss"] / ACCUMULATED).backward()
            torch.optim.SGD(net.parameters(), RATE).step()
        if step % EVERY == 0:
            exchange(MOMENTUM)
        if step % FLUSH_EVERY == 0 or step == STEPS:
            exchange(None)
    return common


class Case(unittest.TestCase):
    def expect_alike(self, *tensors):
        for tensor in tensors:
            self.assertTrue(torch.equal(*everybodys(tensor)))

    def expect_as_oracle(self, net, batches):
        self.assertEqual(len(batches), STEPS * ACCUMULATED)
        self.expect_alike(flat(net), *net.evaluated)
        self.assertLess(float((flat(net) - oracle(everybodys(batches))).abs().max()), 1e-7)


class Transformers(Case):
    @staticmethod
    def train(folder, checkpoint=None):
        arguments = transformers.TrainingArguments(
            folder, max_steps=STEPS, learning_rate=RATE, optim="sgd", lr_scheduler_type="constant", max_grad_norm=0,
            per_device_train_batch_size=2, gradient_accumulation_steps=ACCUMULATED, eval_strategy="steps",
            eval_steps=FLUSH_EVERY, save_steps=FLUSH_EVERY, **QUIET,
        )  # fmt: skip
        net = Net(0)
        trainer = transformers.Trainer(net, arguments, train_dataset=SAMPLES, eval_dataset=SAMPLES[:4])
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


class Lightning(Case):
    @staticmethod
    def trainer(**options):
        quiet = {"logger": False, "enable_progress_bar": False, "enable_model_summary": False}
        strategy = gossamer.lightning.Outer(CONFIG)
        return lightning.Trainer(accelerator="cpu", devices=2, strategy=strategy, **quiet, **options)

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
