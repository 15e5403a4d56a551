/**
 * Carries out the decisions of core/supervisor/host-step.ts: it passes their effects to the supervisor, keeps the policy
 * of the present state in force, and asks the broker for its jobs while the core waits for some.
 */
import { type BrokerStatus, readBrokerStatus } from '../../client/health/broker-status.js';
import { awaitedJobs, jobName } from '../../client/host/patience.js';
import type { UpLog } from '../../client/state-dir/host-log.js';
import type { PartView } from '../../config/part.js';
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

/** What {@link HostParts} needs from outside. */
export interface HostSurroundings {
  readonly supervisor: Supervisor;
  readonly broker: BrokerLink;
  readonly log: UpLog;
  readonly onChange: () => void;
  /** Plans the configuration in force again. The first queued command adds parts. */
  readonly replan: () => HostPlan;
}

/** The parts of one host. */
export class HostParts {
  readonly #around: HostSurroundings;
  readonly #unserved: UnservedSteps;
  #plan: HostPlan;
  #state: HostState;
  /** The last one that it has tried to put in force. */
  #policyText: string | undefined;
  #status: BrokerStatus | undefined;
  #isCheckingSteps = false;
  #question: NodeJS.Timeout | undefined;
  #retry: NodeJS.Timeout | undefined;
  readonly #onStopped: (() => void)[] = [];
  /** The parts that have stopped since the core was last told. */
  #gone = new Set<string>();
  /** For the parts that leave together. */
  readonly #reportGoneSoon = oncePerTurn(() => this.#reportGone());
  readonly #askSoon = oncePerTurn(() => this.#askBroker());
  readonly #updateSoon = oncePerTurn(() => this.updatePolicy());

  constructor(plan: HostPlan, around: HostSurroundings) {
    const { socket, broker } = plan.config;
    this.#plan = plan;
    this.#around = around;
    this.#state = beginHost(plan.parts, broker.enabled, []);
    this.#unserved = new UnservedSteps(socket, around.log, (jobId) => this.#take({ type: 'waitAbandoned', jobId }));
  }

  get plan(): HostPlan {
    return this.#plan;
  }

  get hasResidents(): boolean {
    return this.#around.supervisor.parts.some(({ resident }) => resident !== undefined);
  }

  get isStopping(): boolean {
    return this.#state.phase.name !== 'running';
  }

  /** The jobs that a part finishes before it stops or restarts; null if it stays. */
  leavesAfter(name: string): readonly string[] | null {
    return this.#state.waitsFor.get(name) ?? null;
  }

  /** Starts every part. `isLazy`: except the executors that can wait for their first job. */
  start(isLazy: boolean): void {
    const { supervisor, broker } = this.#around;
    const { config, parts } = this.#plan;
    const unstarted = parts
      .filter((part) => isLazy && part.knownTasks && standbyRules(config, part).idle_stop_ms !== undefined)
      .map(({ name }) => name);
    this.#state = beginHost(parts, config.broker.enabled, unstarted);
    // They get no process yet, but the first policy needs their ids.
    for (const part of parts) if (part.resident !== undefined) supervisor.start(part);
    const policy = policyOf(this.#state, this.#plan, supervisor.parts);
    this.#policyText = JSON.stringify(policy);
    broker.write(policy);
    for (const part of parts) if (part.resident === undefined) supervisor.start(part, unstarted.includes(part.name));
  }

  /** Starts those of the parts that are on standby, unless they are leaving. */
  wake(names: readonly string[]): void {
    this.#take({ type: 'partsNeeded', names });
  }

  /** Changes to another plan without interrupting a job. @throws if its policy is refused; the old plan stays then */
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

  /** Stops a part, then starts what the plan has under its name. A second call changes the patience. */
  replace(name: string, patience: Patience): void {
    this.#take({ type: 'restartRequested', name, patience });
  }

  /** Resolves when the last process is gone. A second call changes the patience. */
  stop(patience: Patience): Promise<void> {
    return new Promise((resolve) => {
      this.#onStopped.push(resolve);
      this.#take({ type: 'stopRequested', patience });
    });
  }

  /** Call it when a part is given up, so that its ops no longer wait for it, and when a resident one may have exited. */
  updatePolicy(): void {
    if (this.#state.phase.name === 'stopped') return;
    const policy = policyOf(this.#state, this.#plan, this.#around.supervisor.parts);
    if (JSON.stringify(policy) !== this.#policyText) void this.#keepPolicyInForce();
  }

  #take(input: HostInput): void {
    const { state, effects } = stepHost(this.#state, input, this.#around.supervisor.parts);
    this.#state = state;
    for (const effect of effects) this.#carryOut(effect);
    if (state.phase.name !== 'stopped') return void this.#updateSoon();
    clearTimeout(this.#question);
    clearTimeout(this.#retry);
    for (const resolve of this.#onStopped) resolve();
  }

  #carryOut(effect: HostEffect): void {
    const { supervisor, log, onChange } = this.#around;
    switch (effect.type) {
      case 'start':
        for (const part of this.#plan.parts) if (part.name === effect.name) supervisor.start(part);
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
    await this.#around.supervisor.stop(name);
    this.#gone.add(name);
    // A step looks at every part, so one for each exit would make a stop quadratic. A restart does not wait for the
    // next turn, or the status would show its part as stopped.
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
    const snapshot = { revision, isInForce, ...jobsIn(this.#status, this.#around.supervisor.parts) };
    this.#take({ type: 'snapshotTaken', snapshot });
  }

  async #checkSteps(jobs: readonly RunningJob[]): Promise<void> {
    const { supervisor, replan } = this.#around;
    if (this.#isCheckingSteps || this.#status === undefined) return;
    this.#isCheckingSteps = true;
    const executors = supervisor.parts.filter(({ kind }) => kind === 'executor');
    // The step may be the host's first command.
    if (await this.#unserved.check(jobs, executors, this.#status)) await this.change(replan()).catch(() => undefined);
    this.#isCheckingSteps = false;
  }

  /** Keeps trying in the background: a lost update would leave an executor draining for ever. */
  async #keepPolicyInForce(): Promise<boolean> {
    if (this.#state.phase.name === 'stopped') return false;
    if (await this.#applyPolicy().catch(() => false)) return true;
    clearTimeout(this.#retry);
    this.#retry = setTimeout(() => void this.#keepPolicyInForce(), RETRY_POLICY_MS).unref();
    return false;
  }

  #applyPolicy(): Promise<boolean> {
    const policy = policyOf(this.#state, this.#plan, this.#around.supervisor.parts);
    this.#policyText = JSON.stringify(policy);
    return this.#around.broker.apply(policy);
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
