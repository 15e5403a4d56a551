"""What `reelhost up` tells an executor through its environment. An invalid value counts as absent."""

from __future__ import annotations

import os
import re

from .protocol.executor import MAX_GRACE, STOP_GRACE
from .protocol.wire import is_job_id, is_name

_MAX_NAME_BYTES = 120
"""Leaves room for a suffix in the 128 bytes of a runtime id."""


def executor_name() -> str:
    """The executor's name in the configuration, else `worker-<pid>`."""
    name = os.environ.get("REELHOST_EXECUTOR_NAME", "")
    return name if is_name(name, _MAX_NAME_BYTES) else f"worker-{os.getpid()}"


def stop_grace() -> float:
    """How many seconds running jobs may go on at a stop."""
    text = os.environ.get("REELHOST_STOP_GRACE_MS", "")
    return min(int(text) / 1000, MAX_GRACE) if re.fullmatch(r"[0-9]{1,9}", text) else STOP_GRACE


def enclosing_job() -> str | None:
    """The job as a part of which this process runs."""
    text = os.environ.get("REELHOST_JOB_ID", "")
    return text if is_job_id(text) else None


def keeps_daemons() -> bool:
    """The default of `keep_daemons` in `Job.run`. The operator sets it in the executor's `env`."""
    return os.environ.get("REELHOST_KEEP_DAEMONS") == "1"


def logs_json() -> bool:
    return os.environ.get("REELHOST_LOG_FORMAT") == "json"


def is_supervised() -> bool:
    """Whether `reelhost up` has started this process."""
    return bool(os.environ.get("REELHOST_EXECUTOR_NAME"))
