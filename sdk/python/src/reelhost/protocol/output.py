"""The output of one execution on its way to the broker.

One batch is in flight at a time, and what is printed meanwhile forms the next. Chunks stay until the broker has accepted
them, so a reconnect loses nothing. A handler never waits: over the limit the middle is dropped, and the offsets show the
broker the gap.
"""

from __future__ import annotations

from typing import Final, Literal, NamedTuple

Stream = Literal["stdout", "stderr"]

MAX_UNSENT_BYTES: Final = 65 * 1024**2
"""Holds the broker's default `max_output_bytes` and the chunks' overhead, so a burst within that limit stays whole."""
_MIN_ROOM_BYTES: Final = 4 * 1024**2
"""The batch in flight counts towards that limit, but leaves at least this much room for the latest output."""
_CHUNK_BYTES: Final = 32_768
"""In base64 it fits into the smallest frame that a broker may have."""
_OVERHEAD_BYTES: Final = 256
"""What a chunk costs beside its bytes."""


class Chunk(NamedTuple):
    stream: Stream
    offset: int
    data: bytearray


class OutputQueue:
    def __init__(self) -> None:
        self.awaited = ""
        """The request id of the last message in flight."""
        self._sent: list[Chunk] = []
        self._unsent: list[Chunk] = []
        self._unsent_bytes = 0
        self._sent_bytes = 0
        self._offset = 0

    def add(self, stream: Stream, data: bytes) -> None:
        at, unsent = 0, self._unsent
        while at < len(data):
            if not unsent or unsent[-1].stream != stream or len(unsent[-1].data) == _CHUNK_BYTES:
                unsent.append(Chunk(stream, self._offset, bytearray()))
                self._unsent_bytes += _OVERHEAD_BYTES
            part = data[at : at + _CHUNK_BYTES - len(unsent[-1].data)]
            unsent[-1].data.extend(part)
            at += len(part)
            self._offset += len(part)
            self._unsent_bytes += len(part)
            while self._unsent_bytes > max(MAX_UNSENT_BYTES - self._sent_bytes, _MIN_ROOM_BYTES):
                middle = slice(len(unsent) // 4, len(unsent) // 2)
                self._unsent_bytes -= _weight_of(unsent[middle])
                del unsent[middle]

    def take(self) -> list[Chunk]:
        """The chunks to send now."""
        self._sent_bytes += self._unsent_bytes
        chunks, self._unsent, self._unsent_bytes = self._unsent, [], 0
        self._sent += chunks
        return chunks

    def answered(self) -> None:
        """The broker has answered all that was sent."""
        self._sent, self._sent_bytes, self.awaited = [], 0, ""

    def rewind(self) -> None:
        """The connection ended: what was in flight must be sent again."""
        self._unsent = self._sent + self._unsent
        self._unsent_bytes = _weight_of(self._unsent)
        self.answered()


def _weight_of(chunks: list[Chunk]) -> int:
    return sum(len(chunk.data) + _OVERHEAD_BYTES for chunk in chunks)
