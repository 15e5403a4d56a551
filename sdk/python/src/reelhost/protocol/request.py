"""One request of a client: whether the broker can take it, and whether a reply belongs to it."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from ..errors import BrokerError
from . import limits
from .link import Terms
from .wire import Message, RawJson, tay_excess, write_message

_WATCH_BYTES = len(',"watch":true')


@dataclass
class Request:
    number: int
    type: str
    fields: Mapping[str, Any]
    repeatable: bool
    extended: bool
    patient: bool
    wait: float
    deadline: float
    job_id: str | None
    """The job of an `enqueue`, until its outcome is known."""
    needs_link: bool = False
    """It fails at once while the broker is away."""
    was_sent: bool = False

    def __post_init__(self) -> None:
        self.about: str | None = self.job_id or self._field("job_id")
        """The job that the request makes or names."""
        self.size = len(write_message(self.type, "", self.fields)) - 4
        """Its bytes without the request id and `watch`."""

    def watches(self, terms: Terms) -> bool:
        return self.job_id is not None and terms.extension

    def too_large(self, terms: Terms, request_id: str) -> BrokerError | None:
        """The broker would end the connection for such a frame, and so fail the other requests too."""
        size = self.size + len(request_id) + (_WATCH_BYTES if self.watches(terms) else 0)
        if size <= terms.max_frame_bytes:
            return None
        excess = f"it has {size} bytes, and the broker's max_frame_bytes is {terms.max_frame_bytes}"
        return BrokerError("frame_too_large", f"{self.type} cannot be sent: {excess}; pass large data as a file's path")

    def beyond_tay(self) -> BrokerError | None:
        """Why a broker without the extension cannot take the request."""
        if self.extended:
            words = f"the broker does not speak {limits.EXTENSION}, which {self.type} needs"
            return BrokerError("not_supported", words)
        text = write_message(self.type, "x", self.fields)[4:].decode()
        excess = tay_excess(text, limits.TAY_FRAME_LEVELS, limits.TAY_FRAME_VALUES)
        return None if excess is None else BrokerError("value_limit", f"{self.type} cannot be sent: {excess}")

    def mismatch(self, reply: Message, terms: Terms) -> BrokerError | None:
        """The error for a reply about another job."""
        error = None if self.about is None else other_job(reply, self.about)
        if error is not None and self.type == "enqueue":
            # The reply to a step may name an earlier job, and another broker may derive its ids differently.
            return None if "step" in (self._field("options") or ()) or not terms.extension else error
        return error

    def _field(self, name: str) -> Any:
        value = self.fields.get(name)
        return json.loads(value.text) if isinstance(value, RawJson) else value


def other_job(reply: Message, job_id: str) -> BrokerError | None:
    """The error for a reply that names another job than this one."""
    for named in (reply.fields.get("job_id"), reply.members("job").get("id")):
        if isinstance(named, str) and named.lower() != job_id.lower():
            return BrokerError("protocol_violation", f"the broker was asked about job {job_id}, and named job {named}")
    return None
