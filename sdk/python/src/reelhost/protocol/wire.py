"""Frames and messages. Bytes become strict JSON, and messages become bytes.

`json.loads` alone is too kind for a protocol: it guesses UTF-16, and takes NaN, keys that come twice and halves of
surrogate pairs. So the bytes are decoded first, and the rest is checked here.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, TypeGuard

from ..errors import BrokerError
from .limits import MAX_FRAME_BYTES, MAX_ID_BYTES, MAX_TYPE_BYTES, TAY_KEY_BYTES

_HALF_PAIR = re.compile(r"\\u[dD][89a-fA-F]")
_blanks = re.compile(r"[ \t\n\r]*").match
_ENCODER = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"))
write_json = _ENCODER.encode


@dataclass(frozen=True)
class RawJson:
    """JSON text that is sent exactly as it is."""

    text: str


class ProtocolFault(Exception):
    """The peer sent bytes that cannot be read. `code` is that of the protocol."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code


def _object(members: list[tuple[str, Any]]) -> dict[str, Any]:
    found = dict(members)
    if len(found) != len(members):
        raise ProtocolFault("invalid_frame", "an object has a key twice")
    return found


def _constant(name: str) -> Any:
    raise ValueError(f"{name} is no JSON")


_DECODER = json.JSONDecoder(object_pairs_hook=_object, parse_constant=_constant)


def read_json(text: str) -> Any:
    """Reads strict JSON. Raises `ProtocolFault`."""
    try:
        value = _DECODER.decode(text)
        # The search for one character is thirty times as fast as the pattern's.
        if "\\" in text and _HALF_PAIR.search(text):
            write_json(value).encode()
        return value
    except (ValueError, RecursionError) as error:
        raise ProtocolFault("malformed_json", f"this is not JSON: {error}") from None


def tay_excess(text: str, levels: int, values: int) -> str | None:
    """Why Tay could not read this JSON text, or None. A leaf counts as a level, and a key is no value."""
    level, count = [json.loads(text)], 0
    for _ in range(levels):
        count += len(level)
        if count > values:
            return f"it has more than {values} values"
        objects = [each for each in level if isinstance(each, dict)]
        if any(len(key.encode()) > TAY_KEY_BYTES for each in objects for key in each):
            return f"it has a key of more than {TAY_KEY_BYTES} bytes"
        level = [member for each in level if isinstance(each, list) for member in each]
        level += [member for each in objects for member in each.values()]
    return f"it has more than {levels} levels" if level else None


class Message:
    """A message of the broker."""

    __slots__ = ("_text", "fields", "request_id", "type")

    def __init__(self, type: str, request_id: str, fields: dict[str, Any], text: str) -> None:
        self.type = type
        self.request_id = request_id
        self.fields = fields
        self._text = text

    def text(self, name: str) -> str:
        """A field that must be a string. Raises `ProtocolFault`."""
        value = self.fields.get(name)
        if not isinstance(value, str):
            raise ProtocolFault("invalid_frame", f"{self.type}: {name} is no string")
        return value

    def members(self, name: str) -> dict[str, Any]:
        """A field that is an object. Empty when it is something else."""
        value = self.fields.get(name)
        return value if isinstance(value, dict) else {}

    def raw(self, name: str) -> str:
        """The exact text of a field, `null` when it is missing."""
        at = self._text.index("{") + 1
        for _ in self.fields:
            key, at = _DECODER.raw_decode(self._text, self._text.index('"', at))
            start = _blanks(self._text, self._text.index(":", at) + 1).end()  # type: ignore[union-attr]
            _, at = _DECODER.raw_decode(self._text, start)
            if key == name:
                return self._text[start:at]
        return "null"


_ACCEPTED = b'{"version":1,"type":"accepted","request_id":"'


def read_message(payload: bytes) -> Message:
    """Reads the payload of one frame. Raises `ProtocolFault`, and `BrokerError` for the last words of a broker."""
    if payload.startswith(_ACCEPTED) and payload[len(_ACCEPTED) : -2].isalnum() and payload.endswith(b'"}'):
        # Two of three messages are these. They have nothing else to read.
        id = payload[len(_ACCEPTED) : -2].decode()
        return Message("accepted", id, {"version": 1, "type": "accepted", "request_id": id}, payload.decode())
    try:
        text = payload.decode()
    except UnicodeDecodeError:
        raise ProtocolFault("malformed_json", "the payload is not UTF-8") from None
    fields = read_json(text)
    if not isinstance(fields, dict):
        raise ProtocolFault("invalid_frame", "the payload is no object")
    version = fields.get("version", fields.get("v"))
    if type(version) is not int or version != 1:
        raise ProtocolFault("unsupported_version", "version is not 1")
    if fields.get("v", version) != version:
        raise ProtocolFault("invalid_frame", "version and v differ")
    kind, request_id = fields.get("type"), fields.get("request_id")
    if kind == "error" and request_id is None:
        error = error_of(fields)
        raise BrokerError(error.code, f"the broker ended the connection: {error}")
    if not is_name(kind, MAX_TYPE_BYTES) or not is_name(request_id, MAX_ID_BYTES):
        raise ProtocolFault("invalid_frame", "type or request_id is missing or wrong")
    return Message(kind, request_id, fields, text)


def error_of(fields: Mapping[str, Any]) -> BrokerError:
    """The `error` of a reply."""
    error = fields.get("error")
    members = error if isinstance(error, dict) else {}
    code = members.get("code")
    code = code if isinstance(code, str) else "unknown_error"
    reason, job_error = members.get("reason"), members.get("error")
    return BrokerError(
        code,
        str(members.get("message") or reason or code),
        reason=reason if isinstance(reason, str) else None,
        job_error=job_error if isinstance(job_error, dict) else None,
    )


def is_job_id(value: object) -> TypeGuard[str]:
    """Whether a value is 32 lower-case hex digits, not all zero."""
    return isinstance(value, str) and re.fullmatch(r"(?!0{32})[0-9a-f]{32}", value) is not None


def is_name(value: object, most: int) -> TypeGuard[str]:
    """Whether a value is a string of 1 to `most` bytes without NUL."""
    if not isinstance(value, str) or not value or "\0" in value:
        return False
    try:
        return len(value.encode()) <= most
    except UnicodeEncodeError:
        return False


def write_message(type: str, request_id: str, fields: Mapping[str, Any]) -> bytes:
    """The frame of a message. A field that is `None` is left out."""
    parts = ['{"version":1,"type":"', type, '","request_id":"', request_id, '"']
    for name, value in fields.items():
        if value is not None:
            parts += ',"', name, '":', value.text if isinstance(value, RawJson) else write_json(value)
    parts.append("}")
    payload = "".join(parts).encode()
    return len(payload).to_bytes(4, "big") + payload


class FrameReader:
    """Cuts a stream into payloads."""

    def __init__(self) -> None:
        self.limit = MAX_FRAME_BYTES
        self._bytes = bytearray()

    def feed(self, data: bytes) -> Iterator[bytes]:
        """Yields the payloads that are complete now. Raises `ProtocolFault` after the last good one."""
        self._bytes += data
        at = 0
        try:
            while len(self._bytes) - at >= 4:
                length = int.from_bytes(self._bytes[at : at + 4], "big")
                if length == 0:
                    raise ProtocolFault("invalid_frame", "a frame of 0 bytes")
                if length > self.limit:
                    raise ProtocolFault("frame_too_large", f"a frame of {length} bytes, allowed are {self.limit}")
                end = at + 4 + length
                if len(self._bytes) < end:
                    break
                payload = bytes(self._bytes[at + 4 : end])
                at = end
                yield payload
        finally:
            del self._bytes[:at]
