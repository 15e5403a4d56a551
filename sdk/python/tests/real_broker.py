"""Starts the real broker of this checkout, and executors as processes of their own."""

import contextlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from collections.abc import Callable
from pathlib import Path
from typing import Any

from corpus import CHECKOUT, need

from reelhost import BrokerError, Client
from reelhost.stop_requests import SAME_SIGNAL

SOURCES = Path(__file__).resolve().parents[1] / "src"


def until(condition: Callable[[], Any], seconds: float = 20) -> Any:
    """Waits for a fact."""
    end = time.monotonic() + seconds
    while not (value := condition()):
        if time.monotonic() > end:
            raise AssertionError("this did not happen")
        time.sleep(0.02)
    return value


def until_text(file: Path, text: str) -> None:
    """Waits until a file has this text."""
    until(lambda: file.exists() and file.read_text() == text)


class BrokerCase(unittest.TestCase):
    """Tests that share a broker with all others of their file. What a test starts ends with it."""

    folder: Path
    socket: str
    broker: subprocess.Popen[bytes]

    @staticmethod
    def setUpClass() -> None:
        if not hasattr(BrokerCase, "broker"):
            BrokerCase.folder = Path(tempfile.mkdtemp(prefix="rh-py-"))
            unittest.addModuleCleanup(shutil.rmtree, BrokerCase.folder, ignore_errors=True)
            BrokerCase.socket = str(BrokerCase.folder / "s")
            BrokerCase.start_broker()

    @staticmethod
    def start_broker() -> None:
        """Starts the broker, also after its end."""
        need(CHECKOUT / "broker/dist/main.js")
        script = str(need(CHECKOUT / "broker/cli/bin/reelhost.js"))
        node = shutil.which("node")
        if node is None:
            raise unittest.SkipTest("there is no node to run the broker")
        places = ["--socket", BrokerCase.socket, "--state-dir", str(BrokerCase.folder / "state")]
        BrokerCase.broker = BrokerCase._begin(node, script, "broker", *places)
        unittest.addModuleCleanup(BrokerCase.end, BrokerCase.broker)
        until(lambda: os.path.exists(BrokerCase.socket))

    @classmethod
    def _begin(cls, *command: str, **options: Any) -> subprocess.Popen[bytes]:
        env = {**os.environ, "TAY_SOCKET_PATH": cls.socket, "PYTHONPATH": str(SOURCES), "PYTHONUNBUFFERED": "1"}
        with (cls.folder / "log").open("ab") as log:
            return subprocess.Popen(command, env=env, stderr=log, **{"stdin": subprocess.DEVNULL, **options})

    def start(self, *command: str, **options: Any) -> subprocess.Popen[bytes]:
        """Starts a process. Its standard error is in the file `log`."""
        process = self._begin(*command, **options)
        self.addCleanup(self.end, process)
        return process

    def start_executor(self, source: str, **options: Any) -> subprocess.Popen[bytes]:
        """Starts a program that has `executor`, and runs it."""
        head = "import os, signal, subprocess, sys, time, reelhost\nexecutor = reelhost.Executor(max_concurrency=2)\n"
        return self.start(sys.executable, "-c", f"{head}{source}\nexecutor.run()", **options)

    @staticmethod
    def end(process: subprocess.Popen[bytes], number: int = signal.SIGTERM) -> int:
        with contextlib.suppress(ProcessLookupError):
            process.send_signal(number)
        try:
            return process.wait(20)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
            raise AssertionError(f"{process.args!r} did not end") from None

    def signal_twice(self, executor: subprocess.Popen[bytes]) -> None:
        """The second signal comes late enough to be no repeat of the first."""
        stops = self.log().count("INFO stopping, ")
        executor.send_signal(signal.SIGTERM)
        until(lambda: self.log().count("INFO stopping, ") > stops)
        time.sleep(SAME_SIGNAL)
        executor.send_signal(signal.SIGINT)

    def log(self) -> str:
        return (self.folder / "log").read_text()

    def client(self) -> Client:
        client = Client(self.socket)
        self.addCleanup(client.close)
        return client


def code_of(call: Callable[[], Any]) -> str:
    """The code of the `BrokerError` that a call raises."""
    try:
        call()
    except BrokerError as error:
        return error.code
    raise AssertionError("nothing was raised")
