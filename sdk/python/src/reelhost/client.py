"""Clients: they make jobs and learn their outcomes. `Client` blocks, `AsyncClient` is for asyncio.

Both say the same things to the broker: `_Requests` has each of them once, as a future.
"""

from __future__ import annotations

import asyncio
import functools
import hashlib
import json
import os
import queue
import uuid
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping
from concurrent import futures
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any, Concatenate, Generic, Literal, ParamSpec, TypedDict, TypeVar

from .connection import Connection, chance, check_names
from .errors import BrokerError, TaskError
from .own_process import ProcessLock
from .pending_reply import PendingReply
from .protocol import ClientCore, Message, Progress, RawJson, Reply, Settled, Unfollowed, json_text
from .protocol.limits import DEFAULT_CLOSE_GRACE, MAX_JOB_TIMEOUT_MS_EXTENSION, MAX_RETRIES

P = ParamSpec("P")
R = TypeVar("R")
H = TypeVar("H")
REPLY_WITHIN = 30.0
"""How long a request waits for its reply, reconnects included, in seconds."""
_RECONNECTING = ProcessLock()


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


class _Followed:
    """A job whose outcome is awaited."""

    def __init__(self, id: str) -> None:
        self.id = id
        self.pid = os.getpid()
        self.outcome: Future[Outcome] = Future()
        self.known: Outcome | None = None
        """The outcome for a forked child, in which the future's lock may be held for ever."""
        self.listeners: list[Callable[[Mapping[str, Any]], None]] = []


class _Requests(Generic[H]):
    """Every request once, as a future. `handle` makes what a user of `enqueue` gets."""

    def __init__(
        self, socket: str | None, name: str | None, software: str | None, handle: Callable[[_Followed], H]
    ) -> None:
        check_names(name, software)
        core = ClientCore(runtime_id=name or f"client-{os.getpid()}", pid=os.getpid(), software=software, chance=chance)
        self._handle = handle
        self._replies: dict[int, Future[Message]] = {}
        self._jobs: dict[str, _Followed] = {}
        self.connection: Connection[ClientCore] = Connection(core, socket, self._perform)
        self._again: Callable[[], _Requests[H]] = lambda: _Requests(socket, name, software, handle)
        self._of_child: _Requests[H] | None = None
        self._is_closed = False
        self.connection.start()

    def here(self) -> _Requests[H]:
        """The requests of this process. A forked child gets a connection of its own."""
        if not self.connection.is_inherited:
            return self
        with _RECONNECTING.lock:
            if self._of_child is None or self._of_child.connection.is_inherited:
                self._of_child = self._again()
                if self._is_closed:
                    self._of_child.close()
            return self._of_child

    def followed_here(self, followed: _Followed) -> _Followed:
        """A forked child follows an inherited job on its own connection."""
        if followed.pid == os.getpid():
            return followed
        if followed.known is None:
            return self.here()._follow(followed.id)
        copy = _Followed(followed.id)
        copy.known = followed.known
        copy.outcome.set_result(followed.known)
        return copy

    def close(self) -> Connection[ClientCore]:
        """Ends the connection of this process, and returns it."""
        self._is_closed = True
        connection = (self._of_child or self).connection
        connection.call(lambda core, now: core.end())
        return connection

    def enqueue(
        self,
        task: str,
        args: Mapping[str, Any] | RawJson | None = None,
        *,
        timeout: float,
        id: str | None = None,
        session: str | None = None,
        delay: float = 0,
        retries: int | None = None,
        queue: str | None = None,
        secrets: Mapping[str, str] | None = None,
        after: Iterable[str] = (),
        run_if: Literal["success", "failure", "always"] = "success",
        priority: int = 0,
        uses: Iterable[str] | Mapping[str, int] = (),
        exclusive: bool = False,
        cwd: str | os.PathLike[str] | None = None,
        umask: int | None = None,
        name: str | None = None,
        parent: str | None = None,
        step: str | None = None,
        fingerprint: str | None = None,
    ) -> Future[H]:
        """Makes a job. One execution may take `timeout` seconds, or `math.inf`.

        `id` is any name of yours: the same name gives the same job, so a repeated call cannot make a second one. The
        broker puts `secrets` in the place of strings `reelhost-secret:<name>` of the arguments, and never stores them.

        `after` has the ids of jobs that must succeed first. A higher `priority` runs first. `uses` names resources of
        the host, as `["gpu"]` or `{"cpu": 4}`; `exclusive` takes the whole host. `cwd` is the directory to which
        relative paths in `args` refer, and `umask` is that of a command task's program.

        `run_if="always"` runs the job when all of `after` have ended, and `"failure"` only if one of them has failed or
        was cancelled; otherwise it completes with `{"skipped": true}`. `retries` defaults to those of its `[[task]]`.

        `name` is what lists and notifications call the job. `parent` and `step` make it a named step of a running job;
        a handler passes its `job.id`. When the parent runs again, it gets the job that has succeeded or still runs
        under that name. `fingerprint` is a digest of whatever defines the step's work besides `task` and `args`. These
        four need a broker from 0.5.0 on.
        """
        submission = id or uuid.uuid4().hex
        job_id = job_id_of(submission)
        terms = _terms(priority, uses, exclusive, cwd, umask, after)
        terms |= _given(name=name, parent=parent, step=step, fingerprint=fingerprint)
        if run_if != "success":
            terms["run_if"] = run_if
        options = _options(timeout, retries, queue) | terms
        options["submission_id"] = submission
        if delay:
            options["delay_ms"] = round(delay * 1000)
        fields = {
            "task": task,
            "args": args if isinstance(args, RawJson) else dict(args or {}),
            "options": options,
            "session_id": session,
            "secrets": None if secrets is None else dict(secrets),
        }
        is_new = job_id not in self._jobs
        followed = self._jobs.setdefault(job_id, _Followed(job_id))
        needs = session is not None or secrets is not None or bool(terms)

        def accept(reply: Message) -> H:
            # The reply to a step may name an earlier job.
            named = reply.fields.get("job_id", job_id)
            if named == job_id:
                return self._handle(followed)
            if is_new:
                self._jobs.pop(job_id, None)
            return self._handle(self._jobs.setdefault(named, _Followed(named)))

        def forget_if_refused(done: Future[H]) -> None:
            if not done.cancelled() and done.exception():
                self._jobs.pop(job_id, None)

        made = self._ask("enqueue", fields, accept, extended=needs, job_id=job_id)
        if is_new:
            made.add_done_callback(forget_if_refused)
        return made

    def job(self, id: str) -> Future[H]:
        """Follows a job that was made before. `id` is the `id` of its handle."""
        done: Future[H] = Future()
        done.set_result(self._handle(self._follow(id)))
        return done

    def _follow(self, id: str) -> _Followed:
        followed = self._jobs.setdefault(id, _Followed(id))
        self.connection.call(lambda core, now: core.follow(id, now))
        return followed

    def status(self, job_id: str) -> Future[JobInfo]:
        """A job as it is now."""
        return self._ask("status", {"job_id": job_id}, _job_info)

    def cancel(self, job_id: str, wait: float = 0) -> Future[bool]:
        """Cancels a job. True when its executor has reported the end within `wait` seconds (at most 20)."""
        # With this id, a request that is sent again does not end a retry of the job.
        fields = {"job_id": job_id, "wait_ms": round(wait * 1000) or None, "cancel_id": uuid.uuid4().hex}
        return self._ask("cancel", fields, lambda reply: reply.fields.get("stopped") is True, more=wait)

    def retry(self, job_id: str) -> Future[list[str]]:
        """Queues a failed or cancelled job again under its id. `job` follows the new run.

        Returns the ids of the jobs that had failed because of it, and wait for it again.
        """
        fields = {"job_id": job_id}
        return self._ask(
            "retry", fields, lambda reply: list(reply.fields.get("revived") or ()), extended=True, repeatable=False
        )

    def set_priority(self, job_id: str, priority: int) -> Future[None]:
        """Changes the priority of a job that waits or has steps. For any other the broker says `priority_rejected`."""
        return self._ask("set_priority", {"job_id": job_id, "priority": priority}, lambda reply: None, extended=True)

    def open_session(self, id: str, task: str, labels: Mapping[str, str] | None = None) -> Future[SessionInfo]:
        """Opens a session for jobs of one task, or returns the open one."""
        fields = {"session_id": id, "task": task, "labels": None if labels is None else dict(labels)}
        return self._ask("open_session", fields, _member("session"), extended=True)

    def close_session(self, id: str, grace: float = DEFAULT_CLOSE_GRACE) -> Future[SessionInfo]:
        """Cancels what runs in a session, waits `grace` seconds for its end, and removes the directory."""
        fields = {"session_id": id, "grace_ms": round(grace * 1000)}
        return self._ask("close_session", fields, _member("session"), extended=True, more=grace)

    def schedule(
        self,
        id: str,
        task: str,
        args: Mapping[str, Any] | RawJson | None = None,
        *,
        timeout: float,
        cron: str | None = None,
        every: float | None = None,
        timezone: str | None = None,
        overlap: Literal["skip", "queue", "allow"] = "skip",
        catch_up: Literal["latest", "all"] = "latest",
        retries: int | None = None,
        queue: str | None = None,
        priority: int = 0,
        uses: Iterable[str] | Mapping[str, int] = (),
        exclusive: bool = False,
        cwd: str | os.PathLike[str] | None = None,
        umask: int | None = None,
        name: str | None = None,
    ) -> Future[ScheduleInfo]:
        """Makes a job again and again: at the times of `cron`, or `every` so many seconds.

        The same `id` replaces a schedule. `timezone` is an IANA name such as `Europe/Berlin`, or an offset such as
        `+02:00`. The other options are those of `enqueue`.
        """
        terms = _terms(priority, uses, exclusive, cwd, umask) | _given(name=name)
        fields = {
            "declaration_id": id,
            "task": task,
            "args": args if isinstance(args, RawJson) else dict(args or {}),
            "cron": cron,
            "every": None if every is None else {"seconds": every},
            "timezone": timezone,
            "overlap": overlap,
            "catch_up": catch_up,
            "options": _options(timeout, retries, queue) | terms,
        }
        return self._ask("schedule", fields, _schedule_info, extended=bool(terms))

    def cancel_schedule(self, id: str) -> Future[ScheduleInfo]:
        """Ends a schedule. The jobs that it has made go on."""
        return self._ask("cancel_schedule", {"schedule_id": id}, _schedule_info)

    def inspect(
        self,
        what: Literal[
            "stats", "jobs", "job", "steps", "sessions", "session", "runtimes", "schedules", "resources", "tasks"
        ],
        id: str | None = None,
        *,
        state: str | None = None,
        limit: int | None = None,
        cursor: str | None = None,
    ) -> Future[tuple[Any, str | None]]:
        """A page of the broker's state, and the cursor of the next page. docs/reference/local-protocol.md has its members."""
        fields = {"what": what, "id": id, "state": state, "limit": limit, "cursor": cursor}
        return self._ask(
            "inspect", fields, lambda reply: (reply.fields.get("data"), reply.fields.get("next_cursor")), extended=True
        )

    def _ask(
        self,
        type: str,
        fields: Mapping[str, Any],
        read: Callable[[Message], R],
        *,
        extended: bool = False,
        repeatable: bool = True,
        more: float = 0,
        job_id: str | None = None,
    ) -> Future[R]:
        """Sends a request. `more` is how long the broker may delay its reply."""
        answer: Future[R] = Future()
        try:
            texts = {name: RawJson(json_text(value)) for name, value in fields.items() if value is not None}
        except ValueError as fault:
            code = "invalid_enqueue" if type == "enqueue" else "invalid_request"
            answer.set_exception(BrokerError(code, f"{type} cannot be sent: {fault}"))
            return answer
        reply: Future[Message] = Future()
        reply.add_done_callback(functools.partial(_hand_on, answer, read))

        def ask(core: ClientCore, now: float) -> None:
            wait = REPLY_WITHIN + more
            number = core.ask(
                type, texts, now, wait=wait, repeatable=repeatable, extended=extended, patient=more > 0, job_id=job_id
            )
            self._replies[number] = reply

        self.connection.call(ask)
        return answer

    def _perform(self, event: Reply | Progress | Settled | Unfollowed) -> None:
        if isinstance(event, Reply):
            reply = self._replies.pop(event.request)
            if event.message is not None:
                reply.set_result(event.message)
            else:
                reply.set_exception(event.error)
        elif isinstance(event, Progress):
            followed = self._jobs.get(event.job_id)
            for listener in list(followed.listeners) if followed else ():
                listener(event.progress)
        else:
            followed = self._jobs.pop(event.job_id, None)
            if followed is None:
                return
            if isinstance(event, Settled):
                followed.known = outcome_of(event)
                followed.outcome.set_result(followed.known)
            else:
                followed.outcome.set_exception(event.error)


def _hand_on(answer: Future[R], read: Callable[[Message], R], reply: Future[Message]) -> None:
    if not answer.set_running_or_notify_cancel():
        return
    try:
        answer.set_result(read(reply.result()))
    except Exception as error:
        answer.set_exception(error)


def _member(name: str) -> Callable[[Message], Any]:
    return lambda reply: reply.members(name)


def _job_info(reply: Message) -> Any:
    """Tay says "infinity" where our broker names the largest number."""
    job = reply.members("job")
    return job | {"max_attempts": MAX_RETRIES + 1} if job.get("max_attempts") == "infinity" else job


def _schedule_info(reply: Message) -> Any:
    """Tay names no time zone for an interval."""
    schedule = reply.members("schedule")
    return schedule | {"timezone": schedule.get("timezone") or "+00"}


def _options(timeout: float, retries: int | None, queue: str | None) -> dict[str, Any]:
    timeout_ms = MAX_JOB_TIMEOUT_MS_EXTENSION if timeout == float("inf") else round(timeout * 1000)
    return _given(timeout_ms=timeout_ms, retries=retries, queue=queue)


def _given(**options: object) -> dict[str, Any]:
    return {name: value for name, value in options.items() if value is not None}


def _terms(
    priority: int,
    uses: Iterable[str] | Mapping[str, int],
    exclusive: bool,
    cwd: str | os.PathLike[str] | None,
    umask: int | None,
    after: Iterable[str] = (),
) -> dict[str, Any]:
    """The options that a plain Tay broker lacks. Defaults are left out, so that they work with every broker."""
    terms = {
        "priority": priority,
        "uses": dict(uses) if isinstance(uses, Mapping) else _names(uses),
        "exclusive": exclusive,
        "cwd": None if cwd is None else os.path.abspath(cwd),
        "after": _names(after),
    }
    return {name: value for name, value in terms.items() if value} | _given(umask=umask)


def _names(names: Iterable[str]) -> list[str]:
    """A string is one name, not its letters."""
    return [names] if isinstance(names, str) else list(names)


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


def job_id_of(id: str) -> str:
    """The id of the job that `enqueue` makes for an `id` of yours."""
    digest = hashlib.sha256(f"tay-submission-v1:{id}".encode()).hexdigest()[:32]
    return digest if digest.strip("0") else f"{1:032x}"


class ClientJob:
    """A job as its producer sees it."""

    def __init__(self, client: Client, followed: _Followed) -> None:
        self.id = followed.id
        self._client = client
        self._last_followed = followed

    @property
    def _followed(self) -> _Followed:
        self._last_followed = self._client._requests.followed_here(self._last_followed)
        return self._last_followed

    def outcome(self, timeout: float | None = None) -> Outcome:
        """Waits for the end of the job. Raises `TimeoutError`, or `BrokerError` when the outcome cannot be known."""
        try:
            return self._followed.outcome.result(timeout)
        except futures.TimeoutError:
            raise TimeoutError(f"job {self.id} has not ended within {timeout} s") from None

    def progress(self) -> Iterator[Mapping[str, Any]]:
        """The progress of the job until it ends: `stage`, and perhaps `percent` and `detail`."""
        news: queue.SimpleQueue[Mapping[str, Any] | None] = queue.SimpleQueue()
        self._followed.listeners.append(news.put)
        self._followed.outcome.add_done_callback(lambda _: news.put(None))
        try:
            while (progress := news.get()) is not None:
                yield progress
        finally:
            self._followed.listeners.remove(news.put)

    def cancel(self, wait: float = 0) -> bool:
        """Cancels the job. True when its executor has reported the end within `wait` seconds (at most 20)."""
        return self._client.cancel(self.id, wait)


class AsyncClientJob:
    """A job as its producer sees it, for asyncio."""

    def __init__(self, client: AsyncClient, followed: _Followed) -> None:
        self.id = followed.id
        self._client = client
        self._last_followed = followed

    @property
    def _followed(self) -> _Followed:
        self._last_followed = self._client._requests.followed_here(self._last_followed)
        return self._last_followed

    async def outcome(self) -> Outcome:
        """Waits for the end of the job. Raises `BrokerError` when the outcome cannot be known."""
        return await asyncio.shield(asyncio.wrap_future(self._followed.outcome))

    async def progress(self) -> AsyncIterator[Mapping[str, Any]]:
        """The progress of the job until it ends: `stage`, and perhaps `percent` and `detail`."""
        news: asyncio.Queue[Mapping[str, Any] | None] = asyncio.Queue()
        loop = asyncio.get_running_loop()

        def put(progress: Mapping[str, Any] | None) -> None:
            loop.call_soon_threadsafe(news.put_nowait, progress)

        self._followed.listeners.append(put)
        self._followed.outcome.add_done_callback(lambda _: put(None))
        try:
            while (progress := await news.get()) is not None:
                yield progress
        finally:
            self._followed.listeners.remove(put)

    async def cancel(self, wait: float = 0) -> bool:
        """Cancels the job. True when its executor has reported the end within `wait` seconds (at most 20)."""
        return await self._client.cancel(self.id, wait)


def _blocking(
    request: Callable[Concatenate[_Requests[ClientJob], P], Future[R]],
) -> Callable[Concatenate[Client, P], R]:
    def call(client: Client, /, *args: P.args, **options: P.kwargs) -> R:
        try:
            return request(client._requests.here(), *args, **options).result()
        except BrokerError as error:
            # Where the answer came in is of no interest to the caller.
            raise error.with_traceback(None) from None

    functools.update_wrapper(call, request)
    return call


def _awaitable(
    request: Callable[Concatenate[_Requests[AsyncClientJob], P], Future[R]],
) -> Callable[Concatenate[AsyncClient, P], PendingReply[R]]:
    def call(client: AsyncClient, /, *args: P.args, **options: P.kwargs) -> PendingReply[R]:
        return PendingReply(request(client._requests.here(), *args, **options))

    functools.update_wrapper(call, request)
    return call


class Client:
    """Makes jobs and learns their outcomes. It connects at once, and again by itself. Threads may share it.

    Requests raise `BrokerError`. They wait 5 s for the first connection, and 30 s for their reply.
    A forked child may use the client and its jobs, and gets a connection of its own for that.
    """

    def __init__(self, socket: str | None = None, *, name: str | None = None, software: str | None = None) -> None:
        self._requests = _Requests(socket, name, software, lambda followed: ClientJob(self, followed))

    enqueue = _blocking(_Requests[ClientJob].enqueue)
    job = _blocking(_Requests[ClientJob].job)
    status = _blocking(_Requests[ClientJob].status)
    cancel = _blocking(_Requests[ClientJob].cancel)
    retry = _blocking(_Requests[ClientJob].retry)
    set_priority = _blocking(_Requests[ClientJob].set_priority)
    open_session = _blocking(_Requests[ClientJob].open_session)
    close_session = _blocking(_Requests[ClientJob].close_session)
    schedule = _blocking(_Requests[ClientJob].schedule)
    cancel_schedule = _blocking(_Requests[ClientJob].cancel_schedule)
    inspect = _blocking(_Requests[ClientJob].inspect)

    def close(self) -> None:
        """Disconnects. The jobs go on."""
        self._requests.close().join()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class AsyncClient:
    """`Client` for asyncio."""

    def __init__(self, socket: str | None = None, *, name: str | None = None, software: str | None = None) -> None:
        self._requests = _Requests(socket, name, software, lambda followed: AsyncClientJob(self, followed))

    enqueue = _awaitable(_Requests[AsyncClientJob].enqueue)
    job = _awaitable(_Requests[AsyncClientJob].job)
    status = _awaitable(_Requests[AsyncClientJob].status)
    cancel = _awaitable(_Requests[AsyncClientJob].cancel)
    retry = _awaitable(_Requests[AsyncClientJob].retry)
    set_priority = _awaitable(_Requests[AsyncClientJob].set_priority)
    open_session = _awaitable(_Requests[AsyncClientJob].open_session)
    close_session = _awaitable(_Requests[AsyncClientJob].close_session)
    schedule = _awaitable(_Requests[AsyncClientJob].schedule)
    cancel_schedule = _awaitable(_Requests[AsyncClientJob].cancel_schedule)
    inspect = _awaitable(_Requests[AsyncClientJob].inspect)

    async def close(self) -> None:
        """Disconnects. The jobs go on."""
        await asyncio.to_thread(self._requests.close().join)

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()
