"""Runs a program for a job. It ends with the job, and so does everything that it has started.

The program leads a process group of its own. At a cancel the group gets SIGTERM, and SIGKILL 5 s later. When the
program has ended, and after a grace for what it has left behind, the rest of its group is killed, and on Linux all
that carries its marker in the environment. A guard process does the same when this process is killed.
"""

from __future__ import annotations

import atexit
import contextlib
import logging
import os
import signal
import subprocess
import threading
import uuid
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import IO, ClassVar, Protocol

from . import leftovers
from .errors import TaskError
from .guard import sweep
from .guard_process import GuardProcess
from .job_output import Sink
from .own_process import instance_id

KILL_AFTER = 5.0
KILL_AFTER_STOPPING = 2.0
"""An executor that stops has less time."""
MAX_OUTPUT_BYTES = 64 * 1024**2
"""Bytes of standard output, where the caller names no limit."""
_MAX_STDERR_BYTES = 256 * 1024
_DRAIN_WITHIN = 1.0


class _Cancellable(Protocol):
    """What a program needs of its job."""

    @property
    def reason(self) -> str | None: ...

    @property
    def log(self) -> logging.LoggerAdapter[logging.Logger]: ...

    def check(self) -> None: ...

    def on_cancel(self, hook: Callable[[], object]) -> contextlib.AbstractContextManager[None]: ...


@dataclass(frozen=True)
class Completed:
    """A program that has ended. `stderr` has the end of what it said there, at most 256 KiB.

    `exit_code` is 128 and the number of the signal, if a signal ended it.
    """

    exit_code: int
    stdout: bytes
    stderr: str


class _Group:
    """The process group of a program."""

    running: ClassVar[set[_Group]] = set()

    def __init__(self, process: subprocess.Popen[bytes], guard: GuardProcess) -> None:
        self._process = process
        self._guard = guard
        guard.add_group(process.pid)
        self._lock = threading.Lock()
        self._timer: threading.Timer | None = None
        self.running.add(self)

    def signal(self, number: int) -> None:
        with self._lock, contextlib.suppress(OSError):
            # After the end of the program its number may belong to another group.
            if self._process.returncode is None:
                os.killpg(self._process.pid, number)

    def cancel(self, kill_after: float) -> None:
        self.signal(signal.SIGTERM)
        self._timer = threading.Timer(kill_after, self.signal, [signal.SIGKILL])
        self._timer.daemon = True
        self._timer.start()

    def wait(self, grace: Callable[[], list[str]]) -> tuple[int, list[str]]:
        """Waits for the program, and after `grace` ends what is left. Returns the exit code and the killed names."""
        killed = []
        if hasattr(os, "waitid"):
            # The program stays a zombie, so its number still means this group.
            os.waitid(os.P_PID, self._process.pid, os.WEXITED | os.WNOWAIT)
            killed = grace()
            # The sweep comes first, because it cannot find and await a process that is already dying.
            sweep(self._guard.marker)
            self.signal(signal.SIGKILL)
            self._guard.stop()
            with self._lock:
                code = self._process.wait()
        else:
            code = self._process.wait()
            with contextlib.suppress(OSError):
                os.killpg(self._process.pid, signal.SIGKILL)
            sweep(self._guard.marker)
            self._guard.stop()
        if self._timer is not None:
            self._timer.cancel()
        self.running.discard(self)
        return code, killed


@atexit.register
def _end_all() -> None:
    for group in list(_Group.running):
        group.signal(signal.SIGKILL)


def run(
    job: _Cancellable,
    argv: Sequence[str | os.PathLike[str]],
    *,
    input: bytes | None,
    cwd: str | os.PathLike[str] | None,
    env: Mapping[str, str] | None,
    check: bool,
    max_output: int,
    output: Sink | None = None,
) -> Completed:
    """See `Job.run`."""
    job.check()
    name = os.path.basename(argv[0])
    marker = f"{instance_id()}:{uuid.uuid4().hex}:"
    guard = GuardProcess(marker)
    try:
        process = subprocess.Popen(
            argv,
            stdin=subprocess.DEVNULL if input is None else subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            cwd=cwd,
            env={**(os.environ if env is None else env), "REELHOST_OWNER": marker},
            start_new_session=True,
        )
    except BaseException as error:
        guard.stop()
        if isinstance(error, OSError):
            raise TaskError("command_failed", f"{name} cannot be started: {error.strerror}") from error
        raise
    group = _Group(process, guard)
    stdout, stderr = bytearray(), bytearray()
    too_much = threading.Event()

    def read(pipe: IO[bytes], into: bytearray, most: int, keep_end: bool) -> None:
        while block := os.read(pipe.fileno(), 65_536):
            into += block
            if output is not None and into is stderr:
                output("stderr", block)
            if len(into) > most:
                if not keep_end:
                    too_much.set()
                    group.signal(signal.SIGKILL)
                    return
                del into[:-most]

    def write(pipe: IO[bytes], data: bytes) -> None:
        with contextlib.suppress(OSError), pipe:
            pipe.write(data)

    assert process.stdout is not None and process.stderr is not None
    threads = [
        threading.Thread(target=read, args=(process.stdout, stdout, max_output, False), daemon=True),
        threading.Thread(target=read, args=(process.stderr, stderr, _MAX_STDERR_BYTES, True), daemon=True),
    ]
    if process.stdin is not None:
        threads.append(threading.Thread(target=write, args=(process.stdin, input), daemon=True))
    for thread in threads:
        thread.start()
    with job.on_cancel(lambda: group.cancel(KILL_AFTER_STOPPING if job.reason == "stopping" else KILL_AFTER)):
        code, killed = group.wait(lambda: leftovers.wait(marker, process.pid, lambda: job.reason is not None))
    for thread in threads:
        # A process that left the group may hold a pipe for ever.
        thread.join(_DRAIN_WITHIN)
    if not any(thread.is_alive() for thread in threads):
        process.stdout.close()
        process.stderr.close()
    job.check()
    if killed:
        job.log.warning("killed %s, still running %g s after %s had exited", ", ".join(killed), leftovers.GRACE, name)
    if any(thread.is_alive() for thread in threads[:2]):
        job.log.warning("a process outside the job still has the output of %s open; its later output is lost", name)
    said = stderr.decode(errors="replace")
    if too_much.is_set():
        raise TaskError("command_failed", f"{name} wrote more than {max_output} bytes")
    if check and code != 0:
        last = next((line.strip() for line in reversed(said.splitlines()) if line.strip()), "it said nothing")
        ended = f"ended with code {code}" if code > 0 else f"was ended by {signal.Signals(-code).name}"
        raise TaskError("command_failed", f"{name} {ended}: {last[:500]}")
    return Completed(code if code >= 0 else 128 - code, bytes(stdout), said)
