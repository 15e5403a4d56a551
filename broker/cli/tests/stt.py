"""An executor as its README teaches it: one task, one slot, and a model that loads first. Files steer it."""

import ctypes
import os
import sys
import time
from pathlib import Path

import reelhost

NAME = sys.argv[1]
executor = reelhost.Executor(max_concurrency=1, **({"max_silence": 600} if "--patient" in sys.argv else {}))


@executor.task(NAME, idempotent="--once" not in sys.argv)
def transcribe(args, job):
    with Path("runs").open("a") as runs:
        runs.write(f"{args['name']}\n")
    if args.get("die"):
        os.kill(os.getpid(), 9)
    if "lock" in args:
        ctypes.PyDLL(None).sleep(args["lock"])
    while "until" in args and not Path(args["until"]).exists():
        job.progress("listening")
        time.sleep(0.1)
    time.sleep(args.get("sleep", 0))
    return {"nice": os.nice(0), "model": os.environ.get("MODEL")}


if Path(f"{NAME}.broken").exists():
    sys.exit(1)
while Path(f"{NAME}.loading").exists():
    time.sleep(0.1)
executor.run()
