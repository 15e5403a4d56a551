/**
 * Carries out the decisions of core/supervision.ts. Starts each part in a process group of its own, ends the processes
 * that a dead part left in its group, and wakes up for restarts.
 */
import { spawn } from 'node:child_process';
import { Socket } from 'node:net';
import type { PartPlan, PartView } from '../config/part.js';
import {
  beginPart,
  type PartEffect,
  type PartExit,
  type PartInput,
  type PartState,
  policyForExecutors,
  type RestartPolicy,
  stepPart,
} from '../core/supervision.js';
import { commandOf, lowerPriority } from './cpu-priority.js';
import type { UpOutput } from './log.js';

/** What the supervisor needs from outside. */
export interface SupervisorSurroundings extends UpOutput {
  readonly clock: () => number;
  readonly policy: () => RestartPolicy;
  /** Called when an executor has exited, before it starts again. Resolves with whether it had a job; never rejects. */
  readonly onExecutorExit: (executor: string, exit: Omit<PartExit, 'at'>) => Promise<boolean>;
  /** Called after every change. */
  readonly onChange: () => void;
  /** Called when a part without which nothing works is given up. */
  readonly onVitalFailure: (part: PartView) => void;
}

interface Part {
  readonly plan: PartPlan;
  state: PartState;
  timer: NodeJS.Timeout | undefined;
  isHurried?: boolean;
  readonly stopped: Promise<void>;
  readonly resolveStopped: () => void;
}

/** Longest stop of a part after a second signal, in milliseconds. */
const HURRY_MS = 3_000;

/** Keeps parts running until it is stopped. */
export class Supervisor {
  readonly #parts = new Map<string, Part>();
  readonly #around: SupervisorSurroundings;

  constructor(around: SupervisorSurroundings) {
    this.#around = around;
  }

  /** Starts a part, with no history. An earlier one of that name must have stopped. */
  start(plan: PartPlan): void {
    const first = beginPart(this.#around.clock(), this.#policyFor(plan));
    let resolveStopped = (): void => {};
    const stopped = new Promise<void>((resolve) => {
      resolveStopped = resolve;
    });
    const part: Part = { plan, state: first.state, timer: undefined, stopped, resolveStopped };
    this.#parts.set(plan.name, part);
    this.#carryOut(part, first.effects);
    this.#changed();
  }

  /** All parts and their states. */
  get parts(): PartView[] {
    return [...this.#parts.values()].map(({ plan, state }) => ({ ...plan, state }));
  }

  /** Stops a part. Resolves when its process is gone. */
  async stop(name: string): Promise<void> {
    const part = this.#parts.get(name);
    if (part === undefined) return;
    this.#input(part, { type: 'stopRequested' });
    await part.stopped;
  }

  /** Drops a part that has stopped. */
  forget(name: string): void {
    this.#parts.delete(name);
    this.#changed();
  }

  /** Starts a part again that runs but does not answer. */
  restartSilent(name: string, silentMs: number): void {
    const part = this.#parts.get(name);
    if (part?.state.phase !== 'running') return;
    this.#around.log('warn', 'up.part_silent', { part: name, silentMs });
    this.#input(part, { type: 'fellSilent' });
  }

  /** Shortens the stop of a part: asks it again if it is stopping, and kills it soon after. */
  hurry(name: string): void {
    const part = this.#parts.get(name);
    if (part === undefined || part.isHurried === true) return;
    part.isHurried = true;
    if (part.state.phase !== 'stopping' || part.state.pid === null) return;
    signal(part.state.pid, 'SIGTERM');
    this.#endLater(part, part.state.pid, HURRY_MS);
  }

  #policyFor(plan: PartPlan): RestartPolicy {
    const policy = this.#around.policy();
    return plan.kind === 'executor' || plan.kind === 'watch' ? policyForExecutors(policy) : policy;
  }

  #input(part: Part, input: PartInput): void {
    const step = stepPart(part.state, input, this.#around.clock(), this.#policyFor(part.plan));
    part.state = step.state;
    this.#carryOut(part, step.effects);
    this.#changed();
  }

  #carryOut(part: Part, effects: readonly PartEffect[]): void {
    for (const effect of effects) {
      switch (effect.type) {
        case 'spawn':
          this.#spawn(part);
          break;
        case 'wakeAt':
          clearTimeout(part.timer);
          part.timer = setTimeout(() => this.#input(part, { type: 'timeElapsed' }), effect.at - this.#around.clock());
          break;
        case 'terminate':
          signal(effect.pid, 'SIGTERM');
          this.#endLater(part, effect.pid, part.isHurried === true ? HURRY_MS : part.plan.stopWithinMs);
          break;
        case 'kill':
          endGroup(effect.pid);
          break;
        case 'reapGroup':
          clearTimeout(part.timer);
          signal(-effect.pid, 'SIGKILL');
          break;
        case 'settled':
          clearTimeout(part.timer);
          this.#settled(part, effect.outcome);
          break;
      }
    }
  }

  #spawn(part: Part): void {
    const { plan } = part;
    const { follow } = this.#around;
    const child = spawn(...commandOf(plan), {
      cwd: plan.workingDir,
      detached: true,
      env: { ...plan.env },
      // The end of standard input means that `up` is gone, see parent-pipe.ts. Both outputs go to the log.
      stdio: 'pipe',
    });
    for (const output of [child.stdout, child.stderr]) follow(plan.name, output);
    // A process that has left the group may keep a pipe open. That must not keep `up` alive.
    for (const pipe of child.stdio) if (pipe instanceof Socket) pipe.unref();
    child.once('error', (error) => {
      if (child.pid === undefined) this.#input(part, { type: 'spawnFailed', message: error.message });
    });
    child.stdin?.on('error', () => {});
    child.once('exit', (code, signalName) => void this.#exited(part, child.pid, { code, signal: signalName }));
    // Its state is complete only after this turn.
    if (child.pid !== undefined) {
      const { pid } = child;
      lowerPriority(child, plan.cpuPriority);
      this.#around.log('info', 'up.part_started', { part: plan.name, pid });
      queueMicrotask(() => this.#input(part, { type: 'started', pid }));
    }
  }

  async #exited(part: Part, pid: number | undefined, exit: Omit<PartExit, 'at'>): Promise<void> {
    const { name, executor } = part.plan;
    const { log, clock, onExecutorExit } = this.#around;
    const wasAsked = part.state.phase === 'stopping';
    clearTimeout(part.timer);
    // Its children must be gone before the broker hands its resources on.
    if (executor !== undefined && pid !== undefined) signal(-pid, 'SIGKILL');
    const inJob = executor !== undefined && (await onExecutorExit(executor, exit));
    if (!wasAsked) log('warn', 'up.part_died', { part: name, pid, ...exit, inJob });
    this.#input(part, { type: 'exited', ...exit, inJob });
    // By then its last words have been read.
    setImmediate(() => this.#changed());
    if (part.state.phase === 'waiting') {
      const pauseMs = part.state.until - clock();
      log('info', 'up.part_restarts', { part: name, pauseMs, restarts: part.state.restarts + 1 });
    }
  }

  #settled(part: Part, outcome: 'failed' | 'stopped'): void {
    if (outcome === 'stopped') {
      this.#around.log('info', 'up.part_stopped', { part: part.plan.name });
    } else if (part.state.phase === 'failed') {
      this.#around.log('error', 'up.part_given_up', { part: part.plan.name, reason: part.state.reason });
      const view = { ...part.plan, state: part.state };
      if (part.plan.vital) queueMicrotask(() => this.#around.onVitalFailure(view));
      return; // A stop turns it into "stopped".
    }
    part.resolveStopped();
  }

  #endLater(part: Part, pid: number, afterMs: number): void {
    clearTimeout(part.timer);
    part.timer = setTimeout(() => {
      this.#around.log('warn', 'up.part_ended_by_force', { part: part.plan.name, pid, afterMs });
      endGroup(pid);
    }, afterMs);
  }

  #changed(): void {
    this.#around.onChange();
  }
}

function endGroup(pid: number): void {
  signal(-pid, 'SIGKILL');
  signal(pid, 'SIGKILL');
}

/** Sends a signal; a process or group that is gone already is no error. */
function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch (error) {
    // macOS answers EPERM for a group that has only zombies.
    const { code } = error as NodeJS.ErrnoException;
    if (code !== 'ESRCH' && code !== 'EPERM') throw error;
  }
}
