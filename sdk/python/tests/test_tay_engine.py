"""The SDK against the replies and limits of Tay's own engine, which are in the corpus."""

import json
import os
import socket
import tempfile
import threading
import unittest
from collections.abc import Iterator
from typing import Any

from corpus import files

import reelhost
from reelhost.protocol import FrameReader, write_message

JOB = "9b120abf30861b8423b982580ee5216b"
WAIT = 30.0


def nested(levels: int) -> Any:
    """A value with this many levels, of which the leaf is one."""
    return 0 if levels == 1 else {"a": nested(levels - 1)}


def received(peer: socket.socket) -> Iterator[dict[str, Any]]:
    reader = FrameReader()
    while data := peer.recv(65_536):
        for payload in reader.feed(data):
            yield json.loads(payload)


def reply(peer: socket.socket, request: dict[str, Any], name: str) -> None:
    message = json.loads(files("accept/from-tay", f"{name}.json")[0].read_text())
    payload = json.dumps(message | {"request_id": request["request_id"]}).encode()
    peer.sendall(len(payload).to_bytes(4, "big") + payload)


class TayEngine(unittest.TestCase):
    def setUp(self) -> None:
        files("accept/from-tay")
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.path = os.path.join(folder.name, "s")
        self.server = socket.socket(socket.AF_UNIX)
        self.addCleanup(self.server.close)
        self.server.settimeout(WAIT)
        self.server.bind(self.path)
        self.server.listen()

    def client(self, *replies: str) -> reelhost.Client:
        """A client whose requests get these messages of the corpus as replies, in order."""

        def play() -> None:
            names = iter(("hello_ok", *replies))
            with self.server.accept()[0] as peer:
                for request in received(peer):
                    reply(peer, request, next(names))

        player = threading.Thread(target=play, daemon=True)
        player.start()
        client = reelhost.Client(self.path)
        self.addCleanup(player.join, WAIT)
        self.addCleanup(client.close)
        return client

    def test_unlimited_attempts_are_the_largest_number(self) -> None:
        client = self.client("status.infinity", "cancelled.infinity")
        job = client.status(JOB)
        self.assertEqual((job["state"], job["attempt"], job["max_attempts"]), ("retryable", 2, 65_535))
        self.assertFalse(client.cancel(JOB))

    def test_an_interval_has_the_default_time_zone(self) -> None:
        client = self.client("scheduled.every", "schedule_cancelled.every")
        self.assertEqual(client.schedule("heartbeat", "t", timeout=60, every=60)["timezone"], "+00")
        ended = client.cancel_schedule("heartbeat")
        self.assertEqual((ended["timezone"], ended["cancelled_at"]), ("+00", 1_767_225_601_000))

    def test_a_failure_without_its_error_has_a_message(self) -> None:
        job = self.client("enqueued.volatile", "error.task_failed").enqueue("t", timeout=60, id="a")
        error = job.outcome(WAIT).error
        assert error is not None
        self.assertEqual((error.type, error.message), ("task_failed", "the job was discarded"))

    def test_a_missing_result_is_neither_null_nor_a_failure_of_the_job(self) -> None:
        with self.assertRaises(reelhost.BrokerError) as caught:
            self.client("error.result_missing").job("a").outcome(WAIT)
        self.assertEqual(caught.exception.code, "result_missing")

    def test_a_request_beyond_the_limits_is_not_sent_and_one_at_the_limit_is(self) -> None:
        client = self.client("error.capacity")
        errors = []
        for args in (nested(32), {"a": [0] * 12_000}, nested(31)):
            with self.assertRaises(reelhost.BrokerError) as caught:
                client.enqueue("t", args, timeout=60)
            errors.append((caught.exception.code, caught.exception.reason))
        self.assertEqual(errors, [("value_limit", None), ("value_limit", None), ("capacity", "client_slots")])

    def test_a_result_beyond_the_limits_fails_its_job_and_an_unknown_execution_keeps_the_connection(self) -> None:
        raw = reelhost.RawJson(json.dumps(nested(32)))
        results = [nested(31), [0] * 9_989, nested(32), raw, [0] * 12_000, {"k" * 4_097: 0}]
        executor = reelhost.Executor(socket=self.path)
        executor.task("t")(lambda args, job: results[args["at"]])
        runner = threading.Thread(target=executor.run, daemon=True)
        runner.start()
        self.addCleanup(runner.join, WAIT)
        self.addCleanup(executor.stop, 0)
        ends = []
        with self.server.accept()[0] as peer:
            peer.settimeout(WAIT)
            messages = received(peer)
            reply(peer, next(messages), "hello_ok")
            peer.sendall(write_message("tasks_registered", next(messages)["request_id"], {"tasks": ["t"]}))
            for at in range(len(results)):
                ids = {"reservation_id": f"r{at}", "execution_id": f"e{at}", "job_id": JOB}
                peer.sendall(write_message("execute", "p", ids | {"task": "t", "args": {"at": at}, "timeout_ms": 30_000}))
                report = next(message for message in messages if message["type"] != "started")
                reply(peer, report, "error.unknown_execution")
                ends.append(report.get("error", report)["type"])
        self.assertEqual(ends, ["succeeded"] * 2 + ["result_invalid"] * 4)


if __name__ == "__main__":
    unittest.main()
