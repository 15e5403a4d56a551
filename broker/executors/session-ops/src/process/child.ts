/**
 * Runs one program: no shell, no input, an environment built from nothing, a process group of its own. Memory stays
 * bounded, however much the program prints.
 *
 * Order of events: start → the guard is notified → output goes to the caller as it comes → `exit` → leftover processes
 * get their grace period, if any → the rest of the process tree is killed → the pipes are drained, at most DRAIN_MS →
 * outcome. A run ends with `exit` and not with `close`, because a grandchild may hold the pipe open.
 *
 * An abort or a time limit sends SIGTERM to the tree, and SIGKILL after KILL_AFTER_MS. A limit violation or the
 * broker's order to kill the job sends SIGKILL at once, also during that time. The outcome comes when the tree is gone.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import type { Socket } from 'node:net';
import { constants } from 'node:os';
import type { Duplex, Readable, Writable } from 'node:stream';
import { awakeClock } from '@reelhost/protocol/internal';
import { onKillOrder } from '@reelhost/sdk/internal';
import { isTakenDown, onFirstProcess, SANDBOX_FDS, type SandboxLink } from '../sandbox/sandbox-link.js';
import type { Guardian } from './guardian.js';
import { coversFrom } from './inherited-files.js';
import { withOomScore } from './kernel-limits.js';
import { KillDeadline } from './kill-deadline.js';
import { awaitLeftovers, countForks, hasLeftNothing, type LeftoverGrace } from './leftovers.js';
import { DAEMON_PREFIX, MARKER_VARIABLE, TERMINATE_PREFIX } from './marker.js';
import { KILL_AFTER_MS, type ProcessTree, signalTree, sweepTree } from './process-tree.js';

const DRAIN_MS = 1_500;
/** The minimum delay between timeout checks, so a program suspended just before its timeout causes no busy loop. */
const MIN_RECHECK_MS = 100;
/** The descriptor on which a program writes the progress that `onProgress` receives. 3 and 4 are for `inputs`. */
export const PROGRESS_FD = 5;

/**
 * The standard streams of a program that is part of the user's shell pipeline. The program gets the sockets themselves,
 * so a slow reader slows it down.
 */
export interface ChildStdio {
  /** The standard input, as a socket or a descriptor. */
  stdin?: Socket | number | undefined;
  /** Replaces `onStdout`. */
  stdout?: Socket | undefined;
  /** Descriptors for standard output and error. They replace `onStdout` and `onStderr`. */
  outputs?: readonly [number | Socket, number | Socket] | undefined;
  onProgress?: ((chunk: Buffer) => void) | undefined;
}

/** What to run. Paths are absolute; `env` is the whole environment (only the variable with `marker` is added). */
export interface ChildRequest {
  program: string;
  argv: readonly string[];
  cwd: string;
  env: Readonly<Record<string, string>>;
  /** Identifies the run's processes, and must be unique for each run; see marker.ts. */
  marker: string;
  /** What the program can read from its descriptors 3, 4 and so on. */
  inputs?: readonly Uint8Array[];
  onStdout?: (chunk: Buffer) => void;
  onStderr?: (chunk: Buffer) => void;
  stdio?: ChildStdio | undefined;
  /** The program's umask. It defaults to that of this process. */
  umask?: number | undefined;
  /** The program's `oom_score_adj` on Linux. It defaults to that of this process. */
  oomScore?: number | undefined;
  /** Aborting this signal stops the program's process tree, and sets `stopped` in the outcome. */
  signal?: AbortSignal;
  /** The run's time limit in milliseconds. There is none if it is 0 or absent. */
  timeoutMs?: number;
  /**
   * Called once the program has started. With `stop`, the caller can end the process tree, for example over a quota.
   */
  onStarted?: (pid: number, stop: (reason: StopReason) => void, tree: ProcessTree) => void;
  /** The time from SIGTERM to SIGKILL for all processes of a stopped run, even if the program exits before them. */
  killAfterMs?: number;
  /** Called once when `killAfterMs` is over, and returns by how much SIGKILL is postponed. */
  extensionMs?: () => number;
  /** Once this signal has fired, SIGKILL follows a SIGTERM, even an earlier one, within `killAfterMs`. */
  force?: { readonly signal: AbortSignal; readonly killAfterMs: number };
  /** Called when the tree gets SIGKILL. */
  onKill?: () => void;
  /**
   * Spares the daemons that the program starts, until this signal fires. Until then, only the program's process group
   * and its descendants are killed and awaited, so the daemons can outlive the run and this process. An abort or a
   * timeout sends the daemons only SIGTERM, and the caller must end them. If this signal fires after such an abort or
   * timeout, the daemons are killed, even if `runChild` has returned.
   */
  sparesDaemonsUntil?: AbortSignal | undefined;
  /** If this process dies before it has stopped the run, the guard sends SIGTERM shortly before its SIGKILL. */
  terminatesAtCrash?: boolean;
  /**
   * Gives the processes that a trusted program leaves behind a grace period, followed by SIGTERM. By default they are
   * killed at once.
   */
  leftovers?: LeftoverGrace;
  /**
   * Connects the run to a task's sandbox. The grace period of `leftovers` applies in the sandbox too, but every process
   * there counts as part of the process tree, even a host that the program starts.
   */
  sandbox?: SandboxLink;
  /**
   * Set if the program is bubblewrap with `INFO_WORDS`, but without a `sandbox`. The end of the sandbox's first process
   * then proves that no process is left, which saves a search of all processes.
   */
  reportsFirstProcess?: boolean | undefined;
  /**
   * Hides the descriptors that this process has inherited, so that the program does not get them. `sandbox` implies it.
   */
  hidesInherited?: boolean;
}

/** Why a run was stopped before its own end. */
export type StopReason = 'aborted' | 'timeout' | 'bound';

/** How a run ended. */
export type ChildOutcome =
  | {
      kind: 'ended';
      /** 128 + signal number when a signal ended it, as in a shell. */
      exitCode: number;
      signal: NodeJS.Signals | null;
      stopped: StopReason | null;
      durationMs: number;
      /** False when some process of the tree survived SIGKILL for seconds. */
      treeGone: boolean;
      /** The names of the leftover processes that were still running after their grace period. */
      killed?: readonly string[];
      /** Set if the tree got SIGKILL because it was still running this many milliseconds after SIGTERM. */
      killedAfterMs?: number;
      /** True if the output may be incomplete, because a process outside the tree still had a pipe open. */
      isOutputCut?: boolean;
    }
  | { kind: 'not_started'; code: string; message: string };

/** Runs the program to its end. Never rejects. */
export async function runChild(request: ChildRequest, guardian?: Guardian): Promise<ChildOutcome> {
  await guardian?.start();
  const startedAt = awakeClock.now();
  if (request.signal?.aborted) return endedEarly('aborted');

  const { leftovers, sandbox, sparesDaemonsUntil } = request;
  const marker = sparesDaemonsUntil ? `${DAEMON_PREFIX}${request.marker}` : request.marker;
  const forksBefore = leftovers === undefined ? Number.NaN : countForks();
  let child: ReturnType<typeof launch>;
  const ownUmask = request.umask === undefined ? undefined : process.umask(request.umask);
  try {
    child = withOomScore(request.oomScore, () => launch(request, marker));
  } catch (error) {
    return notStarted(error);
  } finally {
    if (ownUmask !== undefined) process.umask(ownUmask);
  }
  const failure = new Promise<Error>((resolve) => child.once('error', resolve));
  const { pid } = child;
  if (pid === undefined) return notStarted(await failure);

  const isTrusted = leftovers !== undefined && sandbox === undefined;
  const tree: ProcessTree = { leader: pid, marker, isTrusted };
  const withoutDaemons: ProcessTree = { ...tree, marker: '' };
  const treeToKill = (): ProcessTree => (sparesDaemonsUntil?.aborted === false ? withoutDaemons : tree);
  guardian?.watch(pid, request.terminatesAtCrash === true ? `${TERMINATE_PREFIX}${marker}` : marker);
  const onProgress = request.stdio?.onProgress;
  const pipes = [
    child.stdout?.on('data', (chunk: Buffer) => request.onStdout?.(chunk)),
    child.stderr?.on('data', (chunk: Buffer) => request.onStderr?.(chunk)),
    onProgress && (child.stdio.at(PROGRESS_FD) as Readable).on('data', onProgress),
  ].filter((pipe) => pipe !== undefined);
  const drained = Promise.all(pipes.map(ended));

  let stopped: StopReason | null = null;
  let exited = false;
  let killedAfterMs: number | undefined;
  const deadline = new KillDeadline(request.force, (afterMs) => {
    const hasHit = signalTree(afterMs === undefined ? tree : treeToKill(), 'SIGKILL');
    if (hasHit && stopped !== null) killedAfterMs = afterMs;
    request.onKill?.();
  });
  const stop = (reason: StopReason): void => {
    // A program that has exceeded a limit gets no grace period, and loses the rest of one that has begun.
    if (reason === 'bound') deadline.killNow();
    if (stopped !== null || exited) return;
    stopped = reason;
    if (reason === 'bound') return;
    // Cancel the SIGTERM that the guard would send at a crash, because a second SIGTERM could interrupt the program
    // while it saves.
    if (request.terminatesAtCrash === true) guardian?.watch(pid, marker);
    terminate(tree);
    deadline.start(request.killAfterMs ?? KILL_AFTER_MS, request.extensionMs);
  };
  const onAbort = (): void => stop('aborted');
  request.signal?.addEventListener('abort', onAbort, { once: true });
  const endKillOrder = request.signal && onKillOrder(request.signal, () => deadline.killNow());
  const endLimit = request.timeoutMs ? limitTime(tree, request.timeoutMs, () => stop('timeout')) : undefined;
  const exit = new Promise<{ code: number | null; signal: NodeJS.Signals | null }>((resolve) => {
    child.once('exit', (code, signal) => resolve({ code, signal }));
  });
  request.onStarted?.(pid, stop, tree);
  const sockets = sandbox === undefined ? [] : [SANDBOX_FDS.info, SANDBOX_FDS.channel].map((fd) => socketAt(child, fd));
  if (sockets[0] && sockets[1]) sandbox?.attend(sockets[0], sockets[1], tree);
  // Keep this pid out of `tree`, whose members get signals. Without a handshake, it may be another process's by now.
  let firstPid: number | undefined;
  const info = request.reportsFirstProcess === true ? socketAt(child, SANDBOX_FDS.info) : undefined;
  if (info !== undefined)
    onFirstProcess(info, (reported) => {
      firstPid = reported;
    });
  if (request.signal?.aborted) stop('aborted');

  const { code, signal } = await exit;
  // Closing these sockets ends a sandbox that is still waiting for its start.
  for (const socket of sockets) socket.destroy();
  info?.destroy();
  const init = firstPid === undefined ? tree.init : { pid: firstPid, start: null };
  const isClear = init ? await isTakenDown(init) : leftovers !== undefined && hasLeftNothing(tree, forksBefore);
  const overdue =
    leftovers === undefined || isClear ? [] : await awaitLeftovers(treeToKill(), leftovers, () => stopped !== null);
  exited = true;
  const killed = stopped === null ? overdue : [];
  if (leftovers !== undefined && killed.length > 0) {
    leftovers.onOverdue?.();
    terminate(treeToKill());
    deadline.start(leftovers.killAfterMs ?? KILL_AFTER_MS);
  }
  // Processes that have got SIGTERM can save their work until SIGKILL is sent, although the program is gone.
  if (overdue.length > 0)
    await awaitLeftovers(
      treeToKill(),
      { graceMs: Number.POSITIVE_INFINITY, isHeld: () => false },
      () => deadline.hasPassed,
    );
  const durationMs = Math.round(awakeClock.now() - startedAt);
  deadline.cancel();
  endKillOrder?.();
  endLimit?.();
  request.signal?.removeEventListener('abort', onAbort);
  if (stopped !== null)
    sparesDaemonsUntil?.addEventListener('abort', () => signalTree({ marker, isTrusted }, 'SIGKILL'));
  const treeGone = isClear || (await sweepTree(treeToKill()));
  guardian?.release(pid);
  const isDrained = await withDeadline(drained, DRAIN_MS);
  for (const pipe of pipes) pipe.destroy();
  const exitCode = code ?? 128 + (constants.signals[signal as NodeJS.Signals] ?? 0);
  const losses = {
    ...(killed.length > 0 && { killed }),
    ...(killedAfterMs !== undefined && { killedAfterMs }),
    ...(!isDrained && { isOutputCut: true }),
  };
  return { kind: 'ended', exitCode, signal, stopped, durationMs, treeGone, ...losses };
}

/** Calls `onTimeout` when the tree has run for `ms`. Returns a function that cancels this. */
function limitTime(tree: ProcessTree, ms: number, onTimeout: () => void): () => void {
  const startedAt = awakeClock.now();
  const check = (): void => {
    const leftMs = ms - (awakeClock.now() - startedAt) + (tree.excusedMs?.() ?? 0);
    if (leftMs <= 0) onTimeout();
    else timer = setTimeout(check, Math.max(leftMs, MIN_RECHECK_MS));
  };
  let timer = setTimeout(check, ms);
  return () => clearTimeout(timer);
}

function terminate(tree: ProcessTree): void {
  tree.isTerminating = true;
  signalTree(tree, 'SIGTERM');
  // A suspended program must continue so that it can handle SIGTERM.
  signalTree(tree, 'SIGCONT');
}

function launch(request: ChildRequest, marker: string): ChildProcess {
  const inputs = request.inputs ?? [];
  const { stdin = 'ignore', stdout = 'pipe', outputs, onProgress } = request.stdio ?? {};
  const stdio: (Socket | number | 'pipe' | 'ignore')[] = [
    stdin,
    outputs?.[0] ?? stdout,
    outputs?.[1] ?? 'pipe',
    ...inputs.map(() => 'pipe' as const),
  ];
  if (onProgress) {
    while (stdio.length < PROGRESS_FD) stdio.push('ignore');
    stdio[PROGRESS_FD] = 'pipe';
  }
  if (request.sandbox) {
    while (stdio.length < SANDBOX_FDS.channel) stdio.push('ignore');
    stdio.push('pipe', 'pipe', ...request.sandbox.files.map((file) => (typeof file === 'number' ? file : 'pipe')));
  }
  if (request.reportsFirstProcess === true) {
    while (stdio.length < SANDBOX_FDS.info) stdio.push('ignore');
    stdio[SANDBOX_FDS.info] = 'pipe';
  }
  if (request.sandbox || request.hidesInherited === true) stdio.push(...coversFrom(stdio.length));
  const child = spawn(request.program, request.argv, {
    cwd: request.cwd,
    env: { ...request.env, [MARKER_VARIABLE]: marker },
    stdio,
    detached: true,
    shell: false,
    windowsHide: true,
  });
  feed(child, 3, inputs);
  feed(child, SANDBOX_FDS.files, request.sandbox?.files ?? []);
  return child;
}

function feed(child: ChildProcess, firstFd: number, contents: readonly (number | Uint8Array)[]): void {
  for (const [index, bytes] of contents.entries()) {
    if (typeof bytes === 'number') continue;
    const pipe = child.stdio[firstFd + index] as Writable | null | undefined;
    // Ignore write errors. A program may end before it has read its inputs, and its exit code shows that.
    pipe?.on('error', () => undefined).end(bytes);
  }
}

function socketAt(child: ChildProcess, fd: number): Duplex {
  return (child.stdio.at(fd) as Duplex).on('error', () => undefined);
}

function notStarted(error: unknown): ChildOutcome {
  const { code, message } = error as NodeJS.ErrnoException;
  return { kind: 'not_started', code: code ?? 'UNKNOWN', message };
}

function endedEarly(stopped: StopReason): ChildOutcome {
  return { kind: 'ended', exitCode: 143, signal: 'SIGTERM', stopped, durationMs: 0, treeGone: true };
}

function ended(stream: NodeJS.ReadableStream): Promise<void> {
  return new Promise((resolve) => {
    stream.once('end', resolve);
    stream.once('close', resolve);
    stream.once('error', () => resolve());
  });
}

/** Resolves with whether the work ended in time. */
async function withDeadline(work: Promise<unknown>, ms: number): Promise<boolean> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<boolean>((resolve) => {
    // Wait two more turns of the event loop, one for the pipes to be read and one for them to close. If the event loop
    // was blocked, this timer fires before the pending I/O is handled.
    timer = setTimeout(() => setImmediate(() => setImmediate(resolve, false)), ms);
  });
  const isInTime = await Promise.race([work.then(() => true), late]);
  clearTimeout(timer);
  return isInTime;
}
