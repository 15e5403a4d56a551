"""Runs a program for a job. It ends with the job, and so does everything that it has started.

The program leads a process group of its own. At a cancel, each process of its tree gets SIGTERM, and SIGKILL 5 s later.
So does what it leaves behind, after a grace. A guard kills them when this process is killed.
"""

from __future__ import annotations

import atexit
import contextlib
import errno
import logging
import math
import os
import signal
import subprocess
import threading
import time
import uuid
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from typing import IO, ClassVar, Protocol

from .errors import TaskError
from .guard import Guard
from .job_output import Sink
from .own_process import instance_id
from .process_tree import ProcessTree

KILL_AFTER = 5.0
KILL_AFTER_STOPPING = 2.0
"""An executor that stops has less time."""
LEFTOVER_GRACE = 5.0
"""How long the processes that a program leaves behind may go on, such as the `xz` of `> >(xz > out.xz)`."""
MAX_OUTPUT_BYTES = 64 * 1024**2
"""Bytes of standard output, where the caller names no limit."""
_MAX_STDERR_BYTES = 256 * 1024
_DRAIN_WITHIN = 1.0
_TERMINATED = 143
"""How a shell, or a program that follows its custom, reports SIGTERM."""
_FFMPEG_SIGNALLED = 255
"""ffmpeg catches SIGTERM, closes its unfinished output, and exits with this code."""


class _Cancellable(Protocol):
    """What a program needs of its job."""

    @property
    def reason(self) -> str | None: ...

    @property
    def log(self) -> logging.LoggerAdapter[logging.Logger]: ...

    def _check_stop(self) -> None: ...

    def _note_stop_signal(self) -> None: ...

    def _note_ending(self) -> None: ...

    def _before_terminate(self) -> None: ...

    def _note_leftovers(self, since: float, killed: bool, signalled: float | None) -> None: ...

    def on_cancel(self, hook: Callable[[], object]) -> contextlib.AbstractContextManager[None]: ...


@dataclass(frozen=True)
class Completed:
    """A program that has ended. `stderr` has the end of what it said there, at most 256 KiB.

    `exit_code` is 128 and the number of the signal, if a signal ended it.
    """

    exit_code: int
    stdout: bytes
    stderr: str


class _Program:
    """A running program, with all that it has started."""

    running: ClassVar[set[_Program]] = set()

    def __init__(self, process: subprocess.Popen[bytes], tree: ProcessTree, guard: Guard, job: _Cancellable) -> None:
        self.job = job
        self._process = process
        self._tree = tree
        self._guard = guard
        self.leftovers_since: float | None = None
        """When it exited, as `time.time()` counts, if other processes outlived it."""
        self.signalled: float | None = None
        """When the processes got their first signal, as `time.time()` counts."""
        self._lock = threading.Lock()
        self._timer: threading.Timer | None = None
        """Set once the processes have got SIGTERM."""
        self._kill_at = math.inf
        self._is_gone = False
        """From then on, the number of the group may belong to another."""
        self.running.add(self)

    def terminate(self, kill_after: float) -> None:
        """Sends SIGTERM once, and SIGKILL at the earliest time that any call asks for."""
        with self._lock:
            kill_at = time.monotonic() + kill_after
            if self._is_gone or kill_at >= self._kill_at:
                return
            self._kill_at = kill_at
            timer = threading.Timer(kill_after, self.kill)
            timer.daemon = True
            if self._timer is None:
                self.job._before_terminate()
                self.signalled = time.time()
                self._tree.send(signal.SIGTERM)
                self._timer = timer
            timer.start()

    def kill(self) -> None:
        with self._lock:
            if not self._is_gone:
                self._tree.kill()

    def send_kill(self) -> None:
        with self._lock:
            if not self._is_gone:
                self._tree.send(signal.SIGKILL)

    def wait(self) -> tuple[int, list[str]]:
        """Waits for the program, and ends what is left. Returns the exit code, and the names that outlasted the grace."""
        if hasattr(os, "waitid"):
            # The program stays a zombie, so its number still means this group.
            os.waitid(os.P_PID, self._process.pid, os.WEXITED | os.WNOWAIT)
        else:
            self._process.wait()
        until = time.monotonic() + LEFTOVER_GRACE
        exited_at = time.time()

        def is_over() -> bool:
            # The tree asks only while it has a process.
            self.leftovers_since = exited_at
            return self._timer is not None or time.monotonic() > until

        left = self._tree.wait(is_over)
        late = left if self._timer is None else []
        if left:
            self.terminate(KILL_AFTER)
            self._tree.wait(lambda: self._timer is None or not self._timer.is_alive())
        with self._lock:
            self._tree.kill()
            self._is_gone = True
        self._guard.stop()
        if self._timer is not None:
            self._timer.cancel()
        self.running.discard(self)
        return self._process.wait(), late


# The exit of a forked child must not end its parent's programs.
os.register_at_fork(after_in_child=_Program.running.clear)


@atexit.register
def _end_all() -> None:
    for program in list(_Program.running):
        program.kill()


def kill_programs(job: _Cancellable) -> None:
    """Sends SIGKILL to the programs of a job, and does not wait for them."""
    for program in list(_Program.running):
        if program.job is job:
            program.send_kill()


def name_of(argv: Sequence[str | os.PathLike[str]]) -> str:
    """What messages call a program. As in `subprocess`, a string is a program without arguments."""
    return os.path.basename(argv if isinstance(argv, str) else argv[0])


def _ended_by_stop_signal(name: str, code: int) -> bool:
    """Whether a program has ended as the signals of a shutdown would end it."""
    return code in (-signal.SIGTERM, -signal.SIGHUP, _TERMINATED) or (name == "ffmpeg" and code == _FFMPEG_SIGNALLED)


def run(
    job: _Cancellable,
    argv: Sequence[str | os.PathLike[str]],
    *,
    input: bytes | None,
    cwd: str | os.PathLike[str] | None,
    env: Mapping[str, str] | None,
    check: bool,
    max_output: int,
    cut_off: Future[None],
    keep_daemons: bool = False,
    output: Sink | None = None,
) -> Completed:
    """See `Job.run`. `cut_off` ends the program, because its handler has ended."""
    job._check_stop()
    name = name_of(argv)
    # The broker would keep the resources of a dead executor for as long as a daemon's marker begins with its id.
    marker = f"{'daemon:' if keep_daemons else ''}{instance_id()}:{uuid.uuid4().hex}:"
    guard = Guard(marker)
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
            # Another host may have the program. Overlong arguments and a missing `cwd` would fail there too.
            host_fault = error.errno != errno.E2BIG and (cwd is None or os.path.isdir(cwd))
            message = f"{name} cannot be started: {error.strerror}"
            if isinstance(argv, str) and " " in argv:
                message += "; job.run uses no shell, so pass the program and its arguments as a list"
            details = {"notStarted": True} if host_fault else None
            raise TaskError("command_failed", message, details=details) from error
        raise
    guard.watch(process.pid, keep_daemons)
    program = _Program(process, ProcessTree(process.pid, marker, keep_daemons, process.poll), guard, job)
    stdout, stderr = bytearray(), bytearray()
    too_much = threading.Event()

    def read(pipe: IO[bytes], into: bytearray, most: int, keep_end: bool) -> None:
        while block := os.read(pipe.fileno(), 65_536):
            if output is not None and into is stderr:
                output("stderr", block)
            if keep_end:
                into += block
                del into[:-most]
            elif not too_much.is_set() and len(into) + len(block) <= most:
                into += block
            else:
                too_much.set()
                program.terminate(KILL_AFTER)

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
    cut_off.add_done_callback(lambda _: program.terminate(KILL_AFTER))

    def on_cancel() -> None:
        program.terminate(KILL_AFTER_STOPPING if job.reason == "stopping" else KILL_AFTER)
        if job.reason == "stopping":
            job._note_ending()

    with job.on_cancel(on_cancel):
        code, killed = program.wait()
    if program.leftovers_since is not None:
        job._note_leftovers(program.leftovers_since, bool(killed), program.signalled)
    for thread in threads:
        # A process that left the group may hold a pipe for ever.
        thread.join(_DRAIN_WITHIN)
    if not any(thread.is_alive() for thread in threads):
        process.stdout.close()
        process.stderr.close()
    if _ended_by_stop_signal(name, code) and not too_much.is_set() and not cut_off.done():
        job._note_stop_signal()
    job._check_stop()
    if cut_off.done():
        raise TaskError("cancelled", f"{name} was ended, because its handler had ended")
    if killed:
        job.log.warning("killed %s, still running %g s after %s had exited", ", ".join(killed), LEFTOVER_GRACE, name)
    if any(thread.is_alive() for thread in threads[:2]):
        job.log.warning("a process outside the job still has the output of %s open; its later output is lost", name)
    said = stderr.decode(errors="replace")
    if too_much.is_set():
        raise TaskError("command_failed", f"{name} wrote more than {max_output} bytes")
    if check and code != 0:
        last = next((line.strip() for line in reversed(said.splitlines()) if line.strip()), "it printed nothing")
        ended = f"ended with code {code}" if code > 0 else f"was ended by {signal.Signals(-code).name}"
        raise TaskError("command_failed", f"{name} {ended}: {last[:500]}")
    return Completed(code if code >= 0 else 128 - code, bytes(stdout), said)
