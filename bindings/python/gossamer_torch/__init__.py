"""What `import torch` loads where this package is installed: it tells PyTorch that there is a backend "gossamer".

A package of its own, so that programs that never ask for the backend do not load the library."""

from __future__ import annotations

from typing import Any


def register() -> None:
    """Makes init_process_group("gossamer") work. Calling it again does nothing."""
    import torch.distributed as dist

    if not dist.is_available() or hasattr(dist.Backend, "GOSSAMER"):
        return
    add: Any = dist.Backend.register_backend
    try:
        add("gossamer", _create, extended_api=True, devices=["cpu"])
    except TypeError:  # PyTorch 1.13 and 2.0 have no `devices`
        add("gossamer", _create, extended_api=True)


def _create(options: Any, _backend_options: Any) -> Any:
    from gossamer._torch.process_group import ProcessGroup, ReconfigurableGroup

    kind = ReconfigurableGroup if getattr(options, "enable_reconfigure", False) else ProcessGroup
    return kind(options.store, options.group_rank, options.group_size, options.timeout)
