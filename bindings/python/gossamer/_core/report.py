"""What a job's exchange has cost."""

from __future__ import annotations

import ctypes
import json
from typing import Any

from .errors import check
from .library import library

_TEXT, _JSON = 0, 1  # goss_format
_BYTES = 4096  # GOSS_REPORT_BYTES


class Report(dict[str, Any]):
    """What the exchange has cost, the slowest rank and link, and advice. The dict has the keys of the report's JSON,
    for loggers. `print(report)` shows the report as text."""

    _text = ""

    def __str__(self) -> str:
        return self._text


def report_of(handle: ctypes.c_void_p) -> Report:
    def written(form: int) -> str:
        text = ctypes.create_string_buffer(_BYTES)
        check(library.goss_comm_report(handle, form, text, len(text)))
        return text.value.decode(errors="replace").rstrip()

    report = Report(json.loads(written(_JSON)))
    report._text = written(_TEXT)
    return report
