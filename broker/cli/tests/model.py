"""An executor that loads slowly, fails to load or exits after each job. Files steer it."""

import os
import signal
import time
from pathlib import Path

import reelhost

executor = reelhost.Executor()


@executor.task("embed")
def embed(args, job):
    os.kill(os.getpid(), signal.SIGTERM)
    return os.getpid()


@executor.op("video.compile", "ffprobe")
def probe(args, job):
    return {"by": "model"}


while Path("loading").exists():
    if Path("fail-once").exists():
        Path("fail-once").unlink()
        raise RuntimeError("no weights")
    time.sleep(0.05)
executor.run()
