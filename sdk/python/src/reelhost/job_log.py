"""Puts the job's id into its log lines, so that `reelhost jobs ID --log` finds them."""

from __future__ import annotations

import json
import logging

from . import host_settings
from .connection import LOG
from .job_output import MAX_LOG_CHARACTERS
from .protocol.redaction import redact, well_formed


class _TextFormat(logging.Formatter):
    def formatMessage(self, record: logging.LogRecord) -> str:
        job = f"job {record.job_id}: " if hasattr(record, "job_id") else ""
        return f"{self.formatTime(record)} {record.levelname} {job}{record.message}"


class _HostFormat(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        line = {
            # The host's levels are those of `logging` plus 10.
            "level": record.levelno + 10,
            "event": "job.log",
            "jobId": getattr(record, "job_id", None),
            "task": getattr(record, "task", None),
            "msg": redact(well_formed(super().format(record)[:MAX_LOG_CHARACTERS])),
        }
        return json.dumps(line, ensure_ascii=False)


def _stderr(formatter: logging.Formatter) -> logging.Handler:
    handler = logging.StreamHandler()
    handler.setFormatter(formatter)
    return handler


def configure() -> None:
    """Logs to standard error unless the program has set up `logging`. Under `reelhost up`, job lines always do."""
    is_configured = LOG.hasHandlers()
    if not is_configured:
        logging.basicConfig(handlers=[_stderr(_TextFormat())])
        LOG.setLevel(logging.INFO)
    jobs = logging.getLogger("reelhost.job")
    if host_settings.logs_json() and not jobs.handlers:
        jobs.addHandler(_stderr(_HostFormat()))
        # The program's own handlers keep getting the records. Ours would print them twice.
        jobs.propagate = is_configured
