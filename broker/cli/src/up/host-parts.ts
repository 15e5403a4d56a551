/**
 * Makes the running parts match a configuration, and stops them at the end. A part whose process would be the same is
 * never touched. An executor leaves in this order: the broker stops giving it jobs, the awaited jobs end, it gets
 * SIGTERM, it exits. Only then does its successor start. If a bridge is removed, its jobs end before all that.
 * At the host's stop idle executors stay until the awaited jobs have ended, because a job may need any of them for a step,
 * or for another job that it waits for.
 */

import { setTimeout as wait } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { MIN_SANDBOX_VARIABLE } from '@reelhost/daemon/executor-fault';
import type { HostPolicy } from '@reelhost/protocol';
import { type BrokerStatus, type HeldJob, readBrokerStatus } from '../client/broker-status.js';
import type { UpLog } from '../client/host-log.js';
import { awaitedJobs, jobName, type Patience } from '../client/patience.js';
import type { UpConfig } from '../config/config.js';
import type { PartKind, PartPlan } from '../config/part.js';
import { resourcePolicy } from '../config/resource-table.js';
import { isGivenUp } from '../core/supervision.js';
import type { BrokerLink } from './broker-link.js';
import { offersOf } from './executor-plan.js';
import { oncePerTurn } from './once-per-turn.js';
import { standbyRules } from './standby-rules.js';
import type { StandbyWatch } from './standby-watch.js';
import type { Supervisor } from './supervisor.js';
import { UnservedSteps } from './unserved-steps.js';

const LOOK_EVERY_MS = 250;
const ANSWER_WITHIN_MS = 5_000;
/** Producers first, so that executors and the broker can finish their work. */
const STOP_ORDER: readonly PartKind[] = ['bridge', 'watch', 'executor', 'broker'];
/** An executor in another phase has jobs, or may get those that wait for the end of its standby. */
const DEAD_PHASES: readonly string[] = ['waiting', 'failed', 'stopped'];

/** A configuration and its processes. */
export interface HostPlan {
  readonly config: UpConfig;
  readonly parts: readonly PartPlan[];
}

/** The names of the parts that a new plan touches. */
export type PartChanges = Readonly<Record<'started' | 'restarted' | 'stopped', readonly string[]>>;

/** What {@link HostParts} needs from outside. */
export interface HostSurroundings {
  readonly supervisor: Supervisor;
  readonly broker: BrokerLink;
  readonly log: UpLog;
  readonly onChange: () => void;
  /** Plans the configuration in force again. The first queued command adds parts. */
  readonly replan: () => HostPlan;
}

interface Departure {
  patience: Patience;
  /** Removed bridges. Until they have drained, their jobs need this executor with its old stores and sandbox. */
  serves: readonly string[];
  done?: Promise<void>;
}

/** Compares two plans. */
export function changesBetween(before: HostPlan, after: HostPlan): PartChanges {
  const processes = ({ parts }: HostPlan): Map<string, object> =>
    new Map(parts.map(({ rules: _, ...process }) => [process.name, process]));
  const [old, next] = [processes(before), processes(after)];
  return {
    started: [...next.keys()].filter((name) => !old.has(name)),
    restarted: [...next.keys()].filter((name) => old.has(name) && !isDeepStrictEqual(old.get(name), next.get(name))),
    stopped: [...old.keys()].filter((name) => !next.has(name)),
  };
}

/** The parts of one host. */
export class HostParts {
  readonly #around: HostSurroundings;
  readonly #leaving = new Map<string, Departure>();
  /** By part: what it finishes before it stops or restarts. */
  readonly #waitsFor = new Map<string, readonly string[]>();
  /** The parts that have been on standby since the host started. */
  readonly #unstarted = new Set<string>();
  #plan: HostPlan;
  /** The broker may still refuse the plan. */
  #isPlanOnTrial = false;
  /** Set once the host stops. */
  #stopPatience: Patience | undefined;
  /** The stop waits for no further step. */
  #isClosing = false;
  /** The stop has no further question for the broker. */
  #haveExecutorsLeft = false;
  /** The stop has seen a job with steps. */
  #hasSeenSteps = false;
  /** The stop waits for a job that needs an executor which is gone. */
  #hasSeenStall = false;
  /** The jobs that the stop no longer waits for, because no executor has come for the job that they wait for. */
  readonly #abandoned = new Set<string>();
  #retry: NodeJS.Timeout | undefined;
  /** For the parts that leave together. */
  readonly #applyTogether = oncePerTurn(() => this.#applyPolicy());
  readonly #readStatusTogether = oncePerTurn(() => readBrokerStatus(this.#plan.config.socket, ANSWER_WITHIN_MS));

  constructor(plan: HostPlan, around: HostSurroundings) {
    this.#plan = plan;
    this.#around = around;
  }

  get plan(): HostPlan {
    return this.#plan;
  }

  get hasResidents(): boolean {
    return this.#around.supervisor.parts.some(({ resident }) => resident !== undefined);
  }

  get isStopping(): boolean {
    return this.#stopPatience !== undefined;
  }

  /** The jobs that a part finishes before it stops or restarts; null if it stays. */
  leavesAfter(name: string): readonly string[] | null {
    return this.#waitsFor.get(name) ?? null;
  }

  /** Starts every part. `isLazy`: except the executors that can wait for their first job. */
  start(isLazy: boolean): void {
    const { config, parts } = this.#plan;
    for (const part of isLazy ? parts : []) {
      if (part.knownTasks !== undefined && standbyRules(config, part).idle_stop_ms !== undefined)
        this.#unstarted.add(part.name);
    }
    // They get no process yet, but the first policy needs their ids.
    for (const part of parts) if (part.resident !== undefined) this.#around.supervisor.start(part);
    this.#around.broker.write(this.#policy());
    for (const part of parts)
      if (part.resident === undefined) this.#around.supervisor.start(part, this.#unstarted.has(part.name));
  }

  /** Notes which executors have connected, stops idle ones, and starts those on standby that are needed. */
  follow(standby: StandbyWatch): void {
    const offers = offersOf(this.#plan.config);
    const mayLoad = !this.#around.supervisor.stopUnheld(standby.loads) && !this.#hasUnheldModel();
    for (const load of standby.loads) if (load.state !== 'loading' || mayLoad) this.#around.supervisor.followLoad(load);
    for (const { name, executor, isOurs, state } of this.#around.supervisor.parts) {
      if (
        executor !== undefined &&
        state.phase === 'running' &&
        state.hasCrashed &&
        standby.isConnected(executor, state.pid)
      )
        this.#around.supervisor.noteConnected(name);
      if (executor === undefined || !isOurs) continue;
      const wish = standby.wishFor(executor, offers);
      if (wish === 'run') this.#endStandby(name);
      if (wish !== 'stop') continue;
      // A sandbox that breaks meanwhile must be a fault, as it is for a running executor.
      const strength = standby.sandboxStrengthOf(executor);
      this.#around.supervisor.standBy(name, strength > 0 ? { [MIN_SANDBOX_VARIABLE]: String(strength) } : {});
    }
  }

  /** Whether a reload has made an executor resident whose old process still runs, without a hold. */
  #hasUnheldModel(): boolean {
    const { supervisor } = this.#around;
    return this.#plan.parts.some((part) => part.resident && !(supervisor.part(part.name) ?? part).resident);
  }

  /** Starts a part if it is on standby. One that has a fault retries it now. */
  wake(name: string): void {
    this.#around.supervisor.retryFault(name);
    this.#endStandby(name);
  }

  /** Call it when a part is given up, so that its ops no longer wait for it, and when a resident one may have exited. */
  partChanged(): void {
    void this.#applyPolicy();
  }

  #endStandby(name: string): void {
    if (!this.#isClosing && (!this.#leaving.has(name) || this.#isServing(name))) this.#wake(name);
  }

  #wake(name: string): void {
    this.#around.supervisor.wake(name);
    if (this.#unstarted.delete(name)) void this.#applyPolicy();
  }

  /** Changes to another plan without interrupting a job. @throws if its policy is refused; the old plan stays then */
  async change(next: HostPlan): Promise<void> {
    const before = this.#plan;
    this.#plan = next;
    this.#isPlanOnTrial = true;
    try {
      await this.#around.broker.apply(this.#policy());
    } catch (error) {
      this.#plan = before;
      throw error;
    } finally {
      await this.#applyPolicy();
      this.#isPlanOnTrial = false;
    }
    if (this.isStopping) return this.#startMissing();
    const { restarted, stopped } = changesBetween(before, next);
    const leaving = before.parts.filter(({ name }) => [...stopped, ...restarted].includes(name));
    const bridges = leaving
      .filter(({ kind, name }) => kind === 'bridge' && stopped.includes(name))
      .map(({ name }) => name);
    for (const name of bridges) if (!this.#leaving.has(name)) void this.replace(name, 'all');
    for (const { name, kind, isShared } of leaving) {
      if (!this.#leaving.has(name)) void this.replace(name, 'all', kind === 'executor' && !isShared ? bridges : []);
    }
    await this.#startMissing();
  }

  async #startMissing(): Promise<void> {
    const { supervisor } = this.#around;
    const present = new Set(supervisor.parts.map(({ name }) => name));
    for (const part of this.#plan.parts) if (!present.has(part.name) && this.#mayStart(part)) supervisor.start(part);
    await this.#applyPolicy();
  }

  #mayStart({ kind }: PartPlan): boolean {
    // Only the broker can tell a stop that the executors have no jobs left.
    if (kind === 'broker') return this.#stopPatience !== 'none' && !this.#haveExecutorsLeft;
    return kind === 'executor' ? !this.#isClosing : !this.isStopping;
  }

  /** Stops a part, then starts what the plan has under its name. A second call changes the patience. */
  replace(name: string, patience: Patience, serves: readonly string[] = []): Promise<void> {
    const departure = this.#leaving.get(name) ?? { patience, serves };
    departure.patience = patience;
    departure.serves = serves;
    this.#waitsFor.set(
      name,
      serves.map((bridge) => `the jobs of the ${bridge}`),
    );
    this.#leaving.set(name, departure);
    departure.done ??= this.#leave(name, departure);
    this.#around.onChange();
    return departure.done;
  }

  /** Resolves when the last process is gone. A second call changes the patience. */
  async stop(patience: Patience): Promise<void> {
    this.#stopPatience = patience;
    this.#isClosing ||= patience === 'none';
    this.#around.onChange();
    await this.#applyPolicy();
    for (const kind of STOP_ORDER) {
      if (kind === 'executor') await this.#untilJobsEnd();
      this.#haveExecutorsLeft ||= kind === 'broker';
      const parts = this.#around.supervisor.parts.filter((part) => part.kind === kind);
      await Promise.all(parts.map(({ name }) => this.replace(name, patience)));
    }
    clearTimeout(this.#retry);
  }

  async #leave(name: string, departure: Departure): Promise<void> {
    const { supervisor, onChange } = this.#around;
    while (this.#isServing(name)) await wait(LOOK_EVERY_MS);
    await this.#untilDrained(name, departure);
    this.#unstarted.delete(name);
    // The broker must forget the old tasks before the successor starts.
    if (supervisor.part(name)?.state.phase === 'standby') await this.#applyTogether();
    this.#waitsFor.set(name, []);
    await supervisor.stop(name);
    // A resident executor's tasks stay offered until now, and would pass for those of a successor that has loaded.
    if (supervisor.part(name)?.resident !== undefined) await this.#applyTogether();
    // During a stop, only the work that a running job waits for has a use for the successor.
    const isNeeded = (): boolean =>
      supervisor.part(name)?.kind === 'broker' || this.#hasSeenSteps || this.#hasSeenStall;
    while (this.#isPlanOnTrial || (this.isStopping && !isNeeded() && this.#hasSuccessor(name)))
      await wait(LOOK_EVERY_MS);
    if (this.isStopping && !this.#hasSuccessor(name)) return;
    const next = this.#plan.parts.find((part) => part.name === name);
    this.#leaving.delete(name);
    this.#waitsFor.delete(name);
    if (next === undefined) supervisor.forget(name);
    else supervisor.start(next);
    onChange();
    await this.#applyPolicy();
  }

  #hasSuccessor(name: string): boolean {
    return this.#plan.parts.some((part) => part.name === name && this.#mayStart(part));
  }

  #isServing(name: string): boolean {
    return !this.isStopping && this.#leaving.get(name)?.serves.some((bridge) => this.#leaving.has(bridge)) === true;
  }

  async #untilDrained(name: string, departure: Departure): Promise<void> {
    const { supervisor } = this.#around;
    const { broker } = this.#plan.config;
    for (; ; await wait(LOOK_EVERY_MS)) {
      const part = supervisor.part(name);
      if (part?.executor === undefined || DEAD_PHASES.includes(part.state.phase) || !broker.enabled) return;
      const isInForce = await this.#applyTogether();
      const patience = this.#stopPatience ?? departure.patience;
      if (patience === 'none') return;
      const status = await this.#readStatusTogether();
      const jobs = this.#jobsToFinish(status, [part], patience);
      // A host must be able to stop even if a full disk keeps the policy from being written.
      if (jobs?.length === 0 && (isInForce || this.isStopping)) return;
      if (jobs !== null && jobs.length > 0) this.#wake(name);
      if (jobs !== null) this.#showWait(name, jobs);
    }
  }

  #jobsToFinish(status: BrokerStatus, parts: readonly PartPlan[], patience: Patience): HeldJob[] | null {
    const executors = parts.map(({ executor }) => executor);
    return awaitedJobs(status, executors, patience)?.filter(({ jobId }) => !this.#abandoned.has(jobId)) ?? null;
  }

  /** Meanwhile executors restart and leave standby as always. */
  async #untilJobsEnd(): Promise<void> {
    const { supervisor, log, replan } = this.#around;
    const { socket, broker } = this.#plan.config;
    const unserved = new UnservedSteps(socket, log, (jobId) => this.#abandoned.add(jobId));
    while (!this.#isClosing && broker.enabled) {
      const parts = supervisor.parts.filter(({ executor }) => executor !== undefined);
      const live = parts.filter(({ state }) => !DEAD_PHASES.includes(state.phase));
      if (live.length === 0) break;
      await this.#applyPolicy();
      const status = await readBrokerStatus(socket, ANSWER_WITHIN_MS);
      const jobsOf = (some: readonly PartPlan[]): HeldJob[] | null =>
        this.#jobsToFinish(status, some, this.#stopPatience ?? 'none');
      const jobs = jobsOf(live);
      if (jobs?.length === 0) break;
      if (jobs !== null) {
        for (const part of parts) this.#showWait(part.name, jobsOf([part]) ?? []);
        this.#hasSeenStall ||= jobs.some(({ stalled }) => stalled);
        this.#interruptOthers(live, status);
        // The step may be the host's first command.
        if (await unserved.check(jobs, parts, status)) await this.change(replan()).catch(() => undefined);
      }
      await wait(LOOK_EVERY_MS);
    }
    this.#isClosing = true;
  }

  /** Stops the executors that run only jobs which the stop does not wait for, so that their `stop_sec` begins now. */
  #interruptOthers(parts: readonly PartPlan[], status: BrokerStatus): void {
    if (status.activity === null) return;
    const { running } = status.activity;
    const withoutSteps = running.filter(({ currentSteps }) => currentSteps === undefined);
    this.#hasSeenSteps ||= withoutSteps.length < running.length;
    if (this.#stopPatience !== 'unrepeatable') return;
    const mayInterrupt = ({ jobId, repeatable, awaitedBy }: HeldJob): boolean =>
      repeatable && awaitedBy === undefined && (!this.#hasSeenSteps || withoutSteps.some(({ id }) => id === jobId));
    for (const { name, executor } of parts) {
      const jobs = awaitedJobs(status, [executor], 'all') ?? [];
      if (!this.#leaving.has(name) && jobs.length > 0 && jobs.every(mayInterrupt))
        void this.replace(name, 'unrepeatable');
    }
  }

  #showWait(name: string, jobs: readonly HeldJob[]): void {
    const names = jobs.map(jobName);
    if (isDeepStrictEqual(names, this.#waitsFor.get(name) ?? [])) return;
    this.#waitsFor.set(name, names);
    if (names.length > 0) this.#around.log('info', 'up.part_drains', { part: name, jobs: names });
    this.#around.onChange();
  }

  /** Keeps trying in the background: a lost update would leave an executor draining for ever. */
  async #applyPolicy(): Promise<boolean> {
    const isInForce = await this.#around.broker.apply(this.#policy()).catch(() => false);
    if (isInForce) return true;
    clearTimeout(this.#retry);
    this.#retry = setTimeout(() => void this.#applyPolicy(), LOOK_EVERY_MS).unref();
    return false;
  }

  #policy(): HostPolicy {
    const { config, parts } = this.#plan;
    // A removed executor keeps its socket until it exits. Its rules may name resources that are gone.
    const removed = this.#around.supervisor.parts
      .filter(({ name }) => !parts.some((part) => part.name === name))
      .map((part) => ({
        ...part,
        rules: {
          socket: part.rules?.socket,
          private_socket: part.rules?.private_socket,
          max_silence_ms: part.rules?.max_silence_ms,
          draining: !this.#isServing(part.name),
        },
      }));
    const executors = [...parts, ...removed].flatMap((part) => {
      const { name, executor, rules, knownTasks } = part;
      if (executor === undefined) return [];
      const present = this.#around.supervisor.part(name);
      // Its old command must not start with the new resources.
      const isOutdated = present?.resident !== undefined && !isDeepStrictEqual(present.resident, part.resident);
      const draining = this.#isClosing || isOutdated || (this.#leaving.has(name) && !this.#isServing(name));
      const standby = {
        ...standbyRules(config, { ...part, resident: present?.resident }),
        ...present?.ids,
        standby_tasks: this.#unstarted.has(name) ? knownTasks : undefined,
      };
      const keepsOps = !part.isOurs && (present === undefined || !isGivenUp(present.state));
      return [[executor, { draining, ...standby, ...rules, ...(keepsOps && { keeps_ops: true }) }] as const];
    });
    return {
      ...resourcePolicy(config.resources),
      tasks: Object.fromEntries(
        config.task.map(({ name, uses, exclusive, ignore_pause, cpu_priority, retries }) => [
          name,
          { uses, exclusive, ignore_pause, cpu_priority, retries },
        ]),
      ),
      executors: Object.fromEntries(executors),
      draining: this.isStopping,
      ...(this.#stopPatience === 'all' && { starts_own_jobs: true }),
    };
  }
}
