"""Where handlers run: plain functions in threads of their own, coroutines in one event loop.

All threads are daemons, so a handler that never ends cannot keep the process alive.
"""

from __future__ import annotations

import asyncio
import contextlib
import threading
from collections import deque
from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any

from .job_work import JobThreadPool


def spawn(name: str, work: Callable[[], Any]) -> None:
    """Does something in a thread of its own."""
    threading.Thread(target=work, name=name, daemon=True).start()


def _run_loop(loop: asyncio.AbstractEventLoop) -> None:
    is_over = False
    while not is_over:
        # A coroutine that calls sys.exit() ends the loop. Its job fails, and the others go on.
        with contextlib.suppress(SystemExit, KeyboardInterrupt):
            loop.run_forever()
            is_over = True
    loop.close()


class Threads:
    """As many threads as there are jobs at once.

    Whoever ends a job takes the next one. While others wait, one more thread is on its way. It gets its turn when the
    first one blocks. So quick jobs share a thread, and slow ones hold nobody up.
    """

    def __init__(self, on_arrival: Callable[[], None] = lambda: None) -> None:
        self._on_arrival = on_arrival
        """Called by each thread that wakes up, before it takes a job."""
        self._waiting: deque[Callable[[], None]] = deque()
        self._sleepers: list[threading.Lock] = []
        """Each thread sleeps until its lock is free. The last one to fall asleep is the first to wake up."""
        self._threads: set[int] = set()
        self._is_coming = False
        self._is_over = False
        self._lock = threading.Lock()

    def submit(self, work: Callable[[], None]) -> None:
        """Does `work` soon. It must not raise."""
        with self._lock:
            self._waiting.append(work)
            if not self.is_current():
                self._call_another()

    def is_current(self) -> bool:
        """Whether the caller runs in one of these threads."""
        return threading.get_ident() in self._threads

    def will_look(self) -> bool:
        """Whether a thread is on its way and more jobs wait. It then also does what others have left to it."""
        return self._is_coming and bool(self._waiting)

    def stop(self) -> None:
        """Ends the threads that sleep."""
        with self._lock:
            self._is_over = True
            while self._sleepers:
                self._sleepers.pop().release()

    def _call_another(self) -> None:
        if self._is_coming:
            return
        self._is_coming = True
        if self._sleepers:
            self._sleepers.pop().release()
            return
        try:
            spawn("reelhost-job", self._run)
        except RuntimeError:
            # This user may have no more threads. Those that there are go on.
            self._is_coming = False

    def _run(self) -> None:
        bed = threading.Lock()
        bed.acquire()
        self._threads.add(threading.get_ident())
        while not self._is_over:
            self._is_coming = False
            self._on_arrival()
            while (work := self._take(bed)) is not None:
                work()
            bed.acquire()

    def _take(self, bed: threading.Lock) -> Callable[[], None] | None:
        with self._lock:
            if not self._waiting:
                if self._is_over:
                    bed.release()
                else:
                    self._sleepers.append(bed)
                return None
            work = self._waiting.popleft()
            if self._waiting:
                self._call_another()
            return work


class Loop:
    """One event loop for all coroutines, in a thread that begins with the first of them."""

    def __init__(self) -> None:
        self._loop: asyncio.AbstractEventLoop | None = None
        self._tasks: set[asyncio.Task[None]] = set()

    def submit(self, work: Coroutine[Any, Any, None]) -> None:
        """Runs a coroutine. It must not raise."""
        if self._loop is None:
            self._loop = asyncio.new_event_loop()
            self._loop.set_default_executor(JobThreadPool(thread_name_prefix="asyncio"))
            spawn("reelhost-loop", partial(_run_loop, self._loop))
        self._loop.call_soon_threadsafe(self._begin, work)

    def call(self, action: Callable[[], Any]) -> None:
        """Does something in the thread of the loop."""
        if self._loop is not None:
            self._loop.call_soon_threadsafe(action)

    def is_current_and_busy(self) -> bool:
        """Whether the caller runs in this loop, and would hold up a job by blocking."""
        try:
            return bool(self._tasks) and asyncio.get_running_loop() is self._loop
        except RuntimeError:
            return False

    def stop(self) -> None:
        """Ends the thread."""
        if self._loop is not None:
            self._loop.call_soon_threadsafe(self._loop.stop)
            self._loop = None

    def _begin(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
