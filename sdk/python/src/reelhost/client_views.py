"""What a client shows of jobs, sessions and schedules, and how it reads them from the broker's messages."""

from __future__ import annotations

import functools
import json
from dataclasses import dataclass
from typing import Any, Literal, TypedDict

from .errors import TaskError
from .protocol import Message, Settled
from .protocol.limits import MAX_RETRIES


class JobInfo(TypedDict, total=False):
    """A job. Times are UTC milliseconds."""

    id: str
    task: str
    state: str
    attempt: int
    max_attempts: int
    queue: str
    scheduled_at: int | None
    completed_at: int | None
    errors: list[dict[str, Any]]
    session_id: str


class SessionInfo(TypedDict):
    """A session. `dir` is its directory. Times are UTC milliseconds."""

    session_id: str
    task: str
    dir: str
    state: str
    labels: dict[str, str]
    opened_at: int
    closed_at: int | None
    running_job_id: str | None
    runtime_id: str | None


class ScheduleInfo(TypedDict):
    """A schedule. Times are UTC milliseconds."""

    id: str
    task: str
    kind: str
    timezone: str
    overlap: str
    catch_up: str
    next_at: int | None
    last_at: int | None
    cancelled_at: int | None


@dataclass(frozen=True)
class Outcome:
    """How a job ended. `error` says why it did not complete, `text` is the exact JSON text of the result."""

    state: Literal["completed", "discarded", "cancelled"]
    text: str = "null"
    error: TaskError | None = None

    @functools.cached_property
    def result(self) -> Any:
        """What the task returned."""
        return json.loads(self.text)


def job_info(reply: Message) -> Any:
    """Tay says "infinity" where our broker names the largest number."""
    job = reply.members("job")
    return job | {"max_attempts": MAX_RETRIES + 1} if job.get("max_attempts") == "infinity" else job


def schedule_info(reply: Message) -> Any:
    """Tay names no time zone for an interval."""
    schedule = reply.members("schedule")
    return schedule | {"timezone": schedule.get("timezone") or "+00"}


def outcome_of(event: Settled) -> Outcome:
    if event.state == "completed":
        return Outcome("completed", event.result)
    error = event.error or {}
    failure = TaskError(
        str(error.get("type") or "task_failed"),
        str(error.get("message") or ""),
        retryable=error.get("retryable") is True,
        details=error.get("details"),
    )
    failure.traceback = error.get("traceback")
    return Outcome("cancelled" if event.state == "cancelled" else "discarded", error=failure)
