"""The limits and codes of the local protocol that an executor or a client needs. A test compares them with the table
that all languages share.

Sizes are bytes of UTF-8, times are seconds.
"""

from typing import Final

EXTENSION: Final = "reelhost.1"

MAX_FRAME_BYTES: Final = 1_048_576
MAX_FRAME_BYTES_EXTENSION: Final = 8_388_608
MAX_RESULT_BYTES: Final = 65_536
MAX_RESULT_BYTES_EXTENSION: Final = 4_259_840
MAX_ERROR_BYTES: Final = 8_192
MAX_ERROR_TYPE_BYTES: Final = 128
MAX_ERROR_DETAILS_BYTES: Final = 16_384
MAX_ID_BYTES: Final = 128
MAX_KEY_BYTES: Final = 255
MAX_TYPE_BYTES: Final = 64
MAX_TASKS_PER_MESSAGE: Final = 256
MAX_CONCURRENCY: Final = 65_535
MAX_OUTSTANDING_REQUESTS: Final = 64
MAX_RESUME_ENTRIES: Final = 1_024
MAX_JOB_TIMEOUT_MS_EXTENSION: Final = 3_153_600_000_000
MAX_WATCHED_JOBS: Final = 1_024
MAX_SOCKET_PATH_BYTES: Final = 100
MAX_SOFTWARE_BYTES: Final = 128
MAX_PROGRESS_BYTES: Final = 4_096
MAX_VALUE_LEVELS: Final = 32
"""Levels of one value inside a message. A leaf counts as a level."""
TAY_FRAME_LEVELS: Final = 32
TAY_FRAME_VALUES: Final = 10_000
TAY_KEY_BYTES: Final = 4_096
"""Without the extension the peer may be Tay itself, which ends the connection for a frame beyond these three."""
TAY_RESULT_VALUES: Final = 9_990
"""Leaves room for the fields around a result."""
MAX_RETRIES: Final = 65_534
DEFAULT_CLOSE_GRACE: Final = 8.0

OUR_FAULT: Final = frozenset(
    {"frame_too_large", "malformed_json", "unsupported_version", "unknown_message", "invalid_frame", "buffer_limit"}
)
"""The broker ends the connection with one of these codes when it cannot read our bytes."""

RETRYABLE: Final = frozenset(
    {
        "hello_timeout",
        "frame_timeout",
        "too_many_connections",
        "connection_closed",
        "unavailable",
        "capacity",
        "unknown_outcome",
        "too_many_requests",
        "request_timeout",
        "result_not_ready",
        "disk_full",
        "session_busy",
    }
)
"""The same request may succeed later."""
MAX_LEFTOVER_PERIODS = 16
"""Entries in `leftovers` of `succeeded`."""
