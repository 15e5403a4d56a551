/**
 * Serves several tasks in one process. Each has its own connection, environment and priority. They share the guard, and
 * the `WorkHold` that suspends their programs when the owner pauses the host.
 */
import { setMaxListeners } from 'node:events';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { ownVersion } from '@reelhost/daemon/process/own-version';
import { searchProgram } from '@reelhost/daemon/tasks/task-settings';
import { createExecutor, type EventListener } from '@reelhost/sdk';
import { createGuardian } from '@reelhost/session-ops/process/guardian';
import { markerSequence, ownerMarker, sweepOrphans } from '@reelhost/session-ops/process/marker';
import { ResourceWatch, resourceBounds } from '@reelhost/session-ops/process/resource-watch';
import { WorkHold } from '@reelhost/session-ops/process/work-hold';
import { PipePool } from '../program/output-pipes.js';
import { StopSignal } from '../program/stop-signal.js';
import { commandTask } from './command-task.js';
import type { Invocation } from './invocation.js';
import type { TaskHost } from './limited-run.js';

/** Variables that the program must not inherit, because it may itself be `reelhost`, or use an SDK. */
const OWN_VARIABLES = /^REELHOST_(?:PARENT_PIPE|EXECUTOR_NAME|LOG_FORMAT|STOP_GRACE_MS|UP_STOP_SIGNAL)$/;
const MAX_RUNTIME_ID_BYTES = 120;

export interface ServedTask {
  /** Rejects when the broker refuses the task for good. */
  readonly finished: Promise<void>;
  /** Stops the task after a signal. A second signal forces the stop. */
  stop(): void;
  /**
   * Stops the task after an order from `up`. A second order forces the stop. An order and a signal, which a shutdown
   * brings together, only end the grace period of running jobs, so their programs keep their time to save.
   */
  orderStop(): void;
  /** Ends the grace period of a stopping task's jobs, whose programs then get SIGTERM. */
  endGrace(): void;
}

export class TaskProcess {
  /** See {@link TaskHost.isShuttingDown}. */
  isShuttingDown = false;
  readonly #owner = ownerMarker();
  readonly #guardian = createGuardian(this.#owner, true);
  readonly #nextMarker = markerSequence(this.#owner);
  readonly #pipes = new PipePool();
  readonly #resources = new ResourceWatch(resourceBounds());
  readonly #software = `reelhost-executor-command/${ownVersion(import.meta.url)}`;
  /** For each state directory, the `WorkHold` that suspends and resumes programs as that host's pauses require. */
  readonly #holds = new Map<string | undefined, { readonly hold: WorkHold; close(): void }>();

  constructor(log: Logger) {
    const swept = sweepOrphans();
    if (swept > 0) log.warn({ event: 'orphans.ended', count: swept });
  }

  serve({ settings, task }: Invocation, variables: NodeJS.ProcessEnv, log: Logger): ServedTask {
    const { name, socket, concurrency, cpu_priority: priority, stop_signal: signal } = settings;
    const { REELHOST_EXECUTOR_NAME: id = '', REELHOST_STOP_GRACE_MS: grace = '' } = variables;
    const env = Object.fromEntries(
      Object.entries(variables).flatMap(([key, value = '']) => (OWN_VARIABLES.test(key) ? [] : [[key, value]])),
    );
    // A missing program only causes a warning, because it may be installed later, or lie on a disk that is not mounted
    // yet.
    const check = new AbortController();
    searchProgram(task.program, env['PATH'], task.workingDir, check.signal)
      .then((reason) => reason !== null && log.warn({ event: 'task.unrunnable', task: name, reason }))
      .catch(() => undefined);
    const stopping = new AbortController();
    const forced = new AbortController();
    // Lift Node's limit on listeners, because every running job may listen to these signals.
    setMaxListeners(0, stopping.signal, forced.signal);
    const host: TaskHost = {
      env,
      priority: priority === 'normal' ? undefined : priority,
      hold: this.#holdOf(settings.ignore_pause === true ? undefined : settings.state_dir),
      guardian: this.#guardian,
      pipes: this.#pipes,
      resources: this.#resources,
      socket,
      nextMarker: this.#nextMarker,
      stopSignal: signal && new StopSignal(signal),
      stopping: stopping.signal,
      forced: forced.signal,
      isShuttingDown: () => this.isShuttingDown,
    };
    const executor = createExecutor({
      socketPath: socket,
      runtimeId: id !== '' && Buffer.byteLength(id) <= MAX_RUNTIME_ID_BYTES ? id : undefined,
      isSuccessor: true,
      stopGraceMs: /^\d{1,9}$/.test(grace) ? Number(grace) : undefined,
      maxConcurrency: concurrency,
      software: this.#software,
      // capture.ts writes the job's output files itself.
      keepOutput: false,
      onEvent: eventsTo(log),
      tasks: { [name]: commandTask(task, host) },
    });
    const finished = executor.start().then(() => {
      if (executor.state === 'ready') log.info({ event: 'executor.ready', task: name, concurrency });
      return executor.finished.finally(() => check.abort());
    });
    const endGrace = (): void => void executor.stop({ graceMs: 0 });
    const sources = new Set<string>();
    const stopFor = (source: 'signal' | 'order'): void => {
      if (sources.has(source)) forced.abort();
      sources.add(source);
      if (executor.state === 'stopping') endGrace();
      else void executor.stop();
      host.stopSignal?.send();
      stopping.abort();
    };
    return { finished, stop: () => stopFor('signal'), orderStop: () => stopFor('order'), endGrace };
  }

  /** Stops watching for pauses, and stops the guard, which kills any processes that the tasks have left. */
  async close(): Promise<void> {
    for (const { close } of this.#holds.values()) close();
    await this.#guardian.stop();
  }

  #holdOf(stateDir: string | undefined): WorkHold {
    const known = this.#holds.get(stateDir);
    if (known !== undefined) return known.hold;
    const hold = new WorkHold();
    this.#holds.set(stateDir, { hold, close: hold.follow(stateDir) });
    return hold;
  }
}

export function eventsTo(log: Logger): EventListener {
  // Log a job's lines whatever the configured log level is, because they are the job's output.
  const jobLog = log.child({}, { level: 'info' });
  return (event, { level, ...fields }) => {
    if (event === 'job.log') jobLog[level as 'info' | 'warn' | 'error']({ event, ...fields });
    else log.debug({ event, ...fields });
  };
}
