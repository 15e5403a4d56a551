"""A connection to a broker that comes back, without a socket, a thread or a clock.

Order of events: idle → dialing → greeting → preparing (register tasks, renew watches) → up → resting → dialing …

The driver looks at `phase` and `wake_at`, and tells the link what happened and when. Times are seconds of any clock
that never goes back. Only `end` or a final refusal ends a link. The rests grow while connections end soon after their
handshake, because our own messages may be the reason.
"""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final, Literal

from ..errors import BrokerError
from . import limits
from .wire import FrameReader, Message, error_of, read_message, write_message

FIRST_REST: Final = 0.05
LONGEST_REST: Final = 2.0
HANDSHAKE: Final = 30.0
REPEAT_LOG_AFTER: Final = 60.0
LARGE_BYTES: Final = 65_536
"""A pong waits behind at most one message of this size."""

Phase = Literal["idle", "dialing", "greeting", "preparing", "up", "resting", "ended"]
PASSING_REFUSALS: Final = frozenset({"unavailable", "connection_closed", "capacity", "disk_full", "request_timeout"})
"""The broker refused `hello` with one of these codes: try again later."""


@dataclass(frozen=True)
class Terms:
    """What a connection learns from `hello_ok`. What is missing has the value of Tay v1."""

    extension: bool = True
    max_frame_bytes: int = limits.MAX_FRAME_BYTES
    max_result_bytes: int = limits.MAX_RESULT_BYTES
    max_error_bytes: int = limits.MAX_ERROR_BYTES
    max_outstanding_requests: int = limits.MAX_OUTSTANDING_REQUESTS
    max_tasks_per_message: int = limits.MAX_TASKS_PER_MESSAGE
    max_output_bytes: int = 0
    """0: the broker keeps no output."""
    sessions_dir: str | None = None
    wanted: frozenset[str] = frozenset()
    """The executions whose reports the broker still wants."""
    accepts_working: bool = False
    """A report may say that work of its job still runs."""


def read_terms(hello_ok: Message) -> Terms:
    """Reads `hello_ok`."""
    extensions = hello_ok.fields.get("extensions")
    if not isinstance(extensions, list) or limits.EXTENSION not in extensions:
        return Terms(extension=False)
    named = hello_ok.members("limits")
    found = {name: named[name] for name in Terms.__annotations__ if type(named.get(name)) is int and named[name] > 0}
    resume = hello_ok.fields.get("resume")
    wanted = [entry["execution_id"] for entry in resume or () if entry.get("wanted") is True]
    sessions_dir = hello_ok.fields.get("sessions_dir")
    return Terms(
        **found,
        sessions_dir=sessions_dir if isinstance(sessions_dir, str) else None,
        wanted=frozenset(wanted),
        accepts_working=hello_ok.fields.get("accepts_working") is True,
    )


@dataclass(frozen=True)
class Log:
    """Something for people. `level` is that of `logging`."""

    level: int
    text: str


@dataclass(frozen=True)
class Ended:
    """The link does not come back. `error` is None after `end`."""

    error: BrokerError | None


class Link:
    """What executors and clients have in common."""

    def __init__(self, chance: Callable[[], float]) -> None:
        self.phase: Phase = "idle"
        self.terms = Terms()
        self.events: list[Any] = []
        """What the driver must do, in order. The driver empties the list."""
        self.outgoing = bytearray()
        """What must be written to the socket. The driver removes what it has written."""
        self._queued = 0
        """How many bytes `outgoing` has ever got."""
        self._large_ends: deque[int] = deque()
        """Where the large messages end, as `_queued` counts."""
        self._chance = chance
        self._attempts = 0
        self._alarm: float | None = None
        self._reader = FrameReader()
        self._last_request = 0
        self._hello = ""
        self._said: dict[str, float] = {}

    # What the driver calls.

    def wake_at(self) -> float | None:
        """When `tick` is due."""
        return self._alarm

    def start(self, now: float) -> None:
        """Begins to dial."""
        if self.phase == "idle":
            self._dial(now)

    def opened(self, now: float) -> None:
        """The socket is connected."""
        self.phase = "greeting"
        fields = {**self._greeting(now), "extensions": [limits.EXTENSION]}
        self._hello = self._send("hello", fields)

    def received(self, data: bytes, now: float) -> None:
        """Bytes came from the broker. Those of a connection that was given up are dropped."""
        if self.phase not in ("greeting", "preparing", "up"):
            return
        reader = self._reader
        try:
            for payload in reader.feed(data):
                self._message(read_message(payload), now)
                if reader is not self._reader:
                    return
        except BrokerError as farewell:
            self.lost(farewell, now)
        except Exception as fault:
            self.lost(BrokerError("protocol_violation", f"the broker's message is not understood: {fault}"), now)

    def lost(self, reason: Exception, now: float) -> None:
        """The dial failed, or the connection ended."""
        if self.phase not in ("dialing", "greeting", "preparing", "up"):
            return
        full = min(LONGEST_REST, FIRST_REST * 2 ** min(self._attempts, 16))
        self._attempts += 1
        self._alarm = now + full * (0.5 + self._chance() / 2)
        self._drop("resting")
        self._log_once(logging.WARNING, f"not connected, trying again: {reason}", now)
        self._disconnected(reason, now)

    def tick(self, now: float) -> None:
        """The time passed."""
        if self._alarm is None or now < self._alarm:
            return
        self._alarm = None
        if self.phase == "resting":
            self._dial(now)
        elif self.phase == "up":
            self._attempts = 0
            self._said.clear()
        else:
            self.lost(BrokerError("connect_timeout", "the broker did not finish the handshake in time"), now)

    def end(self, error: BrokerError | None = None) -> None:
        """Ends the link for good. What is in `outgoing` may still be written."""
        if self.phase != "ended":
            outgoing = self.outgoing
            self._drop("ended")
            self.outgoing = outgoing
            self._alarm = None
            self.events.append(Ended(error))

    # What an executor or a client adds.

    def _greeting(self, now: float) -> Mapping[str, Any]:
        """The fields of `hello`."""
        raise NotImplementedError

    def _greeted(self, now: float) -> None:
        """The broker accepted `hello`. Call `_up` when all is prepared."""
        raise NotImplementedError

    def _replied(self, message: Message, error: BrokerError | None, now: float) -> None:
        """A message that is not the link's own."""
        raise NotImplementedError

    def _disconnected(self, reason: Exception, now: float) -> None:
        raise NotImplementedError

    # What they use.

    def _up(self, now: float) -> None:
        self.phase = "up"
        self._alarm = now + LONGEST_REST

    def _next_id(self) -> str:
        return f"x{self._last_request + 1}"

    def _send(self, type: str, fields: Mapping[str, Any]) -> str:
        """Sends a request. Returns its id."""
        request_id = self._next_id()
        self._last_request += 1
        frame = write_message(type, request_id, fields)
        written = self._queued - len(self.outgoing)
        while self._large_ends and self._large_ends[0] < written:
            self._large_ends.popleft()
        self._queued += len(frame)
        if type == "pong" and self._large_ends:
            at = self._large_ends[0] - written
            self.outgoing[at:at] = frame
            self._large_ends = deque(end + len(frame) for end in self._large_ends)
        else:
            self.outgoing += frame
            if len(frame) >= LARGE_BYTES:
                self._large_ends.append(self._queued)
        return request_id

    def _log_once(self, level: int, text: str, now: float) -> None:
        """Logs a line that may repeat, at most once a minute."""
        if now - self._said.get(text, -REPEAT_LOG_AFTER) >= REPEAT_LOG_AFTER:
            self._said[text] = now
            self.events.append(Log(level, text))

    def _refused(self, what: str, error: BrokerError, now: float) -> None:
        """The broker refused something that this link cannot do without."""
        refusal = BrokerError(error.code, f"the broker refused {what}: {error}", reason=error.reason)
        if error.code in PASSING_REFUSALS:
            self.lost(refusal, now)
        else:
            self.end(refusal)

    def _dial(self, now: float) -> None:
        self.phase = "dialing"
        self._alarm = now + HANDSHAKE

    def _drop(self, phase: Phase) -> None:
        self.phase = phase
        self._reader = FrameReader()
        self._large_ends.clear()
        self.outgoing = bytearray()

    def _message(self, message: Message, now: float) -> None:
        error = error_of(message.fields) if message.type == "error" else None
        if message.type == "ping":
            self._send("pong", {"ping_id": message.text("ping_id")})
        elif message.request_id != self._hello:
            self._replied(message, error, now)
        elif error is not None:
            self._refused("hello", error, now)
        else:
            self._hello = ""
            self.terms = read_terms(message)
            if self.terms.extension:
                self._reader.limit = self.terms.max_frame_bytes
            self.phase = "preparing"
            self._greeted(now)
