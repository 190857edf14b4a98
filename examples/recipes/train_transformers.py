"""Hugging Face's Trainer teaches a tiny GPT-2 to count, with compressed gradients. Nothing is downloaded.

torchrun --nproc_per_node 2 examples/recipes/train_transformers.py
"""

import tempfile
from typing import Any

import torch
from transformers import GPT2Config, GPT2LMHeadModel, Trainer, TrainerCallback, TrainingArguments, set_seed

import gossamer.torch

TOKENS = 128


class CompressGradients(TrainerCallback):
    def __init__(self, trainer: Trainer) -> None:
        self.trainer = trainer

    def on_train_begin(self, *arguments: Any, **named: Any) -> None:
        ddp = self.trainer.model_wrapped
        self.state = gossamer.torch.State(ddp.module, "codec=int8")
        ddp.register_comm_hook(self.state, gossamer.torch.hook)


set_seed(0)
sizes = {"vocab_size": TOKENS, "n_positions": 16, "n_embd": 64, "n_layer": 2, "n_head": 2}
model = GPT2LMHeadModel(GPT2Config(**sizes, bos_token_id=0, eos_token_id=0))
rows = (torch.arange(TOKENS)[:, None] + torch.arange(16)) % TOKENS
samples = [{"input_ids": row, "labels": row} for row in rows]
with tempfile.TemporaryDirectory() as folder:
    quiet = {"save_strategy": "no", "logging_strategy": "no", "report_to": "none", "disable_tqdm": True}
    arguments = TrainingArguments(folder, use_cpu=True, max_steps=40, learning_rate=1e-2, **quiet)
    trainer = Trainer(model, arguments, train_dataset=samples)
    compress = CompressGradients(trainer)
    trainer.add_callback(compress)
    trainer.train()
if trainer.is_world_process_zero():
    stats, loss = compress.state.stats(), model.eval()(rows, labels=rows).loss
    print(f"loss {loss:.2f}; sent {stats.bytes_sent / 1e6:.1f} MB for {stats.dense_bytes / 1e6:.1f} MB of gradients")
torch.distributed.destroy_process_group()
