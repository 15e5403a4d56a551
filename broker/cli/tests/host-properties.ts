/**
 * Checks the supervisor's promises against what the simulated processes really do and what the broker has read.
 *
 * 1. Every stop ends, even if the policy cannot be written or the broker is gone. A full disk may delay a stop only by
 *    holding up a job that the stop waits for.
 * 2. No job that the stop or the reload waits for is interrupted.
 * 3. A component is stopped only by a stop, a restart, a reload that changes or removes its process, or lack of work.
 * 4. A successor starts only after its predecessor has exited, and after the broker has withdrawn the predecessor's tasks.
 * 5. No resident process runs without a hold, and no hold ends before its process.
 * 6. Once the policy of a stop is in force, no job starts, except one that a running job waits for.
 * 7. Once the inputs cease, the running components and the policy are those of the last plan.
 */
import { isDeepStrictEqual } from 'node:util';
import type { HostPolicy } from '@reelhost/protocol';
import type { Patience } from '../src/client/host/patience.js';
import type { PartPlan } from '../src/config/part.js';
import type { HostPlan } from '../src/up/plan/host-plan.js';
import type { Message } from './simulated-broker.js';
import { type Observer, SimulatedHost } from './simulated-host.js';
import { ONCE, type Program, type Run, taskOf } from './simulated-programs.js';

/** The maximum duration of a request from the supervisor to the broker. */
const REQUEST_MS = 5_100;

interface Stop {
  readonly patience: Patience;
  /** The number of policy writes before the stop began. */
  readonly writesBefore: number;
  /** The jobs that held a slot when the stop's policy came into force. They may still start on their executor. */
  begun?: readonly string[];
}

export class HostProperties {
  readonly host: SimulatedHost;
  /** The violations found so far. Each begins with the number of its property. */
  readonly violations: string[] = [];
  /** A log of all events, for the message of a failed test. */
  readonly trace: string[] = [];
  /** The last plan that the host has accepted. */
  plan: HostPlan;
  stop: Stop | undefined;
  /** The last time at which a fault could keep the supervisor's policy from coming into force. */
  troubleAt = Number.NEGATIVE_INFINITY;
  /** The plan with which the supervisor last started each component, by name. */
  readonly #present = new Map<string, PartPlan>();
  /** The components that are due to stop or restart, each with its stop policy. */
  readonly #due = new Map<string, Patience>();
  /** The plan that a reload is applying. */
  #proposed: HostPlan | undefined;
  /** The components that are being stopped for lack of work. */
  readonly #idle = new Set<string>();
  readonly #abandoned = new Set<string>();
  readonly #startedAt: number;

  constructor(below: Observer['below']) {
    this.host = new SimulatedHost({
      below,
      onPart: (plan) => this.#partBegins(plan),
      onSpawn: (program) => this.#spawned(program),
      onTerminate: (program) => this.#terminated(program),
      onRun: (program, run) => this.#runBegins(program, run),
      onPolicy: (policy) => this.#policyRead(policy),
      onLog: (event, fields) => this.#logged(event, fields),
    });
    this.#startedAt = Date.now();
  }

  note(text: string): void {
    this.trace.push(`${Date.now() - this.#startedAt} ${text}`);
  }

  async reload(text: string): Promise<void> {
    this.#proposed = this.host.planOf(text);
    const isAccepted = await this.host.reload(text).then(
      () => true,
      () => false,
    );
    if (isAccepted) {
      this.plan = this.#proposed;
      for (const name of this.#present.keys())
        if (this.#differs(name, this.plan) && !this.#due.has(name)) this.#due.set(name, 'all');
    }
    this.#proposed = undefined;
    this.note(`reload ${isAccepted ? 'accepted' : 'refused'}`);
  }

  /** Records that a component is due to restart. Call it before sending the request. */
  restarts(name: string, patience: Patience): void {
    this.#due.set(name, this.#due.has(name) ? lesser(patience, this.#due.get(name)) : patience);
  }

  /** Records that the host is due to stop. Call it before sending the request or the signal. */
  stops(patience: Patience): void {
    this.stop = { writesBefore: this.host.policyWrites, ...this.stop, patience };
  }

  checkStopped(): void {
    const { exitCode, programs } = this.host;
    this.#check(1, exitCode !== undefined, 'the stop has not ended');
    for (const { plan } of programs) this.#check(1, exitCode === undefined, `${plan.name} has outlived the host`);
  }

  /** Checks property 7. Call it when the host has had the time to carry out all requests. */
  checkSettled(): void {
    const { status, programs, broker } = this.host;
    const { parts, config } = this.plan;
    const same = (what: string, found: unknown, wanted: unknown): void =>
      this.#check(7, isDeepStrictEqual(found, wanted), `${what}: ${JSON.stringify([found, wanted])}`);
    same('the parts', status.parts.map(({ name }) => name).sort(), parts.map(({ name }) => name).sort());
    same(
      'the policy',
      Object.keys(broker.policy.executors).sort(),
      parts.flatMap(({ executor }) => executor ?? []).sort(),
    );
    same('the resources', broker.policy.units?.gpu, config.resources.gpu);
    for (const { name, executor, resident } of parts) {
      const { phase, leavesAfter } = status.parts.find((part) => part.name === name) ?? {};
      const isRunning = [...programs].some(({ plan }) => plan.name === name);
      const { draining = false, resident_id: id } = broker.policy.executors[executor] ?? {};
      this.#check(7, !this.#differs(name, this.plan), `${name} has an earlier plan`);
      this.#check(7, isRunning || ['standby', 'failed'].includes(phase), `${name} is ${phase}`);
      same(`whether ${name} leaves, drains and is resident`, [leavesAfter, draining, !!id], [null, false, !!resident]);
    }
    for (const { plan } of programs) this.#check(7, !this.#differs(plan.name, this.plan), `${plan.name} still runs`);
  }

  #check(property: number, holds: boolean, text: string): void {
    if (holds) return;
    this.violations.push(`${property}: ${text}`);
    this.note(`VIOLATION ${property}: ${text}`);
  }

  get #hasTrouble(): boolean {
    const { isDiskFull, isBrokerSlow, isPolicyRefused, broker } = this.host;
    return isDiskFull || isBrokerSlow || isPolicyRefused || !broker.isUp || Date.now() - this.troubleAt < REQUEST_MS;
  }

  #differs(name: string, { parts }: HostPlan): boolean {
    const processOf = (part?: PartPlan): unknown => part && { ...part, rules: undefined };
    return !isDeepStrictEqual(processOf(this.#present.get(name)), processOf(parts.find((part) => part.name === name)));
  }

  #partBegins(plan: PartPlan): void {
    const { name, executor } = plan;
    const { programs, broker } = this.host;
    const isSuccessor = this.#present.has(name);
    this.note(`part ${name}`);
    this.#present.set(name, plan);
    this.#due.delete(name);
    if (!isSuccessor) return;
    this.#check(4, ![...programs].some(({ plan }) => plan.name === name), `the predecessor of ${name} runs`);
    // Skip the check of the registered tasks during a fault. The supervisor reports an executor's exit to the broker
    // only once, so that a failing broker cannot hold up a restart, and the fault may have lost that report.
    if (executor === undefined || this.#hasTrouble) return;
    // Ignore the placeholder of a non-resident executor that is already leaving standby, because the job that woke it
    // will run on the successor.
    const offers = ({ name, tasks, standby }: Message): boolean =>
      name === executor && Object.keys(tasks).length > 0 && (standby !== 'starting' || plan.resident !== undefined);
    const { data } = broker.ask('inspect', { what: 'runtimes' });
    this.#check(4, !data.some(offers), `the broker still offers the tasks of the predecessor of ${name}`);
  }

  #spawned(program: Program): void {
    const { name, resident } = program.plan;
    this.note(`spawn ${name}`);
    this.#idle.delete(name);
    const duplicates = [...this.host.programs].filter(({ plan }) => plan.name === name);
    this.#check(4, duplicates.length === 1, `${name} runs twice`);
    if (resident !== undefined) this.#checkHolds();
  }

  #terminated(program: Program): void {
    const { name, kind } = program.plan;
    this.note(`terminate ${name}`);
    const isChanged = this.#proposed !== undefined && this.#differs(name, this.#proposed);
    const hasReason = this.stop !== undefined || this.#due.has(name) || this.#idle.has(name) || isChanged;
    this.#check(3, hasReason, `${name} is stopped without a reason`);
    for (const run of program.runs) this.#checkInterrupted(program, run);
    if (kind !== 'broker' || this.stop === undefined || this.#due.has(name)) return;
    for (const { plan } of this.host.programs)
      this.#check(2, plan.name === name, `the broker stops before ${plan.name}`);
  }

  #checkInterrupted({ plan: { name } }: Program, run: Run): void {
    const { jobId, task, isUnwanted } = run;
    const patience = lesser(this.stop?.patience, this.#due.get(name));
    const isAwaited =
      patience === 'all' || (patience === 'unrepeatable' && !this.#isRepeatable(run, this.#due.has(name)));
    // During a fault, a stop proceeds even if the broker has not read the policy that blocks new jobs. The broker may
    // then have just started this job, so its interruption is excused.
    const isUnannounced = this.stop !== undefined && this.#hasTrouble;
    const isExcused = isUnwanted || isUnannounced || this.#abandoned.has(jobId);
    this.#check(2, !isAwaited || isExcused, `${task} ${jobId.slice(-4)} is interrupted with ${name}`);
  }

  /**
   * Returns whether the job would run again after an interruption. In a restart, every idempotent job does, because a
   * script that waits for it keeps waiting for the next attempt. Otherwise the job must be idempotent or a step, and a
   * script that waits for it must be idempotent too, because a step runs again only if its script does.
   */
  #isRepeatable({ jobId, task, isStep }: Run, isRestart: boolean): boolean {
    const waiter = this.#runs.find(({ awaits }) => awaits === jobId);
    const [isOwn, isWaiters] = [!task.endsWith(ONCE), waiter?.task.endsWith(ONCE) !== true];
    return (isOwn && isRestart) || (isWaiters && (isOwn || isStep));
  }

  #runBegins(program: Program, run: Run): void {
    const { jobId, task } = run;
    this.note(`run ${task} ${jobId.slice(-4)}`);
    if (program.isTerminated) this.#checkInterrupted(program, run);
    if (this.stop?.begun === undefined || this.stop.begun.includes(jobId)) return;
    const isAwaited = this.#runs.some(({ awaits }) => awaits === jobId);
    this.#check(6, isAwaited, `${task} ${jobId.slice(-4)} starts during the stop`);
  }

  #policyRead({ draining, executors }: HostPolicy): void {
    const { stop, host } = this;
    this.note(
      `policy ${draining ? 'of a stop' : ''} drains ${Object.keys(executors).filter((name) => executors[name].draining)}`,
    );
    this.#checkHolds();
    if (stop === undefined || host.policyWrites === stop.writesBefore) return;
    const { held_slots: slots = [] } = host.broker.ask('inspect', { what: 'stats' }).data;
    stop.begun ??= slots.map(({ job_id }) => job_id);
  }

  #checkHolds(): void {
    const { programs, broker } = this.host;
    const residents = [...programs].filter(({ plan }) => plan.resident !== undefined);
    if (residents.length === 0 || !broker.isUp) return;
    const { loads = [] } = broker.ask('inspect', { what: 'resources' }).data;
    for (const { plan } of residents) {
      const isHeld = loads.some(({ start_id }) => plan.env.REELHOST_RESIDENT.endsWith(start_id));
      this.#check(5, isHeld, `${plan.name} runs without a hold`);
    }
  }

  #logged(event: string, fields: Message): void {
    if (!['up.part_started', 'up.starts'].includes(event)) this.note(`${event} ${JSON.stringify(fields)}`);
    if (event === 'up.part_idle') this.#idle.add(fields.part);
    if (event === 'up.part_given_up' && ['broker', 'bridge'].includes(fields.part)) this.stops('none');
    if (event === 'up.wait_abandoned') this.#abandoned.add(fields.jobId);
    if (event === 'up.wait_abandoned')
      this.#checkUnserved(this.#runs.find(({ jobId }) => jobId === fields.jobId)?.awaits);
    if (event === 'up.step_cancelled') this.#checkUnserved(fields.jobId);
  }

  get #runs(): Run[] {
    return [...this.host.programs].flatMap(({ runs }) => [...runs]);
  }

  /**
   * Checks that a stop was right to give up on the job `id`, for which a running job waits. It may do so only if the
   * plan has no working executor for that job.
   */
  #checkUnserved(id: string | undefined): void {
    const { broker, status, broken } = this.host;
    if (id === undefined || this.#hasTrouble) return;
    const { task } = broker.ask('inspect', { what: 'job', id }).data;
    const part = this.plan.parts.find((part) => part.executor && taskOf(part) === task.replace(ONCE, ''));
    const { phase } = status.parts.find(({ name }) => name === part?.name) ?? {};
    this.#check(
      2,
      !part || broken.has(part.name) || phase === 'failed',
      `the stop leaves ${task} without its executor`,
    );
  }
}

/** Returns the stop policy that waits for the fewest jobs, or `all` if none is given. */
function lesser(...some: (Patience | undefined)[]): Patience {
  return (['none', 'unrepeatable'] as const).find((patience) => some.includes(patience)) ?? 'all';
}
