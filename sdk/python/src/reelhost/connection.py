"""Drives a link of `reelhost.protocol` over a socket, in a thread of its own.

Any thread may use the link through `call`, which also sends what the link has to say. One lock guards link and socket.
Nothing of the user runs in this thread or under the lock, except log handlers, which run after it.
A forked child has neither the thread nor the socket. It can only `tell_parent`.
"""

from __future__ import annotations

import contextlib
import logging
import os
import random
import select
import socket
import threading
import time
import weakref
from collections.abc import Callable
from typing import Any, Generic, TypeVar

from .errors import BrokerError
from .protocol import Ended, Link, Log
from .protocol.limits import MAX_ID_BYTES
from .protocol.wire import is_name
from .socket_place import connect, socket_path

LOG = logging.getLogger("reelhost")
chance = random.Random().random

_MAX_POLL_MS = 2**31 - 1
_READ_BYTES = 262_144
_MAX_NOTE_BYTES = 16_384
_WAKE = b"x"
_LIVE = ("greeting", "preparing", "up")
_FLUSH_WITHIN = 1.0
"""How long the last bytes of an ended link may take."""

L = TypeVar("L", bound=Link)


def check_names(*names: str | None) -> None:
    """Raises `ValueError` for a name of this process that the broker would refuse."""
    for name in names:
        if name is not None and not is_name(name, MAX_ID_BYTES):
            raise ValueError(f"a name has 1 to {MAX_ID_BYTES} bytes without NUL: {name[:200]!r}")


class Connection(Generic[L]):
    """A link with a socket. `perform` gets the events of the link and returns what to log.

    It must be quick and must not call back. The same holds for `from_child`, which gets the notes of `tell_parent`.
    """

    def __init__(
        self,
        link: L,
        path: str | None,
        perform: Callable[[Any], Log | None],
        from_child: Callable[[L, bytes, float], None] = lambda link, note, now: None,
    ) -> None:
        socket_path(path)
        self.link = link
        self._path = path
        self._perform = perform
        self._from_child = from_child
        self._pid: int | None = os.getpid()
        self._lock = threading.Lock()
        self._socket: socket.socket | None = None
        self._logs: list[Log] = []
        self._is_asleep = False
        """While the thread is awake, it sends what others have to say, all at once."""
        self._alarm: float | None = None
        """Until when it sleeps."""
        self._bell, self._ring = socket.socketpair(type=socket.SOCK_DGRAM)
        self._bell.setblocking(False)
        self._ring.setblocking(False)
        self._thread = threading.Thread(target=self._run, name="reelhost-connection", daemon=True)
        self.ended = threading.Event()
        self.error: BrokerError | None = None
        _connections.add(self)

    @property
    def is_inherited(self) -> bool:
        """Whether this process is a fork of the one that owns the connection."""
        return self._pid != os.getpid()

    def tell_parent(self, note: bytes) -> None:
        """Passes a short note from a forked child to `from_child`. It is dropped if the parent is behind, or gone."""
        with contextlib.suppress(OSError):
            self._ring.send(note)

    def start(self) -> None:
        """Begins to dial, and returns."""
        self.link.start(time.monotonic())
        self._thread.start()

    def call(self, action: Callable[[L, float], Any], may_wait: Callable[[], bool] = lambda: False) -> Any:
        """Does something with the link, now. Sends the messages that come of it.

        If they may wait, the caller sees to it that somebody calls `flush` soon. In a forked child it does nothing.
        """
        if self.is_inherited:
            return None
        with self._lock:
            result = action(self.link, time.monotonic())
            self._perform_events()
            if self._is_asleep and not may_wait():
                self._write()
                alarm = self.link.wake_at()
                is_early = alarm is not None and (self._alarm is None or alarm < self._alarm)
                if is_early or self.link.outgoing or self.link.phase == "ended":
                    self._wake()
            logs, self._logs = self._logs, []
        _say(logs)
        return result

    def join(self) -> None:
        """Waits until an ended link has closed its socket.

        It returns at once in a log handler that this connection calls, and in a forked child, which lacks the thread.
        """
        if threading.current_thread() is not self._thread and not self.is_inherited:
            self._thread.join()

    def flush(self) -> None:
        """Sends what had to wait."""
        if self.link.outgoing:
            self.call(lambda link, now: None)

    def _wake(self) -> None:
        self._is_asleep = False
        with contextlib.suppress(OSError):
            self._ring.send(_WAKE)

    def _run(self) -> None:
        poll = select.poll()
        poll.register(self._bell, select.POLLIN)
        try:
            while True:
                with self._lock:
                    now = time.monotonic()
                    self.link.tick(now)
                    self._follow_phase(poll, now)
                    self._perform_events()
                    self._write()
                    if self.link.phase == "ended":
                        break
                    self._alarm = self.link.wake_at()
                    wants = select.POLLIN | (select.POLLOUT if self.link.outgoing else 0)
                    if self._socket is not None:
                        poll.register(self._socket, wants)
                    self._is_asleep = True
                    logs, self._logs = self._logs, []
                _say(logs)
                pause = None if self._alarm is None else min(max(0.0, self._alarm - now) * 1000 + 1, _MAX_POLL_MS)
                ready = {file for file, _ in poll.poll(pause)}
                with self._lock:
                    self._is_asleep = False
                    if self._bell.fileno() in ready:
                        with contextlib.suppress(BlockingIOError):
                            if (note := self._bell.recv(_MAX_NOTE_BYTES)) != _WAKE:
                                self._from_child(self.link, note, time.monotonic())
                    if self._socket is not None and self._socket.fileno() in ready:
                        self._read(time.monotonic())
        except Exception as error:
            self.error = BrokerError("protocol_violation", f"the connection failed unexpectedly: {error!r}")
            raise
        finally:
            self._close()

    def _follow_phase(self, poll: select.poll, now: float) -> None:
        """Opens and closes the socket as the link wants it."""
        if self._socket is not None and self.link.phase not in (*_LIVE, "ended"):
            poll.unregister(self._socket)
            self._socket.close()
            self._socket = None
        if self.link.phase == "dialing":
            try:
                self._socket = connect(socket_path(self._path))
                self.link.opened(now)
            except (BrokerError, OSError) as error:
                self.link.lost(error, now)

    def _read(self, now: float) -> None:
        assert self._socket is not None
        try:
            data = self._socket.recv(_READ_BYTES)
        except BlockingIOError:
            return
        except OSError as error:
            self.link.lost(error, now)
            return
        if data:
            self.link.received(data, now)
        else:
            self.link.lost(BrokerError("unavailable", "the broker closed the connection"), now)

    def _write(self) -> None:
        """Writes what the socket takes. An error shows again when the thread reads."""
        if self._socket is None or not self.link.outgoing:
            return
        with contextlib.suppress(OSError):
            del self.link.outgoing[: self._socket.send(self.link.outgoing)]

    def _perform_events(self) -> None:
        events, self.link.events = self.link.events, []
        for event in events:
            if isinstance(event, Log):
                self._logs.append(event)
            elif isinstance(event, Ended):
                self.error = event.error
            elif (log := self._perform(event)) is not None:
                self._logs.append(log)

    def _close(self) -> None:
        if self._socket is not None:
            with contextlib.suppress(OSError):
                self._socket.settimeout(_FLUSH_WITHIN)
                self._socket.sendall(self.link.outgoing)
            self._socket.close()
        with self._lock:
            self._bell.close()
            self._ring.close()
        _say(self._logs)
        self.ended.set()


_connections: weakref.WeakSet[Connection[Any]] = weakref.WeakSet()


def _close_sockets_in_fork() -> None:
    """A child's copy of a socket would hide the parent's death from the broker."""
    for connection in _connections:
        connection._pid = None
        if connection._socket is not None:
            connection._socket.close()


os.register_at_fork(after_in_child=_close_sockets_in_fork)


def _say(logs: list[Log]) -> None:
    for log in logs:
        LOG.log(log.level, log.text)
