"""The jobs that a job has waited for. The broker sends small outcomes with the order; others are fetched when needed."""

from __future__ import annotations

import functools
from collections.abc import Callable, Mapping
from typing import Any

from .client import REPLY_WITHIN, Client, ClientJob, Outcome, outcome_of
from .errors import TaskError
from .own_process import ProcessLock
from .protocol import Settled

_FETCHING = ProcessLock()
"""One outcome at a time, so that an executor takes one more connection at most."""


class Dependency:
    """A job of the option `after`. It has ended. Reading a large outcome blocks, and may raise `BrokerError`."""

    def __init__(
        self, id: str, state: str, outcome: Callable[[], Outcome], *, failed: bool, skipped: bool = False
    ) -> None:
        self.id = id
        self.state = state
        """`completed`, `discarded` or `cancelled`."""
        self.failed = failed
        """Also true for a completed job whose result has an `exitCode` other than 0. Only a job with `run_if` sees it."""
        self.skipped = skipped
        """It did not run, because of `run_if`."""
        self._outcome = outcome

    @functools.cached_property
    def outcome(self) -> Outcome:
        """Its whole result or error, whatever the size."""
        return self._outcome()

    @property
    def error(self) -> TaskError | None:
        """Why it did not complete."""
        return None if self.state == "completed" else self.outcome.error

    @property
    def result(self) -> Any:
        """What it returned. Raises `TaskError` with the type `dependency_failed` if it has no result."""
        if self.outcome.error is not None:
            raise TaskError("dependency_failed", f"job {self.id} has no result: {self.outcome.error}", final=True)
        return self.outcome.result


def read_dependency(entry: Mapping[str, Any], socket: str | None) -> Dependency:
    """Reads an entry of `execute.after`."""
    id, state = entry["job_id"], entry["state"]

    def outcome() -> Outcome:
        if "result_json" in entry or "error" in entry:
            return outcome_of(Settled(id, state, entry.get("result_json", "null"), entry.get("error")))
        with _FETCHING.lock, Client(socket) as client:
            # Unlike `client.job`, this does not ask the broker whether the id is a name.
            return ClientJob(client, client._requests._follow(id)).outcome(REPLY_WITHIN)

    return Dependency(id, state, outcome, failed=entry.get("failed") is True, skipped=entry.get("skipped") is True)
