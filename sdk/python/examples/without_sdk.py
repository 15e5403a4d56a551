"""An executor without an SDK, in plain Tay v1: docs/reference/executor-protocol.md.

Start it with TAY_SOCKET_PATH set to the socket that `reelhost paths` prints, or add it to the configuration. Then:
    reelhost submit demo.upper.v1 '{"text":"hello"}' --wait

Unlike an SDK:
- It does not find the socket by itself, and does not check who owns it.
- A job that runs while the connection is lost runs again. With the extension it goes on, and its report is kept.
- It ends at once on SIGTERM, in the middle of its jobs.
- It does not exit when `reelhost up` is killed. To notice that, wait for end of file on standard input, but only if
  that is a pipe or a socket: /dev/null ends at once.
"""

import itertools
import json
import os
import socket
import threading
import time
import uuid
from typing import Any

Fields = dict[str, Any]


def upper(args: Fields, cancelled: threading.Event) -> Fields:
    return {"text": args["text"].upper()}


TASKS, SLOTS = {"demo.upper.v1": upper}, 2
RUNTIME_ID = f"plain-{uuid.uuid4().hex}"  # A pid is not unique among containers.


class Connection:
    pause = 0.05  # Before the next connection. It grows until the broker accepts a report.

    def __init__(self, path: str, jobs: dict[Any, threading.Event]) -> None:
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.connect(path)
        self.stream, self.jobs = self.socket.makefile("rb"), jobs
        self.lock, self.slots, self.numbers = threading.Lock(), threading.Semaphore(SLOTS), itertools.count(1)

    def send(self, type: str, **fields: Any) -> None:
        with self.lock:  # Jobs report from their own threads. Frames must not mix.
            message = {"version": 1, "type": type, "request_id": str(next(self.numbers)), **fields}
            payload = json.dumps(message, allow_nan=False).encode()
            self.socket.sendall(len(payload).to_bytes(4, "big") + payload)

    def receive(self) -> Any:
        size = int.from_bytes(self.stream.read(4), "big")
        if not 0 < size <= 1_048_576:
            raise ValueError("the broker has left, or sends no frames")
        return json.loads(self.stream.read(size).decode())

    def run(self, order: Fields, ids: Fields, cancelled: threading.Event) -> None:
        with self.slots:
            self.send("started", **ids)
            try:
                result = TASKS[order["task"]](order["args"], cancelled)
                if len(json.dumps(result, allow_nan=False)) > 65_536:
                    raise ValueError("the result is too large")
                self.send("succeeded", **ids, result=result)
            except Exception as error:  # noqa: BLE001 (any error of a task fails its job)
                self.send("failed", **ids, error={"type": type(error).__name__, "message": str(error)[:500]})

    def serve(self) -> None:
        self.send("hello", mode="worker", runtime_id=RUNTIME_ID, max_concurrency=SLOTS)
        while message := self.receive():
            kind, ids = message["type"], {key: message.get(key) for key in ("reservation_id", "execution_id")}
            job = self.jobs.get(ids["execution_id"])
            if kind == "hello_ok":
                self.send("register_tasks", tasks=list(TASKS))
            elif kind == "ping":
                self.send("pong", ping_id=message["ping_id"])
            elif kind == "accepted":
                Connection.pause = 0.05
            elif job and kind == "cancel_execution":
                job.set()
            elif job:  # The broker repeats its request. No job runs twice.
                self.send("started", **ids)
            elif kind == "execute" and message["task"] not in TASKS:
                self.send("failed", **ids, error={"type": "TaskNotRegistered", "message": "not served here"})
            elif kind == "execute":
                job = self.jobs[ids["execution_id"]] = threading.Event()
                threading.Thread(target=self.run, args=(message, ids, job), daemon=True).start()


if __name__ == "__main__":
    while True:
        jobs: dict[Any, threading.Event] = {}
        try:
            Connection(os.environ["TAY_SOCKET_PATH"], jobs).serve()
        except (OSError, ValueError) as error:
            print("not connected:", error)
        for job in jobs.values():
            job.set()  # The broker will dispatch these jobs again.
        time.sleep(Connection.pause)
        Connection.pause = min(2, 2 * Connection.pause)
