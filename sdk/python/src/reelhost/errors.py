"""The errors of this package: a failed task, a failed request, and the end of a cancelled job."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Any


def _unpickle(kind: type[BaseException], args: tuple[Any, ...]) -> BaseException:
    """By default the constructor would get only the message, and a `multiprocessing.Pool` hangs when that fails."""
    error = kind.__new__(kind)
    error.args = args
    return error


class TaskError(Exception):
    """A failure that the task expects. `type` is for programs, `message` for people.

    The producer sees no traceback. Any other exception counts as a bug and is reported with its traceback.
    `retryable` says that the same work may succeed later. `details` are further facts, at most 16 KiB of JSON.
    `final` fails the job now, even if it has retries left.
    """

    def __init__(
        self,
        type: str,
        message: str,
        *,
        retryable: bool = False,
        details: Mapping[str, Any] | None = None,
        final: bool = False,
    ) -> None:
        super().__init__(message)
        self.type = type
        self.message = message
        self.retryable = retryable
        self.details = details
        self.final = final
        self.traceback: str | None = None
        """In an outcome: where the handler raised an unexpected error."""

    def __repr__(self) -> str:
        return f"TaskError({self.type!r}, {self.message!r})"

    def __reduce__(self) -> tuple[Any, ...]:
        return _unpickle, (type(self), self.args), self.__dict__


class JobCancelled(asyncio.CancelledError):
    """The job must stop. `except Exception` does not catch it. `reason` is that of the job."""

    def __init__(self, reason: str) -> None:
        super().__init__(f"the job must stop: {reason}")
        self.reason = reason

    def __reduce__(self) -> tuple[Any, ...]:
        return _unpickle, (type(self), self.args), self.__dict__


class BrokerError(Exception):
    """The broker refused a request, or did not get it. Decide by `code`, never by the message.

    Besides the codes of the protocol there are those of this side: `not_running`, `socket_forbidden`,
    `invalid_socket_path`, `connect_timeout`, `request_timeout`, `unknown_outcome`, `client_closed`,
    `protocol_violation`, `not_supported`.
    """

    def __init__(
        self, code: str, message: str, *, reason: str | None = None, job_error: Mapping[str, Any] | None = None
    ) -> None:
        super().__init__(message)
        self.code = code
        self.reason = reason
        """Narrows the code down, where the broker gives a reason."""
        self.job_error = job_error
        """The error of the job, for `task_failed` and `job_cancelled`."""

    def __reduce__(self) -> tuple[Any, ...]:
        return _unpickle, (type(self), self.args), self.__dict__
