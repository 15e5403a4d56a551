/** Runs the program of a job at the task's priority, and suspends it when `pause --now` or a `[guest]` rule says so. */
import { basename } from 'node:path';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import type { TaskContext } from '@reelhost/sdk';
import { endedByStopSignal, interruptIfStopping } from '@reelhost/sdk/internal';
import { type ChildOutcome, type ChildRequest, runChild } from '@reelhost/session-ops/process/child';
import type { Guardian } from '@reelhost/session-ops/process/guardian';
import { type Priority, yieldSessions, yieldToOthers } from '@reelhost/session-ops/process/kernel-limits';
import { PeakMemory } from '@reelhost/session-ops/process/memory-sampler';
import type { ProcessTree } from '@reelhost/session-ops/process/process-tree';
import type { WorkHold } from '@reelhost/session-ops/process/work-hold';
import type { CapturedJob } from './capture.js';
import { type ClientRun, withContainer } from './job-container.js';
import type { Launch } from './launch.js';
import type { PipePool } from './output-pipes.js';
import { awaitEarlierSave, FORCED_SAVE_MS, leftoverMsOf, noteProgram, saveMsOf } from './save-time.js';
import { announceEnding } from './script-ending.js';
import { NO_DIRECTORY, startCommand, startFailure } from './start-command.js';
import { openStdin } from './stdin.js';
import type { StopSignal } from './stop-signal.js';

/** What all jobs of a task share. */
export interface CommandHost {
  readonly env: Readonly<Record<string, string>>;
  readonly priority: Priority | undefined;
  readonly guardian: Guardian;
  readonly hold: WorkHold;
  readonly pipes: PipePool;
  readonly stopSignal?: StopSignal | undefined;
  /** Fires when the task begins to stop. */
  readonly stopping?: AbortSignal;
  /** Fires when the task's stop is forced, as by `stop --now`. */
  readonly forced?: AbortSignal;
  nextMarker(): string;
  /**
   * Whether a stop signal has come from outside the host. Whoever sent it has probably signalled the jobs' programs
   * too.
   */
  isShuttingDown(): boolean;
}

/** A program's outcome. `warnings` say which processes or output were cut off, and are already in the job's log. */
export type ProgramOutcome = ChildOutcome & { readonly warnings: string[] };

export type Ended = Extract<ChildOutcome, { kind: 'ended' }>;

/** The hooks through which resource limits and a sandbox change how a program is run. */
export interface Enclosure {
  /** Returns the request fields that start this command inside the sandbox. */
  wrap?(command: readonly string[]): Partial<ChildRequest>;
  /** Converts the outcome of the sandbox's process into the outcome of the program inside it. */
  unwrap?(outcome: Ended): Ended;
  /** Starts to monitor the program's use of resources. @returns a function that ends the monitoring */
  watch?(tree: ProcessTree, stop: () => void): () => void;
}

const MAX_NAMES_SHOWN = 10;

/** Returns the job's CPU priority, or undefined for the normal one. */
export function priorityOf(host: CommandHost, job: TaskContext): Priority | undefined {
  const wanted = job.stepRules?.cpu_priority ?? host.priority;
  return wanted === 'normal' ? undefined : wanted;
}

/** Runs the program to its end. With `mergeOutput`, `onStderr` receives both streams. */
export async function runProgram(
  host: CommandHost,
  job: CapturedJob,
  progress: TaskContext['progress'],
  launch: Launch,
  readers: Required<Pick<ChildRequest, 'onStdout' | 'onStderr'>>,
  enclosure: Enclosure = {},
): Promise<ProgramOutcome> {
  await awaitEarlierSave(job, progress);
  const run = (argv: Launch['argv'], client?: ClientRun): Promise<ProgramOutcome> =>
    runProcess(host, job, progress, { ...launch, argv }, readers, enclosure, client);
  // Skip the container handling for a sandboxed job, because stopping a container would run the job's `docker` or
  // `podman` again, outside the sandbox.
  return enclosure.wrap === undefined ? withContainer(launch, job, progress, host, run) : run(launch.argv);
}

async function runProcess(
  host: CommandHost,
  job: CapturedJob,
  progress: TaskContext['progress'],
  launch: Launch,
  readers: Required<Pick<ChildRequest, 'onStdout' | 'onStderr'>>,
  { wrap, unwrap, watch }: Enclosure,
  client: ClientRun | undefined,
): Promise<ProgramOutcome> {
  const { cwd, env, umask, oomScore } = launch;
  const priority = priorityOf(host, job);
  const start = await startCommand(launch, priority, job.signal);
  if (start === undefined) return { kind: 'not_started', code: NO_DIRECTORY, message: '', warnings: [] };
  const { program, argv, isNiced } = start;
  let firstWords = '';
  const onStderr = (chunk: Buffer): void => {
    if (firstWords.length < 1_000) firstWords += chunk.toString('utf8', 0, 1_000);
    readers.onStderr(chunk);
  };
  let release: (() => void) | undefined;
  let endWatch: (() => void) | undefined;
  let endSampling: (() => void) | undefined;
  let endStopSignal: (() => void) | undefined;
  let endSave: (() => void) | undefined;
  let hasStopSignal = false;
  let isHeld = false;
  let leftoversSince: number | undefined;
  let signalled: number | undefined;
  const leftoverMs = (): number => leftoverMsOf(hasStopSignal || host.isShuttingDown());
  const stdin = launch.stdin === undefined ? undefined : await openStdin(launch.stdin);
  // Merged output uses a single pipe, because only that keeps the order of the program's writes to its two streams.
  const pipeReaders = launch.mergeOutput === true ? [onStderr] : [readers.onStdout, onStderr];
  const [stdout, stderr] = await host.pipes.open(pipeReaders, job.log.warn, job.mustWait);
  const ending = announceEnding(host, job, client === undefined);
  const request: ChildRequest = {
    onStdout: readers.onStdout,
    onStderr,
    program,
    argv,
    cwd: start.cwd,
    env,
    umask,
    oomScore: oomScore ?? undefined,
    marker: host.nextMarker(),
    stdio: { stdin: stdin?.fd, outputs: stdout && [stdout.descriptor, (stderr ?? stdout).descriptor] },
    signal: job.signal,
    // Do not kill Podman's container and its monitor process, although they are in the process tree, because that would
    // defeat `-d`, `--stop-timeout` and `--rm`.
    sparesDaemonsUntil: client?.endsDaemons,
    // If this process crashes, the guard sends SIGTERM to a `docker` client, because only the client can pass it on to
    // the container. Podman is excluded, because its container may die with its client in the middle of a save.
    terminatesAtCrash: client !== undefined && basename(launch.program) === 'docker',
    ...wrap?.([program, ...argv]),
    get killAfterMs(): number {
      return saveMsOf(job, client !== undefined);
    },
    ...(host.forced && { force: { signal: host.forced, killAfterMs: FORCED_SAVE_MS } }),
    extensionMs: ending.extensionMs,
    onKill: () => endSave?.(),
    leftovers: {
      get graceMs(): number {
        return leftoverMs();
      },
      get killAfterMs(): number {
        return leftoverMs();
      },
      isHeld: () => isHeld && !job.signal.aborted,
      onFound() {
        leftoversSince ??= Date.now();
      },
      onOverdue() {
        ending.mark(false);
        signalled = Date.now();
      },
    },
    onStarted(pid, stop, tree) {
      endSave = noteProgram(job);
      if (client !== undefined) client.marker = tree.marker;
      if (priority !== undefined) {
        yieldToOthers(pid, priority, isNiced, oomScore === undefined);
        yieldSessions([pid], priority);
      }
      // A container's memory is not that of its client, so such a job gets no figure.
      const stateDir = client === undefined ? stateDirOf(job.terms) : undefined;
      if (stateDir !== undefined) endSampling = new PeakMemory(stateDir, job.jobId).watch(tree);
      endWatch = watch?.(tree, () => {
        ending.mark(false);
        stop('bound');
      });
      endStopSignal = host.stopSignal?.register(pid, tree, (signal) => {
        ending.mark(true);
        hasStopSignal = true;
        // Register the program with the guard again, this time without `terminatesAtCrash`. The program is now saving
        // its work, and a SIGTERM after a crash of this process could interrupt that.
        host.guardian.watch(pid, tree.marker);
        job.log.info(`sent ${signal} to ${basename(launch.program)}, because its task is stopping (stop_signal)`);
        host.hold.exempt(tree);
      });
      if (job.stepRules?.ignore_pause === true) return;
      release = host.hold.attend(tree, {
        timeLimitMs: Number.POSITIVE_INFINITY,
        sessionDir: cwd,
        progress(report) {
          isHeld = report.held === true;
          progress(report);
        },
      });
    },
  };
  const child = await runChild(request, host.guardian);
  const outcome = unwrap !== undefined && child.kind === 'ended' ? unwrap(child) : child;
  ending.close();
  endSave?.();
  endWatch?.();
  endSampling?.();
  endStopSignal?.();
  release?.();
  await stdin?.close();
  const isRead = !(await Promise.all([stdout?.close(), stderr?.close()])).includes(false);
  if (outcome.kind === 'not_started') return { ...outcome, warnings: [] };
  if (leftoversSince !== undefined)
    job.noteLeftovers?.({
      since: leftoversSince,
      until: Date.now(),
      killed: outcome.killed !== undefined,
      ...(signalled !== undefined && { signalled }),
    });
  const code = argv === launch.argv ? undefined : startFailure(launch, outcome.exitCode, firstWords);
  if (code !== undefined) return { kind: 'not_started', code, message: firstWords, warnings: [] };
  const warnings = warningsOf(basename(launch.program), outcome, isRead, leftoverMs());
  for (const warning of warnings) job.log.warn(warning);
  // If the executor is stopping and the program may have received a stop signal, report the run as aborted whatever its
  // exit code, because a program can answer that signal with any code.
  const isCutShort = hasStopSignal || mayHaveMetShutdown(host, launch, outcome);
  if (!isCutShort || !(await interruptIfStopping(job.signal))) return { ...outcome, warnings };
  return { ...outcome, stopped: 'aborted', warnings };
}

function mayHaveMetShutdown(host: CommandHost, { program }: Launch, end: Ended): boolean {
  return end.stopped === null && (host.isShuttingDown() || endedByStopSignal(program, end));
}

function warningsOf(name: string, outcome: Ended, isRead: boolean, leftoverMs: number): string[] {
  const { killed = [], killedAfterMs, treeGone, isOutputCut } = outcome;
  const warnings: string[] = [];
  if (killedAfterMs !== undefined)
    warnings.push(`killed ${name} with SIGKILL: it was still running ${killedAfterMs / 1_000} s after SIGTERM`);
  if (killed.length > 0) {
    const when = `still running ${leftoverMs / 1_000} s after ${name} had exited`;
    warnings.push(`killed ${listed(killed)}, ${when}; if its work matters, make ${name} wait for it`);
  }
  if (!treeGone) warnings.push(`a process of ${name} survived SIGKILL`);
  if (!isRead || isOutputCut === true) {
    warnings.push(`a process outside the job still has the output of ${name} open; what it writes from now on is lost`);
  }
  return warnings;
}

/** Formats process names, for example as `xz, sleep (3 times)`. */
function listed(names: readonly string[]): string {
  const counts = new Map<string, number>();
  for (const name of names) counts.set(name, (counts.get(name) ?? 0) + 1);
  const shown = [...counts].map(([name, count]) => (count === 1 ? name : `${name} (${count} times)`));
  return [...shown.slice(0, MAX_NAMES_SHOWN), ...(shown.length > MAX_NAMES_SHOWN ? ['…'] : [])].join(', ');
}
