"""Serves the tasks of the conformance suite: `reelhost conformance -- python3 conformance.py`."""

import time
from typing import Any

import reelhost

executor = reelhost.Executor(max_concurrency=2, software="conformance-python/1")


@executor.task("conformance.echo.v1")
def echo(args: dict[str, Any], job: reelhost.Job) -> Any:
    return reelhost.RawJson(job.raw_args)


@executor.task("conformance.fail.v1")
def fail(args: dict[str, Any], job: reelhost.Job) -> None:
    raise reelhost.TaskError(args["type"], args["message"])


@executor.task("conformance.wait.v1")
def wait(args: dict[str, Any], job: reelhost.Job) -> None:
    job.cancelled.wait()
    job.check()


@executor.task("conformance.sleep.v1")
def sleep(args: dict[str, Any], job: reelhost.Job) -> dict[str, Any]:
    time.sleep(args["ms"] / 1000)
    return {"slept": args["ms"]}


@executor.task("conformance.odd.v1")
def odd(args: dict[str, Any], job: reelhost.Job) -> Any:
    return {"half": "\ud800", "number": float("nan")}


@executor.task("conformance.progress.v1")
def progress(args: dict[str, Any], job: reelhost.Job) -> None:
    for number in range(args["count"]):
        job.progress("counting", percent=100 * number / args["count"])


@executor.task("conformance.context.v1")
def context(args: dict[str, Any], job: reelhost.Job) -> dict[str, Any]:
    after = [
        {"id": each.id, "state": each.state, "failed": each.failed, "value": each.error.type if each.error else each.result}
        for each in job.after
    ]
    return {"units": job.units, "after": after}


@executor.task("conformance.child.v1")
def child(args: dict[str, Any], job: reelhost.Job) -> None:
    job.run(args["argv"])


if __name__ == "__main__":
    executor.run()
