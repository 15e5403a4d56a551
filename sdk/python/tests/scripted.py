"""Plays a broker for a core: messages and the time go in, messages and events come out."""

import itertools
from collections.abc import Iterable
from typing import Any

from corpus import messages

from reelhost.protocol import Ended, ExecutorCore, Link, Log, Report, write_message

OK = Report("succeeded", '"done"')


class Broker:
    """One core and its scripted broker. `now` is the clock of both."""

    def __init__(self, core: Link) -> None:
        self.core = core
        self.now = 0.0
        self.logs: list[str] = []
        self.ended: Ended | None = None
        self.events: list[Any] = []
        self._numbers = itertools.count(1)
        core.start(self.now)

    def connect(self, *, extension: bool = True, wanted: Iterable[str] = (), **more: Any) -> dict[str, Any]:
        """Waits until the core dials, accepts it, and returns its `hello`."""
        while self.core.phase != "dialing":
            self.wait()
        self.core.opened(self.now)
        (hello,) = self.sent()
        listed = [entry["execution_id"] for entry in hello.get("resume", [])]
        resume = [{"execution_id": id, "wanted": id in wanted} for id in listed]
        extended = {"extensions": ["reelhost.1"], "sessions_dir": "/sessions", "resume": resume} if extension else {}
        self.send("hello_ok", hello["request_id"], **extended, **more)
        return hello

    def register(self) -> list[dict[str, Any]]:
        """Accepts the tasks. Returns what came before them."""
        *before, register = self.sent()
        assert register["type"] == "register_tasks", register
        self.send("tasks_registered", register["request_id"])
        return before

    def send(self, type: str, request_id: str | None = None, **fields: Any) -> None:
        self.core.received(write_message(type, request_id or f"p{next(self._numbers)}", fields), self.now)

    def order(self, number: int = 1, task: str = "task", **more: Any) -> None:
        ids = {"execution_id": f"e{number}", "reservation_id": f"r{number}", "job_id": f"{number:032x}"}
        self.send("execute", **{**ids, "task": task, "args": {}, "timeout_ms": 60_000, **more})

    def wait(self, seconds: float | None = None) -> float:
        """Lets the time pass, by default until the core wants to wake up. Returns how long that was."""
        before = self.now
        alarm = self.core.wake_at()
        assert seconds is not None or alarm is not None, "the core waits for nothing"
        end = alarm if seconds is None else self.now + seconds
        while (alarm := self.core.wake_at()) is not None and alarm <= (end or 0):
            self.now = max(self.now, alarm)
            self.core.tick(self.now)
        self.now = max(self.now, end or 0)
        return self.now - before

    def cut(self) -> None:
        self.core.lost(ConnectionResetError("cut"), self.now)

    def sent(self) -> list[dict[str, Any]]:
        """The messages since the last call."""
        found = list(messages(self.core.outgoing))
        self.core.outgoing.clear()
        return found

    def types(self) -> list[str]:
        return [message["type"] for message in self.sent()]

    def happened(self) -> list[Any]:
        """The events since the last call. Logs and the end are kept apart."""
        events, self.core.events = self.core.events, []
        self.logs += [event.text for event in events if isinstance(event, Log)]
        self.ended = next((event for event in events if isinstance(event, Ended)), self.ended)
        return [event for event in events if not isinstance(event, (Log, Ended))]


def executor(capacity: int = 1, tasks: Iterable[str] = ("task",)) -> tuple[ExecutorCore, Broker]:
    """A core that serves `tasks`, and its broker."""
    core = ExecutorCore({task: {} for task in tasks}, runtime_id="python-1", max_concurrency=capacity, pid=7)
    return core, Broker(core)
