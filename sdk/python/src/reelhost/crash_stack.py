"""Leaves the Python stack on standard error when native code crashes."""

from __future__ import annotations

import contextlib
import faulthandler
import re
import signal
import sys
from pathlib import Path


def enable() -> None:
    """Only the crashed thread is shown, so that its stack is in the last lines, which the host reports."""
    if not faulthandler.is_enabled() and not _is_segfault_handled():
        if sys.version_info >= (3, 14):
            # The C stack would follow the Python stack, and push it out of those lines.
            faulthandler.enable(2, all_threads=False, c_stack=False)
        else:
            faulthandler.enable(2, all_threads=False)


def _is_segfault_handled() -> bool:
    """An embedded runtime, such as a JVM, handles segfaults as part of its normal work."""
    with contextlib.suppress(OSError):
        if caught := re.search(rb"^SigCgt:\s*(\w+)", Path("/proc/self/status").read_bytes(), re.MULTILINE):
            return bool(int(caught[1], 16) >> (signal.SIGSEGV - 1) & 1)
    return False
