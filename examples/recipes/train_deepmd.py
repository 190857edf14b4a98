"""dp, with its arguments."""

import torch
from deepmd.main import main
from deepmd.pt.train import training

import gossamer.torch

training.DDP = gossamer.torch.ddp_class("codec=int8")
if not torch.cuda.is_available():  # dp trains on several ranks with GPUs only
    init = torch.distributed.init_process_group
    torch.distributed.init_process_group = lambda backend: init("gloo")
    torch.cuda.set_device = lambda device: None
main()
