"""Starts and stops the process that runs `guard.watch` for one program."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys

from . import guard
from .own_process import instance_id

# The package's folder replaces the working directory, and comes last so that it hides no standard module.
_WATCH = "import sys; sys.path = [*sys.path[1:], sys.argv[1]]; import guard; guard.watch(sys.argv[2])"
_INTERPRETER_VARIABLES = ("PYTHONHOME", "LD_LIBRARY_PATH", "DYLD_LIBRARY_PATH")


class GuardProcess:
    """Kills the processes with a marker when this process ends before `stop`."""

    def __init__(self, marker: str) -> None:
        self.marker = marker
        theirs, self._pipe = os.pipe()
        try:
            self._process = _spawn(marker, theirs) if _has_interpreter() else None
            self._pid = _fork(marker, theirs) if self._process is None else self._process.pid
        except OSError:
            os.close(self._pipe)
            raise
        finally:
            os.close(theirs)

    def add_group(self, group: int) -> None:
        """Names the process group of the program. Call it once."""
        with contextlib.suppress(OSError):
            os.write(self._pipe, b"%d" % group)

    def stop(self) -> None:
        """Ends the guard, without any effect on the program."""
        if self._process is not None:
            self._process.kill()
            self._process.wait()
        else:
            with contextlib.suppress(OSError):
                os.kill(self._pid, signal.SIGKILL)
                os.waitpid(self._pid, 0)
        os.close(self._pipe)


def _has_interpreter() -> bool:
    """In a frozen or an embedding application, `sys.executable` is the application itself."""
    program = sys.executable or ""
    is_python = os.path.basename(program).lower().startswith(("python", "pypy")) and not hasattr(sys, "frozen")
    return is_python and os.access(program, os.X_OK) and os.path.isfile(guard.__file__)


def _spawn(marker: str, pipe: int) -> subprocess.Popen[bytes]:
    argv = [sys.executable, "-S", "-B", "-c", _WATCH, os.path.dirname(os.path.abspath(guard.__file__)), marker]
    env = {name: os.environ[name] for name in _INTERPRETER_VARIABLES if name in os.environ}
    # With this, the broker keeps the resources of a killed executor until the guard has ended.
    env["REELHOST_OWNER"] = f"{instance_id()}:"
    quiet = subprocess.DEVNULL
    return subprocess.Popen(argv, stdin=pipe, stdout=quiet, stderr=quiet, cwd="/", env=env, start_new_session=True)


def _fork(marker: str, pipe: int) -> int:
    """The second choice: a fork shares the memory of this process, and cannot carry `REELHOST_OWNER`."""
    if pid := os.fork():
        return pid
    try:
        os.setsid()
        os.dup2(pipe, 0)
        # An inherited socket or pipe would hide the executor's death from the broker and from other guards.
        for name in os.listdir("/dev/fd"):
            os.closerange(max(int(name), 1), int(name) + 1)
        guard.watch(marker)
    finally:
        os._exit(0)
