"""What a handler has started and may leave running: programs, and calls in the event loop's thread pool.

A report frees the job's slot and resources, so it waits for this work. Programs are ended; a thread cannot be.
"""

from __future__ import annotations

import contextlib
import threading
import time
import weakref
from collections.abc import Callable, Iterable, Iterator
from concurrent import futures
from concurrent.futures import Future
from contextvars import ContextVar
from typing import Any, TypeVar

from . import command
from .errors import TaskError

T = TypeVar("T")

FAILED_GRACE = 1.0
"""How long the programs of a handler that has failed may go on: enough for a cleanup that it has not awaited."""

current: ContextVar[JobWork | None] = ContextVar("reelhost_work", default=None)


class JobWork:
    """The work of one job. Each piece is a future that is done when it has ended."""

    def __init__(self) -> None:
        self._programs: dict[Future[None], tuple[str, Future[None]]] = {}
        """The name of each program, and the future that ends it."""
        self._calls: set[Future[None]] = set()
        self._given_up: set[Future[None]] = set()
        """The calls whose `await` was cancelled, as by `asyncio.wait_for`."""
        self._is_closed = False
        self._lock = threading.Lock()

    @contextlib.contextmanager
    def program(self, name: str) -> Iterator[Future[None]]:
        """Run a program in this block, and end it when the future is done."""
        gone: Future[None] = Future()
        cut_off: Future[None] = Future()
        with self._lock:
            if self._is_closed:
                raise TaskError("cancelled", f"{name} was not started, because its handler had ended")
            self._programs[gone] = name, cut_off
        try:
            yield cut_off
        finally:
            with self._lock:
                del self._programs[gone]
            gone.set_result(None)

    def add_call(self, call: Future[Any]) -> None:
        # `futures.wait` would not see that a queued call was cancelled until a thread is free.
        gone: Future[None] = Future()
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

    def close_if_idle(self) -> bool:
        """Whether nothing runs. If so, no program starts any more."""
        with self._lock:
            if not self._programs and not self._calls:
                self._is_closed = True
            return self._is_closed

    def end(self, *, succeeded: bool, holds_resources: bool, warn: Callable[[str], None]) -> None:
        """The handler has ended. Blocks until its work has too."""
        if self.close_if_idle():
            return
        # Later calls belong to a task that outlives the job, and they may never stop coming.
        calls = self._calls.copy()
        grace = command.LEFTOVER_GRACE if succeeded else FAILED_GRACE
        until = time.monotonic() + grace
        while (running := _running([*calls, *self._programs.copy()])) and time.monotonic() < until:
            futures.wait(running, until - time.monotonic())
        with self._lock:
            self._is_closed = True
            programs = self._programs.copy()
        for name, cut_off in programs.values():
            warn(f"killed {name}, still running {grace:g} s after the handler had ended")
            cut_off.set_result(None)
        futures.wait(programs)
        if succeeded and not holds_resources:
            # Any other thread may be meant to stay, as that of a server is.
            calls &= self._given_up.copy()
        if futures.wait(calls, FAILED_GRACE).not_done:
            warn("the handler has ended, and its job waits for a call of to_thread or run_in_executor")
            futures.wait(calls)


def _running(work: Iterable[Future[None]]) -> list[Future[None]]:
    return [piece for piece in work if not piece.done()]


class JobThreadPool(futures.ThreadPoolExecutor):
    """The default pool of the handlers' event loop. It adds each call to the work of the job that makes it."""

    def submit(self, fn: Callable[..., T], /, *args: Any, **options: Any) -> Future[T]:
        call = super().submit(fn, *args, **options)
        if (work := current.get()) is not None:
            work.add_call(call)
        return call
