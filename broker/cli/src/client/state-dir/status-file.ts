/** `up.status.json`: the state of the supervisor for `reelhost status`. Written at every change. */

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { HOST_FILES, readHostFile, writeHostFile } from '@reelhost/daemon/host-files';
import { isEarlierBoot } from '@reelhost/daemon/internal';
import { hasProcessEnded, processMark } from '@reelhost/daemon/processes';
import type { BencherConfig } from '../../config/bencher-table.js';
import type { ConfigSource } from '../../config/config-source.js';
import type { PartVariable, PartView } from '../../config/part.js';
import { CommandError, ExitCode } from '../../exit-codes.js';

/** One part in the file. Times are unix milliseconds. */
export interface UpPartStatus {
  readonly name: string;
  /** The name by which the broker knows it, if it is an executor. */
  readonly executor?: string | undefined;
  /** The watched folder, if it is a `[[watch]]`. Missing up to 0.14.0. */
  readonly folder?: string | undefined;
  readonly variables?: readonly PartVariable[] | undefined;
  /** An executor's `stop_sec`. Missing before 0.6.0. */
  readonly stopSec?: number | undefined;
  /** A task's `stop_signal`, if it has one. */
  readonly stopSignal?: string | undefined;
  /** Set for an executor with `resident = true`. */
  readonly resident?: boolean;
  /** Set for an executor that is part of reelhost. Missing before 0.12.0. */
  readonly builtIn?: boolean;
  /** It is about to stop or restart, after these jobs. */
  readonly leavesAfter?: readonly string[] | null;
  /** `waiting`: for its start or restart. `standby`: stopped until a job needs it. `failed`: `up` has given up, for good unless `startsAt` is set. */
  readonly phase: PartView['state']['phase'];
  /** When `phase` began, in Unix milliseconds. */
  readonly since: number;
  /** Null while it has no process. */
  readonly pid: number | null;
  /** Tells the process from a later one with the same id. See @reelhost/daemon/processes. */
  readonly mark: string | null;
  readonly restarts: number;
  /** When it starts again, in Unix milliseconds. Null unless it waits for that. A resident executor then still waits for its turn. */
  readonly startsAt: number | null;
  /** Why `up` has given up on it. */
  readonly reason: string | null;
  /** What it said last when it failed. */
  readonly lastError: string | null;
  /** It is an executor that has not connected since its last crash. Missing up to 0.7.0, and if `up` runs no broker. */
  readonly crashed?: boolean;
  /** Null if it has never exited. */
  readonly lastExit: {
    /** Null if it gave none, as when a signal ended it. */
    readonly code: number | null;
    readonly signal: string | null;
    readonly at: number;
  } | null;
}

/** The script of a running executor, as it was when the process started. */
export interface LoadedScript {
  readonly pid: number;
  readonly file: string;
  readonly fingerprint: string;
}

/** The content of the file. */
export interface UpStatus {
  readonly schema: 'reelhost.up-status/1';
  readonly pid: number;
  /** Tells the process from a later one with the same id. */
  readonly mark: string | null;
  /** The boot in which all its processes ran. Missing before 0.3.0. */
  readonly boot?: string | null;
  readonly config: string;
  readonly startedAt: number;
  /** The file that a reload reads. */
  readonly source?: ConfigSource | undefined;
  /** For `reelhost doctor`, which cannot read the flags of `bencher up` from a file. It holds no key. */
  readonly bencher?: BencherConfig | undefined;
  /** Missing in releases that take no requests. */
  readonly stopping?: boolean;
  /** It knows the request `stop`. Missing before 0.5.0. */
  readonly takesStop?: boolean;
  /** The components that it supervises. */
  readonly parts: readonly UpPartStatus[];
  /** Missing up to 0.13.0. `status --json` leaves it out. */
  readonly scripts?: readonly LoadedScript[];
}

/** The path of the file. */
export function upStatusFile(stateDir: string): string {
  return join(stateDir, HOST_FILES.upStatus);
}

/** Writes the file. */
export function writeUpStatus(stateDir: string, content: Omit<UpStatus, 'schema' | 'pid' | 'mark'>): void {
  const status: UpStatus = {
    schema: 'reelhost.up-status/1',
    pid: process.pid,
    mark: processMark(process.pid),
    takesStop: true,
    ...content,
  };
  writeHostFile(stateDir, 'upStatus', status);
}

/** Reads the file; null when it is missing, broken or from an earlier boot. */
export function readUpStatus(stateDir: string): UpStatus | null {
  try {
    const status = JSON.parse(readHostFile(stateDir, 'upStatus')) as UpStatus;
    // This process would have written `boot`, so a file without it is from an earlier owner of the pid.
    const isStale = status.boot === undefined ? status.pid === process.pid : isEarlierBoot(status.boot);
    return status.schema === 'reelhost.up-status/1' && !isStale ? status : null;
  } catch {
    return null;
  }
}

/**
 * A further line for an error about an unusable state directory, or '' unless the file names another boot. A crash
 * before a reboot leaves such a file too, so this is no reason to give up sooner.
 */
export function otherMachineHint(stateDir: string): string {
  try {
    if (!isEarlierBoot((JSON.parse(readHostFile(stateDir, 'upStatus')) as UpStatus).boot)) return '';
  } catch {
    return '';
  }
  return `\nanother machine may be using ${stateDir}; if so, set REELHOST_STATE_DIR to a folder on this machine's own disk`;
}

/** Removes the file at the end. */
export function removeUpStatus(stateDir: string): void {
  rmSync(upStatusFile(stateDir), { force: true });
}

/** Whether the process that wrote the file still runs. True when in doubt, as when /proc or `ps` cannot be read. */
export function isUpAlive({ pid, mark }: UpStatus): boolean {
  return !hasProcessEnded(pid, mark);
}

/** Whether the file's process id certainly still belongs to the process that wrote it. */
export function isUpIdentified({ pid, mark }: UpStatus): boolean {
  return mark !== null && processMark(pid) === mark;
}

/** Whether it has begun to stop, or is gone. */
export function isUpStopping(up: UpStatus | null): boolean {
  return up === null || (up.stopping ?? up.parts.some(({ phase }) => phase === 'stopping' || phase === 'stopped'));
}

/** Signals it, unless it is gone. @throws CommandError if it belongs to another user, or cannot be identified */
export function signalUp(up: UpStatus, signal: NodeJS.Signals): void {
  if (!isUpIdentified(up)) {
    if (!isUpAlive(up)) return;
    const message = `cannot tell whether process ${up.pid} is still "reelhost up", so it got no signal; check it with: ps -p ${up.pid}`;
    throw new CommandError(ExitCode.unhealthy, message);
  }
  try {
    process.kill(up.pid, signal);
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ESRCH') return;
    const message = `process ${up.pid} belongs to another user; run this command as the one who started it`;
    throw new CommandError(ExitCode.unexpected, message, { cause });
  }
}

/** What the supervisor knows of a part. */
export function describePart(part: PartView): Omit<UpPartStatus, 'lastError'> {
  const { name, executor, folder, variables, stopSec, stopSignal, state } = part;
  const pid = state.phase === 'running' || state.phase === 'stopping' ? state.pid : null;
  return {
    name,
    executor,
    folder,
    variables,
    stopSec,
    stopSignal,
    phase: state.phase,
    since: state.since,
    pid,
    mark: pid === null ? null : processMark(pid),
    restarts: state.restarts,
    startsAt: state.phase === 'waiting' ? state.until : ((state.phase === 'failed' ? state.retry?.at : null) ?? null),
    reason: state.phase === 'failed' ? state.reason : null,
    lastExit: state.lastExit,
  };
}
