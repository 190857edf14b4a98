"""mace_run_train, with its arguments."""

from mace.cli import run_train

import gossamer.torch

run_train.DDP = gossamer.torch.ddp_class("codec=int8")
run_train.main()
