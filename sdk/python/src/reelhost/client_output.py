"""Reads a job's output page by page. It is at most one page ahead of the program."""

from __future__ import annotations

import asyncio
import binascii
import time
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import Any, Literal

from .errors import BrokerError
from .pending_reply import PendingReply
from .protocol import Message, limits

FIRST_PAUSE = 0.025
LONGEST_PAUSE = 0.2
"""The pause after a page without parts doubles up to this many seconds while the job prints nothing."""


@dataclass(frozen=True)
class OutputRun:
    """An execution begins to print. An interrupted one is repeated with the same `attempt`."""

    run: int
    attempt: int
    kind: Literal["run"] = field(default="run", repr=False)


@dataclass(frozen=True)
class OutputBytes:
    """What the job has printed. `data` may end within a line or a character."""

    stream: Literal["stdout", "stderr"]
    data: bytes
    kind: Literal["bytes"] = field(default="bytes", repr=False)


@dataclass(frozen=True)
class OutputGap:
    """Output is missing. `bytes` says how much, if that is known, and `message` says it for people."""

    reason: Literal["limit", "full", "dropped", "failed", "removed"]
    bytes: int | None
    message: str
    kind: Literal["gap"] = field(default="gap", repr=False)


OutputPart = OutputRun | OutputBytes | OutputGap
RequestPage = Callable[[str], "Future[Message]"]


class _Reading:
    """The position of one reader. `is_over` is set with the last page."""

    def __init__(self, request: RequestPage) -> None:
        self.is_over = False
        self.pause = 0.0
        """How long to wait before the next call of `page`."""
        self._request = request
        self._cursor = ""
        self._ahead: Future[Message] | None = None

    def page(self) -> Future[Message]:
        page, self._ahead = self._ahead or self._request(self._cursor), None
        return page

    def parts(self, reply: Message | BrokerError) -> Iterator[OutputPart]:
        if isinstance(reply, BrokerError):
            _raise_unless_temporary(reply)
            parts = []
        else:
            parts, self._cursor = reply.fields["parts"], reply.fields["next_cursor"]
            self.is_over = self._cursor is None
        self.pause = 0.0 if parts or self.is_over else min(max(2 * self.pause, FIRST_PAUSE), LONGEST_PAUSE)
        if parts and not self.is_over:
            # The broker reads the next page while the program takes this one.
            self._ahead = self._request(self._cursor)
        return map(_part, parts)


def read_output(request: RequestPage) -> Iterator[OutputPart]:
    reading = _Reading(request)
    while not reading.is_over:
        reply: Message | BrokerError
        try:
            reply = reading.page().result()
        except BrokerError as error:
            reply = error
        yield from reading.parts(reply)
        time.sleep(reading.pause)


async def read_output_async(request: RequestPage) -> AsyncIterator[OutputPart]:
    reading = _Reading(request)
    while not reading.is_over:
        reply: Message | BrokerError
        try:
            reply = await PendingReply(reading.page())
        except BrokerError as error:
            reply = error
        for part in reading.parts(reply):
            yield part
        await asyncio.sleep(reading.pause)


def _raise_unless_temporary(error: BrokerError) -> None:
    """Output waits for a broker that is away, as an outcome does."""
    if error.code == "unknown_message":
        message = "the host is older than 0.17.0 and cannot send the output of jobs; upgrade it and restart it"
        raise BrokerError("not_supported", message)
    if error.code != "not_running" and error.code not in limits.RETRYABLE:
        raise error.with_traceback(None)


def _part(part: dict[str, Any]) -> OutputPart:
    if part["kind"] == "bytes":
        return OutputBytes(part["stream"], binascii.a2b_base64(part["data"]))
    if part["kind"] == "gap":
        return OutputGap(part["reason"], part.get("bytes"), part["message"])
    return OutputRun(part["run"], part["attempt"])
