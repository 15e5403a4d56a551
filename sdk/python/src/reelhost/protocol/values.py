"""Turns what a handler returned or raised into the report of its job.

A value that JSON cannot carry fails the job, and the message has its path: `$.peaks[3] is nan`. So a report that is
kept can always be sent.
"""

from __future__ import annotations

import dataclasses
import json
import math
import re
import traceback
from collections.abc import Mapping
from typing import Any, Literal

from ..errors import JobCancelled, TaskError
from .limits import MAX_ERROR_DETAILS_BYTES, MAX_ERROR_TYPE_BYTES, MAX_VALUE_LEVELS, TAY_FRAME_LEVELS, TAY_RESULT_VALUES
from .redaction import redact, well_formed
from .wire import ProtocolFault, RawJson, read_json, tay_excess, write_json

_PLAIN_KEY = re.compile(r"[A-Za-z_]\w*")
_MAX_TEXT = 4_000
"""Characters of a message or traceback that are sent."""
_MAX_READ = 100_000
"""Characters of them that are searched for secrets."""


@dataclasses.dataclass(frozen=True)
class Report:
    """How a job ended. `content` is the JSON text of the result or the error."""

    type: Literal["succeeded", "failed", "interrupted"]
    content: str = ""
    leftovers: tuple[Mapping[str, Any], ...] = ()


def json_text(value: Any) -> str:
    """The JSON text of a value. Dataclasses become objects.

    Raises `ValueError` with the path of what cannot be sent.
    """
    if isinstance(value, RawJson):
        try:
            read_json(value.text)
        except ProtocolFault as error:
            raise ValueError(f"$ has a text that cannot be sent: {error}") from None
        return value.text
    fault = _fault(value, 1)
    if fault is not None:
        raise ValueError(f"${fault}")
    return _write(value)


def _members(value: Any) -> dict[str, Any]:
    return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}


_write = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=_members).encode


def _fault(value: Any, level: int) -> str | None:
    """The path of the first value that JSON cannot carry, and what is wrong with it."""
    if level > MAX_VALUE_LEVELS:
        return " is nested too deeply, or contains itself"
    if value is None or value is True or value is False:
        return None
    if isinstance(value, str):
        return None if _is_text(value) else " has half a surrogate pair, as undecodable file names do"
    if isinstance(value, float):
        return None if math.isfinite(value) else f" is {value}"
    if isinstance(value, int):
        return None if value.bit_length() < 14_000 else " has too many digits"
    if isinstance(value, (list, tuple)):
        for at, member in enumerate(value):
            fault = _fault(member, level + 1)
            if fault is not None:
                return f"[{at}]{fault}"
        return None
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        value = _members(value)
    if not isinstance(value, dict):
        return f" is a {type(value).__name__}"
    for key, member in value.items():
        if not isinstance(key, str) or not _is_text(key):
            return f" has the key {key!r}, which is no text"
        fault = _fault(member, level + 1)
        if fault is not None:
            return f".{key}{fault}" if _PLAIN_KEY.fullmatch(key) else f"[{key!r}]{fault}"
    return None


def _is_text(text: str) -> bool:
    if text.isascii():
        return True
    try:
        text.encode()
    except UnicodeEncodeError:
        return False
    return True


def success(value: Any, max_bytes: int, extension: bool = True) -> Report:
    """The report of what a handler returned. Raises `TaskError` when it cannot be sent."""
    try:
        text = json_text(value)
    except ValueError as fault:
        raise TaskError("result_invalid", f"the result cannot be sent: {fault}") from None
    size = len(text) if text.isascii() else len(text.encode())
    if size > max_bytes:
        raise TaskError("result_too_large", f"the result has {size} bytes, allowed are {max_bytes}")
    excess = None if extension else tay_excess(text, TAY_FRAME_LEVELS - 1, TAY_RESULT_VALUES)
    if excess is not None:
        raise TaskError("result_invalid", f"the result cannot be sent: {excess}")
    return Report("succeeded", text)


def failure(error: BaseException, max_bytes: int, extension: bool, folder: str | None = None) -> Report:
    """The report of what a handler raised. Only unexpected errors have their traceback.

    Paths below `folder` lose it, so that nobody learns where this host keeps its sessions.
    """
    members: dict[str, Any]
    if isinstance(error, TaskError):
        members = {"type": error.type, "message": error.message}
        if extension:
            members["retryable"] = error.retryable
            if error.final:
                members["final"] = True
            if error.details is not None:
                members |= _details(error.details)
    elif isinstance(error, JobCancelled):
        # A thousand jobs may end at once, and a traceback takes half a millisecond.
        members = {"type": type(error).__name__, "message": str(error)}
    else:
        trace = "".join(traceback.format_exception(error))
        members = {"type": type(error).__name__, "message": _words(error), "traceback": trace}
    if folder is not None:
        members |= {name: text.replace(folder + "/", "") for name, text in members.items() if isinstance(text, str)}
    most = _MAX_TEXT
    while True:
        members["type"] = _clip(str(members["type"]), MAX_ERROR_TYPE_BYTES // 4) or "Error"
        members["message"] = _clip(str(members["message"]), most)
        if "traceback" in members:
            members["traceback"] = _clip_start(members["traceback"], most)
        text = write_json(members)
        if len(text.encode()) <= max_bytes:
            return Report("failed", text)
        members.pop("details", None)
        most //= 2


def _words(error: BaseException) -> str:
    try:
        return str(error)
    except Exception as fault:
        return f"the error has no text: {type(fault).__name__}"


def _details(details: Mapping[str, Any]) -> dict[str, Any]:
    """The details without secrets. None when they cannot be sent, so that the failure itself arrives."""
    try:
        text = redact(json_text(dict(details)))
        return {"details": json.loads(text)} if len(text.encode()) <= MAX_ERROR_DETAILS_BYTES else {}
    except ValueError:
        return {}


def _clip(text: str, most: int) -> str:
    clean = redact(well_formed(text[:_MAX_READ]))
    return clean if len(clean) <= most else clean[: most - 1] + "…"


def _clip_start(text: str, most: int) -> str:
    """The end of a traceback says what happened."""
    clean = redact(well_formed(text[-_MAX_READ:]))
    return clean if len(clean) <= most else "…" + clean[1 - most :]
