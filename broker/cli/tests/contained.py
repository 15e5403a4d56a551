"""A program for a container: contained.py NAME [serve]. It survives SIGTERM, and holds a lock in place of a GPU.

It appends what happens to the file `events`, and runs until the file `NAME.go` exists. With `serve`, it then becomes an
executor whose handler blocks the whole process.
"""

import ctypes
import fcntl
import os
import signal
import sys
import time

name = sys.argv[1]


def note(event: str) -> None:
    with open("events", "a") as events:
        events.write(f"{name} {event}\n")


signal.signal(signal.SIGTERM, lambda *_: note("TERM"))
try:
    fcntl.flock(os.open("gpu.lock", os.O_CREAT | os.O_WRONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
except BlockingIOError:
    note("collided")
    sys.exit(1)
note("started")
while not os.path.exists(f"{name}.go"):
    time.sleep(0.1)
note("finished")

if sys.argv[2:] == ["serve"]:
    import reelhost

    executor = reelhost.Executor()

    @executor.task(name)
    def block(args: object, job: object) -> None:
        note("blocked")
        ctypes.PyDLL(None).sleep(3600)

    executor.run()
