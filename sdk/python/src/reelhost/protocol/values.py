"""Turns what a handler returned or raised into the report of its job.

A value that JSON cannot carry fails the job, and the message has its path: `$.peaks[3] is nan`. So a report that is
kept can always be sent.
"""

from __future__ import annotations

import dataclasses
import enum
import json
import math
import os
import re
import traceback
from collections.abc import Iterable, Mapping
from json.encoder import encode_basestring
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


class _Unsendable(Exception):
    """`words` has the path of a value that JSON cannot carry, and what is wrong with it."""

    def __init__(self, words: str) -> None:
        self.words = words


def json_text(value: Any) -> str:
    """The JSON text of a value. Dataclasses become objects; paths, enums and numpy's values become plain values.

    Raises `ValueError` with the path of what cannot be sent.
    """
    try:
        return _text(value, 1)
    except _Unsendable as fault:
        raise ValueError(f"${fault.words}") from None


def _text(value: Any, level: int, is_converted: bool = False) -> str:
    if level > MAX_VALUE_LEVELS:
        raise _Unsendable(" is nested too deeply, or contains itself")
    if value is None:
        return "null"
    if value is True or value is False:
        return "true" if value else "false"
    if isinstance(value, str):
        if not _is_text(value):
            raise _Unsendable(" has half a surrogate pair, as undecodable file names do")
        return encode_basestring(value)
    if isinstance(value, float):
        if not math.isfinite(value):
            raise _Unsendable(f" is {value}")
        return float.__repr__(value)
    if isinstance(value, int):
        if value.bit_length() >= 14_000:
            raise _Unsendable(" has too many digits")
        return int.__repr__(value)
    if isinstance(value, (list, tuple)):
        return _array_text(value, level)
    if isinstance(value, dict):
        return _object_text(value, level)
    if isinstance(value, RawJson):
        return _raw_text(value, level)
    if is_converted:
        raise _Unsendable(f" is a {type(value).__name__}")
    return _text(_converted(value), level, True)


def _converted(value: Any) -> Any:
    if isinstance(value, type):
        return value
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, os.PathLike):
        return os.fsdecode(value)
    return value.tolist() if callable(getattr(value, "tolist", None)) else value


def _array_text(members: Iterable[Any], level: int) -> str:
    texts: list[str] = []
    try:
        for member in members:
            texts.append(_text(member, level + 1))
    except _Unsendable as fault:
        raise _Unsendable(f"[{len(texts)}]{fault.words}") from None
    return f"[{','.join(texts)}]"


def _object_text(members: Mapping[Any, Any], level: int) -> str:
    texts: dict[str, str] = {}
    for key, member in members.items():
        name = key if isinstance(key, str) else _converted(key)
        if type(name) is int:
            name = _text(name, level)
        if not isinstance(name, str) or not _is_text(name):
            raise _Unsendable(f" has the key {key!r}, which is no text")
        if name in texts:
            raise _Unsendable(f" has two keys that both become {name!r}")
        try:
            texts[name] = f"{encode_basestring(name)}:{_text(member, level + 1)}"
        except _Unsendable as fault:
            place = f".{name}" if _PLAIN_KEY.fullmatch(name) else f"[{name!r}]"
            raise _Unsendable(place + fault.words) from None
    return f"{{{','.join(texts.values())}}}"


def _raw_text(raw: RawJson, level: int) -> str:
    try:
        value = read_json(raw.text)
    except ProtocolFault as error:
        raise _Unsendable(f" has a text that cannot be sent: {error}") from None
    if level > 1:
        # Its levels count together with those around it.
        _text(value, level)
    return raw.text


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
        members = {"type": type(error).__name__, "message": _words(error), "traceback": _trace(error)}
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


def _trace(error: BaseException) -> str:
    """A long traceback loses outer frames before it loses its start, where the first cause is."""
    for frames in (None, -16, -8, -4, -2, -1):
        trace = "".join(traceback.format_exception(error, limit=frames))
        if len(trace) <= _MAX_TEXT:
            return trace
    return "".join(traceback.format_exception(error))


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
