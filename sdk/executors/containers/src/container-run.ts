/**
 * Runs one command in a container of its own.
 *
 * Order of events: create → attach, so that no output is lost → start → the output goes to its readers until the end →
 * the exit code is read → the container is removed in the background. An engine that is away in between does not end the
 * command: it is asked again, and only the output of that time is lost.
 */

import { randomUUID } from 'node:crypto';
import type { Duplex, Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { awakeClock } from '@reelhost/daemon/internal';
import { TaskError } from '@reelhost/sdk';
import { abortReason } from '@reelhost/session-ops/ops/op';
import type { Container, ContainerInspectInfo } from 'dockerode';
import { type Engine, EngineAway, refused, statusOf } from './engine/engine.js';
import { outputs } from './engine/output.js';
import { type ContainerPlan, makeContainer } from './hardening.js';
import type { Removals } from './removals.js';

/** A command that is stopped must be dead within 10 s. */
const STOP_MS = 8_000;
/** The last output may still be on its way when a command has ended. */
const DRAIN_MS = 5_000;
/** More output than this is read slowly, so that a flood does not occupy the owner's processor. */
const FREE_BYTES = 64 * 1024 ** 2;
const SLOW_BYTES_PER_MS = 8 * 1024;
/** The end of a command is asked for again after this time, because a connection may be dead without a sign. */
const WAIT_MS = 60_000;
/** The engine says that a command has ended soon after the end of its output. */
const SETTLE_MS = 2_000;

/** A command with its limits. */
export interface Command {
  readonly argv: readonly string[];
  readonly timeoutSec: number;
  readonly signal: AbortSignal;
  /** The engine has set up the container and started the program. */
  onStarted?(): void;
  onStdout(chunk: Buffer): void;
  onStderr(chunk: Buffer): void;
}

/** How a container ended by itself. */
export interface ContainerEnd {
  readonly exitCode: number;
  /** The kernel killed a process of it for want of memory. The command may have gone on. */
  readonly ranOutOfMemory: boolean;
  readonly durationMs: number;
  /** From start to exit by the engine's clock, so without its setup and teardown. */
  readonly runningMs: number;
  /** False when the engine was away for a while. */
  readonly isOutputComplete: boolean;
}

/** Where a command runs. */
export interface RunPlace {
  readonly engine: Engine;
  readonly removals: Removals;
  /** Waits until the engine is proven. Without it the engine is being proven. */
  whenProven?(signal: AbortSignal): Promise<unknown>;
}

/** @throws TaskError `timeout`, `container_unavailable`, or the reason of the command's signal */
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
    // What ended by itself harms nobody. What was stopped must not run on beside the next op.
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
  // Slow reading would change what a benchmark measures.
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

/** What a shell answers too: no program, and not found. The engine refuses to start such a container. */
const NOT_STARTED = [126, 127];

type Start = { readonly wasAway: boolean; readonly notStarted?: number };

/** Podman sets no such exit code. It refuses the attach or the start with the message of runc or crun. */
function asNotStarted(error: Error): Start {
  if (!/exec: \\?"|executable file|open executable/.test(error.message)) throw error;
  return { wasAway: false, notStarted: /not found|no such file/.test(error.message) ? 127 : 126 };
}

/**
 * An engine that was away in between may be another one, so each try waits for the proof.
 * @returns whether it was away. `notStarted` is the exit code of a program that the workspace does not have
 */
async function start({ engine, whenProven }: RunPlace, container: Container, signal: AbortSignal): Promise<Start> {
  for (let wasAway = false; ; wasAway = true) {
    await whenProven?.(signal);
    try {
      await engine.once((abortSignal) => container.start({ abortSignal }), { signal });
      return { wasAway };
    } catch (error) {
      // The answer to an earlier try was lost.
      if (statusOf(error) === 304) return { wasAway: true };
      if (!(error instanceof EngineAway)) {
        const { State } = await engine.call((abortSignal) => container.inspect({ abortSignal }), { signal });
        if (NOT_STARTED.includes(State?.ExitCode)) return { wasAway, notStarted: State.ExitCode };
        throw refused(error);
      }
    }
    const { State } = await engine.call((abortSignal) => container.inspect({ abortSignal }), { signal });
    // It may have run to its end meanwhile, and another start would run it again.
    if (Date.parse(State?.StartedAt) > 0) return { wasAway: true };
  }
}

/** Waits for the end of a started command. A cut connection looks like an end, so the engine is asked what is true. */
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
        // Our own time limit has no cause, and says nothing about the output's connection.
        (error: unknown) => !(error instanceof EngineAway) || error.cause !== undefined,
      );
    const settled = (): Promise<true> => sleep(SETTLE_MS, true, { ref: false });
    await Promise.race([cut, output.whenEnded.then(settled)]);
    const { State } = await engine.call((abortSignal) => container.inspect({ abortSignal }), { signal });
    // A busy engine reports the exit long after the end of the output. Nothing is lost then.
    if (output.hasEnded && (State.Running || (await Promise.race([cut, settled()])))) output.isComplete = false;
    isOver.abort();
    if (!State.Running) return State;
    if (output.hasEnded) await output.attach(engine, container, signal);
  }
}

/** Passes the output on. It reads no faster than the command's readers take it. */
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

  /** Waits for the rest. */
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
