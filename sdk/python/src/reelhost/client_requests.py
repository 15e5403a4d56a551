"""Each request of a client, as a future. `Client` and `AsyncClient` differ only in how they wait for it."""

from __future__ import annotations

import functools
import hashlib
import os
import uuid
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import Future
from typing import Any, Generic, Literal, TypeVar

from .client_jobs import JobPage, StateFilter, job_page
from .client_views import JobInfo, ScheduleInfo, SessionInfo, job_info, outcome_of, schedule_info
from .connection import Connection, chance, check_names
from .errors import BrokerError
from .followed import Followed, either, is_not_found
from .host_settings import enclosing_job
from .own_process import ProcessLock
from .protocol import ClientCore, Message, Progress, RawJson, Reply, Settled, Unfollowed, json_text
from .protocol.limits import DEFAULT_CLOSE_GRACE, MAX_JOB_TIMEOUT_MS_EXTENSION
from .protocol.wire import is_job_id

R = TypeVar("R")
H = TypeVar("H")
REPLY_WITHIN = 30.0
"""How long a request waits for its reply, reconnects included, in seconds."""
_RECONNECTING = ProcessLock()


class Requests(Generic[H]):
    """Every request once, as a future. `handle` makes what a user of `enqueue` gets."""

    def __init__(
        self, socket: str | None, name: str | None, software: str | None, handle: Callable[[Followed], H]
    ) -> None:
        check_names(name, software)
        pid = os.getpid()
        core = ClientCore(
            runtime_id=name or f"client-{pid}", pid=pid, software=software, chance=chance, from_job=enclosing_job()
        )
        self._handle = handle
        self._replies: dict[int, Future[Message]] = {}
        self._jobs: dict[str, Followed] = {}
        self.connection: Connection[ClientCore] = Connection(core, socket, self._perform)
        self._again: Callable[[], Requests[H]] = lambda: Requests(socket, name, software, handle)
        self._of_child: Requests[H] | None = None
        self._is_closed = False
        self.connection.start()

    def here(self) -> Requests[H]:
        """The requests of this process. A forked child gets a connection of its own."""
        if not self.connection.is_inherited:
            return self
        with _RECONNECTING.lock:
            if self._of_child is None or self._of_child.connection.is_inherited:
                self._of_child = self._again()
                if self._is_closed:
                    self._of_child.close()
            return self._of_child

    def followed_here(self, followed: Followed) -> Followed:
        """A forked child follows an inherited job on its own connection."""
        if followed.pid == os.getpid():
            return followed
        if followed.known is None:
            return self.here()._follow(followed.id)
        copy = Followed(followed.id)
        copy.settle(followed.known)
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
        under that name. `fingerprint` is a digest of whatever defines the step's work besides `task` and `args`.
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
        followed = self._jobs.setdefault(job_id, Followed(job_id))
        needs = session is not None or secrets is not None or bool(terms)

        def accept(reply: Message) -> H:
            # The reply to a step may name an earlier job.
            named = reply.fields.get("job_id", job_id)
            if named == job_id:
                return self._handle(followed)
            if is_new:
                self._jobs.pop(job_id, None)
            return self._handle(self._jobs.setdefault(named, Followed(named)))

        def forget_if_refused(done: Future[H]) -> None:
            if not done.cancelled() and done.exception():
                self._jobs.pop(job_id, None)

        made = self._ask("enqueue", fields, accept, extended=needs, job_id=job_id)
        if is_new:
            made.add_done_callback(forget_if_refused)
        return made

    def job(self, id: str) -> Future[H]:
        """Follows a job that was made before. `id` is the `id` of its handle, or else the one that `enqueue` got."""
        done: Future[H] = Future()
        by_name = self._follow(job_id_of(id))
        if not is_job_id(id):
            done.set_result(self._handle(by_name))
            return done
        # A name may look like a job id, as that of `uuid4().hex` does. Only the broker knows which it is.
        by_id = self._follow(id)

        def choose(status: Future[None]) -> None:
            if status.exception() is None:
                chosen = by_id
            elif is_not_found(status):
                chosen = by_id if is_not_found(by_name.outcome) else by_name
            else:
                chosen = either(by_id, by_name)
            if done.set_running_or_notify_cancel():
                done.set_result(self._handle(chosen))

        self._ask("status", {"job_id": id}, lambda reply: None, needs_link=True).add_done_callback(choose)
        return done

    def _follow(self, id: str) -> Followed:
        followed = self._jobs.setdefault(id, Followed(id))
        self.connection.call(lambda core, now: core.follow(id, now))
        return followed

    def jobs(
        self,
        *,
        state: StateFilter | None = None,
        task: str | None = None,
        queue: str | None = None,
        limit: int | None = None,
        cursor: str | None = None,
    ) -> Future[JobPage]:
        """A page of jobs, newest first. Those of one final state come in the order of their ends.

        `state="failed"` selects the jobs that have a `failure`. `limit` is 1 to 500, by default 100. `cursor` is
        `next_cursor` of the page before.
        """
        tasks = None if task is None else [task]
        fields = {"what": "jobs", "state": state, "tasks": tasks, "queue": queue, "limit": limit, "cursor": cursor}
        return self._ask("inspect", fields, lambda reply: job_page(reply, queue), extended=True)

    def output_page(self, job_id: str, cursor: str) -> Future[Message]:
        return self._ask("read_output", {"job_id": job_id, "cursor": cursor}, lambda reply: reply, extended=True)

    def status(self, job_id: str) -> Future[JobInfo]:
        """A job as it is now."""
        return self._ask("status", {"job_id": job_id}, job_info)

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
        return self._ask("schedule", fields, schedule_info, extended=bool(terms))

    def cancel_schedule(self, id: str) -> Future[ScheduleInfo]:
        """Ends a schedule. The jobs that it has made go on."""
        return self._ask("cancel_schedule", {"schedule_id": id}, schedule_info)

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
        needs_link: bool = False,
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
                type,
                texts,
                now,
                wait=wait,
                repeatable=repeatable,
                extended=extended,
                patient=more > 0,
                job_id=job_id,
                needs_link=needs_link,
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
            if (followed := self._jobs.get(event.job_id)) is not None:
                followed.report(event.progress)
        else:
            followed = self._jobs.pop(event.job_id, None)
            if followed is None:
                return
            if isinstance(event, Settled):
                followed.settle(outcome_of(event))
            else:
                followed.fail(event.error)


def _hand_on(answer: Future[R], read: Callable[[Message], R], reply: Future[Message]) -> None:
    if not answer.set_running_or_notify_cancel():
        return
    try:
        answer.set_result(read(reply.result()))
    except Exception as error:  # noqa: BLE001
        answer.set_exception(error)


def _member(name: str) -> Callable[[Message], Any]:
    return lambda reply: reply.members(name)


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


def job_id_of(id: str) -> str:
    """The id of the job that `enqueue` makes for an `id` of yours."""
    digest = hashlib.sha256(f"tay-submission-v1:{id}".encode()).hexdigest()[:32]
    return digest if digest.strip("0") else f"{1:032x}"
