/**
 * Runs one command in a container of its own.
 *
 * It creates the container, attaches before the start so that no output is lost, starts it, forwards the output, reads
 * the exit code, and removes the container in the background. If the engine is briefly unavailable, the calls are
 * retried and the command continues. Only the output of that time is lost.
 */

import { randomUUID } from 'node:crypto';
import type { Duplex, Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { awakeClock } from '@reelhost/protocol/internal';
import { TaskError } from '@reelhost/sdk';
import { abortReason } from '@reelhost/session-ops/ops/op';
import type { Container, ContainerInspectInfo } from 'dockerode';
import { type Engine, EngineAway, refused, statusOf } from './engine/engine.js';
import { outputs } from './engine/output.js';
import { type ContainerPlan, makeContainer } from './hardening.js';
import type { Removals } from './removals.js';

/** How long to wait for a stopped command's container to be removed. Such a command must be dead within 10 s. */
const STOP_MS = 8_000;
/** How long to wait for the remaining output after a command has ended. */
const DRAIN_MS = 5_000;
/** Output beyond this size is read slowly, so that a flood does not occupy the owner's processor. */
const FREE_BYTES = 64 * 1024 ** 2;
const SLOW_BYTES_PER_MS = 8 * 1024;
/** The timeout after which the wait for a command's end is renewed, because a connection may die silently. */
const WAIT_MS = 60_000;
/** How long after the end of a command's output the engine is expected to report its exit. */
const SETTLE_MS = 2_000;

/** A command with its limits. */
export interface Command {
  readonly argv: readonly string[];
  readonly timeoutSec: number;
  readonly signal: AbortSignal;
  /** Called when the engine has set up the container and started the program. */
  onStarted?(): void;
  onStdout(chunk: Buffer): void;
  onStderr(chunk: Buffer): void;
}

/** The result of a container that exited without being stopped. */
export interface ContainerEnd {
  readonly exitCode: number;
  /** Whether the kernel killed one of its processes for lack of memory. The command may have continued. */
  readonly ranOutOfMemory: boolean;
  readonly durationMs: number;
  /** The time from start to exit by the engine's clock, which excludes setup and teardown. */
  readonly runningMs: number;
  /** False if some output may be lost, as when the engine was unavailable for a while. */
  readonly isOutputComplete: boolean;
}

/** The container engine in which a command runs, and the services that running a command needs. */
export interface RunPlace {
  readonly engine: Engine;
  readonly removals: Removals;
  /** Waits until the engine has passed the probe. The probe's own containers run without this wait. */
  whenProven?(signal: AbortSignal): Promise<unknown>;
}

/**
 * Runs a command in a new container, and removes the container.
 * @throws TaskError `timeout`, `container_unavailable`, or the reason of the command's signal
 */
export async function runContainer(
  place: RunPlace,
  plan: Omit<ContainerPlan, 'argv'>,
  command: Command,
): Promise<ContainerEnd> {
  const name = containerName();
  try {
    const end = await runAndKeep(place, name, plan, command);
    void place.removals.container(name);
    return end;
  } catch (error) {
    // Wait for the removal here, because a stopped command must not keep running beside the next op.
    await Promise.race([place.removals.container(name), sleep(STOP_MS, undefined, { ref: false })]);
    throw error;
  }
}

export function containerName(): string {
  return `reelhost-${randomUUID()}`;
}

/** Like `runContainer`, but the caller removes the container. After an error it may still be running. */
export async function runAndKeep(
  place: RunPlace,
  name: string,
  plan: Omit<ContainerPlan, 'argv'>,
  command: Command,
): Promise<ContainerEnd> {
  const { engine } = place;
  const startedAt = performance.now();
  const stop = new AbortController();
  const onAbort = (): void => stop.abort(abortReason(command.signal));
  if (command.signal.aborted) onAbort();
  command.signal.addEventListener('abort', onAbort, { once: true });
  const late = `the command did not finish within ${command.timeoutSec} s and was stopped`;
  const cancelLimit = awakeClock.after(command.timeoutSec * 1_000, () => stop.abort(new TaskError('timeout', late)));
  const { signal } = stop;
  const container = engine.docker.getContainer(name);
  // Never throttle the output of a container that has the host to itself, because that would change what its benchmark
  // measures.
  const output = new OutputReader(command, plan.dedicated === undefined ? FREE_BYTES : Number.POSITIVE_INFINITY);
  try {
    await makeContainer(engine, name, { ...plan, argv: command.argv }, signal);
    const { wasAway, notStarted } = await output
      .attach(engine, container, signal)
      .then(() => start(place, container, signal))
      .catch(asNotStarted);
    if (notStarted !== undefined) {
      command.onStderr(Buffer.from(`${command.argv[0]} cannot be started: it is missing or not executable\n`));
      const durationMs = Math.round(performance.now() - startedAt);
      return { exitCode: notStarted, ranOutOfMemory: false, durationMs, runningMs: 0, isOutputComplete: true };
    }
    command.onStarted?.();
    if (wasAway && output.hasEnded) output.isComplete = false;
    const { ExitCode, OOMKilled, StartedAt, FinishedAt } = await endOf(engine, container, output, signal);
    await output.end();
    return {
      exitCode: ExitCode,
      ranOutOfMemory: OOMKilled,
      durationMs: Math.round(performance.now() - startedAt),
      runningMs: Math.max(0, Date.parse(FinishedAt) - Date.parse(StartedAt)) || 0,
      isOutputComplete: output.isComplete,
    };
  } finally {
    cancelLimit();
    command.signal.removeEventListener('abort', onAbort);
    stop.abort();
  }
}

/** The exit codes that the engine sets if the program is not executable (126) or not found (127), as a shell does. */
const NOT_STARTED = [126, 127];

type Start = { readonly wasAway: boolean; readonly notStarted?: number };

/**
 * Converts Podman's error for a program that cannot start into an exit code, and rethrows other errors. Podman sets no
 * such code itself, but refuses the attach or the start with the message of runc or crun.
 */
function asNotStarted(error: Error): Start {
  if (!/exec: \\?"|executable file|open executable/.test(error.message)) throw error;
  return { wasAway: false, notStarted: /not found|no such file/.test(error.message) ? 127 : 126 };
}

/**
 * Starts the container. Each attempt first waits until the engine has passed the probe, because an engine that was
 * unavailable may come back as a different one.
 * @returns whether the engine was unavailable meanwhile, and in `notStarted` the exit code if the program cannot start
 */
async function start({ engine, whenProven }: RunPlace, container: Container, signal: AbortSignal): Promise<Start> {
  for (let wasAway = false; ; wasAway = true) {
    await whenProven?.(signal);
    try {
      await engine.once((abortSignal) => container.start({ abortSignal }), { signal });
      return { wasAway };
    } catch (error) {
      // 304 means that an earlier attempt started the container and its reply was lost.
      if (statusOf(error) === 304) return { wasAway: true };
      if (!(error instanceof EngineAway)) {
        const { State } = await engine.call((abortSignal) => container.inspect({ abortSignal }), { signal });
        if (NOT_STARTED.includes(State?.ExitCode)) return { wasAway, notStarted: State.ExitCode };
        throw refused(error);
      }
    }
    const { State } = await engine.call((abortSignal) => container.inspect({ abortSignal }), { signal });
    // Do not start a container that has started before. It may have finished meanwhile, and would run twice.
    if (Date.parse(State?.StartedAt) > 0) return { wasAway: true };
  }
}

/**
 * Waits for a started command to end, and returns the container's state. It confirms the exit by inspecting the
 * container, because the output also ends when the connection to the engine is lost.
 */
async function endOf(
  engine: Engine,
  container: Container,
  output: OutputReader,
  signal: AbortSignal,
): Promise<ContainerInspectInfo['State']> {
  while (true) {
    const isOver = new AbortController();
    const limits = { signal: AbortSignal.any([signal, isOver.signal]), callMs: WAIT_MS };
    const cut = engine
      .once((abortSignal) => container.wait({ condition: 'not-running', abortSignal }), limits)
      .then(
        () => false,
        // Count every error as a lost connection, except the `WAIT_MS` timeout, which throws an `EngineAway` without a
        // `cause`.
        (error: unknown) => !(error instanceof EngineAway) || error.cause !== undefined,
      );
    const settled = (): Promise<true> => sleep(SETTLE_MS, true, { ref: false });
    await Promise.race([cut, output.whenEnded.then(settled)]);
    const { State } = await engine.call((abortSignal) => container.inspect({ abortSignal }), { signal });
    // If the output has ended, mark it as incomplete when the container still runs, or when the wait for its exit has
    // failed or stays unanswered for another `SETTLE_MS`. That extra time is for a busy engine, which replies late.
    if (output.hasEnded && (State.Running || (await Promise.race([cut, settled()])))) output.isComplete = false;
    isOver.abort();
    if (!State.Running) return State;
    if (output.hasEnded) await output.attach(engine, container, signal);
  }
}

/** Forwards a container's output to the command's callbacks, and reads slowly after `freeBytes`. */
class OutputReader {
  isComplete = true;
  hasEnded = false;
  #stream: Readable | undefined;
  whenEnded: Promise<void> = Promise.resolve();
  #bytes = 0;

  constructor(
    private readonly command: Command,
    private readonly freeBytes: number,
  ) {}

  async attach(engine: Engine, container: Container, signal: AbortSignal): Promise<void> {
    this.#stream?.destroy();
    const attach = { stream: true, stdout: true, stderr: true, hijack: true };
    const stream = (await engine
      .call((abortSignal) => container.attach({ ...attach, abortSignal }), { signal })
      .catch((error: unknown) => {
        throw refused(error);
      })) as Duplex;
    signal.addEventListener('abort', () => stream.destroy(), { once: true });
    this.#stream = stream;
    this.hasEnded = false;
    this.whenEnded = this.#read(this.#stream);
  }

  /** Waits up to `DRAIN_MS` for the remaining output, and closes the stream. */
  async end(): Promise<void> {
    const isLate = Symbol();
    const first = await Promise.race([this.whenEnded, sleep(DRAIN_MS, isLate, { ref: false })]);
    if (first === isLate) this.isComplete = false;
    this.#stream?.destroy();
  }

  async #read(stream: Readable): Promise<void> {
    try {
      for await (const { from, bytes } of outputs(stream)) {
        if (from === 'stdout') this.command.onStdout(bytes);
        else this.command.onStderr(bytes);
        this.#bytes += bytes.length;
        if (this.#bytes > this.freeBytes) await sleep(bytes.length / SLOW_BYTES_PER_MS);
      }
    } catch {
      this.isComplete = false;
    }
    this.hasEnded = true;
  }
}
