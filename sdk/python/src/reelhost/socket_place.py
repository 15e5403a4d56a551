"""Finds the broker's socket, and connects to it if it can be trusted.

Whoever listens at the socket gives orders and reads arguments. So the socket and its folder must belong to this user or
to root, and nobody else may write there.
"""

from __future__ import annotations

import os
import pwd
import re
import shlex
import socket
import stat
from collections.abc import Iterator

from .errors import BrokerError
from .protocol.limits import MAX_SOCKET_PATH_BYTES

_STICKY_FOLDER = stat.S_IFDIR | stat.S_ISVTX
_OWNER_SUFFIX = ".me"
_EXECUTOR_SOCKET = re.compile(r"/tay/[0-9a-f]{8}$")


def socket_path(explicit: str | None = None) -> str:
    """The path of the broker's socket, whether or not it is there. Raises `BrokerError`."""
    if explicit is not None:
        return _checked(explicit, "the socket path")
    named = os.environ.get("TAY_SOCKET_PATH")
    if named:
        return _checked(named, "TAY_SOCKET_PATH")
    home = os.environ.get("REELHOST_HOME")
    if home:
        return _checked(os.path.abspath(os.path.join(home, "run", "tay.sock")), "the socket in REELHOST_HOME")
    if os.path.isdir("/run/tay"):
        return "/run/tay/tay.sock"
    runtime = os.environ.get("XDG_RUNTIME_DIR", "")
    own = _below(runtime, "tay")
    if own and not _is_taken(runtime) and not _is_taken(os.path.dirname(own)):
        return own
    refuge = _below(_home(), ".tay")
    if refuge and os.path.lexists(refuge):
        return refuge
    folder = f"tay-{os.getuid()}"
    shared = [path for path in (_below(os.environ.get("TMPDIR", ""), folder), _below("/tmp", folder)) if path]
    for path in [*shared[:1], refuge, *shared[1:]]:
        if path and not _is_taken(os.path.dirname(path)):
            return path
    raise BrokerError("invalid_socket_path", "there is no usable folder for the socket: set TAY_SOCKET_PATH")


def _checked(path: str, source: str) -> str:
    problem = None
    if "\0" in path:
        problem = "has characters that no path can have"
    elif not path.startswith("/"):
        problem = "must be an absolute path"
    elif len(os.fsencode(path)) > MAX_SOCKET_PATH_BYTES:
        problem = f"is longer than {MAX_SOCKET_PATH_BYTES} bytes"
    if problem:
        raise BrokerError("invalid_socket_path", f"{source} {problem}: {path[:200]!r}")
    return path


def _below(base: str, folder: str) -> str | None:
    """The socket in a folder that this user can make, or None."""
    path = os.path.normpath(f"{base}/{folder}/tay.sock")
    fits = base.startswith("/") and len(os.fsencode(path)) <= MAX_SOCKET_PATH_BYTES
    return path if fits and os.path.isdir(base) and os.access(base, os.W_OK | os.X_OK) else None


def _home() -> str:
    try:
        return pwd.getpwuid(os.getuid()).pw_dir
    except KeyError:
        return os.environ.get("HOME", "")


def _is_taken(path: str) -> bool:
    try:
        return _is_foreign(os.lstat(path))
    except OSError:
        return False


def _is_foreign(entry: os.stat_result) -> bool:
    return entry.st_uid not in (0, os.getuid())


def connect(path: str) -> socket.socket:
    """A connection to the broker, non-blocking. Raises `BrokerError` with the reason in words."""
    link = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    link.setblocking(False)
    try:
        path = _owners_path(_lasting_path(path))
        if not hasattr(os, "O_PATH") or not os.path.isdir("/proc/self/fd"):
            _trust(path, os.lstat(path))
            link.connect(path)
            return link
        # The socket that is checked is the one that is connected, whatever happens to its name.
        entry = os.open(path, os.O_PATH | os.O_NOFOLLOW)
        try:
            _trust(path, os.fstat(entry))
            link.connect(f"/proc/self/fd/{entry}")
        finally:
            os.close(entry)
        return link
    except OSError as error:
        link.close()
        if isinstance(error, (FileNotFoundError, ConnectionRefusedError)):
            raise BrokerError("not_running", f"no broker listens at {path}") from None
        if isinstance(error, PermissionError):
            raise BrokerError("socket_forbidden", f"this user may not open {path}: run a broker of your own") from None
        raise BrokerError("not_running", f"{path} cannot be connected: {error}") from None
    except BaseException:
        link.close()
        raise


def _lasting_path(path: str) -> str:
    """A logout removes an executor's socket. The broker also serves it under the same name in `/tmp/tay-<uid>`."""
    if not _EXECUTOR_SOCKET.search(path) or os.path.exists(path):
        return path
    folder = f"/tmp/tay-{os.getuid()}"
    lasting = os.path.join(folder, os.path.basename(path))
    return lasting if os.path.exists(lasting) and not _is_taken(folder) else path


def _owners_path(path: str) -> str:
    """The broker knows its owner by the private twin of a shared socket. It makes the twin first."""
    if not os.lstat(path).st_mode & 0o022:
        return path
    try:
        twin = os.lstat(path + _OWNER_SUFFIX)
    except FileNotFoundError:
        return path
    return path + _OWNER_SUFFIX if stat.S_ISSOCK(twin.st_mode) and twin.st_uid == os.geteuid() else path


def _trust(path: str, entry: os.stat_result) -> None:
    """Raises `BrokerError` unless nobody else can listen at this socket."""
    if not stat.S_ISSOCK(entry.st_mode):
        raise BrokerError("socket_forbidden", f"{path} is not a socket")
    folder = os.path.realpath(os.path.dirname(path))
    fault = _fault(folder, os.stat(folder)) or (_fault(path, entry) if _is_foreign(entry) else None)
    if fault and not _is_shared(entry, folder):
        raise BrokerError("socket_forbidden", fault)


def _fault(path: str, entry: os.stat_result) -> str | None:
    mode = f"mode {stat.S_IMODE(entry.st_mode):04o}"
    if _is_foreign(entry):
        return f"{path} belongs to user {entry.st_uid} ({mode}), and this process runs as user {os.getuid()}"
    is_open = entry.st_mode & stat.S_IWOTH or (entry.st_mode & stat.S_IWGRP and entry.st_gid != entry.st_uid)
    if is_open and entry.st_mode & _STICKY_FOLDER != _STICKY_FOLDER:
        return f"{path} can be written by other users ({mode}): chmod go-w {shlex.quote(path)}"
    return None


def _is_shared(entry: os.stat_result, folder: str) -> bool:
    """Whether root has given this folder to the socket's owner, so that a group can use the broker."""
    own = os.stat(folder)
    return (
        own.st_uid in (0, entry.st_uid)
        and not own.st_mode & 0o022
        and not entry.st_mode & stat.S_IWOTH
        and all(above.st_uid == 0 and not above.st_mode & 0o022 for above in _above(folder))
    )


def _above(folder: str) -> Iterator[os.stat_result]:
    while folder != "/":
        folder = os.path.dirname(folder)
        yield os.stat(folder)
