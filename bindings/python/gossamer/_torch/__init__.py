"""The parts of `gossamer.torch` and of the backend for torch.distributed."""
