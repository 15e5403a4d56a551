"""What a request of `AsyncClient` returns: a future that `asyncio.create_task` accepts too."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Coroutine
from concurrent import futures
from typing import Any, TypeVar

R = TypeVar("R")


def in_loop(loop: asyncio.AbstractEventLoop, take: Callable[[R], object]) -> Callable[[R], None]:
    """Lets any thread call `take` in a loop. A client may outlive that loop, and the call then does nothing."""

    def pass_on(value: R) -> None:
        with contextlib.suppress(RuntimeError):
            loop.call_soon_threadsafe(take, value)

    return pass_on


class _Reply(asyncio.Future[R]):
    """A future that a task can drive. It lacks `close`, so asyncio does not take it for a coroutine."""

    def __init__(self, request: futures.Future[R]) -> None:
        super().__init__()
        request.add_done_callback(in_loop(self.get_loop(), self._copy))
        self.add_done_callback(lambda _: request.cancel())

    def _copy(self, source: futures.Future[R]) -> None:
        if self.done():
            return
        if (error := source.exception()) is None:
            self.set_result(source.result())
        else:
            self.set_exception(error)

    def send(self, value: Any, /) -> Any:
        return next(self.__await__())

    def throw(self, error: Any, value: Any = None, traceback: Any = None, /) -> Any:
        self.cancel()
        raise error if value is None else value


class PendingReply(_Reply[R], Coroutine[Any, Any, R]):
    """The request is on its way, whether or not anybody awaits this."""

    def close(self) -> None:
        self.cancel()

    def __hash__(self) -> int:
        # `create_task` takes only coroutines, and `asyncio.wait` refuses them by the same test. But `wait` first puts
        # its futures in a set, so a reply in a set becomes a plain future.
        self.__class__ = _Reply  # type: ignore[assignment]
        return hash(self)
