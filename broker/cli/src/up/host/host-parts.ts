/**
 * Drives the host's core, core/supervisor/host-step.ts. It passes the core's effects to the supervisor, keeps the
 * broker's policy in line with the core's state, and polls the broker for running jobs while a stop or restart waits
 * for them.
 */
import { type BrokerStatus, readBrokerStatus } from '../../client/health/broker-status.js';
import { awaitedJobs, jobName } from '../../client/host/patience.js';
import type { UpLog } from '../../client/state-dir/host-log.js';
import { pausedExecutorTest } from '../../client/state-dir/named-pauses.js';
import type { PartPlan, PartView } from '../../config/part.js';
import {
  beginHost,
  type HostEffect,
  type HostInput,
  type HostState,
  type Patience,
  type RunningJob,
  type Snapshot,
  wantsSnapshot,
} from '../../core/supervisor/host-state.js';
import { stepHost } from '../../core/supervisor/host-step.js';
import type { Supervisor } from '../components/supervisor.js';
import { changesBetween, type HostPlan } from '../plan/host-plan.js';
import { standbyRules } from '../plan/standby-rules.js';
import type { BrokerLink } from './broker-link.js';
import { policyOf } from './host-policy.js';
import { oncePerTurn } from './once-per-turn.js';
import { UnservedSteps } from './unserved-steps.js';

const RETRY_POLICY_MS = 250;
const ANSWER_WITHIN_MS = 5_000;

export interface HostDependencies {
  readonly supervisor: Supervisor;
  readonly broker: BrokerLink;
  readonly log: UpLog;
  readonly onChange: () => void;
  /**
   * Builds a new plan from the current configuration. The plan may differ, because the executors for queued commands
   * are planned only once the first command has been queued.
   */
  readonly replan: () => HostPlan;
}

/** Starts, replaces and stops the components of one host. */
export class HostParts {
  readonly #deps: HostDependencies;
  readonly #unserved: UnservedSteps;
  #plan: HostPlan;
  #state: HostState;
  /** The last policy that this object has tried to put in force, as JSON. */
  #policyText: string | undefined;
  #status: BrokerStatus | undefined;
  #isCheckingSteps = false;
  #question: NodeJS.Timeout | undefined;
  #retry: NodeJS.Timeout | undefined;
  readonly #onStopped: (() => void)[] = [];
  /** The components that have stopped since the core was last notified. */
  #gone = new Set<string>();
  /**
   * These three functions run at most once per turn of the event loop, so that components that stop together cause only
   * one call.
   */
  readonly #reportGoneSoon = oncePerTurn(() => this.#reportGone());
  readonly #askSoon = oncePerTurn(() => this.#askBroker());
  readonly #updateSoon = oncePerTurn(() => this.updatePolicy());

  constructor(plan: HostPlan, deps: HostDependencies) {
    const { socket, broker } = plan.config;
    this.#plan = plan;
    this.#deps = deps;
    this.#state = beginHost(plan.parts, broker.enabled, []);
    this.#unserved = new UnservedSteps(socket, deps.log, (jobId) => this.#take({ type: 'waitAbandoned', jobId }));
  }

  get plan(): HostPlan {
    return this.#plan;
  }

  get hasResidents(): boolean {
    return this.#deps.supervisor.parts.some(({ resident }) => resident !== undefined);
  }

  get isStopping(): boolean {
    return this.#state.phase.name !== 'running';
  }

  /** Returns the jobs that a component's stop or restart is waiting for, or null if neither is pending. */
  leavesAfter(name: string): readonly string[] | null {
    return this.#state.waitsFor.get(name) ?? null;
  }

  /** Starts every component. With `isLazy`, executors that can wait for their first job begin on standby. */
  start(isLazy: boolean): void {
    const { supervisor, broker } = this.#deps;
    const { config, parts } = this.#plan;
    const unstarted = parts
      .filter((part) => isLazy && part.knownTasks && standbyRules(config, part).idle_stop_ms !== undefined)
      .map(({ name }) => name);
    this.#state = beginHost(parts, config.broker.enabled, unstarted);
    // Add the resident executors first. They get no process yet, but the first policy needs their ids.
    for (const part of parts) if (part.resident !== undefined) supervisor.start(part);
    const policy = policyOf(this.#state, this.#plan, supervisor.parts);
    this.#policyText = JSON.stringify(policy);
    broker.write(policy);
    for (const part of parts) if (part.resident === undefined) this.#startPart(part, unstarted.includes(part.name));
  }

  /** A paused executor begins on standby, so that it does not load its model. */
  #startPart(part: PartPlan, onStandby = false): void {
    const { stateDir, broker } = this.#plan.config;
    const isPaused = broker.enabled && part.name.startsWith('executor ') && pausedExecutorTest(stateDir)(part.executor);
    this.#deps.supervisor.start(part, onStandby || isPaused);
  }

  /** Starts those of the components that are on standby, unless they are draining. */
  wake(names: readonly string[]): void {
    this.#take({ type: 'partsNeeded', names });
  }

  /** Changes to another plan without interrupting a job. @throws if its policy is refused, and keeps the old plan */
  async change(next: HostPlan): Promise<void> {
    const before = this.#plan;
    this.#plan = next;
    this.#take({ type: 'planProposed', plan: next.parts });
    try {
      await this.#applyPolicy();
    } catch (error) {
      this.#plan = before;
      this.#take({ type: 'planRefused', plan: before.parts });
      await this.#keepPolicyInForce();
      throw error;
    }
    this.#take({ type: 'planAccepted', changes: changesBetween(before, next) });
    await this.#keepPolicyInForce();
  }

  /**
   * Stops a component, and starts it again from the current plan if that still has a component of this name. A second
   * call changes the stop policy.
   */
  replace(name: string, patience: Patience): void {
    this.#take({ type: 'restartRequested', name, patience });
  }

  /** Stops the host, and resolves when the last process has exited. A second call changes the stop policy. */
  stop(patience: Patience): Promise<void> {
    return new Promise((resolve) => {
      this.#onStopped.push(resolve);
      this.#take({ type: 'stopRequested', patience });
    });
  }

  /**
   * Sends the policy to the broker if it has changed. Call it when a component is given up, so that the broker stops
   * keeping ops waiting for that executor's restart. Also call it when a resident executor may have exited, so that the
   * broker ends its hold.
   */
  updatePolicy(): void {
    if (this.#state.phase.name === 'stopped') return;
    const policy = policyOf(this.#state, this.#plan, this.#deps.supervisor.parts);
    if (JSON.stringify(policy) !== this.#policyText) void this.#keepPolicyInForce();
  }

  #take(input: HostInput): void {
    const { state, effects } = stepHost(this.#state, input, this.#deps.supervisor.parts);
    this.#state = state;
    for (const effect of effects) this.#carryOut(effect);
    if (state.phase.name !== 'stopped') return void this.#updateSoon();
    clearTimeout(this.#question);
    clearTimeout(this.#retry);
    for (const resolve of this.#onStopped) resolve();
  }

  #carryOut(effect: HostEffect): void {
    const { supervisor, log, onChange } = this.#deps;
    switch (effect.type) {
      case 'start':
        for (const part of this.#plan.parts) if (part.name === effect.name) this.#startPart(part);
        return;
      case 'wake':
        return supervisor.wake(effect.name);
      case 'stop':
        return void this.#stopPart(effect.name);
      case 'forget':
        return supervisor.forget(effect.name);
      case 'askBroker':
        clearTimeout(this.#question);
        if (effect.afterMs === 0) void this.#askSoon();
        else this.#question = setTimeout(() => void this.#askBroker(), effect.afterMs);
        return;
      case 'checkSteps':
        return void this.#checkSteps(effect.jobs);
      case 'logWait':
        return log('info', 'up.part_drains', { part: effect.name, jobs: effect.jobs });
      case 'publishStatus':
        return onChange();
    }
  }

  async #stopPart(name: string): Promise<void> {
    await this.#deps.supervisor.stop(name);
    this.#gone.add(name);
    // While the host stops, report exits in batches. The state machine visits every component for each report, so one
    // report per exit would take quadratic time. Report a restart's exit at once, or the status would show the
    // component as stopped.
    if (this.isStopping) void this.#reportGoneSoon();
    else this.#reportGone();
  }

  #reportGone(): void {
    const names = this.#gone;
    this.#gone = new Set();
    this.#take({ type: 'partsStopped', names });
  }

  async #askBroker(): Promise<void> {
    const revision = this.#state.asked;
    const isInForce = await this.#keepPolicyInForce();
    this.#take({ type: 'policyTried', revision });
    if (!wantsSnapshot(this.#state)) return;
    this.#status = await readBrokerStatus(this.#plan.config.socket, ANSWER_WITHIN_MS);
    const snapshot = { revision, isInForce, ...jobsIn(this.#status, this.#deps.supervisor.parts) };
    this.#take({ type: 'snapshotTaken', snapshot });
  }

  async #checkSteps(jobs: readonly RunningJob[]): Promise<void> {
    const { supervisor, replan } = this.#deps;
    if (this.#isCheckingSteps || this.#status === undefined) return;
    this.#isCheckingSteps = true;
    const executors = supervisor.parts.filter(({ kind }) => kind === 'executor');
    // Plan again if a job or step is waiting. It may be the host's first queued command, whose executors are not
    // planned yet.
    if (await this.#unserved.check(jobs, executors, this.#status)) await this.change(replan()).catch(() => undefined);
    this.#isCheckingSteps = false;
  }

  /** Applies the policy, and retries in the background: a lost update would leave an executor draining for ever. */
  async #keepPolicyInForce(): Promise<boolean> {
    if (this.#state.phase.name === 'stopped') return false;
    if (await this.#applyPolicy().catch(() => false)) return true;
    clearTimeout(this.#retry);
    this.#retry = setTimeout(() => void this.#keepPolicyInForce(), RETRY_POLICY_MS).unref();
    return false;
  }

  #applyPolicy(): Promise<boolean> {
    const policy = policyOf(this.#state, this.#plan, this.#deps.supervisor.parts);
    this.#policyText = JSON.stringify(policy);
    return this.#deps.broker.apply(policy);
  }
}

function jobsIn(status: BrokerStatus, parts: readonly PartView[]): Pick<Snapshot, 'jobs' | 'roots'> {
  const jobsOf = (executor: string): RunningJob[] =>
    (awaitedJobs(status, [executor], 'all') ?? []).map((job) => ({ ...job, label: jobName(job) }));
  const jobs = new Map(parts.map(({ name, executor }) => [name, executor === undefined ? [] : jobsOf(executor)]));
  return {
    jobs: awaitedJobs(status, [], 'all') === null ? undefined : jobs,
    roots: (status.activity?.running ?? []).map(({ id, currentSteps }) => ({ jobId: id, hasSteps: !!currentSteps })),
  };
}
