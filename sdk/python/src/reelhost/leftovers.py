"""Gives the processes that a program leaves behind time to finish, such as the `xz` of `> >(xz > out.xz)`.

Linux only.
"""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Callable
from pathlib import Path

GRACE = 5.0
_LOOK_EVERY = 0.05
_MAX_NAMES_SHOWN = 10


def wait(marker: str, group: int, is_stopped: Callable[[], bool]) -> list[str]:
    """Returns when none is left, the grace is over or the job is stopped: the names of those that still run."""
    until = time.monotonic() + GRACE
    was_empty = False
    while True:
        names = _names(marker, group)
        # One look is not enough: a process has no environment for a moment while it starts a program.
        if is_stopped() or (time.monotonic() > until if names else was_empty):
            return names
        was_empty = not names
        time.sleep(0.001 if was_empty else _LOOK_EVERY)


def _names(marker: str, group: int) -> list[str]:
    """Those with the marker, and the members of the group: on a busy host one may be without an environment for long."""
    entry = f"REELHOST_OWNER={marker}".encode()
    names = set()
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if _is_member(process, group) or entry in (process / "environ").read_bytes():
                names.add((process / "comm").read_text(errors="replace").strip())
    return sorted(names)[:_MAX_NAMES_SHOWN]


def _is_member(process: Path, group: int) -> bool:
    fields = (process / "stat").read_bytes().rpartition(b")")[2].split()
    is_member = fields[:1] != [b"Z"] and fields[2:3] == [b"%d" % group]
    return is_member and os.readlink("/proc/self") == str(os.getpid())
