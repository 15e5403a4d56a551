"""An executor: a process that runs jobs for the broker of this host."""

from __future__ import annotations

import asyncio
import inspect
import itertools
import json
import logging
import os
import sys
import threading
import weakref
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Literal, TypeVar

from . import crash_stack, host_settings, job_log, job_output, job_work, own_process, stop_requests
from .arguments import reader_of, warn_of_annotations
from .command import kill_programs
from .connection import LOG, Connection, chance, check_names
from .dependency import read_dependency
from .ending_marker import mark_ending
from .errors import TaskError
from .job import Job
from .protocol import Abandoned, Cancel, ExecutorCore, Log, Order, Report, Run, failure, json_text, success
from .protocol.executor import MAX_GRACE, Kill, Stuck, StuckPolicy
from .protocol.limits import MAX_CONCURRENCY, MAX_KEY_BYTES
from .protocol.output import Stream
from .protocol.wire import is_name
from .socket_place import socket_path
from .workers import Loop, Threads, spawn

Handler = TypeVar("Handler", bound=Callable[..., Any])
_numbers = itertools.count(1)
_RESTART_EXIT_CODE = 75
"""EX_TEMPFAIL: asks the supervisor for a new process."""


@dataclass(frozen=True)
class _Task:
    handler: Callable[..., Any]
    read_args: Callable[[dict[str, Any]], Any]


class Executor:
    """Runs tasks for the broker of this host. Nothing happens before `run` or `start`.

    `socket` is the path of the broker's socket; without it, it is found as docs/reference/local-protocol.md says. `name` is that
    of this process at the broker. `software` is shown by `reelhost status`.

    `max_silence` is how many seconds a job may hold the interpreter lock before the executor counts as hung.
    `on_stuck` applies to a handler that still runs 10 s after its cancel. With `wait` the job keeps its slot and
    resources. `restart` finishes the other jobs and exits with code 75. `abandon` runs the next job beside the handler,
    unless its job holds resources.

    `keep_output`: the host keeps what handlers log and print, for `reelhost follow`.
    """

    def __init__(
        self,
        socket: str | None = None,
        *,
        max_concurrency: int = 1,
        name: str | None = None,
        software: str | None = None,
        max_silence: float | None = None,
        on_stuck: StuckPolicy = "wait",
        keep_output: bool = True,
    ) -> None:
        socket_path(socket)
        if not 1 <= max_concurrency <= MAX_CONCURRENCY:
            raise ValueError(f"max_concurrency must lie between 1 and {MAX_CONCURRENCY}")
        if max_silence is not None and not 0 < max_silence <= MAX_GRACE:
            raise ValueError(f"max_silence must be above 0 and at most {MAX_GRACE:g} seconds")
        if on_stuck not in ("wait", "restart", "abandon"):
            raise ValueError("on_stuck is wait, restart or abandon")
        check_names(name, software)
        self._max_silence = max_silence
        self._on_stuck = on_stuck
        self._keep_output = keep_output
        self._socket = socket
        self._max_concurrency = max_concurrency
        self._name = name
        self._software = software
        self._declarations: dict[str, dict[str, Any]] = {}
        self._tasks: dict[tuple[str, str | None], _Task] = {}
        """By task key and op. The op is None for a whole task."""
        self._jobs: dict[str, Job] = {}
        self._last_work: weakref.WeakValueDictionary[str, job_work.JobWork] = weakref.WeakValueDictionary()
        """That of each job's latest attempt, for as long as a thread of its handler can start a program."""
        self._threads = Threads(self._flush)
        self._loop = Loop()
        self._connection: Connection[ExecutorCore] | None = None

    def task(
        self,
        key: str,
        *,
        idempotent: bool = False,
        sessions: Literal["pinned", "host"] = "pinned",
        idempotent_ops: Iterable[str] = (),
        attributes: Mapping[str, Any] | None = None,
    ) -> Callable[[Handler], Handler]:
        """Serves the jobs of a task with the function below. The function stays as it is.

        It takes `(args, job)`. `args` is a dict, or the dataclass of its annotation. A `def` runs in a thread of its
        own, an `async def` in an event loop that they share. `idempotent`: a job may run again after an interruption.
        `sessions="host"`: all state of a session is in its directory, so any executor may go on with it.
        """
        declaration = {
            "attributes": dict(attributes or {}),
            "sessions": sessions,
            "idempotent": idempotent,
            "idempotent_ops": sorted(idempotent_ops),
        }
        return partial(self._add, key, None, declaration)

    def op(self, job_type: str, op: str, *, idempotent: bool = False) -> Callable[[Handler], Handler]:
        """Serves one op of the gateway's sessions of this job type, such as `video.analyze.extract`.

        Other executors serve the other ops. `args` are the arguments of the op, `job.workspace` is the directory of the
        session. The result must be an object.
        """
        if op == "close":
            raise ValueError('the op "close" ends the session and belongs to the protocol; choose another name')
        key = f"reelbolt.{job_type}.v1"
        declaration = self._declarations.get(key) or {"sessions": "host", "idempotent_ops": [], "ops": []}
        declaration = {**declaration, "ops": sorted({*declaration.get("ops", ()), op})}
        if idempotent:
            declaration["idempotent_ops"] = sorted({*declaration["idempotent_ops"], op})
        return partial(self._add, key, op, declaration)

    def _add(self, key: str, op: str | None, declaration: dict[str, Any], handler: Handler) -> Handler:
        if self._connection is not None:
            raise RuntimeError("add tasks before the executor starts")
        if not is_name(key, MAX_KEY_BYTES):
            raise ValueError(f"a task key has 1 to {MAX_KEY_BYTES} bytes without NUL")
        if (key, op) in self._tasks or ((key, None) in self._tasks) != (op is None and key in self._declarations):
            raise ValueError(f"{key} is served twice")
        json_text(declaration)
        self._tasks[key, op] = _Task(handler, reader_of(handler))
        if not stop_requests.is_imported_by_worker():
            warn_of_annotations(handler)
        self._declarations[key] = declaration
        return handler

    # The life of the executor.

    def run(self, grace: float | None = None) -> None:
        """Runs until SIGTERM, SIGINT, or the end of a parent that holds the other end of standard input.

        Then it takes no more jobs, gives the running ones `grace` seconds, and cancels them. The default is `stop_sec`
        under `reelhost up`, else 10. Idempotent jobs that it could not finish run again. A second signal cancels at once,
        unless it follows within 0.5 s. Raises `BrokerError` when the broker refuses this executor for good.
        """
        crash_stack.enable()
        if stop_requests.is_imported_by_worker():
            return
        job_log.configure()
        pipe = stop_requests.parent_pipe()
        with stop_requests.words() as (listen, say):
            connection = self.start()
            spawn("reelhost-end", lambda: connection.ended.wait() and say(stop_requests.ENDED))
            if pipe is not None:
                spawn("reelhost-stdin", lambda: stop_requests.wait_for_end(pipe) and say(stop_requests.PARENT_GONE))
            first = listen()
            for left in stop_requests.graces(first, listen, host_settings.stop_grace() if grace is None else grace):
                running = len(self._jobs)
                connection.link.is_exiting = True
                # The log may be slow, and the core must know of the stop before a signalled program's end is judged.
                connection.call(partial(ExecutorCore.stop, grace=left))
                LOG.info("stopping, %d jobs run", running)
        self.stop()
        if first == stop_requests.PARENT_GONE:
            LOG.warning(stop_requests.INPUT_ENDED)

    def start(self) -> Connection[ExecutorCore]:
        """Begins to connect, and returns at once. It waits for a broker that is not there yet."""
        if self._connection is None:
            if not self._tasks:
                raise ValueError("the executor has no tasks: add some with @executor.task")
            if self._keep_output:
                job_output.install()
            number = next(_numbers)
            name = host_settings.executor_name() + (f"-{number}" if number > 1 else "")
            core = ExecutorCore(
                self._declarations,
                runtime_id=self._name or name,
                max_concurrency=self._max_concurrency,
                pid=os.getpid(),
                pid_namespace=own_process.pid_namespace(),
                instance_id=own_process.instance_id(),
                software=self._software,
                chance=chance,
                on_stuck=self._on_stuck,
                max_silence=self._max_silence,
            )
            self._connection = Connection(core, self._socket, self._perform, _progress_of_child)
            self._connection.start()
            if self._on_stuck == "restart":
                spawn("reelhost-restart", partial(_exit_for_restart, self._connection))
        return self._connection

    def stop(self, grace: float | None = None) -> None:
        """Takes no more jobs, cancels the running ones after `grace` seconds, and returns when all is reported.

        In a handler it returns at once, because that handler's job is among the running ones.
        """
        connection = self._connection
        if connection is None or connection.is_inherited:
            return
        if not connection.ended.is_set():
            connection.call(partial(ExecutorCore.stop, grace=host_settings.stop_grace() if grace is None else grace))
            if self._threads.is_current() or self._loop.is_current_and_busy():
                return
            connection.ended.wait()
        _exit_for_restart(connection)
        self._threads.stop()
        self._loop.stop()
        LOG.info("stopped")
        if connection.error is not None:
            raise connection.error

    def __enter__(self) -> Executor:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    async def __aenter__(self) -> Executor:
        self.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        await asyncio.to_thread(self.stop)

    # Jobs.

    def _perform(self, event: Run | Kill | Cancel | Abandoned | Stuck) -> Log | None:
        """Does what the core wants, at once. The connection holds its lock."""
        if isinstance(event, Run):
            job = self._jobs[event.order.execution_id] = self._job(event.order)
            if (earlier := self._last_work.get(job.id)) is not None:
                earlier.has_successor = True
            self._last_work[job.id] = job._work
            job._is_executor_stopping = self._is_stopping
            task = self._task_of(event.order)
            if task is not None and inspect.iscoroutinefunction(task.handler):
                self._loop.submit(self._work_async(event.order, job, task))
            else:
                self._threads.submit(partial(self._work, event.order, job, task))
            return None
        if isinstance(event, Kill):
            kill_programs(self._jobs[event.execution_id])
            return None
        if isinstance(event, Cancel):
            self._jobs[event.execution_id]._cancel(event.reason)
            return None
        place = _place_of(self._jobs[event.order.execution_id])
        text = f"job {event.order.job_id} ({event.order.task}) still runs {event.after:g} s after its cancel{place}"
        if isinstance(event, Abandoned):
            return Log(logging.WARNING, f"{text}; its slot is free again")
        if self._on_stuck == "restart":
            return Log(logging.WARNING, f"{text}; this process exits when its other jobs are done")
        return Log(logging.WARNING, f'{text}; it keeps its slot (on_stuck="restart" ends the process instead)')

    def _is_stopping(self) -> bool:
        return self._connection is not None and self._connection.link.is_stopping

    def _task_of(self, order: Order) -> _Task | None:
        """The task of an order. None when its op is unknown."""
        return self._tasks.get((order.task, None)) or self._tasks.get((order.task, _args_of(order).get("op")))

    def _job(self, order: Order) -> Job:
        assert self._connection is not None
        core = self._connection.link
        keeps_output = self._keep_output and core.terms.max_output_bytes and not order.session_id
        folder = (
            f"{core.terms.sessions_dir}/{order.session_id}" if order.session_id and core.terms.sessions_dir else None
        )
        spec: Any = None
        if order.task.startswith("reelbolt."):
            session = _args_of(order).get("session")
            spec = session.get("spec") if isinstance(session, dict) else None
        after = order.message.fields.get("after", ())
        job = Job(
            order.job_id,
            order.task,
            attempt=order.attempt,
            deadline=order.deadline,
            session_id=order.session_id,
            cwd=order.message.fields.get("cwd"),
            units=order.message.fields.get("units"),
            after=[read_dependency(entry, self._socket) for entry in after],
            folder=folder,
            spec=spec if isinstance(spec, dict) else None,
            raw_args=lambda: order.message.raw("args"),
            report=partial(self._report, order),
            output=partial(self._print, order) if keeps_output else None,
        )
        if core.terms.sessions_dir and not order.session_id:
            job._mark_ending = partial(mark_ending, core.terms.sessions_dir, order.job_id)
        return job

    def _print(self, order: Order, stream: Stream, data: bytes) -> None:
        self._tell(lambda core, _: core.output(order.execution_id, stream, data))

    def _report(self, order: Order, progress: Mapping[str, Any]) -> None:
        if self._connection is not None and self._connection.is_inherited:
            self._connection.tell_parent(json_text([order.execution_id, progress]).encode())
        else:
            self._tell(lambda core, now: core.progress(order.execution_id, progress, now))

    def _tell(self, action: Callable[[ExecutorCore, float], None]) -> None:
        """A finalizer may print while this thread holds the connection's lock. Copying that would deadlock."""
        assert self._connection is not None
        job_output.printing_to(None, self._connection.call, action)

    def _work(self, order: Order, job: Job, task: _Task | None) -> None:
        job._thread = threading.get_ident()
        job_output.current.set(job._output)
        self._end(order, job, lambda: self._handler(order, job, task)())

    async def _work_async(self, order: Order, job: Job, task: _Task) -> None:
        async def work() -> Any:
            job_output.current.set(job._output)
            job_work.current.set(job._work)
            return await self._handler(order, job, task)()

        # The task keeps its error, whose traceback keeps this frame and that of `_end`. If either still referred to the
        # task, that cycle would keep the handler's variables, which may fill a GPU, until a garbage collection.
        running = [asyncio.ensure_future(work())]

        def take_result() -> Any:
            return running.pop().result()

        with job.on_cancel(partial(self._loop.call, running[0].cancel)):
            await asyncio.wait(running)
        if job.reason is None and not job._work.programs and not job._work.calls:
            self._end(order, job, take_result)
        else:
            # A hook or the remaining work may need this loop, and its pool may be full.
            self._threads.submit(partial(self._end, order, job, take_result))

    def _handler(self, order: Order, job: Job, task: _Task | None) -> Callable[[], Any]:
        """The handler with its arguments. Raises `TaskError` when they do not fit."""
        args = _args_of(order)
        if task is None:
            raise TaskError("unsupported_op", f"this executor does not serve the op {args.get('op')!r}")
        if (order.task, None) not in self._tasks:
            args = args.get("args", {})
        if not isinstance(args, dict):
            raise TaskError("invalid_args", "args: must be an object")
        return partial(task.handler, task.read_args(args), job)

    def _end(self, order: Order, job: Job, result: Callable[[], Any]) -> None:
        """Reports what the handler returned or raised."""
        assert self._connection is not None
        terms = self._connection.link.terms
        report: Report
        try:
            value = result()
            report = success(value, terms.max_result_bytes, terms.extension)
            if "ops" in self._declarations[order.task] and not report.content.startswith("{"):
                raise TaskError("result_invalid", "the result of an op must be an object")
        except BaseException as error:
            if not isinstance(error, (TaskError, asyncio.CancelledError)):
                job.log.error("job %s (%s) failed", job.id, job.task, exc_info=error)
            report = failure(error, terms.max_error_bytes, terms.extension, job._folder)
            if job._has_lost_program:
                self._tell(lambda core, now: core.interrupt(order.execution_id, now))
        came_first = job.reason is None

        def outcome() -> Report:
            return (
                replace(report, leftovers=job._leftovers) if report.type == "succeeded" and job._leftovers else report
            )

        def report_early() -> None:
            if came_first:
                self._tell(lambda core, _: core.decided(order.execution_id, outcome()))

        job._end_work(report.type == "succeeded", order.holds_resources, report_early)
        job._await_hooks()
        job_output.current.set(None)
        # The reports of quick jobs leave together.
        self._connection.call(
            lambda core, now: core.finished(order.execution_id, outcome(), now, came_first),
            may_wait=self._threads.will_look,
        )
        self._jobs.pop(order.execution_id, None)

    def _flush(self) -> None:
        if self._connection is not None:
            self._connection.flush()


def _progress_of_child(core: ExecutorCore, note: bytes, now: float) -> None:
    execution_id, progress = json.loads(note)
    core.progress(execution_id, progress, now)


def _exit_for_restart(connection: Connection[ExecutorCore]) -> None:
    connection.ended.wait()
    if connection.link.is_restarting:
        # A normal exit could wait for a thread or a lock of the stuck handler.
        os._exit(_RESTART_EXIT_CODE)


def _args_of(order: Order) -> dict[str, Any]:
    return order.message.members("args")


def _place_of(job: Job) -> str:
    """Where the thread of a job is, for people."""
    frame = sys._current_frames().get(job._thread or 0)
    return "" if frame is None else f", in {frame.f_code.co_filename}, line {frame.f_lineno}"
