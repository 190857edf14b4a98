"""Asks the library for the values of a configuration's keys, and adds the adapters' defaults."""

from __future__ import annotations

import ctypes
from typing import Callable, Optional

from .errors import ArgumentError, c_text, check, refuse
from .library import library

_VALUE_BYTES = 1 << 17  # Linux allows no longer environment variable.


def encoded(config: str) -> bytes:
    if hasattr(config, "param_groups"):
        refuse("config is an optimiser: the arguments are in another order, so pass it as optimizer=")
    return c_text("config", config, "codec=int8 timeout=60")


def read_value(write: Callable[[object, int], int]) -> str:
    """write(buffer, capacity): calls a function of the library that writes a value, and returns its status."""
    value = ctypes.create_string_buffer(_VALUE_BYTES)
    check(write(value, len(value)))
    return value.value.decode(errors="surrogateescape")


def given(config: str, key: str) -> Optional[str]:
    """The value that the configuration or the environment gives the key. None if neither names the key."""
    is_set, text = ctypes.c_int(), encoded(config)
    try:
        value = read_value(lambda *room: library.goss_config_value(text, key.encode(), *room, ctypes.byref(is_set)))
    except ArgumentError:  # The communicator reports the mistake, and does so on all ranks.
        return ""
    return value if is_set.value else None


def says(config: str, key: str) -> bool:
    """Whether the configuration or the environment names the key."""
    return given(config, key) is not None


def final_word(key: str, value: str) -> str:
    """The word that gives the key exactly this value, whatever the environment says."""
    escaped = value.replace("\\", "\\\\").replace('"', '\\"')
    return f'{key}=="{escaped}"'


def with_defaults(config: str, **defaults: str) -> str:
    """The configuration, with these values for the keys that it does not name."""
    return " ".join([config, *(f"{key}={value}" for key, value in defaults.items() if not says(config, key))])
