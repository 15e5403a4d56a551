"""Handlers without a broker: arguments, results, failures, cancels, programs and the session's directory."""

import asyncio
import json
import os
import tempfile
import time
import unittest
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal
from unittest import mock

from corpus import CORPUS, need
from reelhost import Executor, Job, JobCancelled, RawJson, TaskError, Workspace, testing
from reelhost.protocol import failure
from reelhost.protocol.redaction import redact


@dataclass
class Point:
    x: float
    y: float = 0.0


@dataclass
class Args:
    input: str
    target: float = -23.0
    mode: Literal["fast", "good"] = "good"
    points: list[Point] = field(default_factory=list)
    tags: dict[str, int] | None = None
    size: tuple[int, int] = (0, 0)


def typed(args: Args, job: Job) -> Any:
    return args


def give(value: Any) -> testing.TestOutcome:
    def handler(args: dict[str, Any], job: Job) -> Any:
        return value() if callable(value) else value

    return testing.run(handler)


def fail(error: BaseException) -> Any:
    raise error


class Arguments(unittest.TestCase):
    def test_a_dataclass_gets_its_fields_checked_and_comes_back_as_an_object(self) -> None:
        outcome = testing.run(
            typed, {"input": "a.wav", "target": 1, "points": [{"x": 2}], "tags": {"a": 1}, "size": [1, 2]}
        )
        expected = {
            "input": "a.wav",
            "target": 1.0,
            "mode": "good",
            "points": [{"x": 2.0, "y": 0.0}],
            "tags": {"a": 1},
            "size": [1, 2],
        }
        self.assertEqual(outcome.result, expected)

    # [sdk:args]
    def test_what_does_not_fit_is_named(self) -> None:
        for args, message in (
            ({}, "args.input: missing"),
            ({"input": 7}, "args.input: must be a string"),
            ({"input": "a", "targt": 1}, "args.targt: unknown; known are input, target, mode, points, tags, size"),
            ({"input": "a", "mode": "slow"}, "args.mode: must be one of 'fast', 'good'"),
            ({"input": "a", "points": [{"x": 1}, {"x": True}]}, "args.points[1].x: must be a number"),
            ({"input": "a", "points": {}}, "args.points: must be an array"),
            ({"input": "a", "size": [1]}, "args.size: must be an array of 2"),
        ):
            error = testing.run(typed, args).error
            assert error is not None
            self.assertEqual((error.type, error.message), ("invalid_args", message))


class Tasks(unittest.TestCase):
    def test_an_executor_without_tasks_or_with_one_twice_does_not_begin(self) -> None:
        self.assertRaisesRegex(ValueError, "no tasks", Executor().run)
        executor = Executor()
        executor.op("video.compile", "waveform")(typed)
        self.assertRaisesRegex(ValueError, "served twice", executor.op("video.compile", "waveform"), typed)
        self.assertRaisesRegex(ValueError, '"close" ends the session', executor.op, "video.compile", "close")
        self.assertRaisesRegex(ValueError, "served twice", executor.task("reelbolt.video.compile.v1"), typed)


class Results(unittest.TestCase):
    # [sdk:result]
    def test_what_json_cannot_carry_fails_the_job_with_its_path(self) -> None:
        circle: list[Any] = []
        circle.append(circle)
        for value, message in (
            ({"peaks": [0, 1, 2, float("nan")]}, "$.peaks[3] is nan"),
            (Point(1, float("inf")), "$.y is inf"),
            ({"name": os.fsdecode(b"caf\xe9")}, "$.name has half a surrogate pair, as undecodable file names do"),
            ({"a b": {None: 2}}, "$['a b'] has the key None, which is no text"),
            ([{1, 2}], "$[0] is a set"),
            ({1: "a", "1": "b"}, "$ has two keys that both become '1'"),
            (10**5000, "$ has too many digits"),
            (circle, f"${'[0]' * 32} is nested too deeply, or contains itself"),
            (RawJson("{nan"), None),
        ):
            error = give(value).error
            assert error is not None
            self.assertEqual(error.type, "result_invalid")
            if message is not None:
                self.assertEqual(error.message, f"the result cannot be sent: {message}")

    # [sdk:numbers]
    def test_numbers_keep_their_text(self) -> None:
        def echo(args: dict[str, Any], job: Job) -> Any:
            return [args["n"], args["x"], RawJson(job.raw_args)] if job.attempt > 1 else args

        self.assertEqual(testing.run(echo, {"n": 2**70, "x": 1.0}).text, '{"n":1180591620717411303424,"x":1.0}')

    def test_a_result_that_is_too_large_says_how_large_it_is(self) -> None:
        error = give("ä" * 3_000_000).error
        assert error is not None
        self.assertEqual(error.type, "result_too_large")
        self.assertIn("6000002 bytes", error.message)


class Failures(unittest.TestCase):
    # [sdk:failure]
    def test_a_declared_failure_has_no_traceback_and_any_other_has(self) -> None:
        declared = failure(TaskError("no_audio", "silence", details={"a": 1}), 65_536, True).content
        self.assertEqual(declared, '{"type":"no_audio","message":"silence","retryable":false,"details":{"a":1}}')
        try:
            fail(KeyError("x"))
        except KeyError as error:
            self.assertIn("in fail", failure(error, 8_192, False).content)

    def test_a_failure_always_fits_and_has_neither_secrets_nor_paths_of_the_host(self) -> None:
        for error in (TaskError("ä" * 500, "😀" * 90_000, details={"x": "y" * 99_999}), ValueError("ä" * 90_000)):
            self.assertLessEqual(len(failure(error, 8_192, True).content.encode()), 8_192)
        hidden = FileNotFoundError(2, "No such file", "/state/sessions/s1/in.wav")
        self.assertNotIn("/state", failure(hidden, 8_192, True, "/state/sessions/s1").content)

    def test_the_shared_examples_lose_their_secrets(self) -> None:
        shared = json.loads(need(CORPUS.parent / "redaction.json").read_text())
        for each in shared["hidden"]:
            self.assertEqual(redact(each["text"]), each["without"], each["what"])
        for text in shared["kept"]:
            self.assertEqual(redact(text), text)
        self.assertEqual(redact("{'password': 'p w'}"), "{'password': '[redacted]'}")

    # [sdk:test]
    def test_a_bug_is_raised_in_a_test(self) -> None:
        self.assertRaises(ZeroDivisionError, give, lambda: 1 / 0)


class Cancels(unittest.TestCase):
    # [sdk:cancel]
    def test_a_cancel_reaches_plain_code_coroutines_and_programs(self) -> None:
        seen: list[str] = []

        def plain(args: dict[str, Any], job: Job) -> None:
            while True:
                try:
                    job.progress("working", percent=200)
                    time.sleep(0.01)
                except Exception:
                    seen.append("a handler must not catch its cancel by accident")

        async def coroutine(args: dict[str, Any], job: Job) -> None:
            try:
                await asyncio.sleep(60)
            finally:
                seen.append(str(job.reason))

        def program(args: dict[str, Any], job: Job) -> None:
            job.run(["sleep", "60"])

        for handler in (plain, coroutine, program):
            outcome = testing.run(handler, cancel_after=0.1, reason="timeout")
            assert outcome.error is not None
            self.assertEqual((outcome.state, outcome.error.type), ("discarded", "timeout"))
        self.assertEqual(seen, ["timeout"])
        self.assertEqual(testing.run(plain, cancel_after=0.1).progress[0], {"stage": "working", "percent": 100.0})
        self.assertFalse(issubclass(JobCancelled, Exception))


class Programs(unittest.TestCase):
    def run_program(self, *argv: str, **options: Any) -> testing.TestOutcome:
        def handler(args: dict[str, Any], job: Job) -> Any:
            done = job.run(argv, **options)
            return [done.exit_code, done.stdout.decode(), done.stderr]

        return testing.run(handler)

    def test_a_program_gets_its_input_and_returns_its_output(self) -> None:
        outcome = self.run_program("sh", "-c", "cat; echo oops >&2; exit 3", input=b"hello", check=False)
        self.assertEqual(outcome.result, [3, "hello", "oops\n"])

    def test_a_bad_exit_has_the_last_line_of_standard_error(self) -> None:
        for argv, options, message in (
            (
                ["sh", "-c", "echo first >&2; echo no such stream >&2; exit 1"],
                {},
                "sh ended with code 1: no such stream",
            ),
            (["sh", "-c", "kill -9 $$"], {}, "sh was ended by SIGKILL: it printed nothing"),
            (["./no-such-program"], {}, "no-such-program cannot be started: No such file or directory"),
            (["yes"], {"max_output": 1000}, "yes wrote more than 1000 bytes"),
        ):
            error = self.run_program(*argv, **options).error
            assert error is not None
            self.assertEqual((error.type, error.message), ("command_failed", message))

    def test_a_string_is_a_program_without_arguments(self) -> None:
        def handler(args: dict[str, Any], job: Job) -> int:
            return job.run(args["line"]).exit_code

        self.assertEqual(testing.run(handler, {"line": "true"}).result, 0)
        self.assertIn("false ended with code 1", str(testing.run(handler, {"line": "false"}).error))
        self.assertRegex(str(testing.run(handler, {"line": "echo a"}).error), "echo a cannot be started.*as a list")

    def test_only_a_program_that_cannot_start_is_the_hosts_fault(self) -> None:
        def handler(args: dict[str, Any], job: Job) -> None:
            job.run([args["program"]], cwd=args["cwd"])

        with tempfile.TemporaryDirectory() as folder:
            for program, cwd, workspace, marked in (
                ("no-such-program", None, folder, True),
                ("no-such-program", None, None, True),
                ("false", None, folder, False),
                ("true", "/no/such/folder", folder, False),
            ):
                error = testing.run(handler, {"program": program, "cwd": cwd}, workspace=workspace).error
                assert error is not None
                self.assertEqual((error.type, error.retryable), ("command_failed", False))
                self.assertEqual(error.details, {"notStarted": True} if marked else None)

    def test_what_a_program_leaves_behind_ends_with_it(self) -> None:
        with mock.patch("reelhost.command.LEFTOVER_GRACE", 0.2), self.assertLogs("reelhost.job", "WARNING") as logs:
            outcome = self.run_program("sh", "-c", "sleep 60 & echo $!")
        self.assertFalse(is_running(int(outcome.result[1])))
        self.assertRegex(logs.output[0], "killed (sleep|sh), still running")

    def test_what_ignores_sigterm_is_killed(self) -> None:
        with mock.patch.multiple("reelhost.command", LEFTOVER_GRACE=0, KILL_AFTER=0.1), self.assertLogs("reelhost.job"):
            outcome = self.run_program("sh", "-c", 'trap "" TERM; setsid sleep 60 & echo $!')
        self.assertFalse(is_running(int(outcome.result[1])))

    def test_a_program_runs_in_an_image_without_a_shell(self) -> None:
        with mock.patch("reelhost.guard.SHELL", "/no/shell"):
            self.assertEqual(self.run_program("echo", "hi").result, [0, "hi\n", ""])

    def test_what_a_program_leaves_behind_may_finish(self) -> None:
        self.assertEqual(self.run_program("sh", "-c", "(sleep 0.2; echo late) &").result, [0, "late\n", ""])


def is_running(pid: int) -> bool:
    """Whether a process runs, zombies not counted. Waits a moment for its end."""
    for _ in range(100):
        try:
            state = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
        except (FileNotFoundError, ProcessLookupError):
            return False
        if state == "Z":
            return False
        time.sleep(0.01)
    return True


class Paths(unittest.TestCase):
    def setUp(self) -> None:
        self.base = tempfile.TemporaryDirectory()
        self.addCleanup(self.base.cleanup)
        self.folder = Path(self.base.name, "session")
        (self.folder / "sub").mkdir(parents=True)
        (self.folder / "in.wav").write_text("x")
        Path(self.base.name, "outside").write_text("secret")

    def test_paths_that_lead_out_or_could_be_misread_are_refused(self) -> None:
        refused = [
            *["", "/etc/passwd", "../outside", "sub/../in.wav", "a\0b", "a\nb", "a\u202egpj", "a\u200bb", ".\u200d./x"],
            *[
                "a\ud800",
                "sub\\a",
                "C:/x",
                "concat:a|b",
                "~/x",
                "-i",
                "%2e%2e/outside",
                "a%252Fb",
                "\uff0e\uff0e/outside",
            ],
            *["\u2025/outside", "a\uff0fb", "a ", "x" * 256, "x/" * 512 + "x", "."],
        ]
        for path in refused:
            with self.subTest(path), self.assertRaises(TaskError) as caught:
                Workspace(self.folder).output(path)
            self.assertEqual(caught.exception.type, "invalid_path")
            self.assertNotIn(self.base.name, caught.exception.message)

    def test_ordinary_names_are_fine(self) -> None:
        for path in ("./in.wav", "sub/new/deep.wav", "v1..final.wav", ".hidden", "Ünï 名前.wav", "100%.wav", "CON"):
            place = Workspace(self.folder).output(path)
            self.assertTrue(place.parent.is_dir())
            self.assertTrue(place.is_relative_to(self.folder))
        self.assertEqual(Workspace(self.folder).input("in.wav").read_text(), "x")

    # [sdk:workspace]
    def test_no_link_is_followed(self) -> None:
        os.symlink("../outside", self.folder / "link")
        os.symlink("..", self.folder / "up")
        os.link(Path(self.base.name, "outside"), self.folder / "hard")
        os.mkfifo(self.folder / "pipe")
        for path in ("link", "up/outside", "hard", "pipe", "sub", "missing", "in.wav/x"):
            self.assertRaises(TaskError, Workspace(self.folder).input, path)
        for path in ("link", "up/new", "hard", "pipe", "in.wav/x"):
            self.assertRaises(TaskError, Workspace(self.folder).output, path)


if __name__ == "__main__":
    unittest.main()
