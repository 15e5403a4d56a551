/**
 * Carries out the decisions of core/supervisor/supervision.ts. Starts each component in a process group of its own,
 * kills the processes that a dead component has left in its group, and sets the timers for restarts. Tasks share one
 * process; see shared-process.ts.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { Socket } from 'node:net';
import type { Writable } from 'node:stream';
import { RETRY_FAULTS_VARIABLE } from '@reelhost/daemon/host/fault-retry';
import { ownNode } from '@reelhost/daemon/platform/own-node';
import { environmentOf, type PartPlan, type PartView } from '../../config/part.js';
import { isFolder } from '../../config/paths.js';
import {
  beginPart,
  isRenewal,
  type PartEffect,
  type PartExit,
  type PartInput,
  type PartState,
  policyForExecutors,
  type RestartPolicy,
  startsWhenNeeded,
  stepPart,
  type WorkAtExit,
} from '../../core/supervisor/supervision.js';
import { ExecutorContainer } from '../os/executor-container.js';
import { chooseSocket } from '../os/executor-sockets.js';
import { type LoadView, overdueText, ResidentProcess } from '../os/resident-process.js';
import { endGroup, signal } from '../os/signals.js';
import { commandOf, lowerPriority } from './cpu-priority.js';
import type { LogSource, UpOutput } from './log.js';
import { SharedProcess } from './shared-process.js';
import { type LastOutput, StderrTail, untilRead } from './stderr-tail.js';

export interface SupervisorDependencies extends UpOutput {
  readonly stateDir: string;
  readonly clock: () => number;
  readonly policy: () => RestartPolicy;
  /** The components of the configuration in force. */
  readonly plans: () => readonly PartPlan[];
  /** Called when an executor has exited, unless it was idle. Never rejects. */
  readonly onExecutorExit: (executor: string, exit: Exit, stderr?: string) => Promise<WorkAtExit>;
  /** Called when a component has exited and is not started again at once. It may be needed again already, or paused. */
  readonly onStandby: () => void;
  /** Called after every change. */
  readonly onChange: () => void;
  /** Called when a component is given up. */
  readonly onGivenUp: (part: PartView) => void;
}

type Exit = Omit<PartExit, 'at'>;
type OnExit = (exit: Exit, output: Promise<LastOutput | null>) => void;

interface Part {
  plan: PartPlan;
  state: PartState;
  timer: NodeJS.Timeout | undefined;
  resident?: ResidentProcess;
  container?: ExecutorContainer | undefined;
  /**
   * An update about a resident executor's hold that the broker sent while the executor's start was waiting for an
   * earlier container to stop. It is applied once the process has started.
   */
  pendingLoad?: LoadView | undefined;
  socket?: string | undefined;
  isForced?: boolean;
  /** The process that serves the component now, if the component is a task. */
  shared?: SharedProcess | undefined;
  /** The standard input of the component's latest process, unless the component is a task. */
  input?: Writable | null;
  /** The line of output that best explains the crash of the component's last process; see `LastOutput.headline`. */
  lastLine?: string | undefined;
  /** The component has exceeded its time to stop. */
  isOverdue?: boolean;
  readonly stopped: Promise<void>;
  readonly resolveStopped: () => void;
}

/** How long a component may take to exit in a forced stop, in milliseconds. */
const FORCED_STOP_MS = 3_000;
/** The delay before a second signal, because two signals that arrive together would merge into one. */
const SECOND_SIGNAL_MS = 250;
/**
 * The extra time for a `[[task]]` component that has not stopped within its grace period, if killing the shared process
 * would also end components that are not overdue. The supervisor tells the component to stop again, which should take
 * at most 4 s, and kills the shared process only after this time.
 */
const OVERDUE_TASK_MS = 10_000;

/** Keeps components running until they are stopped. */
export class Supervisor {
  readonly #parts = new Map<string, Part>();
  readonly #deps: SupervisorDependencies;
  #shared: SharedProcess | undefined;
  #isHostStopping = false;

  constructor(deps: SupervisorDependencies) {
    this.#deps = deps;
  }

  /** Starts a component without any restart history. An earlier one of that name must have stopped. */
  start(plan: PartPlan, onStandby = false): void {
    const first = beginPart(this.#deps.clock(), this.#policyFor(plan), onStandby);
    let resolveStopped = (): void => {};
    const stopped = new Promise<void>((resolve) => {
      resolveStopped = resolve;
    });
    const part: Part = { plan, state: first.state, timer: undefined, stopped, resolveStopped };
    if (plan.resident !== undefined) part.resident = new ResidentProcess(this.#deps.stateDir);
    this.#parts.set(plan.name, part);
    this.#carryOut(part, first.effects);
    this.#changed();
  }

  /** All components and their states. */
  get parts(): PartView[] {
    return [...this.#parts.values()].map(viewOf);
  }

  /** Returns the component of that name. */
  part(name: string): PartView | undefined {
    const found = this.#parts.get(name);
    return found && viewOf(found);
  }

  /** Returns why a component failed last. Our programs log the reason; for others it is taken from their stderr. */
  lastErrorOf(name: string): string | null {
    const overdueMs = this.#parts.get(name)?.resident?.lastOverdueMs;
    if (overdueMs !== undefined) return overdueText(overdueMs);
    const logged = this.#deps.lastErrorOf(name);
    const { plan, state, lastLine } = this.#parts.get(name) ?? {};
    if (lastLine === undefined || !state?.lastExit || lastLine === logged || (plan?.isOurs && logged)) return logged;
    return `it ended with ${state.lastExit.signal ?? `exit code ${state.lastExit.code}`} after printing: ${lastLine}`;
  }

  /** Records that the broker lists this executor, which has therefore recovered from its last crash. */
  noteConnected(name: string): void {
    const part = this.#parts.get(name);
    if (part !== undefined) this.#input(part, { type: 'connected' });
  }

  /** Stops a component. Resolves when its process has exited. */
  async stop(name: string): Promise<void> {
    const part = this.#parts.get(name);
    if (part === undefined) return;
    this.#input(part, { type: 'stopRequested' });
    if (this.#isHostStopping) detachIfLeaving(part);
    await part.stopped;
  }

  /**
   * Records that the host is stopping. From then on, stopping components do not wait for their containers to end, so
   * that the stop keeps its time limits.
   */
  noteHostStop(): void {
    this.#isHostStopping = true;
    for (const part of this.#parts.values()) detachIfLeaving(part);
  }

  /** Stops a running component until {@link wake} is called. `env` adds variables for its later processes. */
  standBy(name: string, env: PartPlan['env']): void {
    const part = this.#parts.get(name);
    if (part?.state.phase !== 'running') return;
    this.#deps.log('info', 'up.part_idle', { part: name });
    part.plan = { ...part.plan, env: { ...part.plan.env, ...env } };
    this.#input(part, { type: 'idle' });
  }

  /** Puts a paused component on standby if it has crashed, so that it is neither restarted nor reported as a problem. */
  notePaused(name: string): void {
    const part = this.#parts.get(name);
    if (part?.state.phase === 'waiting' || part?.state.phase === 'failed') this.#input(part, { type: 'paused' });
  }

  /** Starts a component that is on standby, unless it is a resident executor, which needs a hold first. */
  wake(name: string): void {
    const part = this.#parts.get(name);
    if (part !== undefined && part.resident === undefined) this.#wake(part);
  }

  #wake(part: Part): void {
    if (!startsWhenNeeded(part.state)) return;
    part.isOverdue = false;
    this.#input(part, { type: 'needed' });
  }

  /**
   * Stops the resident executors that run although the broker no longer has their holds, as happens after a damaged
   * journal. Returns whether any such executor still has a process.
   */
  stopUnheld(loads: readonly LoadView[]): boolean {
    const unheld = [...this.#parts.values()].filter(
      ({ resident, state }) => 'pid' in state && resident?.isHeldBy(loads) === false,
    );
    for (const { plan } of unheld) this.standBy(plan.name, {});
    return unheld.length > 0;
  }

  /** Starts or ends the process of a resident executor, as the broker has decided. */
  followLoad(load: LoadView): void {
    const { start_id: startId, state, units, limit_ms: limitMs } = load;
    const part = [...this.#parts.values()].find(({ resident }) => resident?.startId === startId);
    if (part?.resident === undefined) return;
    const { resident, plan } = part;
    if (state === 'loading') {
      resident.units = units;
      resident.cards = load.cards;
      return this.#wake(part);
    }
    if (startsWhenNeeded(part.state)) {
      // No process has started under this hold, so release it.
      resident.giveUpHold();
      this.#changed();
    } else if (part.state.phase === 'starting') {
      part.pendingLoad = load;
    } else if (state === 'overdue') {
      resident.overdueMs = limitMs;
      this.#input(part, { type: 'fellSilent' });
    } else {
      resident.lastOverdueMs = undefined;
      if (part.state.hasCrashed) this.noteConnected(plan.name);
      if (state === 'unloading') this.standBy(plan.name, {});
    }
  }

  /** Makes a built-in executor that has reported a fault, such as a broken sandbox, retry its setup at once. */
  retryFault(name: string): void {
    const part = this.#parts.get(name);
    if (part?.state.phase === 'running' && RETRY_FAULTS_VARIABLE in part.plan.env) part.input?.write('\n');
  }

  /** Drops a component that has stopped. */
  forget(name: string): void {
    this.#parts.delete(name);
    this.#changed();
  }

  /** Kills a component that runs but does not answer, so that it is restarted. */
  restartSilent(name: string, silentMs: number): void {
    const part = this.#parts.get(name);
    if (part?.state.phase !== 'running') return;
    this.#deps.log('warn', 'up.part_silent', { part: name, silentMs });
    this.#input(part, { type: 'fellSilent' });
  }

  /**
   * Marks a component so that its stop is forced, but does not begin the stop. If the component is stopping already, it
   * is signalled again and killed soon after.
   */
  hurry(name: string): void {
    const part = this.#parts.get(name);
    if (part === undefined || part.isForced === true || part.isOverdue === true) return;
    part.isForced = true;
    if (part.state.phase !== 'stopping' || part.state.pid === null || part.container?.hasClientExited) return;
    terminate(part, part.state.pid);
    this.#endLater(part, part.state.pid, FORCED_STOP_MS);
  }

  #policyFor(plan: PartPlan): RestartPolicy {
    const policy = { ...this.#deps.policy(), awaitsTurn: plan.resident !== undefined };
    return plan.kind === 'executor' || plan.kind === 'watch' ? policyForExecutors(policy) : policy;
  }

  #input(part: Part, input: PartInput): void {
    const step = stepPart(part.state, input, this.#deps.clock(), this.#policyFor(part.plan));
    part.state = step.state;
    this.#carryOut(part, step.effects);
    this.#changed();
  }

  #carryOut(part: Part, effects: readonly PartEffect[]): void {
    for (const effect of effects) {
      if ('pid' in effect && part.container?.hasClientExited) continue;
      switch (effect.type) {
        case 'spawn':
          this.#spawn(part);
          break;
        case 'wakeAt':
          clearTimeout(part.timer);
          part.timer = setTimeout(() => this.#input(part, { type: 'timeElapsed' }), effect.at - this.#deps.clock());
          break;
        case 'terminate':
          terminate(part, effect.pid);
          if (part.isForced === true && (part.plan.executor !== undefined || part.plan.kind === 'bridge'))
            this.#endGrace(part, effect.pid);
          else this.#endLater(part, effect.pid, part.isForced === true ? FORCED_STOP_MS : part.plan.stopWithinMs);
          break;
        case 'kill':
          endGroup(effect.pid);
          break;
        case 'reapGroup':
          clearTimeout(part.timer);
          if (part.plan.isShared !== true) signal(-effect.pid, 'SIGKILL');
          break;
        case 'settled':
          clearTimeout(part.timer);
          this.#settled(part, effect.outcome);
          break;
      }
    }
  }

  #spawn(part: Part): void {
    const plan = part.resident?.fill(part.plan) ?? part.plan;
    const isLeftAlone = part.container?.isLeftAlone === true;
    const container = ExecutorContainer.of(plan, this.#deps.stateDir, this.#deps.log);
    part.container = container;
    part.pendingLoad = undefined;
    if (container === undefined) return this.#launch(part, plan);
    const labelled = { ...plan, args: container.run.argv };
    if (isLeftAlone) return this.#launch(part, labelled);
    void container.stopEarlier().then(() => {
      if (part.state.phase === 'starting') this.#launch(part, labelled);
      else this.#input(part, { type: 'spawnFailed', message: 'it was stopped before its start' });
    });
  }

  #launch(part: Part, plan: PartPlan): void {
    const child = plan.isShared === true ? this.#share(part) : this.#spawnOwn(part, plan);
    const { pid } = child;
    if (pid === undefined) {
      child.once('error', ({ message }) => this.#input(part, { type: 'spawnFailed', message }));
      return;
    }
    this.#deps.log('info', 'up.part_started', { part: plan.name, pid });
    // Defer the input, because the component's state is complete only after the current call has returned.
    queueMicrotask(() => {
      this.#input(part, { type: 'started', pid });
      if (part.pendingLoad !== undefined) this.followLoad(part.pendingLoad);
    });
  }

  #spawnOwn(part: Part, plan: PartPlan): ChildProcess {
    // A built-in executor has absolute paths, so it can start in `/` if its folder is gone.
    const isFolderGone = RETRY_FAULTS_VARIABLE in plan.env && !isFolder(plan.workingDir ?? '.');
    part.socket = chooseSocket(plan);
    const child = spawn(...commandOf(plan.isOurs ? { ...plan, file: ownNode() } : plan), {
      cwd: isFolderGone ? '/' : plan.workingDir,
      detached: true,
      env: { ...environmentOf(plan), ...(part.socket && { TAY_SOCKET_PATH: part.socket }) },
      // Standard input is a pipe so that the component notices when `up` is gone; see parent-pipe.ts. Standard output
      // and standard error go to the log.
      stdio: 'pipe',
    });
    part.input = child.stdin;
    lowerPriority(child, plan.cpuPriority);
    this.#attend(child, plan.name, plan.executor !== undefined, (exit, output) => {
      const report = (): void => this.#ended([part], child.pid, exit, output);
      if (part.container === undefined) return report();
      clearTimeout(part.timer);
      // Stop the container if necessary before reporting the exit, because the report frees the executor's resources.
      void part.container.clientExited(exit.code, part.state.phase === 'stopping').then(report);
    });
    return child;
  }

  #share(part: Part): ChildProcess {
    if (this.#shared?.takes(part.plan) !== true) {
      const end = (names: Iterable<string>, exit: Exit, output?: Promise<LastOutput | null>): void => {
        const parts = [...names].flatMap((name) => this.#parts.get(name) ?? []);
        this.#ended(parts, shared.child.pid, exit, output);
      };
      const shared = new SharedProcess([part.plan, ...this.#deps.plans()], (name, exit) => end([name], exit));
      // Remember which tasks the process served when it exited, because its last log lines may be read after the exit.
      let atExit: string[] | undefined;
      this.#attend(shared.child, { served: () => atExit ?? [...shared.members] }, true, (exit, output) => {
        atExit = [...shared.members];
        shared.members.clear();
        end(atExit, shared.exitCode === undefined ? exit : { code: shared.exitCode, signal: null }, output);
      });
      this.#shared = shared;
    }
    part.shared = this.#shared;
    part.shared.start(part.plan);
    return part.shared.child;
  }

  #attend(child: ChildProcess, source: LogSource, isExecutor: boolean, onExit: OnExit): void {
    const tail = isExecutor ? new StderrTail() : undefined;
    if (child.stdout) this.#deps.follow(source, child.stdout);
    if (child.stderr) this.#deps.follow(source, child.stderr, (event) => tail?.add(event));
    // A process that has left the group may keep a pipe open. That must not keep `up` alive.
    for (const pipe of child.stdio) if (pipe instanceof Socket) pipe.unref();
    child.on('error', () => {});
    child.stdin?.on('error', () => {});
    child.once('exit', (code, signalName) => {
      // Kill the executor's children before the broker gives its resources to another job.
      if (isExecutor && child.pid !== undefined) signal(-child.pid, 'SIGKILL');
      onExit(
        { code, signal: signalName },
        tail ? untilRead(child.stderr).then(() => tail.read(signalName)) : Promise.resolve(null),
      );
    });
  }

  /**
   * Reports a process's exit to the broker, and then to the state machines of the components that it served. If any of
   * them had a job, all count as having had one. An exit during a job does not count towards giving a component up, so
   * idle tasks are not given up when another task's jobs keep crashing the shared process.
   */
  #ended(parts: readonly Part[], pid: number | undefined, exit: Exit, output?: Promise<LastOutput | null>): void {
    const isIdle = (state: PartState): boolean => state.phase === 'stopping' && state.isIdle === true;
    const reports = parts.map(
      async ({ plan, state }): Promise<WorkAtExit> =>
        plan.executor === undefined || isIdle(state)
          ? {}
          : this.#deps.onExecutorExit(plan.executor, exit, (await output)?.text),
    );
    const shared = parts[0]?.shared;
    const facts = Promise.all(reports).then(async (all) => ({
      inJob: all.some(({ inJob }) => inJob),
      hasWorked: all.some(({ hasWorked }) => hasWorked),
      isSignalled: shared?.isSignalled === true,
      lastLine: (await output)?.headline,
    }));
    for (const part of parts) void this.#exited(part, pid, exit, facts);
  }

  async #exited(
    part: Part,
    pid: number | undefined,
    exit: Exit,
    facts: Promise<WorkAtExit & Pick<Part, 'lastLine'>>,
  ): Promise<void> {
    const { name } = part.plan;
    const { log, clock } = this.#deps;
    const wasAsked = part.state.phase === 'stopping';
    clearTimeout(part.timer);
    part.shared = undefined;
    const { lastLine, ...work } = await facts;
    if (part.resident !== undefined) {
      await part.resident.endPrograms(part.container?.hasClientExited ? undefined : pid);
      part.resident.noteExit();
    }
    const isCrash = !wasAsked && !isRenewal(exit, work);
    part.lastLine = isCrash ? lastLine : undefined;
    if (isCrash) log('warn', 'up.part_died', { part: name, pid, ...exit, inJob: work.inJob });
    else if (!wasAsked) log('info', 'up.part_renews', { part: name, pid });
    this.#input(part, { type: 'exited', ...exit, ...work });
    // Publish the status again once the process's last output has been read.
    setImmediate(() => this.#changed());
    if (['standby', 'waiting', 'failed'].includes(part.state.phase)) this.#deps.onStandby();
    if (part.state.phase === 'waiting') {
      const pauseMs = part.state.until - clock();
      log('info', 'up.part_restarts', { part: name, pauseMs, restarts: part.state.restarts + 1 });
    }
  }

  #settled(part: Part, outcome: 'failed' | 'stopped'): void {
    if (outcome === 'stopped') {
      this.#deps.log('info', 'up.part_stopped', { part: part.plan.name });
    } else if (part.state.phase === 'failed') {
      const { reason, retry, since } = part.state;
      this.#deps.log('error', 'up.part_given_up', {
        part: part.plan.name,
        reason,
        retryMs: retry && retry.at - since,
      });
      const view = { ...part.plan, state: part.state };
      queueMicrotask(() => this.#deps.onGivenUp(view));
      return; // `part.stopped` resolves only when a stop request moves the failed component to "stopped".
    }
    part.resolveStopped();
  }

  /**
   * Sends a second stop signal shortly after the first. Only a second signal makes a bridge hand its jobs back, and
   * makes an executor cancel its jobs, so that their programs get SIGTERM before the executor is killed.
   */
  #endGrace(part: Part, pid: number): void {
    clearTimeout(part.timer);
    part.timer = setTimeout(() => {
      terminate(part, pid);
      this.#endLater(part, pid, FORCED_STOP_MS);
    }, SECOND_SIGNAL_MS);
  }

  #endLater(part: Part, pid: number, afterMs: number): void {
    clearTimeout(part.timer);
    part.timer = setTimeout(() => {
      const { plan, shared, isOverdue } = part;
      // Do nothing for a task that has just ended, because it is no longer part of the shared process.
      if (plan.isShared === true && shared === undefined) return;
      part.isOverdue = true;
      const hasBystanders = [...(shared?.members ?? [])].some((name) => this.#parts.get(name)?.isOverdue !== true);
      if (hasBystanders && isOverdue !== true) {
        terminate(part, pid);
        return this.#endLater(part, pid, OVERDUE_TASK_MS);
      }
      this.#deps.log('warn', 'up.part_ended_by_force', { part: plan.name, pid, afterMs });
      endGroup(pid);
    }, afterMs);
  }

  #changed(): void {
    this.#deps.onChange();
  }
}

function viewOf({ plan, state, socket, resident }: Part): PartView {
  return { ...plan, state, socket, ...(resident && { ids: resident.idsIn(state) }) };
}

/**
 * Stops waiting for the container of a stopping component. An idle executor that is being unloaded still waits for its
 * container, because the jobs that must finish before the host stops may need its resources.
 */
function detachIfLeaving({ state, container }: Part): void {
  if (state.phase === 'stopping' && state.isIdle !== true) container?.detach();
}

function terminate({ plan, shared }: Part, pid: number): void {
  if (plan.isShared === true) shared?.stop(plan.name);
  else signal(pid, 'SIGTERM');
}
