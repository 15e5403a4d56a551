"""A client without sockets, threads or clocks: requests, replies, and the outcomes of jobs.

A request waits while the broker is away. After a lost connection, those that may be repeated are sent again. The others
end as `unknown_outcome`, because the broker may have acted. Each connection asks for all followed jobs again, so no
outcome is missed.
"""

from __future__ import annotations

import heapq
import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from ..errors import BrokerError
from . import limits
from .link import Link
from .request import Request, other_job
from .wire import Message, is_job_id

CONNECT_WITHIN: Final = 5.0
"""How long requests wait for the first connection."""
FIRST_POLL: Final = 0.02
LONGEST_POLL: Final = 1.0
UNSERVED_AFTER: Final = 2.0
"""A job that has waited so long may have no executor."""
MAX_UNANSWERED_BYTES: Final = 524_288
"""With so much on its way, only a cancel is sent before the broker replies."""


@dataclass(frozen=True)
class Reply:
    """The end of a request. `message` is None when there is an error."""

    request: int
    message: Message | None
    error: BrokerError | None


@dataclass(frozen=True)
class Progress:
    """The progress of a followed job."""

    job_id: str
    progress: Mapping[str, Any]


@dataclass(frozen=True)
class Settled:
    """The end of a followed job. `error` has the members of the job's error."""

    job_id: str
    state: str
    result: str = "null"
    error: Mapping[str, Any] | None = None


@dataclass(frozen=True)
class Unfollowed:
    """The outcome of a followed job cannot be known."""

    job_id: str
    error: BrokerError


class ClientCore(Link):
    """The client's side of the protocol."""

    def __init__(
        self,
        *,
        runtime_id: str,
        pid: int | None = None,
        software: str | None = None,
        chance: Callable[[], float] = lambda: 0.5,
        from_job: str | None = None,
    ) -> None:
        super().__init__(chance)
        self._identity = {"mode": "client", "runtime_id": runtime_id, "pid": pid, "software": software}
        if from_job is not None:
            self._identity["from_job"] = from_job
        self._requests: dict[int, Request] = {}
        self._unsent: dict[int, Request] = {}
        self._cancels: list[Request] = []
        """Cancels that may still be unsent."""
        self._moved_at = float("-inf")
        """When the broker last replied to a request."""
        self._sent: dict[str, Request] = {}
        """Requests without a reply, by request id."""
        self._deadlines: list[tuple[float, int]] = []
        """A heap. It may still have requests that have ended."""
        self._last_number = 0
        self._followed: dict[str, str | None] = {}
        """The jobs whose outcome is awaited, and their tasks where they are known."""
        self._pauses: dict[str, float] = {}
        self._polls: dict[str, float] = {}
        """When to ask a broker that pushes no outcomes, by job id, and the pause after that."""
        self._unserved: dict[str, float] = {}
        """When to look whether a task has an executor."""
        self._questions: dict[str, list[str]] = {}
        """Questions of its own, by request id: the jobs or tasks that they are about."""
        self._was_up = False
        self._last_failure: Exception | None = None

    # What the driver calls.

    def wake_at(self) -> float | None:
        while self._deadlines and self._deadlines[0][1] not in self._requests:
            heapq.heappop(self._deadlines)
        alarms = [at for at, _ in self._deadlines[:1]]
        alarms += self._polls.values()
        alarms += self._unserved.values()
        if self._alarm is not None:
            alarms.append(self._alarm)
        return min(alarms, default=None)

    def tick(self, now: float) -> None:
        super().tick(now)
        for job_id, at in list(self._polls.items()):
            if at <= now:
                del self._polls[job_id]
                self._questions[self._send("result", {"job_id": job_id})] = [job_id]
        if any(at <= now for at in self._unserved.values()):
            if self.phase == "up" and self.terms.extension:
                self._questions[self._send("inspect", {"what": "runtimes"})] = list(self._unserved)
            self._unserved.clear()
        while self._deadlines and self._deadlines[0][0] <= now:
            request = self._requests.get(heapq.heappop(self._deadlines)[1])
            if request is not None and request.deadline <= now and not self._extend(request, now):
                error = BrokerError("request_timeout", f"no reply to {request.type} within {request.wait:g} s")
                if self.phase != "up" and isinstance(self._last_failure, BrokerError):
                    error = self._last_failure
                self._finish(request, None, error)
        self._transmit()

    def ask(
        self,
        type: str,
        fields: Mapping[str, Any],
        now: float,
        *,
        wait: float,
        repeatable: bool = True,
        extended: bool = False,
        patient: bool = False,
        job_id: str | None = None,
        needs_link: bool = False,
    ) -> int:
        """Sends a request as soon as the broker is connected. The number is that of its `Reply`.

        `extended`: the request needs the extension. `patient`: the broker may delay its reply. `job_id`: the request
        makes this job, which is followed from then on. `needs_link`: it fails at once while the broker is away.
        """
        self._last_number += 1
        deadline = now + (wait if self._was_up else min(wait, CONNECT_WITHIN))
        number = self._last_number
        request = Request(number, type, fields, repeatable, extended, patient, wait, deadline, job_id, needs_link)
        self._requests[request.number] = self._unsent[request.number] = request
        heapq.heappush(self._deadlines, (deadline, request.number))
        if self.phase == "ended":
            self._finish(request, None, BrokerError("client_closed", "the client was closed"))
        elif self.phase == "resting" and needs_link:
            self._finish(request, None, BrokerError("not_running", "the broker is away"))
        elif self.phase == "up" and (error := request.too_large(self.terms, self._next_id())) is not None:
            self._finish(request, None, error)
        elif type == "cancel":
            self._cancels.append(request)
        self._transmit()
        return request.number

    def follow(self, job_id: str, now: float) -> None:
        """Asks for the outcome of a job that was made before."""
        if job_id not in self._followed:
            self._followed[job_id] = None
            if self.phase == "up":
                if any(request.job_id == job_id for request in self._unsent.values()):
                    # The broker must get the job before the question about it.
                    self._transmit(is_paced=False)
                self._ask_for([job_id], now)
            elif self.phase == "ended":
                self._unfollow(job_id, BrokerError("client_closed", "the client was closed"))

    # The link.

    def _greeting(self, now: float) -> Mapping[str, Any]:
        return self._identity

    def _greeted(self, now: float) -> None:
        self._up(now)
        if not self._was_up:
            self._was_up = True
            for request in self._requests.values():
                request.deadline = now + request.wait
                heapq.heappush(self._deadlines, (request.deadline, request.number))
        self._ask_for(list(self._followed), now)
        self._transmit()

    def _disconnected(self, reason: Exception, now: float) -> None:
        self._last_failure = reason
        for request in self._sent.values():
            if not request.repeatable:
                words = "the connection was lost before the reply, and the broker may have acted"
                self._finish(request, None, BrokerError("unknown_outcome", words))
        for request in [request for request in self._requests.values() if request.needs_link]:
            self._finish(request, None, BrokerError("not_running", "the broker is away"))
        self._sent.clear()
        self._unsent = dict(self._requests)
        self._cancels = [request for request in self._unsent.values() if request.type == "cancel"]
        self._questions.clear()
        self._polls.clear()

    def end(self, error: BrokerError | None = None) -> None:
        self._transmit(is_paced=False)
        super().end(error)
        reason = error or BrokerError("client_closed", "the client was closed")
        for request in list(self._requests.values()):
            self._finish(request, None, reason)
        for job_id in list(self._followed):
            self._unfollow(job_id, reason)

    def _replied(self, message: Message, error: BrokerError | None, now: float) -> None:
        if message.type == "job_progress":
            self.events.append(Progress(message.text("job_id"), message.members("progress")))
        elif message.type == "job_settled":
            state = message.text("state")
            if state == "completed":
                self._settled(Settled(message.text("job_id"), state, result=message.raw("result")))
            else:
                self._settled(Settled(message.text("job_id"), state, error=message.members("error")))
        elif message.request_id in self._questions:
            self._answered(self._questions.pop(message.request_id), message, error, now)
        elif message.request_id in self._sent:
            request = self._sent.pop(message.request_id)
            self._moved_at = now
            error = error or request.mismatch(message, self.terms)
            if error is None and request.job_id is not None:
                # The reply to a step may name an earlier job.
                self._enqueued(message.fields.get("job_id", request.job_id), message, now)
            self._finish(request, None if error else message, error)
            self._transmit()

    # Requests.

    def _transmit(self, is_paced: bool = True) -> None:
        """Sends what waits, the oldest first. One place always stays free for requests with a quick reply."""
        most = self.terms.max_outstanding_requests
        while self.phase == "up" and self._unsent and len(self._sent) + len(self._questions) < most:
            request = self._next_request(is_paced)
            if request is None:
                return
            del self._unsent[request.number]
            error = None if self.terms.extension else request.beyond_tay()
            error = error or request.too_large(self.terms, self._next_id())
            if error is not None:
                self._finish(request, None, error)
                continue
            self._extend(request, request.deadline)
            request.was_sent = True
            watch = {"watch": True} if request.watches(self.terms) else {}
            self._sent[self._send(request.type, {**request.fields, **watch})] = request

    def _next_request(self, is_paced: bool) -> Request | None:
        patient = size = 0
        for request in self._sent.values():
            patient += request.patient
            size += request.size
        while self._cancels and self._cancels[0].number not in self._unsent:
            del self._cancels[0]
        is_full = is_paced and size >= MAX_UNANSWERED_BYTES
        waiting = filter(self._may_overtake, self._cancels) if is_full else self._unsent.values()
        has_place = patient < self.terms.max_outstanding_requests - 1
        return next((one for one in waiting if has_place or not one.patient), None)

    def _may_overtake(self, cancel: Request) -> bool:
        """The requests about one job keep their order."""
        return next((one for one in self._unsent.values() if one.about == cancel.about), None) is cancel

    def _extend(self, request: Request, beyond: float) -> bool:
        """The time of a request does not run out while the queue before it moves. Returns whether it has more now."""
        if request.was_sent or self._moved_at + request.wait <= beyond:
            return False
        request.deadline = self._moved_at + request.wait
        heapq.heappush(self._deadlines, (request.deadline, request.number))
        return True

    def _finish(self, request: Request, message: Message | None, error: BrokerError | None) -> None:
        self._unsent.pop(request.number, None)
        if self._requests.pop(request.number, None) is not None:
            self.events.append(Reply(request.number, message, error))

    # Outcomes.

    def _enqueued(self, job_id: str, reply: Message, now: float) -> None:
        if job_id in self._followed:
            return
        job = reply.members("job")
        self._followed[job_id] = job.get("task")
        if job.get("state") == "available":
            self._unserved.setdefault(str(job.get("task")), now + UNSERVED_AFTER)
        if not self.terms.extension:
            self._ask_for([job_id], now)

    def _ask_for(self, job_ids: list[str], now: float) -> None:
        if not self.terms.extension:
            for job_id in job_ids:
                self._polls[job_id] = now + FIRST_POLL
            return
        # The broker refuses a whole `watch` for one malformed id, which would fail the other jobs too.
        valid = []
        for job_id in job_ids:
            if is_job_id(job_id):
                valid.append(job_id)
            else:
                words = "no job has this id; a whole job id is 32 lower-case hex digits"
                self._unfollow(job_id, BrokerError("not_found", words))
        for at in range(0, len(valid), limits.MAX_WATCHED_JOBS):
            some = valid[at : at + limits.MAX_WATCHED_JOBS]
            self._questions[self._send("watch", {"job_ids": some})] = some

    def _answered(self, about: list[str], message: Message, error: BrokerError | None, now: float) -> None:
        if message.type == "inspected":
            served = {task for runtime in message.fields.get("data") or () for task in runtime.get("tasks") or ()}
            for task in (set(about) & set(self._followed.values())) - served:
                self._log_once(logging.WARNING, f"no executor takes jobs of {task} now (see: reelhost status)", now)
            return
        if message.type == "watching":
            for job_id in message.fields.get("unknown") or ():
                self._unfollow(job_id, BrokerError("not_found", "the broker does not know this job, or not any more"))
            return
        for job_id in about:
            error = error or other_job(message, job_id)
            if error is None:
                self._settled(Settled(job_id, "completed", result=message.raw("result")))
            elif error.code == "task_failed":
                discarded = {"message": "the job was discarded"}
                self._settled(Settled(job_id, "discarded", error=error.job_error or discarded))
            elif error.code in ("task_cancelled", "job_cancelled"):
                cancelled = {"type": "cancelled", "message": "the job was cancelled"}
                self._settled(Settled(job_id, "cancelled", error=error.job_error or cancelled))
            elif error.code in limits.RETRYABLE:
                pause = self._pauses[job_id] = min(LONGEST_POLL, self._pauses.get(job_id, FIRST_POLL) * 1.5)
                self._polls[job_id] = now + pause
            else:
                self._unfollow(job_id, error)

    def _settled(self, settled: Settled) -> None:
        self._followed.pop(settled.job_id, None)
        self._pauses.pop(settled.job_id, None)
        self._polls.pop(settled.job_id, None)
        for request in self._sent.values():
            if request.job_id == settled.job_id:
                # The outcome came before the reply.
                request.job_id = None
        self.events.append(settled)

    def _unfollow(self, job_id: str, error: BrokerError) -> None:
        if job_id in self._followed:
            del self._followed[job_id]
            self.events.append(Unfollowed(job_id, error))
