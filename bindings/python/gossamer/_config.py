"""The words of a configuration, divided as the library divides them."""

from __future__ import annotations

import re

# A quote after a letter or a digit, as in it's, is an ordinary character.
_QUOTED = r"""(?<![A-Za-z0-9\x80-\U0010ffff])(?:"(?:\\.|[^"\\])*"|'[^']*')"""
# Blanks may stand before a number, as printf writes them.
_WORD = re.compile(rf"(?:{_QUOTED}|(?:(?<=[=:,])|(?<=[0-9]x))\s+(?=[0-9+.-])|\S)+", re.ASCII | re.DOTALL)


def words_by_key(config: str) -> dict[str, str]:
    """Each word as it is written, with its quotes."""
    return {word.lstrip("\"'").partition("=")[0]: word for word in _WORD.findall(config)}
