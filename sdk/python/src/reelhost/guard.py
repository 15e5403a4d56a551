"""Ends a program and its children when the executor is killed."""

from __future__ import annotations

import contextlib
import os
import subprocess
import threading

from .own_process import instance_id

# A copy of sdk/go/guard.sh. It is text so that a frozen application has it too.
SCRIPT = r"""#!/bin/sh
# Kills a job's programs when their executor dies. See "Guard" in reelhost's docs/reference/executor-sdks.md.
trap '' HUP INT QUIT TERM USR1 USR2 ALRM PIPE TSTP TTIN TTOU
echo
# With a session, daemons are kept: the marker counts only for the steps that the group still runs.
read -r group session && read -r _
if [ -e /proc/self ]; then
  read -r self _ </proc/self/stat
  [ "$self" = $$ ] || marker=
elif [ -n "$group" ] && [ -z "$session" ]; then # macOS hides this shell's environment, so the broker does not wait for it.
  kill -KILL "-$group"
  group=
fi
marked() {
  if [ ! -e /proc/self ]; then
    list=$(/bin/ps -A -E -o pid= -o command=) # It ends before grep starts, whose argument would match.
    printf '%s' "$list" | grep -F " $1" | while read -r pid line; do
      words=$(/bin/ps -p "$pid" -o command=) || continue # Only what follows the arguments counts.
      case $line in "$words"*" $1"*) echo "$pid" ;; esac
    done
  elif printf 'a\000b' | grep -qF b; then
    grep -lsF "$1" /proc/[0-9]*/environ
  else # The grep of BusyBox stops at a NUL.
    for file in /proc/[0-9]*/environ; do tr '\000' ' ' <"$file" | grep -qF "$1" && echo "$file"; done
  fi
}
is_step() { # Do its parents lead to the group, within the session?
  if [ -e /proc/self ]; then
    stat=$(tr '\n' ' ' <"/proc/$1/stat") || return
    row=${stat##*) }
  else
    row=$(/bin/ps -p "$1" -o state=,ppid=,pgid=) || return
  fi
  echo "$row" | {
    read -r state parent pgid sid _
    [ "$pgid" != "$group" ] || exit 0
    case $state in *s*) exit 1 ;; esac # ps names no session, but marks the leader of one.
    [ "${sid:-$session}" = "$session" ] && [ "$parent" -gt 1 ] && is_step "$parent"
  }
}
members() {
  for file in $(marked "REELHOST_OWNER=$marker"); do
    pid=${file#/proc/} && pid=${pid%/*}
    if [ -z "$session" ] || is_step "$pid"; then echo "$pid"; fi
  done
}
scans=0 empty=0
set --
while [ -n "$marker" ] && [ $empty -lt 2 ] && [ $((scans += 1)) -le 200 ]; do
  empty=$((empty + 1))
  for pid in $(members); do
    [ "$pid" -gt 1 ] && kill -KILL "$pid" "-$pid"
    set -- "$@" "/proc/$pid/status"
    empty=0
  done
  if grep -qs '^State:.[^ZX]' /dev/null "$@"; then empty=0; fi
  sleep 0.02
done
[ -z "$group" ] || kill -KILL "-$group"
"""
SHELL = "/bin/sh"

_pipes: set[int] = set()
"""The writing ends of the guards' pipes."""
_pipes_lock = threading.RLock()


def _close_pipes_in_fork() -> None:
    """A fork, such as a worker of `multiprocessing`, would hide the executor's death from the guards."""
    while _pipes:
        os.close(_pipes.pop())
    _pipes_lock.release()


os.register_at_fork(
    before=_pipes_lock.acquire, after_in_parent=_pipes_lock.release, after_in_child=_close_pipes_in_fork
)


class Guard:
    """A shell that reads a pipe from this process, and kills the program if that ends before `stop`.

    Start it before the program. Until `watch`, it finds the program and its group by the marker.
    """

    def __init__(self, marker: str) -> None:
        env = {
            "PATH": f"/usr/bin:/bin:{os.environ.get('PATH', '')}",
            # With this, the broker keeps the resources of a killed executor until the guard has ended.
            "REELHOST_OWNER": f"{instance_id()}:",
            "marker": marker,
        }
        self._shell: subprocess.Popen[bytes] | None = None
        with _pipes_lock:
            theirs, self._pipe = os.pipe()
            _pipes.add(self._pipe)
        try:
            self._shell = subprocess.Popen(
                [SHELL, "-c", SCRIPT, "reelhost-guard"],
                stdin=theirs,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                cwd="/",
                env=env,
                start_new_session=True,
            )
        except FileNotFoundError:
            pass  # In an image without a shell, programs run unguarded.
        except BaseException:
            self.stop()
            raise
        finally:
            os.close(theirs)

    def watch(self, group: int, keep_daemons: bool) -> None:
        """Names the process group of the program, which is also its session. Call it once."""
        if self._shell is not None:
            with contextlib.suppress(OSError):
                os.write(self._pipe, b"%d %d\n" % (group, group) if keep_daemons else b"%d\n" % group)

    def stop(self) -> None:
        """Ends the guard, without any effect on the program."""
        if self._shell is not None:
            self._shell.kill()
            self._shell.wait()
        with _pipes_lock:
            if self._pipe in _pipes:
                _pipes.remove(self._pipe)
                os.close(self._pipe)
