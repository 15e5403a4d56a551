"""Ends the programs of an executor that was killed.

A guard is a second interpreter that imports only this module, so the module must not import from its package.
"""

from __future__ import annotations

import os
import signal
import time

_SWEEP_LOOKS = 200
_SWEEP_PAUSE = 0.02


def watch(marker: str) -> None:
    """Reads a process group from standard input. When the input ends, kills all with the marker, and that group."""
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_IGN)
    with open(0, "rb") as executor:
        group = executor.read()
    sweep(marker)
    if group:
        _kill(-int(group))


def sweep(marker: str) -> None:
    """Kills every process with the marker in its environment, and waits some seconds at most until they are gone.

    Does nothing if /proc is missing or has the pids of another namespace.
    """
    if os.path.realpath("/proc/self") != f"/proc/{os.getpid()}":
        return
    entry = f"REELHOST_OWNER={marker}".encode()
    dying: set[str] = set()
    for _ in range(_SWEEP_LOOKS):
        for pid in os.listdir("/proc"):
            if pid.isdigit() and entry in _read(pid, "environ"):
                _kill(int(pid))
                dying.add(pid)
        if not dying:
            return
        time.sleep(_SWEEP_PAUSE)
        # A dying process has no environment any more, but may still hold a GPU.
        dying = {pid for pid in dying if (status := _read(pid, "status")) and b"\nState:\tZ" not in status}


def _kill(pid: int) -> None:
    try:
        os.kill(pid, signal.SIGKILL)
    except OSError:
        pass  # It has ended.


def _read(pid: str, name: str) -> bytes:
    """Empty if the process has ended or belongs to another user."""
    try:
        with open(f"/proc/{pid}/{name}", "rb") as file:
            return file.read()
    except OSError:
        return b""
