"""The job as its handler sees it."""

from __future__ import annotations

import contextlib
import functools
import logging
import math
import os
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from . import command, host_settings
from .dependency import Dependency
from .errors import JobCancelled, TaskError
from .job_output import JobLog, Sink
from .job_work import JobWork
from .protocol import Reason
from .protocol.limits import MAX_LEFTOVER_PERIODS, MAX_PROGRESS_BYTES
from .protocol.redaction import well_formed
from .workspace import Workspace


class Job:
    """One run of a task. Only `progress`, `check`, `run`, `log` and `cancelled` are meant for other threads."""

    def __init__(
        self,
        id: str,
        task: str,
        *,
        attempt: int = 1,
        deadline: float = math.inf,
        session_id: str | None = None,
        cwd: str | None = None,
        folder: str | None = None,
        spec: Mapping[str, Any] | None = None,
        raw_args: Callable[[], str] = lambda: "{}",
        report: Callable[[Mapping[str, Any]], None] = lambda progress: None,
        output: Sink | None = None,
        units: Mapping[str, Sequence[str]] | None = None,
        after: Sequence[Dependency] = (),
    ) -> None:
        self.id = id
        self.task = task
        self.attempt = attempt
        """Counts from 1."""
        self.deadline = deadline
        """When the time of the job is over, as `time.monotonic()` counts."""
        self.session_id = session_id
        self.cwd = cwd
        """The submitter's working directory, if it sent one. Resolve relative paths in the arguments against it."""
        self.units = units or {}
        """The units that the job holds, for each resource that names its units: `{"gpu": ["1"]}`."""
        self.after = after
        """The jobs of the option `after`, in its order."""
        self.spec = spec or {}
        """What the gateway says about the session. It is empty for a job that is no op."""
        self.reason: Reason | None = None
        """Why the job must stop: `cancel`, `timeout`, `session_closed` or `stopping`."""
        self._thread: int | None = None
        """The thread of the handler, for the log."""
        self._folder = folder
        self._raw_args = raw_args
        self._report = report
        self._output = output
        self._hooks: list[Callable[[], object]] = []
        self._hook_thread: threading.Thread | None = None
        self._leftovers: tuple[Mapping[str, Any], ...] = ()
        self._work = JobWork()
        self._is_executor_stopping: Callable[[], bool] = lambda: False
        self._mark_ending: Callable[[bool], None] = lambda is_set: None
        self._has_lost_program = False
        """A shutdown may have ended one of its programs, so a failure of the handler counts as an interruption."""
        self._is_stopped = False
        """From outside. `reason` is also set when a failed job ends its programs."""
        self._lock = threading.Lock()

    @functools.cached_property
    def cancelled(self) -> threading.Event:
        """Set when the job must stop."""
        event = threading.Event()
        with self._lock:
            self._hooks.append(event.set)
            if self.reason is not None:
                event.set()
        return event

    @functools.cached_property
    def log(self) -> logging.LoggerAdapter[logging.Logger]:
        """A log whose records have `job_id` and `task` as plain strings. `reelhost follow` shows them."""
        return JobLog(self.id, self.task, self._output)

    @property
    def raw_args(self) -> str:
        """The exact JSON text of the arguments."""
        return self._raw_args()

    @property
    def workspace(self) -> Workspace:
        """The directory of the job's session. It is removed when the session closes."""
        if self._folder is None:
            raise TaskError("invalid_args", "this job belongs to no session, so it has no workspace")
        return Workspace(self._folder)

    def progress(self, stage: str, percent: float | None = None, detail: str | None = None) -> None:
        """Tells the producer how far the job is. Raises `JobCancelled` when the job must stop.

        Call it as often as you like: ten reports a second are sent, and always the last one.
        """
        self.check()
        progress: dict[str, Any] = {"stage": well_formed(str(stage))[:200]}
        if percent is not None and math.isfinite(percent):
            progress["percent"] = min(100.0, max(0.0, float(percent)))
        if detail is not None:
            progress["detail"] = well_formed(str(detail))[: MAX_PROGRESS_BYTES // 6]
        self._report(progress)

    def check(self) -> None:
        """Raises `JobCancelled` when the job must stop."""
        if self.reason is not None:
            raise JobCancelled(self.reason)

    def run(
        self,
        argv: Sequence[str | os.PathLike[str]],
        *,
        input: bytes | None = None,
        cwd: str | os.PathLike[str] | None = None,
        env: Mapping[str, str] | None = None,
        check: bool = True,
        max_output: int = command.MAX_OUTPUT_BYTES,
        keep_daemons: bool | None = None,
    ) -> command.Completed:
        """Runs a program, without a shell. It ends with the job, and so does everything that it has started.

        It works in the directory of the session, if the job has one, and there is no other `cwd`.
        A bad exit code raises `TaskError` with the type `command_failed` and the last line of standard error, unless
        `check` is false. So does more output than `max_output` bytes. In an `async def` handler, call it with
        `asyncio.to_thread`. Its standard error also goes to the job's output. Outside a session, it gets
        `REELHOST_JOB_ID`, so that a script can make steps of the job. If the handler succeeds without waiting for it,
        the program goes on.

        With `keep_daemons`, a process that starts its own session, as with `setsid`, outlives the job and the
        executor. So does an orphan that has left the program's process group. The default is whether
        `REELHOST_KEEP_DAEMONS` is 1.
        """
        own = {"REELHOST_JOB_ID": self.id} if self.session_id is None else {}
        self._check_stop()
        if keep_daemons is None:
            keep_daemons = host_settings.keeps_daemons()
        with self._work.program(command.name_of(argv), keep_daemons, self._cut_off) as cut_off:
            if not self._is_stopped:
                self._mark_ending(False)
            return command.run(
                self,
                argv,
                input=input,
                cwd=cwd or self._folder,
                env={**os.environ, **own} if env is None else {**own, **env},
                check=check,
                max_output=max_output,
                cut_off=cut_off,
                keep_daemons=keep_daemons,
                output=self._output,
            )

    @contextlib.contextmanager
    def on_cancel(self, hook: Callable[[], object]) -> Iterator[None]:
        """Calls `hook` from another thread when the job is cancelled in this block. The job ends after it returns."""
        with self._lock:
            self._hooks.append(hook)
            is_late = self._is_stopped
        if is_late:
            hook()
        try:
            yield
        finally:
            with self._lock:
                self._hooks.remove(hook)

    def _note_leftovers(self, since: float, killed: bool, signalled: float | None) -> None:
        """The report of success tells the broker, which checks that the program has waited for its steps."""
        period = {"since": int(since * 1000), "until": int(time.time() * 1000), "killed": killed}
        if signalled is not None:
            period["signalled"] = int(signalled * 1000)
        with self._lock:
            self._leftovers = (*self._leftovers, period)[-MAX_LEFTOVER_PERIODS:]

    def _check_stop(self) -> None:
        if self._is_stopped:
            self.check()

    def _note_stop_signal(self) -> None:
        """A shutdown signals a job's programs together with their executor. So may the handler, which then goes on."""
        if self._is_executor_stopping():
            self._has_lost_program = True

    def _note_ending(self) -> None:
        """Tells the broker that a stop ends the job's programs, so that their steps keep their time to save."""
        self._report({"stage": "stopping", "ending": True})

    def _before_terminate(self) -> None:
        """A shutdown may have ended a script while its job still has time, and left its steps' commands behind."""
        if self._is_stopped or self._is_executor_stopping():
            self._mark_ending(True)

    def _cut_off(self) -> None:
        """The job has failed, and ends or refuses a program. A loop that watches the job must not try again."""
        with self._lock:
            self.reason = self.reason or "cancel"
        self.cancelled.set()

    def _cancel(self, reason: Reason) -> None:
        """The caller may hold the connection's lock, which a hook needs to log. So hooks get a thread of their own."""
        with self._lock:
            if self._is_stopped:
                return
            self.reason, self._is_stopped = reason, True
            if not self._hooks:
                return
            hooks = list(self._hooks)
            thread = threading.Thread(target=self._call_hooks, args=[hooks], name="reelhost-cancel", daemon=True)
            # This user may have no more threads.
            with contextlib.suppress(RuntimeError):
                thread.start()
                self._hook_thread = thread
                return
        self._call_hooks(hooks)

    def _call_hooks(self, hooks: Sequence[Callable[[], object]]) -> None:
        for hook in hooks:
            try:
                hook()
            except Exception:
                self.log.exception("a cancel hook of job %s failed", self.id)

    def _end_work(
        self, succeeded: bool, holds_resources: bool = False, report: Callable[[], None] = lambda: None
    ) -> None:
        """Waits for what the handler has left running."""
        halfway = (time.monotonic() + self.deadline) / 2
        self._work.end(
            "stopped" if self._is_stopped else "succeeded" if succeeded else "failed",
            holds_resources,
            lambda: not self._is_stopped and time.monotonic() < halfway,
            report,
            lambda text: self.log.warning(text),
        )

    def _await_hooks(self) -> None:
        with self._lock:
            thread = self._hook_thread
        if thread is not None:
            thread.join()
