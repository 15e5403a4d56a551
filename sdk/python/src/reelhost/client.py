"""Clients: they make jobs and learn their outcomes. `Client` blocks, `AsyncClient` is for asyncio."""

from __future__ import annotations

import asyncio
import functools
import queue
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from concurrent import futures
from concurrent.futures import Future
from typing import Any, Concatenate, ParamSpec, TypeVar

from .client_output import OutputPart, read_output, read_output_async
from .client_requests import REPLY_WITHIN, Requests, job_id_of
from .client_views import JobInfo, Outcome, ScheduleInfo, SessionInfo, outcome_of
from .errors import BrokerError
from .followed import Followed
from .pending_reply import PendingReply, in_loop

__all__ = [
    "REPLY_WITHIN",
    "AsyncClient",
    "AsyncClientJob",
    "Client",
    "ClientJob",
    "JobInfo",
    "Outcome",
    "ScheduleInfo",
    "SessionInfo",
    "job_id_of",
    "outcome_of",
]

P = ParamSpec("P")
R = TypeVar("R")


class ClientJob:
    """A job as its producer sees it."""

    def __init__(self, client: Client, followed: Followed) -> None:
        self._client = client
        self._last_followed = followed

    @property
    def id(self) -> str:
        return self._last_followed.id

    @property
    def _followed(self) -> Followed:
        self._last_followed = self._client._requests.followed_here(self._last_followed)
        return self._last_followed

    def outcome(self, timeout: float | None = None) -> Outcome:
        """Waits for the end of the job. Raises `TimeoutError`, or `BrokerError` when the outcome cannot be known."""
        try:
            return self._followed.outcome.result(timeout)
        except futures.TimeoutError:
            raise TimeoutError(f"job {self.id} has not ended within {timeout} s") from None

    def progress(self) -> Iterator[Mapping[str, Any]]:
        """The job's latest report, and each further one until it ends: `stage`, and perhaps `percent` and `detail`."""
        news: queue.SimpleQueue[Mapping[str, Any] | None] = queue.SimpleQueue()
        with self._followed.listening(news.put):
            while (progress := news.get()) is not None:
                yield progress

    def output(self) -> Iterator[OutputPart]:
        """What the job prints, from its first run on, until it has ended and stopped. It never waits for a reader."""
        return read_output(lambda cursor: self._client._requests.here().output_page(self.id, cursor))

    def cancel(self, wait: float = 0) -> bool:
        """Cancels the job. True when its executor has reported the end within `wait` seconds (at most 20)."""
        return self._client.cancel(self.id, wait)


class AsyncClientJob:
    """A job as its producer sees it, for asyncio."""

    def __init__(self, client: AsyncClient, followed: Followed) -> None:
        self._client = client
        self._last_followed = followed

    @property
    def id(self) -> str:
        return self._last_followed.id

    @property
    def _followed(self) -> Followed:
        self._last_followed = self._client._requests.followed_here(self._last_followed)
        return self._last_followed

    async def outcome(self) -> Outcome:
        """Waits for the end of the job. Raises `BrokerError` when the outcome cannot be known."""
        outcome, ended = self._followed.outcome, asyncio.Event()
        outcome.add_done_callback(in_loop(asyncio.get_running_loop(), lambda _: ended.set()))
        await ended.wait()
        return outcome.result()

    async def progress(self) -> AsyncIterator[Mapping[str, Any]]:
        """The job's latest report, and each further one until it ends: `stage`, and perhaps `percent` and `detail`."""
        news: asyncio.Queue[Mapping[str, Any] | None] = asyncio.Queue()
        with self._followed.listening(in_loop(asyncio.get_running_loop(), news.put_nowait)):
            while (progress := await news.get()) is not None:
                yield progress

    def output(self) -> AsyncIterator[OutputPart]:
        """What the job prints, from its first run on, until it has ended and stopped. It never waits for a reader."""
        return read_output_async(lambda cursor: self._client._requests.here().output_page(self.id, cursor))

    async def cancel(self, wait: float = 0) -> bool:
        """Cancels the job. True when its executor has reported the end within `wait` seconds (at most 20)."""
        return await self._client.cancel(self.id, wait)


def _blocking(
    request: Callable[Concatenate[Requests[ClientJob], P], Future[R]],
) -> Callable[Concatenate[Client, P], R]:
    def call(client: Client, /, *args: P.args, **options: P.kwargs) -> R:
        try:
            return request(client._requests.here(), *args, **options).result()
        except BrokerError as error:
            # Where the answer came in is of no interest to the caller.
            raise error.with_traceback(None) from None

    functools.update_wrapper(call, request)
    return call


def _awaitable(
    request: Callable[Concatenate[Requests[AsyncClientJob], P], Future[R]],
) -> Callable[Concatenate[AsyncClient, P], Awaitable[R]]:
    # A narrower type would change what mypy infers for a variable or a list that also takes tasks.
    def call(client: AsyncClient, /, *args: P.args, **options: P.kwargs) -> Awaitable[R]:
        return PendingReply(request(client._requests.here(), *args, **options))

    functools.update_wrapper(call, request)
    return call


class Client:
    """Makes jobs and learns their outcomes. It connects at once, and again by itself. Threads may share it.

    Requests raise `BrokerError`. They wait 5 s for the first connection, and 30 s for their reply.
    A forked child may use the client and its jobs, and gets a connection of its own for that.
    """

    def __init__(self, socket: str | None = None, *, name: str | None = None, software: str | None = None) -> None:
        self._requests = Requests(socket, name, software, lambda followed: ClientJob(self, followed))

    enqueue = _blocking(Requests[ClientJob].enqueue)
    job = _blocking(Requests[ClientJob].job)
    jobs = _blocking(Requests[ClientJob].jobs)
    status = _blocking(Requests[ClientJob].status)
    cancel = _blocking(Requests[ClientJob].cancel)
    retry = _blocking(Requests[ClientJob].retry)
    set_priority = _blocking(Requests[ClientJob].set_priority)
    open_session = _blocking(Requests[ClientJob].open_session)
    close_session = _blocking(Requests[ClientJob].close_session)
    schedule = _blocking(Requests[ClientJob].schedule)
    cancel_schedule = _blocking(Requests[ClientJob].cancel_schedule)
    inspect = _blocking(Requests[ClientJob].inspect)

    def close(self) -> None:
        """Disconnects. The jobs go on."""
        self._requests.close().join()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class AsyncClient:
    """`Client` for asyncio."""

    def __init__(self, socket: str | None = None, *, name: str | None = None, software: str | None = None) -> None:
        self._requests = Requests(socket, name, software, lambda followed: AsyncClientJob(self, followed))

    enqueue = _awaitable(Requests[AsyncClientJob].enqueue)
    job = _awaitable(Requests[AsyncClientJob].job)
    jobs = _awaitable(Requests[AsyncClientJob].jobs)
    status = _awaitable(Requests[AsyncClientJob].status)
    cancel = _awaitable(Requests[AsyncClientJob].cancel)
    retry = _awaitable(Requests[AsyncClientJob].retry)
    set_priority = _awaitable(Requests[AsyncClientJob].set_priority)
    open_session = _awaitable(Requests[AsyncClientJob].open_session)
    close_session = _awaitable(Requests[AsyncClientJob].close_session)
    schedule = _awaitable(Requests[AsyncClientJob].schedule)
    cancel_schedule = _awaitable(Requests[AsyncClientJob].cancel_schedule)
    inspect = _awaitable(Requests[AsyncClientJob].inspect)

    async def close(self) -> None:
        """Disconnects. The jobs go on."""
        await asyncio.to_thread(self._requests.close().join)

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()
