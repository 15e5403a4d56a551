"""Runs a handler without a broker, for its tests.

outcome = reelhost.testing.run(loudness, {"input": "a.wav"})
assert outcome.result == {"lufs": -23.0}
"""

from __future__ import annotations

import asyncio
import inspect
import os
import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal

from .arguments import reader_of
from .client import Outcome
from .dependency import Dependency
from .errors import TaskError
from .job import Job
from .protocol import RawJson, Reason, json_text, success
from .protocol.limits import MAX_RESULT_BYTES_EXTENSION

_ENDS: dict[Reason | None, tuple[Literal["discarded", "cancelled"], str]] = {
    "timeout": ("discarded", "timeout"),
    "stopping": ("cancelled", "interrupted"),
}
"""How a job that was stopped ends, by the reason."""


@dataclass(frozen=True)
class TestOutcome(Outcome):
    """How the handler ended, and the progress that it reported."""

    __test__ = False
    progress: tuple[Mapping[str, Any], ...] = ()


def run(
    handler: Callable[..., Any],
    args: Mapping[str, Any] | RawJson | None = None,
    *,
    workspace: str | os.PathLike[str] | None = None,
    cancel_after: float | None = None,
    reason: Reason = "cancel",
    units: Mapping[str, Sequence[str]] | None = None,
    after: Sequence[Any] = (),
    cwd: str | os.PathLike[str] | None = None,
) -> TestOutcome:
    """Runs a handler as an executor does. `workspace` is the directory of the session, `cancel_after` are seconds.

    `after` has the results of its dependencies; a `TaskError` stands for one that has failed.
    `cwd` becomes `job.cwd`, as the option of `enqueue` does.

    A declared failure is the `error` of the outcome. Any other exception is a bug, so it is raised here.
    """
    text = json_text(args if isinstance(args, RawJson) else dict(args or {}))
    progress: list[Mapping[str, Any]] = []
    job = Job(
        "0" * 31 + "1",
        getattr(handler, "__name__", "task"),
        folder=None if workspace is None else os.path.abspath(workspace),
        session_id=None if workspace is None else "test",
        cwd=None if cwd is None else os.path.abspath(cwd),
        raw_args=lambda: text,
        report=progress.append,
        units=units,
        after=[_dependency(f"{number:032x}", end) for number, end in enumerate(after, 2)],
    )
    timer = threading.Timer(cancel_after or 0, job._cancel, [reason])
    if cancel_after is not None:
        timer.start()
    try:
        value = _call(handler, reader_of(handler)(Outcome("completed", text).result), job)
        return TestOutcome("completed", success(value, MAX_RESULT_BYTES_EXTENSION).content, progress=tuple(progress))
    except TaskError as error:
        return TestOutcome("discarded", error=error, progress=tuple(progress))
    except asyncio.CancelledError as error:
        state, type = _ENDS.get(job.reason, ("cancelled", "cancelled"))
        return TestOutcome(state, error=TaskError(type, str(error)), progress=tuple(progress))
    finally:
        timer.cancel()


def _dependency(id: str, end: Any) -> Dependency:
    outcome = Outcome("discarded", error=end) if isinstance(end, TaskError) else Outcome("completed", json_text(end))
    return Dependency(id, outcome.state, lambda: outcome, failed=outcome.error is not None)


def _call(handler: Callable[..., Any], args: Any, job: Job) -> Any:
    if not inspect.iscoroutinefunction(handler):
        succeeded = False
        try:
            value, succeeded = handler(args, job), True
            return value
        finally:
            job._end_work(succeeded)

    async def work() -> Any:
        loop, running = asyncio.get_running_loop(), asyncio.ensure_future(handler(args, job))
        with job.on_cancel(lambda: loop.call_soon_threadsafe(running.cancel)):
            await asyncio.wait([running])
        await asyncio.to_thread(job._end_work, not running.cancelled() and running.exception() is None)
        return running.result()

    return asyncio.run(work())
