"""What a client knows of a job that it follows. All handles of that job share it."""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future
from typing import Any

from .client_views import Outcome
from .errors import BrokerError

Listener = Callable[[Mapping[str, Any] | None], None]
"""Gets each progress report, and then None. It must not block, because the connection's thread calls it."""


class Followed:
    """A job whose outcome is awaited."""

    def __init__(self, id: str) -> None:
        self.id = id
        self.pid = os.getpid()
        self.outcome: Future[Outcome] = Future()
        self.known: Outcome | None = None
        """The outcome for a forked child, in which the future's lock may be held for ever."""
        self._latest: Mapping[str, Any] | None = None
        self._listeners: list[Listener] = []
        # The garbage collector may end an abandoned stream in a thread that holds this lock.
        self._lock = threading.RLock()

    def listen(self, listener: Listener) -> None:
        with self._lock:
            if self._latest is not None:
                listener(self._latest)
            if self.outcome.done():
                listener(None)
            self._listeners.append(listener)

    @contextlib.contextmanager
    def listening(self, listener: Listener) -> Iterator[None]:
        """Passes the latest report to `listener` at once, and the later ones until the block ends."""
        self.listen(listener)
        try:
            yield
        finally:
            # A forked child must not wait for a lock that a thread of its parent held.
            if self.pid == os.getpid():
                with self._lock:
                    self._listeners.remove(listener)

    def report(self, progress: Mapping[str, Any]) -> None:
        with self._lock:
            self._latest = progress
            self._tell(progress)

    def settle(self, outcome: Outcome) -> None:
        self.known = outcome
        self.outcome.set_result(outcome)
        self._tell(None)

    def fail(self, error: BaseException) -> None:
        """The outcome cannot be known."""
        self.outcome.set_exception(error)
        self._tell(None)

    def _tell(self, news: Mapping[str, Any] | None) -> None:
        with self._lock:
            for listener in list(self._listeners):
                listener(news)


def is_not_found(answer: Future[Any]) -> bool:
    """Whether the broker has already said that it does not know the job."""
    error = answer.exception() if answer.done() else None
    return isinstance(error, BrokerError) and error.code == "not_found"


def either(first: Followed, second: Followed) -> Followed:
    """Stands for `first`, or for `second` once the broker turns out to know only that one."""
    stand_in = Followed(first.id)

    def stand_for(job: Followed) -> None:
        stand_in.id = job.id
        job.listen(lambda progress: None if progress is None else stand_in.report(progress))
        job.outcome.add_done_callback(lambda _: end(job))

    def end(job: Followed) -> None:
        if (error := job.outcome.exception()) is None:
            stand_in.settle(job.outcome.result())
        elif job is first and is_not_found(job.outcome):
            stand_for(second)
        else:
            stand_in.id = first.id
            stand_in.fail(error)

    stand_for(first)
    return stand_in
