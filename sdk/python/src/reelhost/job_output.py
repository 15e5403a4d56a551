"""Copies what a handler prints and logs into its job's output, for `reelhost follow`.

The standard streams still get everything. A context variable tells concurrent jobs apart, so a thread that the handler
starts counts only if it inherits the context, as with `asyncio.to_thread`.
"""

from __future__ import annotations

import contextlib
import logging
import sys
from collections.abc import Callable
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, TypeVar

from .protocol.output import Stream
from .protocol.redaction import redact, well_formed

Sink = Callable[[Stream, bytes], None]
T = TypeVar("T")

MAX_LOG_CHARACTERS = 8_000

current: ContextVar[Sink | None] = ContextVar("reelhost_output", default=None)


def printing_to(sink: Sink | None, work: Callable[..., T], /, *args: Any, **options: Any) -> T:
    """Calls `work`. Without a sink nothing is copied, even inside a handler."""
    token = current.set(sink)
    try:
        return work(*args, **options)
    finally:
        current.reset(token)


def install() -> None:
    """Wraps methods and not the streams, which keeps their types and covers log handlers that already have them."""
    streams: dict[Stream, Any] = {"stdout": sys.stdout, "stderr": sys.stderr}
    for name, text in streams.items():
        for stream in (text, getattr(text, "buffer", None)):
            with contextlib.suppress(AttributeError):
                _wrap(name, stream)


def _wrap(name: Stream, stream: Any) -> None:
    if getattr(stream.write, "__module__", None) == __name__:
        return
    own_write, own_flush = stream.write, stream.flush

    # A text stream hands its bytes to the binary one, later and for several jobs at once. Those must not count again.
    def write(data: Any) -> Any:
        sink = current.get()
        if sink is None:
            return own_write(data)
        count = printing_to(None, own_write, data)
        sink(name, data.encode(errors="backslashreplace") if isinstance(data, str) else bytes(data)[: count or 0])
        return count

    stream.write, stream.flush = write, lambda: printing_to(None, own_flush)


# Python 3.10 cannot subscript it.
if TYPE_CHECKING:
    _Adapter = logging.LoggerAdapter[logging.Logger]
else:
    _Adapter = logging.LoggerAdapter


class JobLog(_Adapter):
    """Also writes to the job's output, from `INFO` on, however the program has set up `logging`."""

    def __init__(self, job_id: str, task: str, sink: Sink | None) -> None:
        super().__init__(logging.getLogger("reelhost.job"), {"job_id": job_id, "task": task})
        self._sink = sink

    def log(self, level: int, msg: object, *args: Any, **options: Any) -> None:
        if self._sink is not None and (level >= logging.INFO or self.isEnabledFor(level)):
            # As in `logging`, a wrong format must not fail the job.
            with contextlib.suppress(Exception):
                self._sink("stderr", _line_of(level, msg, args, options.get("exc_info")))
        token = current.set(None)
        try:
            super().log(level, msg, *args, **{**options, "stacklevel": options.get("stacklevel", 1) + 1})
        finally:
            current.reset(token)


def _line_of(level: int, msg: object, args: tuple[Any, ...], error: Any) -> bytes:
    if isinstance(error, BaseException):
        error = (type(error), error, error.__traceback__)
    elif error and not isinstance(error, tuple):
        error = sys.exc_info()
    text = logging.Formatter().format(logging.LogRecord("", level, "", 0, msg, args, error or None))
    prefix = "error: " if level >= logging.ERROR else "warning: " if level >= logging.WARNING else ""
    return f"{prefix}{redact(well_formed(text[:MAX_LOG_CHARACTERS]))}\n".encode()
