"""The golden messages of the protocol: what the SDK reads, refuses and writes."""

import json
import unittest
from pathlib import Path
from typing import Any

from corpus import files, messages

from reelhost import BrokerError, RawJson
from reelhost.client_requests import Requests
from reelhost.protocol import ClientCore, ExecutorCore, FrameReader, ProtocolFault, Report, read_message, write_message


def frames_of(path: Path) -> tuple[bytes, dict[str, str]]:
    lines = path.read_text().splitlines()
    remarks = dict(line[2:].split(": ", 1) for line in lines if line.startswith("# ") and ": " in line)
    return bytes.fromhex("".join(line for line in lines if not line.startswith("#"))), remarks


def read_all(data: bytes, size: int) -> tuple[int, str | None]:
    """Reads a stream in pieces. Returns the number of messages and the code of the fault."""
    reader, count = FrameReader(), 0
    try:
        for at in range(0, len(data), size):
            for payload in reader.feed(data[at : at + size]):
                read_message(payload)
                count += 1
    except ProtocolFault as fault:
        return count, fault.code
    return count, None


class Reading(unittest.TestCase):
    def test_frames_are_read_however_they_are_cut(self) -> None:
        for path in files("accept/frames") + files("reject/frames"):
            data, remarks = frames_of(path)
            expected = int(remarks.get("payloads", 0)), remarks.get("code")
            for size in (1, 2, 7, len(data)):
                with self.subTest(path.name, size=size):
                    self.assertEqual(read_all(data, size), expected)

    def test_every_message_of_a_broker_is_read_and_each_field_keeps_its_text(self) -> None:
        for path in files("accept/from-broker", "*/*.json"):
            text = path.read_text().rstrip("\n")
            with self.subTest(path.name):
                if "request_id" not in json.loads(text):
                    self.assertRaises(BrokerError, read_message, text.encode())
                    continue
                message = read_message(text.encode())
                for name, value in json.loads(text).items():
                    self.assertEqual(json.loads(message.raw(name)), value)
                    self.assertIn(message.raw(name), text)

    def test_what_is_no_message_is_refused_with_the_code_of_the_protocol(self) -> None:
        for kind in ("malformed_json", "invalid_frame", "unsupported_version"):
            for path in files("reject/to-broker", f"{kind}.*"):
                with self.subTest(path.name), self.assertRaises(ProtocolFault) as caught:
                    read_message(json.loads(path.read_text())["message"].encode("utf-8", "surrogatepass"))
                self.assertEqual(caught.exception.code, kind)


class Wire:
    """Stands in for a connection: the messages end here."""

    def __init__(self, core: Any, extension: bool) -> None:
        self.core = core
        core.start(0.0)
        core.opened(0.0)
        extensions = {"extensions": ["reelhost.1"]} if extension else {}
        self.receive("hello_ok", request_id="x1", **extensions)
        core.outgoing.clear()

    def receive(self, type: str, request_id: str = "p1", **fields: Any) -> None:
        self.core.received(write_message(type, request_id, fields), 0.0)

    def call(self, action: Any) -> Any:
        return action(self.core, 0.0)

    def sent(self) -> list[dict[str, Any]]:
        found = list(messages(self.core.outgoing))
        self.core.outgoing.clear()
        return found


class Writing(unittest.TestCase):
    def check(self, name: str, message: dict[str, Any]) -> None:
        path = files("accept/to-broker", name + ".json")[0]
        golden = json.loads(path.read_text())
        self.assertEqual({**message, "request_id": golden["request_id"]}, golden, name)

    def test_executors_write_the_golden_messages(self) -> None:
        order: dict[str, Any] = {
            "reservation_id": "reservation-1",
            "execution_id": "execution-1",
            "job_id": "9b120abf30861b8423b982580ee5216b",
            "task": "billing.capture.v1",
            "timeout_ms": 30_000,
            "args": {},
        }

        def executor(extension: bool = False, tasks: Any = None) -> Wire:
            tasks = {"billing.capture.v1": {}} if tasks is None else tasks
            return Wire(ExecutorCore(tasks, runtime_id="worker-1", max_concurrency=4), extension)

        wire = executor()
        wire.core.opened(0.0)
        hello = wire.sent()[0]
        extended = ("extensions", "prefetch", "after_results", "resume")
        self.check("v1/hello.worker", {k: v for k, v in hello.items() if k not in extended})

        wire = executor()
        wire.receive("ping", ping_id="ping-1")
        self.check("v1/pong", wire.sent()[0])
        wire.receive("execute", **order)
        self.check("v1/started", wire.sent()[0])
        wire.core.finished("execution-1", Report("succeeded", '{"captured":true,"amount":12.50}'), 0.0)
        self.check("v1/succeeded", wire.sent()[0])
        wire.core.stop(0.0)
        self.check("v1/unregister_tasks.one", wire.sent()[0])

        wire = executor()
        wire.receive("execute", **order)
        trace = "Traceback (most recent call last): …"
        error = {"type": "CardDeclined", "message": "the card was declined", "traceback": trace}
        wire.core.finished("execution-1", Report("failed", json.dumps(error)), 0.0)
        self.check("v1/failed", wire.sent()[1])

        wire = executor(tasks={})
        wire.receive("execute", **order)
        self.check("v1/failed.not-started", wire.sent()[0])

        wire = executor(extension=True)
        wire.receive("execute", **order)
        wire.core.progress("execution-1", {"stage": "encode", "percent": 41.5, "detail": "3.1x, 12 s left"}, 0.0)
        self.check("reelhost.1/progress", wire.sent()[1])
        wire.core.stop(0.0, grace=0.0)
        wire.core.finished("execution-1", Report("failed", "{}"), 0.0)
        self.check("reelhost.1/interrupted", wire.sent()[-1])

    def test_clients_write_the_golden_messages(self) -> None:
        requests: Any = Requests.__new__(Requests)
        requests._jobs, requests._replies = {}, {}
        wire = requests.connection = Wire(ClientCore(runtime_id="c"), extension=True)
        job = "9b120abf30861b8423b982580ee5216b"
        secret = {"s0": "https://store.example/in.mp4?sig=abc"}
        order = {"op": "stage", "args": {"url": "reelhost-secret:s0", "path": "in.mp4"}}
        calls = {
            "v1/status": lambda: requests.status(job),
            "v1/cancel": lambda: requests.cancel(job),
            "v1/cancel_schedule": lambda: requests.cancel_schedule("daily-report"),
            "reelhost.1/cancel.wait": lambda: requests.cancel(job, 8),
            "reelhost.1/open_session": lambda: requests.open_session("ses-01", "media.encode.v1", {"owner": "bridge"}),
            "reelhost.1/close_session": lambda: requests.close_session("ses-01", 5),
            "reelhost.1/inspect.jobs": lambda: requests.inspect("jobs", state="executing", limit=50),
            "reelhost.1/enqueue.session": lambda: requests.enqueue(
                "media.encode.v1", order, timeout=600, id="op:4f2a", queue="reelbolt", session="ses-01", secrets=secret
            ),
        }
        for name, call in calls.items():
            call()  # type: ignore[no-untyped-call]
            message = wire.sent()[0]
            if message["type"] == "cancel":
                # Each call draws its own, so no golden message can hold it.
                self.assertRegex(message.pop("cancel_id"), "^[0-9a-f]{32}$")
            self.check(name, message)
        exact = '{"z":1180591620717411303424,"a":1.0}'
        requests.enqueue("math.v1", RawJson(exact), timeout=1)
        self.assertIn(exact.encode(), wire.core.outgoing)

    def test_what_no_broker_would_take_is_refused_before_it_is_sent(self) -> None:
        requests: Any = Requests.__new__(Requests)
        requests._jobs = {}
        deep: Any = 0
        for _ in range(40):
            deep = [deep]
        for value in (float("nan"), "\ud800", {None: 2}, deep, 10**5000, b"bytes"):
            with self.subTest(type(value)), self.assertRaises(BrokerError) as caught:
                requests.enqueue("task", {"value": value}, timeout=1).result()
            self.assertEqual(caught.exception.code, "invalid_enqueue")
        self.assertEqual(requests._jobs, {})


if __name__ == "__main__":
    unittest.main()
