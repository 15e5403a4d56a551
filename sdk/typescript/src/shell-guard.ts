/**
 * Ends a program and its children when this process is killed, because another executor may already run the same job
 * again.
 */
import { spawn } from 'node:child_process';
import type { Socket } from 'node:net';
import { guardEnvironment } from './own-process.js';

/** A copy of sdk/go/guard.sh. It is a string, so that it is also part of a bundle. */
export const GUARD_SCRIPT: string = `#!/bin/sh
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
  elif printf 'a\\000b' | grep -qF b; then
    grep -lsF "$1" /proc/[0-9]*/environ
  else # The grep of BusyBox stops at a NUL.
    for file in /proc/[0-9]*/environ; do tr '\\000' ' ' <"$file" | grep -qF "$1" && echo "$file"; done
  fi
}
is_step() { # Do its parents lead to the group, within the session?
  if [ -e /proc/self ]; then
    stat=$(tr '\\n' ' ' <"/proc/$1/stat") || return
    row=\${stat##*) }
  else
    row=$(/bin/ps -p "$1" -o state=,ppid=,pgid=) || return
  fi
  echo "$row" | {
    read -r state parent pgid sid _
    [ "$pgid" != "$group" ] || exit 0
    case $state in *s*) exit 1 ;; esac # ps names no session, but marks the leader of one.
    [ "\${sid:-$session}" = "$session" ] && [ "$parent" -gt 1 ] && is_step "$parent"
  }
}
members() {
  for file in $(marked "REELHOST_OWNER=$marker"); do
    pid=\${file#/proc/} && pid=\${pid%/*}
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
`;

export interface ShellGuard {
  /** Sends the guard the id of the program's process group, which is also the id of its Unix session. Call it once. */
  watch(group: number, keepDaemons: boolean): void;
  /** Ends the guard, without any effect on the program. */
  stop(): void;
}

/**
 * Starts a shell that reads a pipe from this process, and kills the program if the pipe closes before `stop`. Call this
 * before the program starts. Until `watch` is called, the guard finds the program and its process group by `marker` in
 * the program's environment. In an image without a shell, programs run unguarded.
 *
 * With `keepDaemons`, a command under `timeout` survives if a cancel has ended its parent, because it then looks like a
 * daemon. In the Go SDK such a command also survives if the job's program is `timeout` itself.
 */
export function startGuard(marker: string): ShellGuard {
  const shell = spawn('/bin/sh', ['-c', GUARD_SCRIPT, 'reelhost-guard'], {
    cwd: '/',
    env: { PATH: `/usr/bin:/bin:${process.env['PATH'] ?? ''}`, ...guardEnvironment(), marker },
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
  });
  shell.on('error', () => undefined).unref();
  if (shell.pid === undefined) return { watch() {}, stop() {} };
  // Call `unref()` only if it exists, because Bun's pipes lack it.
  (shell.stdin as Socket).on('error', () => undefined).unref?.();
  return {
    watch: (group, keepDaemons) => void shell.stdin.write(`${group}${keepDaemons ? ` ${group}` : ''}\n`),
    stop: () => void shell.kill('SIGKILL'),
  };
}
