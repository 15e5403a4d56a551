"""A client's list of jobs, and how it reads a page of it from the reply to `inspect`."""

from __future__ import annotations

from typing import Any, Literal, NamedTuple

from .client_views import JobInfo
from .protocol import Message

StateFilter = Literal[
    "scheduled", "available", "executing", "retryable", "completed", "discarded", "cancelled", "failed"
]


class ListedJob(JobInfo, total=False):
    """A job in a list. `failure` says in one line why it has failed, and `progress` is that of a running job."""

    created_at: int
    started_at: int | None
    name: str
    failure: str
    progress: dict[str, Any]


class JobPage(NamedTuple):
    """A page of jobs. It may be short or empty although more follow; only the last has no `next_cursor`."""

    jobs: list[ListedJob]
    next_cursor: str | None


def job_page(reply: Message, queue: str | None) -> JobPage:
    """`queue` is applied here too, because a broker before 0.17.0 ignores it."""
    jobs = [job for job in reply.fields["data"] if queue is None or job["queue"] == queue]
    return JobPage(jobs, reply.fields.get("next_cursor"))
