"""What a handler has started and may leave running: programs, and calls in the event loop's thread pool.

This work has no say in the job's outcome. It keeps the job's slot and resources until it ends, or until its limit.
"""

from __future__ import annotations

import contextlib
import itertools
import math
import threading
import time
import weakref
from collections.abc import Callable, Iterator
from concurrent import futures
from concurrent.futures import Future
from contextvars import ContextVar
from typing import Any, Literal, NamedTuple

from . import command
from .errors import JobCancelled, TaskError

FAILED_GRACE = 1.0
"""How long the programs of a handler that has failed may go on: enough for a cleanup that it has not awaited."""
THREAD_GRACE = 30.0
"""How long a thread that may never end keeps the slot."""
LOOK_INTERVAL = 0.02
REFUSALS_PER_PAUSE = 100
"""One in so many refused programs takes a moment. A loop that retries every error would occupy the interpreter.

That refusal also cancels an attempt that has a successor, so that a loop which watches the job ends.
"""

current: ContextVar[JobWork | None] = ContextVar("reelhost_work", default=None)
_pool_thread = threading.local()
"""In a thread of the pool, `call` is the `_Call` that it runs."""


class _Call:
    is_given_up = False
    """Its `await` was cancelled, as by `asyncio.wait_for`."""
    is_overdue = False


class _Program(NamedTuple):
    name: str
    keeps_daemons: bool
    cut_off: Future[None]
    call: _Call | None
    since: float


class JobWork:
    """The work of one job."""

    def __init__(self) -> None:
        self.programs: set[_Program] = set()
        self.calls: set[_Call] = set()
        self.has_successor = False
        """The executor has begun a later attempt, whose files a cleanup of this one could remove."""
        self._refusals = itertools.count(1)
        self._is_closed = False
        self._lock = threading.Lock()

    @contextlib.contextmanager
    def program(self, name: str, keeps_daemons: bool, on_cut_off: Callable[[], None]) -> Iterator[Future[None]]:
        """Run a program in this block, and end it when the future is done."""
        call = getattr(_pool_thread, "call", None)
        program = _Program(name, keeps_daemons, Future(), call, time.monotonic())
        program.cut_off.add_done_callback(lambda _: on_cut_off())
        with self._lock:
            if not self._is_closed:
                self.programs.add(program)
        if program not in self.programs:
            insists = next(self._refusals) % REFUSALS_PER_PAUSE == 0
            if insists or not self.has_successor:
                on_cut_off()
            if insists:
                time.sleep(LOOK_INTERVAL)
            if call is not None and (call.is_given_up or (insists and call.is_overdue)):
                # A retry loop would catch an ordinary error, and so keep its thread for ever.
                raise JobCancelled("cancelled")
            raise TaskError("cancelled", f"{name} was not started, because its handler had ended")
        try:
            yield program.cut_off
        finally:
            self.programs.remove(program)

    def end(
        self,
        how: Literal["succeeded", "failed", "stopped"],
        holds_resources: bool,
        may_delay: Callable[[], bool],
        report: Callable[[], None],
        warn: Callable[[str], None],
    ) -> None:
        """The handler has ended. Blocks while its work keeps the slot, and calls `report` before any long wait."""
        ended = time.monotonic()
        # Later calls belong to a task that outlives the job, and they may never stop coming.
        calls = self.calls.copy()
        grace = command.LEFTOVER_GRACE if holds_resources else 0
        if how != "succeeded":
            self._end_programs(calls, report, warn)

        def limit(call: _Call) -> float:
            """What a success leaves in the background or in a program may be meant to stay, as a server is."""
            for one in self.programs.copy():
                if one.call is call:
                    return 0 if one.keeps_daemons else grace + (one.since if one.since > ended + grace else ended)
            if call.is_given_up:
                return math.inf if holds_resources or how == "stopped" else ended + THREAD_GRACE
            return ended + (grace if how == "succeeded" else THREAD_GRACE)

        def runs_programs() -> bool:
            return any(not one.keeps_daemons for one in self.programs.copy())

        def keeps_slot() -> bool:
            now, running = time.monotonic(), calls & self.calls.copy()
            for call in running:
                call.is_overdue |= limit(call) <= now
            return any(not call.is_overdue for call in running) or (now < ended + grace and runs_programs())

        def is_unawaited() -> bool:
            callers = [one.call for one in self.programs.copy() if not one.keeps_daemons]
            callers += [call for call in calls & self.calls.copy() if not call.is_overdue]
            return time.monotonic() < ended + grace and any(not (call and call.is_given_up) for call in callers)

        if keeps_slot():
            # What a success has neither awaited nor given up may still be writing its result.
            _wait_while(lambda: how == "succeeded" and may_delay() and keeps_slot() and is_unawaited())
            if any(call.is_given_up or how != "succeeded" for call in calls):
                warn("the handler has ended, and its slot waits for a call of to_thread or run_in_executor")
            report()
            _wait_while(keeps_slot)
            if calls & self.calls.copy() or runs_programs():
                warn("a program, or a call of to_thread or run_in_executor, outlives its job")

    def _end_programs(self, calls: set[_Call], report: Callable[[], None], warn: Callable[[str], None]) -> None:
        """Running programs end before the report, so that whoever reacts to the failure does not meet them."""
        until, had_programs = time.monotonic() + FAILED_GRACE, bool(self.programs)
        if calls and not had_programs:
            report()
        _wait_while(lambda: (self.programs or calls & self.calls.copy()) and time.monotonic() < until)
        with self._lock:
            self._is_closed = True
        for program in self.programs.copy():
            warn(f"killed {program.name}, still running after the handler had ended")
            program.cut_off.set_result(None)
        _wait_while(lambda: self.programs)
        if had_programs:
            report()


def _wait_while(condition: Callable[[], object]) -> None:
    while condition():
        time.sleep(LOOK_INTERVAL)


class JobThreadPool(futures.ThreadPoolExecutor):
    """The default pool of the handlers' event loop. It adds each call to the work of the job that makes it."""

    def submit(self, fn: Callable[..., Any], /, *args: Any, **options: Any) -> Future[Any]:
        call = _Call()

        def run() -> Any:
            _pool_thread.call = call
            return fn(*args, **options)

        def give_up() -> bool:
            call.is_given_up = True
            return (cancel := own_cancel()) is not None and cancel()

        future = super().submit(run)
        # A cycle would keep the call's result, which may fill a GPU, until the next garbage collection.
        own_cancel = weakref.WeakMethod(future.cancel)
        # A running future does not record that asyncio has tried to cancel it.
        future.cancel = give_up  # type: ignore[method-assign]
        if (work := current.get()) is not None:
            work.calls.add(call)
            future.add_done_callback(lambda _: work.calls.discard(call))
        return future
