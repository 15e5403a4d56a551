"""Finds and signals the processes of a program: its process group, and all with its marker in their environment.

Where processes cannot be listed, the group stands for its members.
"""

from __future__ import annotations

import contextlib
import os
import re
import signal
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass, field

_POLL_INTERVAL = 0.05
_KILL_WITHIN = 4.0
_MAX_NAMES_SHOWN = 10


@dataclass(frozen=True)
class _Process:
    pid: int
    parent: int
    group: int
    name: str
    command: bytes | None = None
    """With the environment, if ps has listed the process. macOS hides that of Apple's own programs."""


@dataclass(frozen=True)
class ProcessTree:
    """The group's leader also leads a session. With `keep_daemons`, only a step counts outside the group."""

    group: int
    marker: str
    keep_daemons: bool = False
    reap_leader: Callable[[], object] = lambda: None
    """Collects the group's leader if it has ended. On Linux a signal also reaches a zombie."""
    _signalled_groups: set[int] = field(default_factory=set, init=False)
    """A signal may end the parents of a step before the step."""

    def send(self, number: int) -> list[int]:
        """Sends each process the signal once. Returns the pids that it found."""
        members = self._members()
        self._signalled_groups.update(member.group for member in members)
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
            dying &= {process.pid for process in _list_processes() or []}

    def _members(self) -> list[_Process]:
        living = _list_processes()
        if living is None:
            return self._whole_group()
        marked = [process for process in living if process.group == self.group or self._has_marker(process)]
        return [process for process in marked if not self.keep_daemons or self._is_step(process, living)]

    def _is_step(self, process: _Process, living: list[_Process]) -> bool:
        """Whether its parents lead to the group, as under `timeout`. A daemon has another session, or is an orphan."""
        if process.group == self.group:
            return True
        if _session_of(process.pid) != self.group:
            return False
        if process.group in self._signalled_groups:
            return True
        return any(above.pid == process.parent and self._is_step(above, living) for above in living)

    def _whole_group(self) -> list[_Process]:
        self.reap_leader()
        try:
            os.kill(-self.group, 0)
        except OSError:  # macOS answers EPERM for a group of zombies.
            return []
        return [_Process(-self.group, 0, self.group, f"process group {self.group}")]

    def _has_marker(self, process: _Process) -> bool:
        variable = f"REELHOST_OWNER={self.marker}".encode()
        if process.command is None:
            return variable in _read(process.pid, "environ")
        return variable in process.command and b" " + variable in _after_arguments(process.pid, process.command)


def _session_of(pid: int) -> int | None:
    try:
        return os.getsid(pid)
    except OSError:
        return None


def _list_processes() -> list[_Process] | None:
    """The living ones. None if that is unknown: /proc has the pids of another namespace, or ps has failed."""
    if not os.path.exists("/proc/self"):
        return _listed_by_ps()
    if os.path.realpath("/proc/self") != f"/proc/{os.getpid()}":
        return None
    return list(filter(None, (_living(int(name)) for name in os.listdir("/proc") if name.isdigit())))


def _listed_by_ps() -> list[_Process] | None:
    """Asks the ps of macOS, where `-E` appends the environment to the command. Linux's rejects it."""
    text = _ps("-A", "-E", "-o", "pid=,ppid=,pgid=,state=,command=")  # The column `ucomm` would not escape a newline.
    if text is None:
        return None
    rows = re.findall(rb"^ *(\d+) +(\d+) +(\d+) [^Z\s]\S* +(.*)$", text, re.MULTILINE)
    found = []
    for pid, parent, group, command in rows:
        name = os.path.basename(command.split(b" ")[0]).decode(errors="replace")
        found.append(_Process(int(pid), int(parent), int(group), name, command))
    return found


def _after_arguments(pid: int, command: bytes) -> bytes:
    """An argument may look like a variable. Empty if the process has ended or started another program meanwhile."""
    words = _ps("-p", str(pid), "-o", "command=")
    return command[len(words) :] if words is not None and command.startswith(words) else b""


def _ps(*arguments: str) -> bytes | None:
    try:
        text = subprocess.check_output(
            ("/bin/ps", *arguments), stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL, env={}
        )
    except (OSError, subprocess.CalledProcessError):
        return None
    return text.removesuffix(b"\n")


def _living(pid: int) -> _Process | None:
    head, _, tail = _read(pid, "stat").rpartition(b")")
    fields = tail.split()
    if len(fields) < 3 or fields[0] in (b"Z", b"X"):
        return None
    return _Process(pid, int(fields[1]), int(fields[2]), head.partition(b"(")[2].decode(errors="replace"))


def _read(pid: int, name: str) -> bytes:
    """Empty if the process has ended or belongs to another user."""
    try:
        with open(f"/proc/{pid}/{name}", "rb", buffering=0) as file:
            return file.read()
    except OSError:
        return b""
