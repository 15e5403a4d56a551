"""How a process learns that it must stop: by a signal, or by the end of standard input. Its children share neither."""

from __future__ import annotations

import contextlib
import functools
import os
import signal
import socket
import stat
import sys
import threading
import time
from collections.abc import Callable, Iterator

from . import host_settings

ENDED, PARENT_GONE = b"\xff", b"\xfe"
"""Words for the main thread, beside the numbers of signals."""
INPUT_ENDED = "stopped because standard input has ended; a launcher must pass it on, which a plain conda run does not"
"""This must be the last line, because `reelhost status` shows that of an executor that has exited."""
SAME_SIGNAL = 0.5
"""A launcher may forward the signal that the terminal has also sent. Within so many seconds, both count as one."""
_SIGNALS = (signal.SIGTERM, signal.SIGINT)
# While `words` listens: puts the program's own signal handlers back.
_restore: Callable[[], None] | None = None
_forking = threading.local()


@contextlib.contextmanager
def words() -> Iterator[tuple[Callable[[], bytes], Callable[[bytes], None]]]:
    """A pipe for single bytes. Each SIGTERM and SIGINT puts its number in, where this thread may ask for them.

    A signal may come in the middle of anything, also right before a wait. So its handler does nothing, and Python
    itself writes the byte.
    """
    global _restore
    ours, theirs = socket.socketpair()
    theirs.setblocking(False)

    def say(word: bytes) -> None:
        with contextlib.suppress(OSError):
            theirs.send(word)

    with ours, theirs:
        if threading.current_thread() is not threading.main_thread():
            yield lambda: ours.recv(1), say
            return
        # Under `up` there is no terminal to lose. systemd adds SIGHUP to its SIGTERM, which must not kill the process.
        # Children would inherit SIG_IGN, so it gets a handler too.
        ignored = [signal.SIGHUP] if host_settings.is_supervised() and _is_default(signal.SIGHUP) else []
        before = {number: signal.signal(number, lambda *_: None) for number in (*_SIGNALS, *ignored)}
        file = signal.set_wakeup_fd(theirs.fileno())

        def restore() -> None:
            global _restore
            _restore = None
            signal.set_wakeup_fd(file)
            for number, handler in before.items():
                signal.signal(number, handler)

        def listen() -> bytes:
            # Python writes the number of every signal that has a handler, also one of the program's own.
            while (word := ours.recv(1)) not in (ENDED, PARENT_GONE) and word[0] not in _SIGNALS:
                pass
            return word

        _restore = restore
        try:
            yield listen, say
        finally:
            restore()


def _is_default(number: signal.Signals) -> bool:
    return signal.getsignal(number) == signal.SIG_DFL


def graces(first: bytes, listen: Callable[[], bytes], grace: float) -> Iterator[float]:
    """The grace period of each request to stop, until the executor has ended. Only the first request gives any."""
    if first == ENDED:
        return
    same_until = time.monotonic() + SAME_SIGNAL
    yield grace
    for word in iter(listen, ENDED):
        # `reelhost stop --now` sends two in quick succession.
        is_from_host = word[0] == signal.SIGTERM and host_settings.is_supervised()
        if word != PARENT_GONE and (is_from_host or time.monotonic() >= same_until):
            yield 0
    if first[0] == signal.SIGINT:
        # An idle executor may end before the repeat, which would then interrupt the program's cleanup.
        time.sleep(max(0.0, same_until - time.monotonic()))


def _before_fork() -> None:
    # Until the child has its handlers back, it would report its own signals to the executor.
    _forking.mask = None if _restore is None else signal.pthread_sigmask(signal.SIG_BLOCK, _SIGNALS)


def _after_fork() -> None:
    if _forking.mask is not None:
        signal.pthread_sigmask(signal.SIG_SETMASK, _forking.mask)


def _in_child() -> None:
    if _restore is not None:
        _restore()
    _after_fork()


os.register_at_fork(before=_before_fork, after_in_parent=_after_fork, after_in_child=_in_child)


@functools.cache
def parent_pipe() -> int | None:
    """Standard input as a private descriptor, if a parent can hold its other end. Children then inherit /dev/null."""
    try:
        mode = os.fstat(0).st_mode
    except OSError:
        return None
    if not (stat.S_ISSOCK(mode) or stat.S_ISFIFO(mode)):
        return None
    pipe = os.dup(0)
    with open(os.devnull, "rb") as empty:
        os.dup2(empty.fileno(), 0)
    return pipe


def wait_for_end(pipe: int) -> bool:
    with contextlib.suppress(OSError):
        while os.read(pipe, 65_536):
            pass
    return True


def is_imported_by_worker() -> bool:
    """Whether multiprocessing is importing the main module in a new process, as `spawn` and `forkserver` do."""
    module = sys.modules.get("multiprocessing.process")
    # multiprocessing has no public name for this. It refuses to start a process by the same flag.
    return module is not None and getattr(module.current_process(), "_inheriting", False)
