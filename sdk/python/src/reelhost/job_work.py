"""What a handler has started and may leave running: programs, and calls in the event loop's thread pool.

A report frees the job's slot and resources. So a job that has failed or was stopped first ends its programs, and waits
for its threads, which cannot be ended. What a success leaves running may be meant to stay, as a server is, and goes on.
"""

from __future__ import annotations

import contextlib
import itertools
import threading
import time
import weakref
from collections.abc import Callable, Iterable, Iterator
from concurrent import futures
from concurrent.futures import Future
from contextvars import ContextVar
from typing import Any, Literal, NamedTuple, TypeVar

from . import command
from .errors import JobCancelled, TaskError

T = TypeVar("T")

FAILED_GRACE = 1.0
"""How long the programs of a handler that has failed may go on: enough for a cleanup that it has not awaited."""
THREAD_GRACE = 30.0
"""How long a job waits for a thread that may never end."""
TIMEOUT_MARGIN = 1.0
"""An outcome stops waiting this long before the job's timeout, which would replace it and end the programs."""
LOOK_INTERVAL = 0.1
"""How often a success looks whether a call for which it waits has started a program."""
REFUSAL_PAUSE = 0.01
REFUSALS_PER_PAUSE = 100
"""One in so many refused programs takes a moment. A loop that retries every error would occupy the interpreter."""

current: ContextVar[JobWork | None] = ContextVar("reelhost_work", default=None)
_pool_thread = threading.local()
"""In a thread of the pool, `call` is the piece of work that it runs."""


class _Program(NamedTuple):
    name: str
    keeps_daemons: bool
    cut_off: Future[None]
    call: Future[None] | None
    """The call in the pool that waits for this program."""
    since: float


class JobWork:
    """The work of one job. Each piece is a future that is done when it has ended."""

    def __init__(self) -> None:
        self._programs: dict[Future[None], _Program] = {}
        self._calls: set[Future[None]] = set()
        self._given_up: set[Future[None]] = set()
        """The calls whose `await` was cancelled, as by `asyncio.wait_for`."""
        self._outliving: set[Future[None]] = set()
        """The calls for which the job has waited in vain."""
        self._refusals = itertools.count(1)
        self._last_chance: Future[None] = Future()
        self._has_failed = False
        self._may_hurry = False
        self._is_closed = False
        self._lock = threading.Lock()

    @contextlib.contextmanager
    def program(self, name: str, keeps_daemons: bool) -> Iterator[Future[None]]:
        """Run a program in this block, and end it when the future is done."""
        gone: Future[None] = Future()
        cut_off: Future[None] = Future()
        call = getattr(_pool_thread, "call", None)
        with self._lock:
            is_refused = self._is_closed and self._has_failed
            if not is_refused:
                self._programs[gone] = _Program(name, keeps_daemons, cut_off, call, time.monotonic())
        if is_refused:
            if insists := next(self._refusals) % REFUSALS_PER_PAUSE == 0:
                time.sleep(REFUSAL_PAUSE)
            if call in self._given_up or (insists and call in self._outliving):
                # A retry loop would catch an ordinary error, and so keep its thread for ever.
                raise JobCancelled("cancelled")
            raise TaskError("cancelled", f"{name} was not started, because its handler had ended")
        try:
            yield cut_off
        finally:
            with self._lock:
                del self._programs[gone]
            gone.set_result(None)

    def add_call(self, call: Future[Any], gone: Future[None]) -> None:
        """Waits use `gone`, because `futures.wait` sees that a queued call was cancelled only when a thread is free."""
        self._calls.add(gone)
        gone.add_done_callback(self._calls.discard)
        call.add_done_callback(lambda _: gone.set_result(None))
        # A cycle would keep the call's result, which may fill a GPU, until the next garbage collection.
        own_cancel = weakref.WeakMethod(call.cancel)

        def give_up() -> bool:
            self._given_up.add(gone)
            gone.add_done_callback(self._given_up.discard)
            return (cancel := own_cancel()) is not None and cancel()

        # A running future does not record that asyncio has tried to cancel it.
        call.cancel = give_up  # type: ignore[method-assign]

    def hurry(self) -> None:
        """The executor is about to leave, and an outcome that still waits then is lost. Call this once."""
        self._last_chance.set_result(None)

    def close_if_idle(self) -> bool:
        """Whether nothing runs. If so, `end` will not block."""
        with self._lock:
            if not self._programs and not self._calls:
                self._is_closed = True
            return self._is_closed

    def end(
        self,
        how: Literal["succeeded", "failed", "stopped"],
        *,
        holds_resources: bool,
        deadline: float,
        is_stopped: Callable[[], bool],
        warn: Callable[[str], None],
    ) -> None:
        """The handler has ended. Blocks until the job may be reported."""
        self._has_failed = how != "succeeded"
        self._may_hurry = how == "succeeded" or (how == "failed" and not holds_resources)
        if self.close_if_idle():
            return
        # Later calls belong to a task that outlives the job, and they may never stop coming.
        calls = self._calls.copy()
        until = time.monotonic() + THREAD_GRACE
        if how != "stopped":
            until = min(until, deadline - TIMEOUT_MARGIN)
        if how == "succeeded":
            if holds_resources:
                self._await_background(calls, until, warn)
            calls &= self._given_up.copy()
            calls -= {one.call for one in self._programs.copy().values()}
        if how != "succeeded" or is_stopped():
            self._end_programs(calls, until, warn)
        if not _running(calls):
            return
        warn("the handler has ended, and its job waits for a call of to_thread or run_in_executor")
        if how == "succeeded":
            limit = deadline - TIMEOUT_MARGIN if holds_resources else until
            calls = self._await_given_up(calls, limit, holds_resources, warn)
        is_cancelled = is_stopped() and not self._last_chance.done()
        if how == "stopped" or (holds_resources and (how == "failed" or is_cancelled)):
            futures.wait(calls & self._given_up.copy())
        self._wait(lambda: calls, until)
        if _running(calls):
            self._outliving = calls
            warn("a call of to_thread or run_in_executor outlives its job")

    def _await_background(self, calls: set[Future[None]], deadline: float, warn: Callable[[str], None]) -> None:
        """Gives the work of a success some time to finish with the job's resources, and ends none of it."""

        def work() -> list[Future[None]]:
            programs, given_up = self._programs.copy(), self._given_up.copy()
            awaited = [gone for gone, one in programs.items() if not one.keeps_daemons]
            return [*(calls - given_up - {one.call for one in programs.values() if one.keeps_daemons}), *awaited]

        self._wait(work, min(time.monotonic() + command.LEFTOVER_GRACE, deadline))
        if _running(work()):
            warn("a program, or a call of to_thread or run_in_executor, outlives its job")

    def _await_given_up(
        self, calls: set[Future[None]], until: float, holds_resources: bool, warn: Callable[[str], None]
    ) -> set[Future[None]]:
        """A call may yet start a server, and then counts as background work. Returns the other calls."""
        grace = command.LEFTOVER_GRACE if holds_resources else 0
        calls = calls.copy()
        while _running(calls) and not self._last_chance.done() and (now := time.monotonic()) < until:
            self._wait(lambda: calls, min(now + LOOK_INTERVAL, until))
            for one in self._programs.copy().values():
                if one.call in calls and (one.keeps_daemons or one.since + grace <= now):
                    calls.remove(one.call)
                    if holds_resources and not one.keeps_daemons:
                        warn(f"{one.name} outlives its job")
        return calls

    def _end_programs(self, calls: set[Future[None]], deadline: float, warn: Callable[[str], None]) -> None:
        """During their grace period, one of `calls` may still start a program."""
        until = min(time.monotonic() + FAILED_GRACE, deadline)
        self._wait(lambda: [*calls, *self._programs.copy()], until)
        with self._lock:
            self._is_closed = True
            programs = self._programs.copy()
        for program in programs.values():
            warn(f"killed {program.name}, still running after the handler had ended")
            program.cut_off.set_result(None)
        futures.wait(programs)

    def _wait(self, work: Callable[[], Iterable[Future[None]]], until: float) -> None:
        hurry = [self._last_chance] if self._may_hurry else []
        while (running := _running(work())) and (left := until - time.monotonic()) > 0:
            if self._last_chance in futures.wait([*running, *hurry], left, futures.FIRST_COMPLETED).done:
                return


def _running(work: Iterable[Future[None]]) -> list[Future[None]]:
    return [piece for piece in work if not piece.done()]


class JobThreadPool(futures.ThreadPoolExecutor):
    """The default pool of the handlers' event loop. It adds each call to the work of the job that makes it."""

    def submit(self, fn: Callable[..., T], /, *args: Any, **options: Any) -> Future[T]:
        gone: Future[None] = Future()

        def run() -> T:
            _pool_thread.call = gone
            return fn(*args, **options)

        call = super().submit(run)
        if (work := current.get()) is not None:
            work.add_call(call, gone)
        return call
