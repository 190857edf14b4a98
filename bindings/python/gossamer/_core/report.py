"""What a job's exchange has cost."""

from __future__ import annotations

import ctypes
import json
from typing import Any

from .errors import check
from .library import library

_JSON_AND_TEXT = 2  # goss_format
_BYTES = 4096  # GOSS_REPORT_BYTES


class Report(dict[str, Any]):
    """What the exchange has cost, the slowest rank and link, and advice. The dict has the keys of the report's JSON,
    for loggers. `print(report)` shows the report as text."""

    _text = ""

    def __str__(self) -> str:
        return self._text


def report_of(handle: ctypes.c_void_p) -> Report:
    both = ctypes.create_string_buffer(2 * _BYTES)
    check(library.goss_comm_report(handle, _JSON_AND_TEXT, both, len(both)))
    figures, text, _ = both.raw.decode(errors="replace").split("\0", 2)
    report = Report(json.loads(figures))
    report._text = text.rstrip()
    return report
