"""Arguments, results and errors that are more than plain JSON."""

import array
import datetime
import enum
import json
import pickle
import sys
import unittest
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, make_dataclass
from pathlib import Path
from typing import Any, Literal, TypedDict

from reelhost import BrokerError, Executor, Job, JobCancelled, RawJson, TaskError, testing
from reelhost.arguments import reader_of
from reelhost.protocol import failure, json_text


class Mode(enum.Enum):
    FAST = "fast"
    ONE = 1


class Scalar:
    """Like those of numpy."""

    def tolist(self) -> int:
        return 7


class Options(TypedDict):
    size: int


@dataclass
class Tree:
    children: "list[Tree]"


def handler_of(annotation: Any) -> Any:
    def handler(args: annotation, job: Job) -> None: ...

    return handler


def with_field(annotation: Any) -> Any:
    return make_dataclass("Args", [("x", annotation)])


def read(annotation: Any, value: Any) -> Any:
    return reader_of(handler_of(with_field(annotation)))({"x": value}).x


class Arguments(unittest.TestCase):
    def test_paths_and_enums_are_converted_unless_a_union_takes_the_plain_value(self) -> None:
        for annotation, value, expected in (
            (Path, "a", Path("a")),
            (list[Path] | None, ["a"], [Path("a")]),
            (dict[str, Mode], {"a": "fast", "b": 1}, {"a": Mode.FAST, "b": Mode.ONE}),
            (Literal[Mode.FAST], "fast", Mode.FAST),
            (Path | str, "a", "a"),
            (list[Mode] | list[str], ["fast"], ["fast"]),
        ):
            self.assertEqual(read(annotation, value), expected)

    def test_a_misfit_lists_the_choices(self) -> None:
        for annotation, value, message in (
            (int | None, "3", "args.x: must be a whole number or null"),
            (list[int] | None, ["3"], "args.x[0]: must be a whole number"),
            (Mode | None, True, "args.x: must be one of 'fast', 1 or null"),
            (Path, "", "args.x: must be a path"),
        ):
            with self.assertRaises(TaskError) as caught:
                read(annotation, value)
            self.assertEqual((caught.exception.type, caught.exception.message), ("invalid_args", message))

    def test_the_type_of_the_job_may_be_imported_for_a_type_checker_alone(self) -> None:
        head = "" if sys.version_info >= (3, 14) else "from __future__ import annotations\n"
        names = {"Args": with_field(Path)}
        exec(f"{head}def handler(args: Args, job: Job) -> numpy.ndarray: ...", names)  # noqa: S102
        Executor().task("t")(names["handler"])
        self.assertEqual(reader_of(names["handler"])({"x": "a"}).x, Path("a"))

    def test_only_an_annotation_that_cannot_be_honoured_gets_a_warning(self) -> None:
        for annotation in (Scalar, Tree | None, *map(with_field, (datetime.date | None, set[int], Sequence[Path]))):
            with self.subTest(annotation), self.assertLogs("reelhost", "WARNING"):
                Executor().task("t")(handler_of(annotation))
        fields = (Path | None, tuple[Mode, ...], Sequence[str], Literal["a"], dict[str, Any])
        for annotation in (dict, Mapping[str, object], Any, Options, Tree, *map(with_field, fields)):
            with self.subTest(annotation), self.assertNoLogs("reelhost"):
                Executor().task("t")(handler_of(annotation))

    def test_a_test_can_give_a_working_directory(self) -> None:
        self.assertEqual(testing.run(lambda args, job: job.cwd, cwd=".").result, str(Path.cwd()))
        self.assertIsNone(testing.run(lambda args, job: job.cwd).result)


class Results(unittest.TestCase):
    def test_arrays_paths_enums_keys_and_raw_text_are_converted(self) -> None:
        value = {1: array.array("d", [0.5]), Scalar(): [Scalar(), Mode.FAST, RawJson("1.00")], Path("a"): Path('"ä')}
        self.assertEqual(json_text(value), '{"1":[0.5],"7":[7,"fast",1.00],"a":"\\"ä"}')

    def test_a_converted_value_is_checked_too(self) -> None:
        self.assertRaisesRegex(ValueError, r"\$\.a\[0\] is nan", json_text, {"a": array.array("d", [float("nan")])})
        self.assertRaisesRegex(ValueError, "too deeply", json_text, [RawJson("[" * 32 + "]" * 32)])


class Errors(unittest.TestCase):
    def test_they_can_cross_to_another_process(self) -> None:
        for error in (TaskError("a", "b", final=True), BrokerError("a", "b", reason="c"), JobCancelled("timeout")):
            copy = pickle.loads(pickle.dumps(error))
            self.assertEqual((type(copy), str(copy), vars(copy)), (type(error), str(error), vars(error)))

    def test_a_long_traceback_keeps_its_first_cause(self) -> None:
        def descend(levels: int) -> None:
            if levels == 0:
                raise RuntimeError("no model") from ConnectionRefusedError(111, "refused")
            next(descend(level) for level in [levels - 1])

        try:
            descend(100)
        except RuntimeError as error:
            trace = json.loads(failure(error, 65_536, True).content)["traceback"]
        self.assertRegex(trace, r"(?s)\[Errno 111\] refused.*in descend.*RuntimeError: no model")


if __name__ == "__main__":
    unittest.main()
