"""The code of the documentation runs as it stands there."""

import re
import subprocess
import sys
import unittest
from pathlib import Path

from corpus import CHECKOUT, need
from real_broker import BrokerCase

README = Path(__file__).resolve().parents[1] / "README.md"
WITHOUT_SDK = README.parent / "examples/without_sdk.py"
CONFORMANCE_TASKS = """
def fail(args, cancelled):
    raise RuntimeError(args["message"])
def wait(args, cancelled):
    cancelled.wait()
    raise RuntimeError("cancelled")
def sleep(args, cancelled):
    time.sleep(args["ms"] / 1000)
    return {"slept": args["ms"]}
TASKS = {"echo": lambda args, cancelled: args, "fail": fail, "wait": wait, "sleep": sleep}
TASKS = {f"conformance.{name}.v1": task for name, task in TASKS.items()}
"""


def blocks(page: Path) -> dict[str, str]:
    """The code blocks of a page that have a file name."""
    return dict(re.findall(r"^```python (\S+)\n(.*?)^```$", page.read_text(), re.MULTILINE | re.DOTALL))


class Readme(BrokerCase):
    # [sdk:task]
    def test_the_first_executor_its_client_and_its_test(self) -> None:
        for name, text in blocks(README).items():
            (self.folder / name).write_text(text)
        self.start(sys.executable, str(self.folder / "checksum.py"))
        asked = self.start(sys.executable, str(self.folder / "ask.py"), str(README), stdout=subprocess.PIPE)
        output = asked.communicate(timeout=30)[0].decode()
        self.assertRegex(output, rf"reading 100\ncompleted {README.stat().st_size}\n$")
        self.assertEqual(self.start(sys.executable, str(self.folder / "test_checksum.py")).wait(30), 0, self.log())

    def test_the_op_of_a_media_session(self) -> None:
        (self.folder / "lines.py").write_text(blocks(README)["lines.py"])
        self.start(sys.executable, str(self.folder / "lines.py"))
        client, task = self.client(), "reelbolt.video.analyze.extract.v1"
        session = client.open_session("ses-1", task)
        Path(session["dir"], "a.txt").write_text("one\ntwo\n")
        job = client.enqueue(task, {"op": "lines", "args": {"path": "a.txt"}}, timeout=60, session="ses-1")
        self.assertEqual(job.outcome(30).result, {"lines": 2})


class WithoutAnSdk(BrokerCase):
    def test_it_runs_a_job_and_comes_back_to_a_new_broker(self) -> None:
        code = WITHOUT_SDK.read_text()
        self.start(sys.executable, "-c", code, stdout=subprocess.DEVNULL)
        client = self.client()
        for _ in range(2):
            job = client.enqueue("demo.upper.v1", {"text": "hello"}, timeout=30)
            self.assertEqual(job.outcome(30).result, {"text": "HELLO"})
            self.end(self.broker)
            self.start_broker()


class Conformance(BrokerCase):
    def test_the_sdk_passes_both_levels_and_the_executor_without_an_sdk_the_first(self) -> None:
        suite = str(need(CHECKOUT / "sdk/conformance/dist/main.js"))
        sdk = [sys.executable, str(README.parent / "examples/conformance.py")]
        code = WITHOUT_SDK.read_text()
        code = code.replace('if __name__ == "__main__":', CONFORMANCE_TASKS + 'if __name__ == "__main__":')
        # The checks mostly wait, so they run beside each other.
        runs = {"the SDK": sdk, "without an SDK": [sys.executable, "-c", code]}
        judges = {
            name: self.start("node", suite, "--copies", "4", "--wait", "30", "--", *command, stdout=-1)
            for name, command in runs.items()
        }
        for name, judge in judges.items():
            verdict = judge.communicate(timeout=240)[0].decode()
            with self.subTest(name):
                self.assertRegex(verdict, r"\n\d+ passed, 0 failed", verdict)
                self.assertNotIn("hello has no", verdict)


if __name__ == "__main__":
    unittest.main()
