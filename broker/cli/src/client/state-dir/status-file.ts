/**
 * Reads and writes `up.status.json`, in which the supervisor records each change of its state for `reelhost status`.
 */

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { HOST_FILES, readHostFile, writeHostFile } from '@reelhost/daemon/host/host-files';
import { isEarlierBoot } from '@reelhost/daemon/platform/boot';
import { hasProcessEnded, processMark } from '@reelhost/daemon/platform/processes';
import type { BencherConfig } from '../../config/bencher-table.js';
import type { ConfigSource, FaultyFile } from '../../config/config-source.js';
import type { PartVariable, PartView } from '../../config/part.js';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { version } from '../../version.js';

/** The status of one component (`part` in JSON). Times are Unix milliseconds. */
export interface UpPartStatus {
  readonly name: string;
  /** The name by which the broker knows it, if it is an executor. */
  readonly executor?: string | undefined;
  /** The watched folder, if it is a `[[watch]]`. */
  readonly folder?: string | undefined;
  /** The file of `config.d` that defines it, if any. */
  readonly definedIn?: string | undefined;
  readonly variables?: readonly PartVariable[] | undefined;
  /** An executor's `stop_sec`. */
  readonly stopSec?: number | undefined;
  /** A task's `stop_signal`, if it has one. */
  readonly stopSignal?: string | undefined;
  /** Set if an executor's `env` has a `PATH`. */
  readonly hasOwnPath?: boolean | undefined;
  /** Set for an executor with `resident = true`. */
  readonly resident?: boolean;
  /** Set for an executor that is part of reelhost. */
  readonly builtIn?: boolean;
  /** The jobs after which the component will stop or restart, if it is draining. */
  readonly leavesAfter?: readonly string[] | null;
  /**
   * In `waiting`, the component waits for its start or restart. In `standby`, it is stopped until a job needs it. In
   * `failed`, `up` has given up on it, permanently unless `startsAt` is set.
   */
  readonly phase: PartView['state']['phase'];
  /** When `phase` began, in Unix milliseconds. */
  readonly since: number;
  /** Null while it has no process. */
  readonly pid: number | null;
  /** A fingerprint that distinguishes the process from a later one with the same id. See @reelhost/daemon/platform/processes. */
  readonly mark: string | null;
  readonly restarts: number;
  /**
   * When the component starts again, in Unix milliseconds. Null unless a start is scheduled. After that time, a
   * resident executor must still wait for its resources.
   */
  readonly startsAt: number | null;
  /** Why `up` has given up on the component. */
  readonly reason: string | null;
  /** Why the component last failed, usually in words from its own log or standard error. */
  readonly lastError: string | null;
  /**
   * Whether the component is an executor that has not connected since its last crash. The field is missing if `up` runs
   * no broker.
   */
  readonly crashed?: boolean;
  /** Null if it has never exited. */
  readonly lastExit: {
    /** The exit code. Null if there is none, as when a signal ended the process. */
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

/** The content of `up.status.json`. */
export interface UpStatus {
  readonly schema: 'reelhost.up-status/1';
  readonly pid: number;
  /** A fingerprint that distinguishes the process from a later one with the same id. */
  readonly mark: string | null;
  /**
   * Identifies the system boot during which `up` wrote this file. A file from an earlier boot is stale, because all the
   * processes that it lists have ended.
   */
  readonly boot?: string | null;
  /** The version of `up`. Releases before 0.16.0 do not write it. `status --json` leaves it out. */
  readonly version?: string;
  readonly config: string;
  readonly startedAt: number;
  /** The file that a reload reads. */
  readonly source?: ConfigSource | undefined;
  /**
   * The Bencher settings, without the key. `reelhost doctor` needs them, because the flags of `bencher up` are in no
   * other file.
   */
  readonly bencher?: BencherConfig | undefined;
  /** Whether `up` is stopping. */
  readonly stopping?: boolean;
  /** Whether `up` accepts the `stop` request. */
  readonly takesStop?: boolean;
  /** The components that it supervises. */
  readonly parts: readonly UpPartStatus[];
  /** The tasks that have `offer`, but are not offered because they lack the key `sandbox`. */
  readonly withheldOffers?: readonly string[];
  /** The files of `config.d` that the host has left out. */
  readonly faultyFiles?: readonly FaultyFile[];
  /** The scripts of the running executors. `status --json` leaves them out. */
  readonly scripts?: readonly LoadedScript[];
  /** The result of {@link encodeNextTasks}, if a task is about to restart or stop. `status --json` leaves it out. */
  readonly nextTasks?: string | undefined;
}

/** A `[[task]]`'s name, and the attributes that it will register after its restart. */
type NextTask = readonly [name: string, attributes: Readonly<Record<string, unknown>>];

export function upStatusFile(stateDir: string): string {
  return join(stateDir, HOST_FILES.upStatus);
}

/** Writes the status file, with this process as the supervisor. */
export function writeUpStatus(stateDir: string, content: Omit<UpStatus, 'schema' | 'pid' | 'mark'>): void {
  const status: UpStatus = {
    schema: 'reelhost.up-status/1',
    pid: process.pid,
    mark: processMark(process.pid),
    version,
    takesStop: true,
    ...content,
  };
  writeHostFile(stateDir, 'upStatus', status);
}

/** Reads the file; null when it is missing, broken or from an earlier boot. */
export function readUpStatus(stateDir: string): UpStatus | null {
  try {
    const status = JSON.parse(readHostFile(stateDir, 'upStatus')) as UpStatus;
    // An older release's file has no `boot`. Treat it as stale if it names this process's pid, because an earlier
    // process with the same pid must have written it.
    const isStale = status.boot === undefined ? status.pid === process.pid : isEarlierBoot(status.boot);
    return status.schema === 'reelhost.up-status/1' && !isStale ? status : null;
  } catch {
    return null;
  }
}

/**
 * Returns a line to append to an error message if the status file has another boot id, or else ''. The line says that
 * another machine may be using the state directory. That is not certain, because this machine also leaves such a file
 * if it crashes and reboots.
 */
export function otherMachineHint(stateDir: string): string {
  try {
    if (!isEarlierBoot((JSON.parse(readHostFile(stateDir, 'upStatus')) as UpStatus).boot)) return '';
  } catch {
    return '';
  }
  return `\nanother machine may be using ${stateDir}; if so, set REELHOST_STATE_DIR to a folder on this machine's own disk`;
}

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

/** Whether `up` has begun to stop, or has no status file. */
export function isUpStopping(up: UpStatus | null): boolean {
  return up === null || (up.stopping ?? up.parts.some(({ phase }) => phase === 'stopping' || phase === 'stopped'));
}

/** Signals `up`, unless it is gone. @throws CommandError if it belongs to another user, or cannot be identified */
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

/** Converts the supervisor's view of a component to its entry in the status file. */
export function describePart(part: PartView): Omit<UpPartStatus, 'lastError'> {
  const { name, executor, folder, definedIn, variables, stopSec, stopSignal, hasOwnPath, state } = part;
  const pid = state.phase === 'running' || state.phase === 'stopping' ? state.pid : null;
  return {
    name,
    executor,
    folder,
    definedIn,
    variables,
    stopSec,
    stopSignal,
    hasOwnPath,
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

/**
 * Encodes the tasks as JSON in base64, because the redaction of the status file would replace the placeholder that
 * follows one named `token`. Pass only attributes that the task registers, which the broker shows to its clients too.
 */
export function encodeNextTasks(tasks: readonly NextTask[]): string | undefined {
  return tasks.length === 0 ? undefined : Buffer.from(JSON.stringify(tasks)).toString('base64');
}

/** Returns the attributes that a task will have after its restart, or undefined if a running `up` announces none. */
export function nextAttributes(task: string, up: UpStatus | null): NextTask[1] | undefined {
  if (up?.nextTasks === undefined || !isUpAlive(up)) return undefined;
  return new Map(JSON.parse(Buffer.from(up.nextTasks, 'base64').toString()) as NextTask[]).get(task);
}
