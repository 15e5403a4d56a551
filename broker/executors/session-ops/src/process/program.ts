/**
 * Runs a program for an op in the session's directory, within the op's limits on time, memory, processes, disk space,
 * the number of files and their size.
 *
 * The free space in the session and on the disk is checked before the program starts, and the limits are enforced while
 * it runs. If it exceeds a limit other than time, the files that it created or enlarged are removed. A program that
 * exits by itself yields a result, whatever its exit code. If it cannot start or finish, an error says why.
 */
import { constants } from 'node:fs';
import { access } from 'node:fs/promises';
import { TaskError } from '@reelhost/sdk';
import { endedByStopSignal, interruptIfStopping } from '@reelhost/sdk/internal';
import { abortReason, type OpRun } from '../ops/op.js';
import {
  findBreach,
  hostDiskFull,
  hostRoom,
  measure,
  removeGrown,
  type SessionBounds,
  watchSession,
} from '../session/disk-usage.js';
import { type ChildOutcome, type ChildStdio, runChild } from './child.js';
import { type Command, limited, yieldToOthers } from './kernel-limits.js';
import { type ProcessTree, signalTree } from './process-tree.js';
import { breachError, killedError } from './resource-errors.js';
import type { MemoryCompetitor, ResourceBreach } from './resource-watch.js';

/** A time limit for programs whose op names none, in seconds. */
export const MAX_TIMEOUT_SEC = 86_400;
/** The exit code with which a shell reports SIGKILL. */
const KILLED = 137;
/** The exit code with which a sandbox reports that its program has died of SIGHUP. */
const HUNG_UP = 129;
const KILL_CANCELLED_AFTER_MS = 500;

/** What to run. */
export interface ProgramRequest extends Command {
  /** The program's name in messages. */
  readonly name: string;
  /**
   * The real program, if `program` is only a wrapper around it. It is checked for being executable before the start.
   */
  readonly inner?: string;
  /** The whole environment. */
  readonly environment: Readonly<Record<string, string>>;
  /** What the program can read from its descriptors 3, 4 and so on. */
  readonly inputs?: readonly Uint8Array[] | undefined;
  /** See the option of `runChild`. */
  readonly reportsFirstProcess?: boolean | undefined;
  readonly timeoutSec?: number | null | undefined;
  /** False for a program that writes nothing to the session: then its disk space is not watched. */
  readonly writes?: boolean;
  readonly stdio?: ChildStdio | undefined;
  readonly competitor?: MemoryCompetitor | undefined;
  onStdout?(chunk: Buffer): void;
  onStderr?(chunk: Buffer): void;
  readonly onStarted?: ((tree: ProcessTree) => void) | undefined;
  /** Called as soon as the program is gone, with all its processes. */
  onEnded?(end: ProgramEnd): void;
}

/** How a program ended by itself. */
export type ProgramEnd = Extract<ChildOutcome, { kind: 'ended' }>;

/**
 * @throws TaskError timeout, cancelled, memory_limit, process_limit, disk_full, output_too_large, `<name>_unavailable`
 */
export async function runProgram(run: OpRun, request: ProgramRequest): Promise<ProgramEnd> {
  const { services, sessionDir } = run;
  const { name, writes = true } = request;
  const bounds: SessionBounds = {
    totalBytes: services.sessionQuotaBytes,
    fileBytes: Math.min(run.maxOutputBytes, services.maxOutputBytes),
    entries: services.sessionMaxFiles,
    hostReserveBytes: run.hostReserveBytes,
    cache: run.cache,
    mayExceedBounds: run.mayExceedBounds,
  };
  const diskRoom = (): Promise<number> => hostRoom(sessionDir, bounds.hostReserveBytes, bounds.cache);
  const before = await measure(sessionDir, bounds.entries);
  // Wait until the space of evicted cache entries shows as free, because the kernel's file size limit is computed from
  // the free space, and is fixed when the program starts.
  if (writes) await bounds.cache?.settle(run.signal);
  const room = Math.min(bounds.totalBytes - before.bytes, await diskRoom());
  if (writes && (room <= 0 || before.overflow !== undefined))
    throw (
      (await findBreach(sessionDir, { ...bounds, totalBytes: bounds.totalBytes - 1 }, before.files)) ??
      hostDiskFull(bounds.hostReserveBytes)
    );
  // Check the program first, because a wrapper that cannot start it would only return an exit code of its own.
  await access(request.inner ?? request.program, constants.X_OK).catch((error: NodeJS.ErrnoException) => {
    throw unavailable(name, error.code);
  });

  let breach: TaskError | undefined;
  const ends: (() => void)[] = [];
  const largestFile = Math.max(0, Math.min(bounds.fileBytes, room + before.largestBytes));
  const { program, argv } = limited(request, largestFile, services.resources.bounds.tasks);
  const outcome = await runChild(
    {
      program,
      argv,
      env: request.environment,
      cwd: sessionDir,
      marker: services.nextMarker(),
      signal: run.signal,
      stdio: request.stdio,
      hidesInherited: true,
      reportsFirstProcess: request.reportsFirstProcess,
      ...(request.inputs && { inputs: request.inputs }),
      timeoutMs: (request.timeoutSec ?? MAX_TIMEOUT_SEC) * 1_000,
      ...(request.onStdout && { onStdout: request.onStdout }),
      ...(request.onStderr && { onStderr: request.onStderr }),
      onStarted(pid, stop, tree) {
        yieldToOthers(pid, services.priority);
        ends.push(services.hold.attend(tree, run));
        if (run.peak !== undefined) ends.push(run.peak.watch(tree));
        request.onStarted?.(tree);
        if (Number.isFinite(run.timeLimitMs)) ends.push(killWhenCancelled(run.signal, tree));
        const end = (error: TaskError): void => {
          breach ??= error;
          stop('bound');
        };
        const onBreach = (found: ResourceBreach): void => end(breachError(name, found, services.executorName));
        ends.push(services.resources.watch(tree, onBreach, services.priority, undefined, request.competitor));
        if (writes) ends.push(watchSession(sessionDir, bounds, before.files, end).stop);
      },
    },
    services.guardian,
  );
  for (const end of ends) end();
  // Report overlong arguments as the job's own error. `<name>_unavailable` would blame the host, and could make the
  // executor withdraw its tasks.
  if (outcome.kind === 'not_started' && outcome.code === 'E2BIG')
    throw new TaskError('argv_not_allowed', `the arguments of ${name} are too long for this system; split the work`);
  if (outcome.kind === 'not_started') throw unavailable(name, outcome.code, outcome);
  request.onEnded?.(outcome);
  const isSignalled = outcome.exitCode === HUNG_UP || endedByStopSignal(name, outcome);
  const isInterrupted = outcome.stopped === null && isSignalled && (await interruptIfStopping(run.signal));
  await run.waitForDisks?.();
  if (breach === undefined && outcome.stopped === null && outcome.exitCode === KILLED) breach = killedError(name);
  if (breach === undefined && writes) {
    // Check the limits once more, because the program may end between two polls, or at the kernel's file size limit. A
    // file that hit the kernel's limit is exactly as large as allowed, so after a failure the check uses limits that
    // are one byte lower.
    const met = outcome.exitCode === 0 ? 0 : 1;
    const { fileBytes, totalBytes } = bounds;
    const tight = { ...bounds, fileBytes: fileBytes - met, totalBytes: totalBytes - met };
    breach = await findBreach(sessionDir, tight, before.files);
    // After a failure, check for a full disk too. The kernel's file size limit is capped by the free space, so the
    // program may have failed because it reached the space that is reserved for the host.
    if (met === 1 && (await diskRoom()) <= 0) breach ??= hostDiskFull(bounds.hostReserveBytes);
  }
  if (breach) {
    if (writes && run.keepsFiles !== true) await removeGrown(sessionDir, before.files);
    throw breach;
  }
  if (outcome.stopped === 'timeout')
    throw new TaskError(
      'timeout',
      `${name} did not finish within ${request.timeoutSec ?? MAX_TIMEOUT_SEC} s and was stopped`,
    );
  if (outcome.stopped !== null || isInterrupted) throw abortReason(run.signal);
  return outcome;
}

/**
 * Kills a cancelled op's program after a short delay. After SIGTERM an encoder first finishes its buffered frames,
 * which a cancelled op does not need, and which would delay a hand-back.
 */
function killWhenCancelled(signal: AbortSignal, tree: ProcessTree): () => void {
  let timer: NodeJS.Timeout | undefined;
  const onAbort = (): void => {
    if (abortReason(signal).code === 'cancelled')
      timer = setTimeout(signalTree, KILL_CANCELLED_AFTER_MS, tree, 'SIGKILL');
  };
  signal.addEventListener('abort', onAbort, { once: true });
  return () => {
    signal.removeEventListener('abort', onAbort);
    clearTimeout(timer);
  };
}

function unavailable(name: string, code: string | undefined, cause?: unknown): TaskError {
  const message = `${name} can no longer be started on this host (${code ?? 'unknown'})`;
  return new TaskError(`${name}_unavailable`, message, { retryable: true, cause });
}
