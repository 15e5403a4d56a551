"""What tells this process, and the programs that it starts, from all others.

A name and a pid do not: every container may have a `worker-1` with pid 1.
"""

from __future__ import annotations

import functools
import os
import threading
import uuid
from pathlib import Path


@functools.cache
def instance_id() -> str:
    """Random, and the same for the life of this process."""
    return uuid.uuid4().hex


os.register_at_fork(after_in_child=instance_id.cache_clear)


class ProcessLock:
    """A module's lock. It is free in a forked child, which lacks the thread that may have held it."""

    def __init__(self) -> None:
        self._renew()
        os.register_at_fork(after_in_child=self._renew)

    def _renew(self) -> None:
        self.lock = threading.Lock()


def pid_namespace() -> str | None:
    """Where the pid of this process is valid. None without /proc."""
    try:
        boot = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
        return f"{boot}/{os.readlink('/proc/self/ns/pid')}"
    except OSError:
        return None
