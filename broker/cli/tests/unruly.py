"""An executor whose handlers hang, grow or spoil their process."""

import asyncio
import ctypes
import fcntl
import os
import subprocess
import time
from pathlib import Path
from typing import Any

import reelhost

FOR_EVER_SEC = 600
Args = dict[str, Any]
leaked: list[bytes] = []
faults: list[str] = []
executor = reelhost.Executor(max_concurrency=2)


def note(task: str) -> None:
    with Path("runs").open("a") as runs:
        runs.write(f"{task}\n")


@executor.task("pid")
def pid(args: Args, job: reelhost.Job) -> int:
    while not Path(args.get("until", ".")).exists():
        time.sleep(0.1)
    return os.getpid()


@executor.task("hang")
def hang(args: Args, job: reelhost.Job) -> None:
    note("hang")
    time.sleep(FOR_EVER_SEC)


@executor.task("block")
def block(args: Args, job: reelhost.Job) -> None:
    note("block")
    ctypes.PyDLL(None).system(b"sleep 600")


@executor.task("leave")
async def leave(args: Args, job: reelhost.Job) -> str:
    note("leave")
    call = asyncio.wait_for(asyncio.to_thread(time.sleep, FOR_EVER_SEC), 1)
    await asyncio.gather(call, return_exceptions=True)
    return "fallback"


@executor.task("share")
def share(args: Args, job: reelhost.Job) -> int:
    memory = b"x" * (args["mib"] << 20)
    for _ in range(3):
        if os.fork() == 0:
            time.sleep(2)
            os._exit(0)
    time.sleep(3)
    return len(memory)


@executor.task("grow")
def grow(args: Args, job: reelhost.Job) -> int:
    note("grow")
    if args["detached"]:
        if os.fork() > 0:
            time.sleep(FOR_EVER_SEC)
        os.setsid()
        if os.fork() > 0:
            os._exit(0)
    with Path("lock").open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        memory = b"x" * (args["mib"] << 20)
        time.sleep(FOR_EVER_SEC)
    return len(memory)


@executor.task("leak")
def leak(args: Args, job: reelhost.Job) -> int:
    note("leak")
    result = pid(args, job)
    leaked.append(b"x" * (args["mib"] << 20))
    return result


@executor.task("infer")
def infer(args: Args, job: reelhost.Job) -> int:
    if "refuse" in args:
        raise reelhost.TaskError("bad_input", "this input is bad")
    if "program" in args:
        job.run([args["program"]])
    if "spoil" in args:
        faults.append("CUDA error: device-side assert triggered")
    if faults:
        raise RuntimeError(faults[0])
    return os.getpid()


@executor.task("call")
def call(args: Args, job: reelhost.Job) -> str:
    return subprocess.check_output(args["argv"], text=True).strip()


@executor.task("lock")
def lock(args: Args, job: reelhost.Job) -> None:
    """Returns once the process that has grown is dead."""
    with Path("lock").open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)


executor.run()
