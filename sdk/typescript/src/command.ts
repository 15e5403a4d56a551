/**
 * Runs a program for a job, without a shell. The program leads a process group, and ends with the job, as does
 * everything that it has started. shell-guard.ts ends the program if this process is killed.
 *
 * On an abort, each process of the program's tree gets SIGTERM, and SIGKILL after {@link KILL_AFTER_MS}. Processes that
 * outlive the program get the same signals after a grace period. The program's output is then read for at most
 * {@link DRAIN_MS} more, because a process outside the tree may keep the pipes open for ever.
 */
import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { constants } from 'node:os';
import { basename } from 'node:path';
import type { LeftoverPeriod } from '@reelhost/protocol/internal';
import { TaskError } from './errors.js';
import { hostSettings } from './host-settings.js';
import { endedByStopSignal, interruptIfStopping } from './interruption.js';
import { onKillOrder } from './kill-order.js';
import { nextProgramMarker } from './own-process.js';
import type { OutputSink } from './printed-output.js';
import { ProcessTree } from './process-tree.js';
import { startGuard } from './shell-guard.js';

/** How a program is run. */
export interface CommandOptions {
  /** The working directory. Default: the session's directory, or else the working directory of this process. */
  readonly cwd?: string | undefined;
  /** The whole environment, to which `REELHOST_OWNER` and `REELHOST_JOB_ID` are added. Default: that of this process. */
  readonly env?: Readonly<Record<string, string>> | undefined;
  /** What the program reads from its standard input; default: nothing. */
  readonly input?: string | Uint8Array | undefined;
  /** If false, a non-zero exit code is returned. By default it fails the job. */
  readonly check?: boolean | undefined;
  /** The limit of the standard output, beyond which the job fails. The default is 64 MiB. */
  readonly maxOutputBytes?: number | undefined;
  /**
   * If true, a process that starts its own session, as with `setsid`, outlives the job and the executor. So does an
   * orphan that has left the program's process group. Default: whether `REELHOST_KEEP_DAEMONS` is 1.
   */
  readonly keepDaemons?: boolean | undefined;
}

/** The options that `run` accepts. A variable in `env` may be undefined, as in `process.env`, and is then not set. */
export type CommandInput = Omit<CommandOptions, 'env'> & {
  readonly env?: Readonly<Record<string, string | undefined>> | undefined;
};

/** A program that has ended. */
export interface CommandResult {
  /** The exit code, or 128 plus the signal's number if a signal ended the program. */
  readonly exitCode: number;
  readonly stdout: Buffer;
  /** The end of the program's standard error, at most 256 KiB. */
  readonly stderr: string;
}

const KILL_AFTER_MS = 5_000;
/** Replaces `KILL_AFTER_MS` while the executor stops, because it then has less time. See local-executor.ts. */
const KILL_AFTER_STOPPING_MS = 2_000;
/** How long processes may outlive the program that started them, such as the `xz` of `> >(xz > out.xz)`. */
export const LEFTOVER_GRACE_MS = 5_000;
const DRAIN_MS = 1_000;
const MAX_OUTPUT_BYTES = 64 * 1024 ** 2;
const MAX_STDERR_BYTES = 256 * 1024;
const MAX_LINE_CHARACTERS = 500;

/**
 * Runs a program until it ends. `signal` ends it early; `isStopping` returns whether the executor is stopping. `warn`
 * receives warnings about killed processes and lost output. If processes that the program started outlive it,
 * `noteLeftovers` receives the period from its exit until they ended or were killed. `beforeTerminate` is called
 * before the processes get SIGTERM.
 * @throws TaskError `command_failed`; the reason of `signal` after an abort
 */
export async function runCommand(
  argv: readonly string[],
  options: CommandInput,
  signal: AbortSignal,
  isStopping: () => boolean,
  warn: (message: string) => void,
  jobOutput?: OutputSink,
  noteLeftovers?: (period: LeftoverPeriod) => void,
  beforeTerminate?: () => void,
): Promise<CommandResult> {
  signal.throwIfAborted();
  const [program = '', ...args] = argv;
  const name = basename(program);
  const { cwd, env, input, check = true, maxOutputBytes = MAX_OUTPUT_BYTES } = options;
  const { keepDaemons = hostSettings().keepDaemons } = options;
  const stdio: SpawnOptions['stdio'] = [input === undefined ? 'ignore' : 'pipe', 'pipe', 'pipe'];
  const marker = nextProgramMarker(keepDaemons);
  const marked = { ...(env ?? process.env), REELHOST_OWNER: marker };
  const guard = startGuard(marker);
  let child: ChildProcess;
  try {
    child = spawn(program, args, { cwd, env: marked, stdio, detached: true });
  } catch (error) {
    guard.stop();
    throw error;
  }
  if (child.pid === undefined) {
    guard.stop();
    const [error] = (await once(child, 'error')) as [NodeJS.ErrnoException];
    // Set `notStarted`, which marks the failure as this host's fault, because another host may have the program. Leave
    // it out for a missing `cwd`, which gives the same error code but would be missing on another host too.
    const isHostFault = cwd === undefined || existsSync(cwd);
    throw new TaskError('command_failed', `${name} cannot be started: ${error.code ?? error.message}`, {
      ...(isHostFault && { details: { notStarted: true } }),
    });
  }
  guard.watch(child.pid, keepDaemons);
  const tree = new ProcessTree(child.pid, marker, keepDaemons);
  const ending = new Ending(tree, () => (isStopping() ? KILL_AFTER_STOPPING_MS : KILL_AFTER_MS), beforeTerminate);
  const abort = (): void => ending.terminate();
  signal.addEventListener('abort', abort, { once: true });
  const endKillOrder = onKillOrder(signal, () => void ending.kill());
  const output = collect(child, maxOutputBytes, abort);
  child.stderr?.on('data', (chunk: Buffer) => jobOutput?.('stderr', chunk));
  // Ignore write errors, because a program may end without reading its input.
  child.stdin?.on('error', () => undefined).end(input);
  try {
    const closed = once(child, 'close');
    const [code, ended] = (await once(child, 'exit')) as [number | null, NodeJS.Signals | null];
    const since = Date.now();
    const killed = await ending.finish();
    const { hadLeftovers, signalled } = ending;
    if (hadLeftovers)
      noteLeftovers?.({
        since,
        until: Date.now(),
        killed: killed.length > 0,
        ...(signalled !== undefined && { signalled }),
      });
    const isRead = await withinDrain(closed);
    const { stdout, stderr, isTooLong } = output();
    // A shutdown may have ended the program. Interrupt the job only if its handler then fails, because the handler may
    // have sent the signal itself or have a fallback.
    if (!isTooLong && endedByStopSignal(program, { exitCode: code, signal: ended }))
      await interruptIfStopping(signal, 'on_failure');
    signal.throwIfAborted();
    if (killed.length > 0) {
      warn(`killed ${killed.join(', ')}, still running ${LEFTOVER_GRACE_MS / 1_000} s after ${name} had exited`);
    }
    if (!isRead)
      warn(`a process outside the job still has the output of ${name} open; what it writes from now on is lost`);
    if (isTooLong) throw new TaskError('command_failed', `${name} wrote more than ${maxOutputBytes} bytes`);
    if (check && code !== 0) {
      const how = code === null ? `was ended by ${ended}` : `ended with code ${code}`;
      throw new TaskError('command_failed', `${name} ${how}: ${lastLine(stderr)}`);
    }
    return { exitCode: code ?? 128 + (ended === null ? 0 : constants.signals[ended]), stdout, stderr };
  } finally {
    signal.removeEventListener('abort', abort);
    endKillOrder();
    child.stdout?.destroy();
    child.stderr?.destroy();
    guard.stop();
  }
}

/** Ends a process tree with one SIGTERM, and a SIGKILL later. */
class Ending {
  hadLeftovers = false;
  /** The time of the first signal, in UTC ms. */
  signalled: number | undefined;
  readonly #tree: ProcessTree;
  readonly #killAfterMs: () => number;
  readonly #beforeTerminate: (() => void) | undefined;
  #phase: 'running' | 'terminated' | 'killed' = 'running';
  #timer: NodeJS.Timeout | undefined;
  #killed: Promise<void> | undefined;

  constructor(tree: ProcessTree, killAfterMs: () => number, beforeTerminate?: () => void) {
    this.#tree = tree;
    this.#killAfterMs = killAfterMs;
    this.#beforeTerminate = beforeTerminate;
  }

  /** Sends SIGTERM and schedules SIGKILL. Later calls do nothing. */
  terminate(): void {
    if (this.#phase !== 'running') return;
    this.#phase = 'terminated';
    this.#beforeTerminate?.();
    this.signalled = Date.now();
    this.#tree.send('SIGTERM');
    this.#timer = setTimeout(() => this.kill(), this.#killAfterMs());
  }

  /**
   * Ends what the program has left behind. Resolves with the names of the processes that outlasted the grace period.
   */
  async finish(): Promise<string[]> {
    const until = performance.now() + LEFTOVER_GRACE_MS;
    const left = await this.#tree.wait(() => {
      // `ProcessTree.wait` calls this function only while some process is still running.
      this.hadLeftovers = true;
      return this.#phase !== 'running' || performance.now() > until;
    });
    const late = this.#phase === 'running' ? left : [];
    if (left.length > 0) {
      this.terminate();
      await this.#tree.wait(() => this.#phase === 'killed');
    }
    await this.kill();
    return late;
  }

  kill(): Promise<void> {
    clearTimeout(this.#timer);
    this.#phase = 'killed';
    this.#killed ??= this.#tree.kill();
    return this.#killed;
  }
}

/**
 * Collects the start of standard output and the end of standard error. Calls `tooLong` if the standard output exceeds
 * `maxBytes`.
 */
function collect(
  child: ChildProcess,
  maxBytes: number,
  tooLong: () => void,
): () => { readonly stdout: Buffer; readonly stderr: string; readonly isTooLong: boolean } {
  const stdout: Buffer[] = [];
  let bytes = 0;
  let stderr = Buffer.alloc(0);
  child.stdout?.on('data', (chunk: Buffer) => {
    bytes += chunk.length;
    if (bytes <= maxBytes) stdout.push(chunk);
    else tooLong();
  });
  child.stderr?.on('data', (chunk: Buffer) => {
    stderr = Buffer.concat([stderr, chunk]).subarray(-MAX_STDERR_BYTES);
  });
  return () => ({ stdout: Buffer.concat(stdout), stderr: stderr.toString(), isTooLong: bytes > maxBytes });
}

/** Resolves with whether the program's output pipes close within `DRAIN_MS`. */
async function withinDrain(closed: Promise<unknown>): Promise<boolean> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<boolean>((resolve) => {
    // Wait two more turns of the event loop after the timeout. If the loop was blocked, the timer fires first, and it
    // takes one turn to read the pipes and another to close them.
    timer = setTimeout(() => setImmediate(() => setImmediate(resolve, false)), DRAIN_MS);
  });
  const isInTime = await Promise.race([closed.then(() => true), late]);
  clearTimeout(timer);
  return isInTime;
}

function lastLine(text: string): string {
  const line =
    text
      .trimEnd()
      .split(/[\r\n]+/)
      .at(-1) ?? '';
  return line === '' ? 'it printed nothing' : line.trim().slice(0, MAX_LINE_CHARACTERS);
}
