"""Tells the steps of a script, also while the broker is down, that the script is being ended.

They then keep their time to save. docs/reference/local-protocol.md, Steps, describes the marker.
"""

from __future__ import annotations

import contextlib
import os
from pathlib import Path


def mark_ending(sessions_dir: str, job_id: str, is_set: bool) -> None:
    """Sets a job's marker, or removes that of an earlier program."""
    output = Path(sessions_dir).parent / "output"
    marker = output / job_id / "ending"
    # The marker exists, or this executor cannot write there. A broker that is up still gets `progress.ending`.
    with contextlib.suppress(OSError):
        # The broker could not use a folder that root has made.
        if output.stat().st_uid != os.geteuid():
            return
        if is_set:
            marker.parent.mkdir(mode=0o700, exist_ok=True)
            marker.touch(mode=0o600, exist_ok=False)
        else:
            marker.unlink()
