"""Finds and signals the processes of a program: its process group, and all with its marker in their environment.

Without a /proc of this PID namespace, only signals to the group work.
"""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Callable
from dataclasses import dataclass

_POLL_INTERVAL = 0.05
_KILL_WITHIN = 4.0
_MAX_NAMES_SHOWN = 10


@dataclass(frozen=True)
class _Process:
    pid: int
    group: int
    name: str


@dataclass(frozen=True)
class ProcessTree:
    """Without a `marker`, a process that leaves the group no longer belongs to the tree."""

    group: int
    marker: str | None

    def send(self, number: int) -> list[int]:
        """Sends each process the signal once. Returns the pids that it found."""
        members = self._members()
        for pid in (-self.group, *(member.pid for member in members if member.group != self.group)):
            with contextlib.suppress(OSError):
                os.kill(pid, number)
        return [member.pid for member in members]

    def wait(self, is_over: Callable[[], bool]) -> list[str]:
        """Polls until no process is left or `is_over`. Returns the names of those that still run."""
        was_empty = False
        while True:
            names = sorted({member.name for member in self._members()})
            # One scan is not enough: a process has no environment for a moment while it starts a program.
            if is_over() if names else was_empty:
                return names[:_MAX_NAMES_SHOWN]
            was_empty = not names
            time.sleep(0.001 if was_empty else _POLL_INTERVAL)

    def kill(self) -> None:
        """Sends SIGKILL until all processes are gone, for some seconds at most."""
        until = time.monotonic() + _KILL_WITHIN
        dying: set[int] = set()
        while (dying := dying.union(self.send(signal.SIGKILL))) and time.monotonic() < until:
            time.sleep(_POLL_INTERVAL)
            # A dying process has no environment any more, but may still hold a GPU.
            dying = set(filter(_living, dying))

    def _members(self) -> list[_Process]:
        if os.path.realpath("/proc/self") != f"/proc/{os.getpid()}":
            return []
        living = filter(None, (_living(int(name)) for name in os.listdir("/proc") if name.isdigit()))
        return [process for process in living if process.group == self.group or self._has_marker(process.pid)]

    def _has_marker(self, pid: int) -> bool:
        return self.marker is not None and f"REELHOST_OWNER={self.marker}".encode() in _read(pid, "environ")


def _living(pid: int) -> _Process | None:
    head, _, tail = _read(pid, "stat").rpartition(b")")
    fields = tail.split()
    if len(fields) < 3 or fields[0] in (b"Z", b"X"):
        return None
    return _Process(pid, int(fields[2]), head.partition(b"(")[2].decode(errors="replace"))


def _read(pid: int, name: str) -> bytes:
    """Empty if the process has ended or belongs to another user."""
    try:
        with open(f"/proc/{pid}/{name}", "rb", buffering=0) as file:
            return file.read()
    except OSError:
        return b""
