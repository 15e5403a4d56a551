"""An executor without sockets, threads or clocks.

Order for one job: `execute` → `Run` → `started` → `finished` → the report, sent again until the broker accepts it.
If work outlasts the handler, `decided` comes before `finished`, and sends the report with `working`.
Order for one connection: `hello` with all executions → those that the broker does not want are stopped → kept reports →
tasks → up. An execution id never runs twice.
"""

from __future__ import annotations

import base64
import logging
import math
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final, Literal

from ..errors import BrokerError
from . import limits
from .link import Link, Log
from .output import OutputQueue, Stream
from .values import Report
from .wire import Message, RawJson, write_json

Reason = Literal["cancel", "timeout", "session_closed", "stopping"]
StuckPolicy = Literal["wait", "restart", "abandon"]

CANCEL_GRACE: Final = 10.0
"""How long a handler may go on after its job was cancelled."""
STOP_GRACE: Final = 10.0
"""How long jobs may go on after `stop`, before they are cancelled."""
MAX_GRACE: Final = 86_400.0
"""No job runs longer."""
LAST_GRACE: Final = 3.0
"""How long a cancelled handler may go on while the executor stops."""
FAREWELL: Final = 1.0
"""How long the last reports of an executor that stops may take."""
PROGRESS_EVERY: Final = 0.1
PREFETCH: Final = 32
"""How many quick jobs may wait here for a slot."""
WAITING: Final = 0.1
"""How long they may. Then another executor can have them."""
RESEND_AFTER: Final = 1.0
MOST_UNREADABLE: Final = 2
"""A report that ended so many connections is replaced."""

_WORDS: Final[Mapping[Reason, str]] = {
    "cancel": "the job was cancelled",
    "timeout": "the job ran longer than its timeout",
    "session_closed": "the session of the job was closed",
    "stopping": "the executor stops",
}
_REASONS: Final[Mapping[str, Reason]] = {"timeout": "timeout", "session_closed": "session_closed"}
"""Those that the broker names. Any other means `cancel`."""


@dataclass(slots=True)
class Order:
    """An order to run a job."""

    execution_id: str
    reservation_id: str
    job_id: str
    task: str
    attempt: int
    session_id: str | None
    deadline: float
    message: Message = field(repr=False)
    """Has the arguments."""

    @property
    def holds_resources(self) -> bool:
        return bool(self.message.fields.get("uses") or self.message.fields.get("exclusive"))


@dataclass(slots=True)
class Run:
    """Start the handler of this order. Call `finished` when it has ended."""

    order: Order


@dataclass(frozen=True)
class Kill:
    """Kill the job's programs at once, even if a cancel has given them time."""

    execution_id: str


@dataclass(frozen=True)
class Cancel:
    """Ask the handler to stop."""

    execution_id: str
    reason: Reason


@dataclass(frozen=True)
class Abandoned:
    """The handler ignores its cancel. Its job was reported as ended, and its slot is free."""

    order: Order
    after: float


@dataclass(frozen=True)
class Stuck:
    """The handler ignores its cancel. Its job keeps its slot and resources."""

    order: Order
    after: float


@dataclass(slots=True)
class _Execution:
    order: Order
    state: Literal["queued", "running", "finished"] = "queued"
    report: Report | None = None
    """While it is running: the outcome of a handler whose work goes on."""
    reason: Reason | None = None
    unwanted: bool = False
    """The broker does not want the report."""
    alarm: float | None = None
    """Queued: when to give it back, if ever. Running: the deadline, then the end of patience. Finished: when to send the
    report again."""
    progress: Mapping[str, Any] | None = None
    progress_at: float = 0.0
    unreadable: int = 0
    is_stuck: bool = False
    output: OutputQueue | None = None


class ExecutorCore(Link):
    """The executor's side of the protocol. `tasks` has the declaration of each task key."""

    def __init__(
        self,
        tasks: Mapping[str, Mapping[str, Any]],
        *,
        runtime_id: str,
        max_concurrency: int = 1,
        pid: int | None = None,
        pid_namespace: str | None = None,
        instance_id: str | None = None,
        software: str | None = None,
        chance: Callable[[], float] = lambda: 0.5,
        on_stuck: StuckPolicy = "abandon",
        max_silence: float | None = None,
    ) -> None:
        super().__init__(chance)
        self._tasks = dict(tasks)
        self._identity = {
            "mode": "worker",
            "runtime_id": runtime_id,
            "max_concurrency": max_concurrency,
            "prefetch": PREFETCH,
            "after_results": True,
            "pid": pid,
            "pid_namespace": pid_namespace,
            "instance_id": instance_id,
            "software": software,
            "max_silence_ms": None if max_silence is None else math.ceil(max_silence * 1000),
        }
        self._on_stuck = on_stuck
        self.is_restarting = False
        """It stops because of a stuck handler. The driver must then end the process."""
        self.is_exiting = False
        """The process was told to end, so the broker can free the resources of remaining work when it is gone."""
        self._capacity = max_concurrency
        self._executions: dict[str, _Execution] = {}
        self._queue: deque[_Execution] = deque()
        """Those that wait for a slot, the oldest first. Some may have ended meanwhile."""
        self._running = 0
        self._look_at = math.inf
        """No alarm of an execution is earlier."""
        self._reports: dict[str, str] = {}
        """Reports without a reply: execution id by request id."""
        self._outputs: dict[str, _Execution] = {}
        """By the request id that ends a batch of output."""
        self._registrations: set[str] = set()
        self._cancel_at: float | None = None
        self._leave_at: float | None = None
        """When an executor that stops cancels its jobs, and when it leaves in any case."""

    # What the driver calls.

    def wake_at(self) -> float | None:
        if self.phase == "ended":
            return None
        alarms = (self._alarm, self._cancel_at, self._leave_at, self._look_at)
        first = min(alarm for alarm in alarms if alarm is not None)
        return None if first == math.inf else first

    def tick(self, now: float) -> None:
        super().tick(now)
        if self._look_at <= now:
            self._look_at = math.inf
            for execution in list(self._executions.values()):
                if execution.progress is not None and execution.progress_at <= now:
                    self._send_progress(execution, now)
                if execution.alarm is not None and execution.alarm <= now:
                    self._rang(execution, now)
            for execution in self._executions.values():
                self._look(execution)
        self._go_on_stopping(now)

    def decided(self, execution_id: str, report: Report) -> None:
        """A handler has ended with this outcome, but its work keeps the slot until `finished`."""
        execution = self._executions.get(execution_id)
        if execution is not None and execution.state == "running" and execution.report is None:
            if execution.progress is not None:
                self._send_progress(execution, execution.progress_at)
            execution.report = report
            self._send_report(execution)

    def finished(self, execution_id: str, report: Report, now: float, came_first: bool = False) -> None:
        """A handler has ended. If that `came_first`, a later stop of this executor does not replace its failure."""
        execution = self._executions.get(execution_id)
        if execution is None or execution.state != "running":
            return
        if execution.progress is not None:
            self._send_progress(execution, now)
        stands = came_first and execution.reason == "stopping"
        if execution.reason is not None and report.type == "failed" and not stands:
            report = _cancelled(execution.reason)
        self._settle(execution, report)
        self._fill(now)
        self._go_on_stopping(now)

    def progress(self, execution_id: str, progress: Mapping[str, Any], now: float) -> None:
        """A handler reports its progress. At most ten a second are sent, and always the last."""
        execution = self._executions.get(execution_id)
        if execution is not None and execution.state == "running":
            execution.progress = progress
            if execution.progress_at <= now:
                self._send_progress(execution, now)
            else:
                self._look(execution)

    def output(self, execution_id: str, stream: Stream, data: bytes) -> None:
        """A handler has printed something."""
        execution = self._executions.get(execution_id)
        if execution is not None and execution.state == "running" and not execution.unwanted:
            queue = execution.output = execution.output or OutputQueue()
            queue.add(stream, data)
            if not queue.awaited:
                self._send_output(execution)

    def stop(self, now: float, grace: float = STOP_GRACE) -> None:
        """Takes no more jobs, cancels the running ones after `grace`, and ends when all reports are accepted."""
        if self._leave_at is None and self._greeted_now:
            self._send_tasks("unregister_tasks")
        self._tasks.clear()
        grace = min(grace, MAX_GRACE)
        self._cancel_at = now + grace
        self._leave_at = now + grace + LAST_GRACE + FAREWELL
        self._go_on_stopping(now)

    @property
    def is_stopping(self) -> bool:
        return self._leave_at is not None

    def interrupt(self, execution_id: str, now: float) -> None:
        """Ends the grace period of one job of an executor that is stopping."""
        if (execution := self._executions.get(execution_id)) is not None:
            self._cancel(execution, "stopping", now)

    def end(self, error: BrokerError | None = None) -> None:
        for execution in self._executions.values():
            if execution.state == "running" and execution.reason is None:
                self.events.append(Cancel(execution.order.execution_id, "stopping"))
        super().end(error)

    # The link.

    def _greeting(self, now: float) -> Mapping[str, Any]:
        resume: list[dict[str, Any]] = []
        for execution in list(self._executions.values()):
            if execution.unwanted:
                continue
            if len(resume) == limits.MAX_RESUME_ENTRIES:
                self._drop_execution(execution, now)
                continue
            state = "finished" if execution.state == "finished" else "running"
            resume.append({**_ids(execution.order), "job_id": execution.order.job_id, "state": state})
        return {**self._identity, "resume": resume}

    def _greeted(self, now: float) -> None:
        for execution_id, execution in list(self._executions.items()):
            if execution.unwanted:
                continue
            if execution_id not in self.terms.wanted:
                self._drop_execution(execution, now)
            elif execution.report is not None:
                self._send_report(execution)
            elif execution.state == "running":
                self._send("started", _ids(execution.order))
                self._send_output(execution)
            else:
                # The broker now believes that it runs.
                execution.alarm = None
        self._fill(now)
        self._registrations = self._send_tasks("register_tasks")
        if not self._registrations:
            self._up(now)

    def _up(self, now: float) -> None:
        super()._up(now)
        self._log_once(logging.INFO, f"connected to the broker, tasks: {', '.join(sorted(self._tasks)) or 'none'}", now)

    def _disconnected(self, reason: Exception, now: float) -> None:
        while self._outputs:
            if (queue := self._outputs.popitem()[1].output) is not None:
                queue.rewind()
        if not self.terms.extension:
            # Tay v1 runs the jobs of an ended connection again.
            for execution in list(self._executions.values()):
                self._drop_execution(execution, now)
        oldest = self._executions.get(next(iter(self._reports.values()), ""))
        self._reports.clear()
        if oldest is None or not isinstance(reason, BrokerError) or reason.code not in limits.OUR_FAULT:
            return
        oldest.unreadable += 1
        if oldest.unreadable >= MOST_UNREADABLE:
            self._replace(oldest, f"the report ended the connection: {reason}")

    def _replied(self, message: Message, error: BrokerError | None, now: float) -> None:
        if message.type == "execute":
            self._ordered(message, now)
        elif message.type == "cancel_execution":
            execution = self._executions.get(message.text("execution_id"))
            if execution is not None:
                if message.fields.get("kill") is True and execution.state == "running":
                    self.events.append(Kill(execution.order.execution_id))
                self._cancel(execution, _REASONS.get(str(message.fields.get("reason")), "cancel"), now)
                self._fill(now)
        elif message.request_id in self._reports:
            self._answered(self._executions.get(self._reports.pop(message.request_id)), error, now)
        elif (printer := self._outputs.pop(message.request_id, None)) is not None and printer.output is not None:
            printer.output.answered()
            self._send_output(printer)
        elif message.request_id in self._registrations:
            self._registrations.discard(message.request_id)
            if error is not None:
                self._refused("register_tasks", error, now)
            elif not self._registrations:
                self._up(now)
        elif error is not None:
            self._log_once(logging.WARNING, f"the broker refused a request: {error}", now)

    # Executions.

    @property
    def _greeted_now(self) -> bool:
        return self.phase in ("preparing", "up")

    def _ordered(self, message: Message, now: float) -> None:
        execution_id = message.text("execution_id")
        known = self._executions.get(execution_id)
        if known is not None:
            # The broker repeats itself. The job is not run again.
            if known.report is not None:
                self._send_report(known)
            elif known.state == "running":
                self._send("started", _ids(known.order))
            return
        attempt, session_id = message.fields.get("attempt"), message.fields.get("session_id")
        timeout = message.fields.get("full_timeout_ms") or message.fields.get("timeout_ms")
        order = Order(
            execution_id=execution_id,
            reservation_id=message.text("reservation_id"),
            job_id=message.text("job_id"),
            task=message.text("task"),
            attempt=attempt if isinstance(attempt, int) else 1,
            session_id=session_id if isinstance(session_id, str) else None,
            deadline=now + (timeout / 1000 if isinstance(timeout, (int, float)) else 30),
            message=message,
        )
        execution = self._executions[execution_id] = _Execution(order)
        if order.task in self._tasks:
            self._queue.append(execution)
            self._fill(now)
            if execution.state == "queued" and self.terms.extension:
                self._ring(execution, now + WAITING)
            elif execution.state == "queued":
                self._free_slot_by((now + order.deadline) / 2)
        else:
            self._settle(execution, _not_run("this executor does not serve the task"))

    def _free_slot_by(self, at: float) -> None:
        """Tay takes no job back. One that waits here must not time out behind the work of a job that has ended."""
        for execution in self._executions.values():
            if execution.state == "running" and execution.report is not None and execution.alarm is not None:
                self._ring(execution, min(execution.alarm, at))

    def _fill(self, now: float) -> None:
        """Starts queued executions while there are slots, the oldest first."""
        if not self._greeted_now:
            return
        while self._queue and self._running < self._capacity:
            execution = self._queue.popleft()
            if execution.state == "queued":
                self._running += 1
                execution.state = "running"
                self._ring(execution, execution.order.deadline)
                self._send("started", _ids(execution.order))
                self.events.append(Run(execution.order))

    def _give_back(self) -> None:
        """Returns the orders that wait, the latest first, so that the broker keeps their order."""
        waiting, self._queue = self._queue, deque()
        for execution in reversed(waiting):
            if execution.state == "queued" and execution.alarm is not None:
                self._settle(execution, _not_run("executor capacity exceeded", "ServerError"))
            elif execution.state == "queued":
                self._queue.appendleft(execution)

    def _ring(self, execution: _Execution, at: float) -> None:
        execution.alarm = at
        self._look(execution)

    def _look(self, execution: _Execution) -> None:
        """Makes `tick` look at an execution in time."""
        if execution.alarm is not None and execution.alarm < self._look_at:
            self._look_at = execution.alarm
        if execution.progress is not None and execution.progress_at < self._look_at:
            self._look_at = execution.progress_at

    def _cancel(self, execution: _Execution, reason: Reason, now: float) -> None:
        if execution.state == "queued":
            is_unknown = reason == "stopping" and execution.alarm is not None
            self._settle(execution, _not_run("the executor stops") if is_unknown else _cancelled(reason))
        elif execution.state == "running" and execution.reason is None:
            if reason == "timeout" and (report := _releasable(execution)) is not None:
                self.events.append(Log(logging.WARNING, f"work of job {execution.order.job_id} outlives its job"))
                self._settle(execution, report)
                self._fill(now)
                return
            execution.reason = reason
            self._ring(execution, now + (LAST_GRACE if reason == "stopping" else CANCEL_GRACE))
            self.events.append(Cancel(execution.order.execution_id, reason))

    def _rang(self, execution: _Execution, now: float) -> None:
        if execution.state == "queued":
            if self._greeted_now:
                self._give_back()
            return
        execution.alarm = None
        if execution.state == "finished":
            self._send_report(execution)
        elif execution.reason is None:
            self._cancel(execution, "timeout", now)
        else:
            self._stuck(execution, execution.reason, now)

    def _stuck(self, execution: _Execution, reason: Reason, now: float) -> None:
        """A report frees the job's resources at the broker, so it waits for the handler if there are any."""
        after = LAST_GRACE if reason == "stopping" else CANCEL_GRACE
        if not execution.order.holds_resources and (self._on_stuck == "abandon" or reason == "stopping"):
            self.events.append(Abandoned(execution.order, after))
            self._settle(execution, _cancelled(reason, f", and did not end within {after:g} s"))
            self._fill(now)
            return
        # The process may live on without this executor. A broker without `working` has not got the outcome yet.
        report = _releasable(execution) if self.terms.accepts_working else execution.report
        ends_with_process = self.is_exiting and self.terms.accepts_working and self._greeted_now
        if reason == "stopping" and report is not None and not ends_with_process:
            self._settle(execution, report)
            return
        execution.is_stuck = True
        self.events.append(Stuck(execution.order, after))
        if self._on_stuck == "restart" and self._leave_at is None:
            self.is_restarting = True
            self.stop(now, MAX_GRACE)

    def _drop_execution(self, execution: _Execution, now: float) -> None:
        """The broker does not want this execution."""
        execution.unwanted = True
        if execution.state == "running":
            if execution.report is None:
                self._cancel(execution, "cancel", now)
        else:
            execution.state = "finished"
            del self._executions[execution.order.execution_id]

    def _settle(self, execution: _Execution, report: Report) -> None:
        if execution.state == "running":
            self._running -= 1
        execution.is_stuck = False
        execution.alarm = None
        execution.progress = None
        execution.state = "finished"
        is_sent = execution.report is not None and execution.order.execution_id in self._reports.values()
        execution.report = execution.report or report
        if execution.unwanted:
            del self._executions[execution.order.execution_id]
        elif not is_sent:
            self._send_report(execution)

    def _send_report(self, execution: _Execution) -> None:
        report = execution.report
        if report is None or not self._greeted_now or execution.unwanted:
            return
        self._send_output(execution)
        if report.type == "interrupted" and not self.terms.extension:
            # Tay v1 has no such message. The end of the connection has the same effect.
            del self._executions[execution.order.execution_id]
            return
        fields: dict[str, Any] = _ids(execution.order)
        if report.type != "interrupted":
            fields["result" if report.type == "succeeded" else "error"] = RawJson(report.content)
        if report.leftovers and self.terms.extension:
            fields["leftovers"] = list(report.leftovers)
        if execution.state == "running" and self.terms.accepts_working:
            # Its reply does not matter, because the last report repeats the outcome.
            self._send(report.type, {**fields, "working": True})
        elif execution.state != "running" or not execution.order.holds_resources:
            self._reports[self._send(report.type, fields)] = execution.order.execution_id

    def _answered(self, execution: _Execution | None, error: BrokerError | None, now: float) -> None:
        """The broker replied to a report."""
        if execution is None:
            return
        if error is None:
            self._attempts = 0
        else:
            self._log_once(logging.WARNING, f"the broker refused a report: {error}", now)
            if error.code in limits.RETRYABLE:
                self._ring(execution, now + RESEND_AFTER)
                return
            if error.code == "invalid_failure" and execution.unreadable == 0:
                execution.unreadable = 1
                self._replace(execution, f"the broker refused the error of the job: {error}")
                self._send_report(execution)
                return
        if execution.state == "running":
            execution.unwanted = True
            return
        self._executions.pop(execution.order.execution_id, None)
        self._go_on_stopping(now)

    def _replace(self, execution: _Execution, why: str) -> None:
        """Puts a report that the broker can read in the place of one that it cannot."""
        execution.report = Report("failed", write_json({"type": "result_invalid", "message": why[:500]}))

    def _send_progress(self, execution: _Execution, now: float) -> None:
        is_read = len(self.outgoing) < limits.MAX_FRAME_BYTES
        if self.terms.extension and self._greeted_now and is_read and not execution.unwanted:
            self._send("progress", {**_ids(execution.order), "progress": execution.progress})
        execution.progress = None
        execution.progress_at = now + PROGRESS_EVERY

    def _send_output(self, execution: _Execution) -> None:
        queue = execution.output
        if queue is None or not self._greeted_now or not self.terms.max_output_bytes:
            return
        self._outputs.pop(queue.awaited, None)
        for stream, offset, data in queue.take():
            chunk = {"stream": stream, "offset": offset, "data": base64.b64encode(data).decode()}
            queue.awaited = self._send("output", {**_ids(execution.order), **chunk})
        if queue.awaited:
            self._outputs[queue.awaited] = execution

    def _send_tasks(self, type: Literal["register_tasks", "unregister_tasks"]) -> set[str]:
        """Sends all task keys, in as many messages as necessary. Returns the request ids."""
        keys, most = sorted(self._tasks), self.terms.max_tasks_per_message
        declare = type == "register_tasks" and self.terms.extension
        sent = set()
        for at in range(0, len(keys), most):
            tasks = keys[at : at + most]
            declarations = {key: self._tasks[key] for key in tasks} if declare else None
            sent.add(self._send(type, {"tasks": tasks, "declarations": declarations}))
        return sent

    def _go_on_stopping(self, now: float) -> None:
        if self._leave_at is None or self.phase == "ended":
            return
        if self._cancel_at is not None and self._cancel_at <= now:
            self._cancel_at = None
            for execution in list(self._executions.values()):
                self._cancel(execution, "stopping", now)
        # Only the end of this process can end a stuck handler, so nothing waits for one.
        is_done = all(execution.is_stuck for execution in self._executions.values())
        if is_done or self._leave_at <= now:
            if not is_done:
                text = f"stopped with {len(self._executions)} jobs whose reports the broker has not accepted"
                self.events.append(Log(logging.WARNING, text))
            self.end()


def _releasable(execution: _Execution) -> Report | None:
    """The outcome, if the remaining work loses its slot at a timeout or a stop. That of a failed holder is stuck."""
    if execution.order.message.fields.get("timeout_enforced") is True:
        return None  # The supervisor ends that work, by replacing this process.
    report = execution.report
    return None if report is None or (report.type == "failed" and execution.order.holds_resources) else report


def _ids(order: Order) -> dict[str, Any]:
    return {"reservation_id": order.reservation_id, "execution_id": order.execution_id}


def _cancelled(reason: Reason, more: str = "") -> Report:
    """The report of a job that was stopped. An executor that stops lets it go, so that another one can run it."""
    if reason == "stopping":
        return Report("interrupted")
    type = "timeout" if reason == "timeout" else "cancelled"
    return Report("failed", write_json({"type": type, "message": _WORDS[reason] + more, "cancelled": True}))


def _not_run(message: str, type: str = "TaskNotRegistered") -> Report:
    """The report of a job that never began. The broker gives it to another executor and counts no attempt."""
    return Report("failed", write_json({"type": type, "message": message}))
